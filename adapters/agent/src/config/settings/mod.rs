//! The table of all settings. File and flag parsing, merging, the restart warning of a reload, `agent -help`, manual
//! pages, completions and `docs/configuration.md` are derived from it.
//!
//! To add a setting, give it a field in [`Settings`](super::Settings) and a row here, and use it. Then run
//! `TIDINGS_PACKAGING=write cargo test -p tidings --lib packaging`. The keys below `timings` write straight to the
//! core's configuration; their rows are in `timings.rs`.

pub(crate) mod dns_settings;
#[cfg(test)]
pub(crate) mod reference;
pub(crate) mod row;
pub(crate) mod sections;
pub(crate) mod timings;
pub(crate) mod values;

use tidings_core::wire::limits::LARGE_MAX;

use self::row::{Setting, Slot};
use crate::catalog::Allowed;

/// A row is `"key" => Type(field), "help", options;`. The types are the variants of [`Slot`], the options are methods
/// of [`Setting`]. A key with dots lies in nested objects.
macro_rules! table {
    ($($title:literal {
        $($key:literal => $type:ident $(($($field:ident).+))?, $help:expr $(, $option:ident $args:tt)*;)*
    })*) => {
        &[$(($title, &[
            $(Setting::new($key, |_all| Slot::$type $((&mut _all$(.$field)+))?, $help)$(.$option $args)*),*
        ])),*]
    };
}

const SOA_MAX: usize = i32::MAX as usize;
const CONSUL_ONLY: &str = "Accepted for Consul's files, and ignored: every agent has the complete catalog";

/// All settings, under the headings of the reference page.
pub(super) static SECTIONS: &[(&str, &[Setting])] = table! {
    "Node" {
        "node_name" => Text(node_name), "Unique name of this member; the host name by default", flag("node", "name"),
            set_once();
        "tags" => Map(tags), "Tags of this member", flag("tag", "k=v"), reloadable();
        "tags_file" => Text(tags_file), "JSON file that persists the tags; excludes -tag", flag("tags-file", "file");
        "role" => Text(role), "Deprecated form of -tag role=NAME", flag("role", "name"), reloadable();
        "datacenter" => Text(datacenter), "Name of the datacenter", flag("datacenter", "name"), default("dc1"),
            set_once();
        "cluster_name" => Text(cluster_name), "Gossip only with agents that have the same cluster name",
            flag("cluster-name", "name"), set_once();
        "data_dir" => Text(data_dir), "Directory for persistent data", flag("data-dir", "dir"), set_once();
        "dev" => Bool(dev), "Development mode: loopback only, HTTP and DNS on, nothing on disk", flag("dev", "");
    }
    "Gossip" {
        "bind" => Text(bind), "Address to listen on for gossip", flag("bind", "addr"), default("0.0.0.0:7946");
        "interface" => Text(interface), "Network interface to take the bind address from", flag("iface", "name");
        "advertise" => Text(advertise), "Address advertised to other members, if not the bind address",
            flag("advertise", "addr");
        "profile" => Text(profile), "Timing profile: lan, wan or local", flag("profile", "name"), default("lan");
        "protocol" => Int(protocol), "Serf protocol version, 2 to 5", flag("protocol", "n"), default("5");
        "broadcast_timeout" => Duration(broadcast_timeout), "Time-out of a broadcast, at least 1s",
            flag("broadcast-timeout", "time"), default("5s");
        "disable_compression" => Bool(disable_compression), "Do not compress gossip", flag("disable-compression", "");
        "enable_compression" => Switch(enable_compression), "The opposite of `disable_compression`", default("true");
        "disable_coordinates" => Bool(disable_coordinates), "Do not compute network coordinates";
        "disable_name_resolution" => Bool(disable_name_resolution), "Hold no vote when two members claim one name";
        "validate_node_names" => Bool(validate_node_names),
            "Allow only member names of up to 128 letters, digits, `-` and `.`";
    }
    "Encryption" {
        "encrypt_key" => Text(encrypt_key), "Gossip encryption key: 16, 24 or 32 bytes in base64",
            flag("encrypt", "key"), reloadable(), set_once();
        "keyring_file" => Text(keyring_file), "JSON list of gossip keys, rewritten when they change",
            flag("keyring-file", "file"), set_once();
        "encrypt_verify_incoming" => Switch(control.encrypt_verify_incoming), "With a key, reject unencrypted gossip",
            default("true"), reloadable();
        "encrypt_verify_outgoing" => Switch(control.encrypt_verify_outgoing), "With a key, encrypt outgoing gossip",
            default("true"), reloadable();
    }
    "Joining and leaving" {
        "start_join" => Texts(start_join), "Members to join at start; exit if all fail", flag("join", "addr");
        "retry_join" => Texts(retry_join), "Members to join in the background, with retries",
            flag("retry-join", "addr");
        "retry_interval" => Duration(retry_interval), "Time between join attempts, at least 1s",
            flag("retry-interval", "time"), default("30s");
        "retry_max_attempts" => Int(retry_max_attempts), "Join retries before the agent exits; unlimited by default",
            flag("retry-max", "n");
        "snapshot_path" => Text(snapshot_path), "Snapshot file, to rejoin the cluster after a restart",
            flag("snapshot", "file");
        "rejoin_after_leave" => Bool(rejoin_after_leave), "Join the members of the snapshot even after a leave",
            flag("rejoin", "");
        "discover" => Text(mdns.discover), "Cluster name for auto-discovery on the local network (mDNS)",
            flag("discover", "name");
        "mdns.interface" => Text(mdns.interface), "Network interface for mDNS", flag("mdns-iface", "name");
        "mdns.disable_ipv4" => Bool(mdns.disable_ipv4), "Do not use IPv4 for mDNS", flag("mdns-disable-ipv4", "");
        "mdns.disable_ipv6" => Bool(mdns.disable_ipv6), "Do not use IPv6 for mDNS", flag("mdns-disable-ipv6", "");
        "leave_on_terminate" => Bool(leave_on_terminate), "Leave the cluster on SIGTERM", reloadable();
        "skip_leave_on_interrupt" => Bool(skip_leave_on_interrupt), "Exit on SIGINT without leaving", reloadable();
        "reconnect_interval" => Duration(reconnect_interval), "Time between attempts to reach a failed member",
            default("30s");
        "reconnect_timeout" => Duration(reconnect_timeout), "Time until a failed member is reaped", default("24h");
        "tombstone_timeout" => Duration(tombstone_timeout), "Time until a member that left is reaped", default("24h");
    }
    "Events and queries" {
        "event_handlers" => Handlers(event_handlers), "Scripts or webhook URLs for events, as [FILTER=]SCRIPT",
            flag("event-handler", "spec"), reloadable();
        "replay_on_join" => Bool(replay_on_join), "Deliver user events from before the join", flag("replay", "");
        "user_event_size_limit" => Int(user_event_size_limit), "Maximum size of a user event",
            default("65536"), range(1, LARGE_MAX), unit("bytes");
        "query_size_limit" => Int(query_size_limit), "Maximum size of an encoded query",
            default("65536"), range(1, LARGE_MAX), unit("bytes");
        "query_response_size_limit" => Int(query_response_size_limit), "Maximum size of an encoded response",
            default("65536"), range(1, LARGE_MAX), unit("bytes");
    }
    "Logging and metrics" {
        "log_level" => Text(log_level), "Log level: trace, debug, info, warn or err",
            flag("log-level", "level"), default("info"), reloadable();
        "enable_syslog" => Bool(enable_syslog), "Also log to syslog", flag("syslog", "");
        "syslog_facility" => Text(syslog_facility), "Syslog facility", default("LOCAL0");
        "statsd_addr" => Text(statsd_addr), "`host:port` of a statsd server to send metrics to";
        "statsite_addr" => Text(statsite_addr), "`host:port` of a statsite server to send metrics to";
    }
    "RPC" {
        "rpc_addr" => Text(rpc_addr), "RPC address: host:port, unix:///PATH or off",
            flag("rpc-addr", "addr"), default("127.0.0.1:7373");
        "rpc_auth" => Text(rpc_auth), "Key that RPC clients must send; a reload replaces it", set_once();
        "rpc_socket_mode" => Text(control.rpc_socket_mode), "Octal permissions of the RPC and HTTP socket files",
            default("0600");
    }
    "HTTP" {
        "http_addr" => Text(http_addr), "Serve the HTTP API at this address; port 8500 if omitted",
            flag("http-addr", "addr");
        "http_token" => Text(http_token), "Token that HTTP and REST clients must send", flag("http-token", "text"),
            set_once();
        "http_cert_file" => Text(http_cert_file), "Serve HTTP over TLS with the certificate in this PEM file",
            flag("http-cert-file", "file");
        "http_key_file" => Text(http_key_file), "PEM file with the private key for TLS", flag("http-key-file", "file"),
            set_once();
        "http_client_ca_file" => Text(http_client_ca_file),
            "PEM file of CAs whose client certificates replace the token", flag("http-client-ca-file", "file");
        "http_open" => Bool(http_open), "Accept writes over HTTP from other hosts without a token (insecure)",
            flag("http-open", ""), set_once();
        "http_control" => Switch(control.http_control), "Serve the control API at `/v1/control/`", default("true");
        "ui" => Bool(ui), "Serve the web UI at /ui/ on the HTTP address", flag("ui", "");
        "http_config.response_headers" => Map(http.response_headers), "Headers added to every response";
        "http_config.block_endpoints" => Texts(http.block_endpoints), "Path prefixes to block";
        "http_config.allow_write_http_from" => Texts(http.allow_write_from), "Accept writes only from these networks";
        "http_config.unknown_check_status" => Int(http.unknown_check_status),
            "Status for an update of an unknown check: 404, or 500 as in older Consul versions", default("404");
        "limits.http_max_conns_per_client" => Int(http.connections_per_client), "Connections per client address",
            default("200"), range(1, 65_536);
    }
    "Access control" {
        "access" => Access(access.blocks), "[Policies and tokens](../docs/access.md); even an empty block turns them on",
            reloadable();
        "http_hosts" => Texts(access.hosts), "Host names of web pages that may change things without a token",
            reloadable();
    }
    "Services and health checks" {
        "service" => Definitions(definitions), "[Services](../docs/http.md#services) to register", reloadable();
        "services" => Definitions(definitions), "The same as `service`", reloadable();
        "check" => Definitions(definitions), "Health checks to register", reloadable();
        "checks" => Definitions(definitions), "The same as `check`", reloadable();
        "node_meta" => Map(node_meta), "Metadata of this node in the catalog", flag("node-meta", "k=v");
        "enable_script_checks" => Bool(enable_script_checks),
            "Checks, and handlers that clients add, may run programs on this host", flag("enable-script-checks", ""),
            set_once();
        "enable_local_script_checks" => Bool(enable_local_script_checks),
            "Checks in configuration files may run programs on this host",
            flag("enable-local-script-checks", ""), reloadable(), set_once();
        "discard_check_output" => Bool(discard_check_output), "Do not store the output of checks";
        "check_output_max_size" => Int(check_output_max_size), "Maximum stored output of a check",
            default("4096"), range(1, Allowed::OUTPUT_LIMIT), unit("bytes");
        "rest_addr" => Text(rest_addr), "Serve Blued's REST API for apps at this address; port 8341 if omitted",
            flag("rest-addr", "addr");
        "service_ttl" => Int(service_ttl), "Seconds without a heartbeat after which an app is removed",
            flag("service-ttl", "n"), default("60"), range(1, u32::MAX as usize), unit("seconds");
    }
    "DNS" {
        "dns_addr" => Text(dns.addr), "Serve DNS at this address; port 8600 if omitted", flag("dns-addr", "addr");
        "domain" => Text(domain), "DNS domain of services and nodes", flag("domain", "name"), default("consul");
        "alt_domain" => Text(dns.alt_domain), "A second domain with the same names", reloadable();
        "recursors" => Texts(dns.recursors), "Upstream DNS servers for names outside the domain",
            flag("recursor", "addr"), reloadable();
        "dns_config.recursor_timeout" => Duration(dns.recursor_timeout), "Time-out for each recursor",
            default("2s"), reloadable();
        "dns_config.node_ttl" => Duration(dns.node_ttl), "TTL of node records", reloadable();
        "dns_config.service_ttl" => Map(dns.service_ttl), "TTLs of service records, by name or prefix (`db-*`)",
            reloadable();
        "dns_config.soa.refresh" => Int(dns.soa_refresh), "`REFRESH` of the SOA record, in seconds",
            default("3600"), range(1, SOA_MAX), reloadable();
        "dns_config.soa.retry" => Int(dns.soa_retry), "`RETRY` of the SOA record, in seconds",
            default("600"), range(1, SOA_MAX), reloadable();
        "dns_config.soa.expire" => Int(dns.soa_expire), "`EXPIRE` of the SOA record, in seconds",
            default("86400"), range(1, SOA_MAX), reloadable();
        "dns_config.soa.min_ttl" => Int(dns.soa_min_ttl), "TTL of negative answers, in seconds",
            range(1, SOA_MAX), reloadable();
        "dns_config.only_passing" => Bool(dns.only_passing), "Also omit instances with a warning", reloadable();
        "dns_config.disable_compression" => Bool(dns.disable_compression), "Do not compress names", reloadable();
        "dns_config.enable_truncate" => Switch(dns.enable_truncate),
            "Set the `TC` bit whenever records are omitted, or never; by default if they did not fit", reloadable();
        "dns_config.udp_answer_limit" => Int(dns.udp_answer_limit), "Maximum answers in a datagram of 512 bytes",
            default("3"), range(1, 65_535), reloadable();
        "dns_config.a_record_limit" => Int(dns.a_record_limit), "Maximum addresses per answer; unlimited by default",
            range(1, 65_535), reloadable();
        "dns_config.max_udp_size" => Int(dns.max_udp_size),
            "Maximum bytes per datagram; by default 1232 to other hosts, and the client's limit on this host",
            range(512, 65_507), reloadable();
        "dns_config.enable_additional_node_meta_txt" => Switch(dns.node_meta_txt), "Add node metadata as TXT records",
            default("true"), reloadable();
        "dns_config.allow_stale" => Ignored, CONSUL_ONLY;
        "dns_config.max_stale" => Ignored, CONSUL_ONLY;
        "dns_config.use_cache" => Ignored, CONSUL_ONLY;
        "dns_config.cache_max_age" => Ignored, CONSUL_ONLY;
    }
    "Several datacenters" {
        "wan_bind" => Text(wan.bind), "Be a gateway: listen here for those of other datacenters; port 8302 if omitted",
            flag("wan-bind", "addr");
        "wan_advertise" => Text(wan.advertise), "Address at which other datacenters reach this host",
            flag("wan-advertise", "addr");
        "wan_join" => Texts(wan.join), "Gateways of other datacenters to join, with retries", flag("wan-join", "addr");
        "wan_encrypt" => Texts(wan.keys), "Keys that all gateways share, in base64; the first encrypts",
            flag("wan-encrypt", "key"), set_once();
        "translate_wan_addrs" => Bool(wan.translate_addresses),
            "Answers from other datacenters show the `wan` addresses of nodes and services";
    }
    "Key-value store" {
        "store" => Choice(store), "Store keys, sessions and locks in the data directory, or at etcd://HOST:2379",
            flag("store", ""), set_once();
        "store.endpoints" => Texts(etcd.endpoints), "Addresses of the etcd servers";
        "store.user" => Text(etcd.user), "User name for etcd", set_once();
        "store.password" => Text(etcd.password), "Password for etcd", set_once();
        "store.ca_file" => Text(etcd.ca_file), "PEM file of the CAs that sign etcd's certificates";
        "store.cert_file" => Text(etcd.cert_file), "PEM file with the client certificate for etcd";
        "store.key_file" => Text(etcd.key_file), "PEM file with the private key of that certificate", set_once();
        "store.prefix" => Text(etcd.prefix), "Prefix of all keys [in etcd](../docs/store.md)", set_once();
    }
};
