//! The table of all settings. File and flag parsing, merging, the restart warning of a reload, `agent -help`, manual
//! pages, completions and `docs/configuration.md` are derived from it.
//!
//! To add a setting, give it a field in [`Settings`](super::Settings) and a row here, and use it. Then run
//! `TIDINGS_PACKAGING=write cargo test --workspace packaging`. The keys below `timings` write straight to the
//! core's configuration; their rows are in the `timings` crate.

pub(crate) mod changes;
pub(crate) mod dns_settings;
#[cfg(test)]
pub(crate) mod reference;
pub(crate) mod row;
pub(crate) mod sections;
pub(crate) mod timings;
pub(crate) mod values;

use tidings_agent_catalog::Allowed;
use tidings_core::wire::limits::LARGE_MAX;

use self::row::{Setting, Slot};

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

pub const DEFAULT_DATACENTER: &str = "dc1";
const SOA_MAX: usize = i32::MAX as usize;
const CONSUL_ONLY: &str =
    "Accepted for Consul compatibility but ignored, because every agent has the full catalog";

/// All settings, under the headings of the reference page.
pub(super) static SECTIONS: &[(&str, &[Setting])] = table! {
    "Node" {
        "node_name" => Text(node_name),
            "Name of this node, which must be unique in the cluster; defaults to the hostname",
            flag("node", "name");
        "tags" => Map(tags), "Tags to set on this node", flag("tag", "k=v"), reloadable();
        "tags_file" => Text(tags_file),
            "JSON file in which the agent saves its tags so that they survive a restart; cannot be combined with -tag",
            flag("tags-file", "file");
        "role" => Text(role), "Deprecated; use -tag role=NAME instead", flag("role", "name"), reloadable();
        "datacenter" => Text(datacenter),
            "Name of the datacenter that this agent belongs to", flag("datacenter", "name"), default(DEFAULT_DATACENTER);
        "cluster_name" => Text(cluster_name),
            "Name of the cluster; the agent gossips only with agents that have the same cluster name",
            flag("cluster-name", "name");
        "data_dir" => Text(data_dir), "Directory for persistent data", flag("data-dir", "dir");
        "pid_file" => Text(pid_file), "File that holds the agent's process ID while it runs", flag("pid-file", "file");
        "auto_reload_config" => Bool(auto_reload_config),
            "[Reload](../docs/process.md#reloading) when a configuration file or certificate changes", reloadable();
        "dev" => Bool(dev),
            "Run in development mode, which listens on loopback, enables HTTP and DNS, and writes nothing to disk",
            flag("dev", "");
    }
    "Gossip" {
        "bind" => Text(bind), "Address to listen on for gossip", flag("bind", "addr"), default("0.0.0.0:7946");
        "interface" => Text(interface), "Bind gossip to the address of this network interface", flag("iface", "name");
        "advertise" => Text(advertise), "Address to advertise to other members, if it differs from the bind address",
            flag("advertise", "addr");
        "profile" => Text(profile),
            "Preset of gossip intervals and timeouts for the type of network: lan, wan or \
             local", flag("profile", "name"), default("lan");
        "protocol" => Int(protocol), "Serf protocol version, 2 to 5", flag("protocol", "n"), default("5");
        "broadcast_timeout" => Duration(broadcast_timeout),
            "How long a command such as leave waits for its message to be gossiped; must be at least 1s",
            flag("broadcast-timeout", "time"), default("5s");
        "disable_compression" => Bool(disable_compression), "Do not compress gossip", flag("disable-compression", "");
        "enable_compression" => Switch(enable_compression),
            "Compress gossip; `false` is the same as setting `disable_compression`", default("true");
        "disable_coordinates" => Bool(disable_coordinates),
            "Do not compute network coordinates, which estimate the round-trip time between members";
        "disable_name_resolution" => Bool(disable_name_resolution),
            "Do not hold a vote when two members use the same name. By default, the other members vote, and the agent \
             that loses exits";
        "validate_node_names" => Bool(validate_node_names),
            "Require node names to be at most 128 characters long and to contain only letters, digits, `-` and `.`";
    }
    "Encryption" {
        "encrypt_key" => Text(encrypt_key), "Gossip encryption key: 16, 24 or 32 bytes, base64-encoded",
            flag("encrypt", "key"), reloadable();
        "keyring_file" => Text(keyring_file),
            "JSON file with the gossip keys; the agent updates it when the keys change",
            flag("keyring-file", "file");
        "accept_gossip_encryption" => Bool(consul.accepts_gossip_encryption),
            "In an [overlay](../docs/consul-mode.md#security), accept that only the gossip key protects what \
             `store_tls` does not";
        "encrypt_verify_incoming" => Switch(control.encrypt_verify_incoming),
            "Reject incoming unencrypted gossip when a gossip key is set", default("true"), reloadable();
        "encrypt_verify_outgoing" => Switch(control.encrypt_verify_outgoing),
            "Encrypt outgoing gossip when a gossip key is set", default("true"), reloadable();
    }
    "Joining and leaving" {
        "start_join" => Texts(start_join),
            "Address of a member to join at startup, or srv=NAME or exec=COMMAND; the agent exits if it cannot join any \
             of the addresses",
            flag("join", "addr");
        "retry_join" => Texts(retry_join),
            "Address of a member to join in the background, or srv=NAME or exec=COMMAND; the agent keeps retrying each \
             address that it has not yet joined",
            flag("retry-join", "addr");
        "retry_interval" => Duration(retry_interval), "Time to wait between -retry-join attempts; must be at least 1s",
            flag("retry-interval", "time"), default("30s");
        "retry_max_attempts" => Int(retry_max_attempts),
            "Maximum number of -retry-join retries before the agent gives up and exits; unlimited by \
             default", flag("retry-max", "n");
        "serve_before_join" => Bool(serve_before_join),
            "Serve lookups from this agent's own services while it cannot join its cluster, instead of failing them",
            flag("serve-before-join", "");
        "snapshot_path" => Text(snapshot_path),
            "File that records known members, so the agent can rejoin after a restart", flag("snapshot", "file");
        "rejoin_after_leave" => Bool(rejoin_after_leave),
            "At startup, rejoin the members listed in the -snapshot file, even if the agent left the cluster \
             gracefully", flag("rejoin", "");
        "discover" => Text(mdns.discover),
            "Use mDNS to find and join agents on the local network that were started with the same -discover \
             name", flag("discover", "name");
        "mdns.interface" => Text(mdns.interface), "Network interface for mDNS", flag("mdns-iface", "name");
        "mdns.disable_ipv4" => Bool(mdns.disable_ipv4), "Do not use IPv4 for mDNS", flag("mdns-disable-ipv4", "");
        "mdns.disable_ipv6" => Bool(mdns.disable_ipv6), "Do not use IPv6 for mDNS", flag("mdns-disable-ipv6", "");
        "leave_on_terminate" => Bool(leave_on_terminate), "Leave the cluster gracefully on SIGTERM", reloadable();
        "skip_leave_on_interrupt" => Bool(skip_leave_on_interrupt), "Exit on SIGINT without leaving the cluster",
            reloadable();
        "reconnect_interval" => Duration(reconnect_interval), "Time between attempts to reconnect to a failed member",
            default("30s");
        "reconnect_timeout" => Duration(reconnect_timeout),
            "How long a failed member stays in the member list before it is reaped", default("24h");
        "tombstone_timeout" => Duration(tombstone_timeout),
            "How long a member that has left stays in the member list before it is reaped", default("24h");
    }
    "Events and queries" {
        "event_handlers" => Handlers(event_handlers),
            "Script or webhook URL to invoke when an event occurs, in the form [FILTER=]SCRIPT",
            flag("event-handler", "spec"), reloadable();
        "watches" => Watches(watches),
            "[Watches](../docs/handlers.md#watches) in Consul's format, which invoke a handler when data changes",
            reloadable();
        "replay_on_join" => Bool(replay_on_join), "Replay user events that were sent before this agent joined",
            flag("replay", "");
        "user_event_size_limit" => Int(user_event_size_limit), "Maximum size of a user event",
            default("65536"), range(1, LARGE_MAX), unit("bytes");
        "query_size_limit" => Int(query_size_limit), "Maximum size of an encoded query",
            default("65536"), range(1, LARGE_MAX), unit("bytes");
        "query_response_size_limit" => Int(query_response_size_limit), "Maximum size of an encoded query response",
            default("65536"), range(1, LARGE_MAX), unit("bytes");
    }
    "Logging and metrics" {
        "log_level" => Text(log_level), "Log level: trace, debug, info, warn or err",
            flag("log-level", "level"), default("info"), reloadable();
        "log_json" => Bool(log_json), "Write the log and all other output as JSON, one record per line",
            flag("log-json", "");
        "log_file" => Text(log_file), "Also log to files with this path, plus a timestamp before the extension",
            flag("log-file", "path");
        "log_rotate_bytes" => Int(log_rotate_bytes), "Size at which a new log file is started; unlimited by default",
            flag("log-rotate-bytes", "n"), unit("bytes");
        "log_rotate_duration" => Duration(log_rotate_duration), "Age at which a new log file is started",
            flag("log-rotate-duration", "time"), default("24h");
        "log_rotate_max_files" => Int(log_rotate_max_files),
            "Number of earlier log files to keep; all by default, and none with -1", flag("log-rotate-max-files", "n");
        "enable_syslog" => Bool(enable_syslog), "Also log to syslog", flag("syslog", "");
        "syslog_facility" => Text(syslog_facility), "Syslog facility", default("LOCAL0");
        "statsd_addr" => Text(statsd_addr), "`host:port` of a statsd server to send metrics to";
        "statsite_addr" => Text(statsite_addr), "`host:port` of a statsite server to send metrics to";
    }
    "RPC" {
        "rpc_addr" => Text(rpc_addr), "Address to listen on for RPC: host:port, unix:///PATH or off",
            flag("rpc-addr", "addr"), default("127.0.0.1:7373");
        "rpc_auth" => Text(rpc_auth),
            "Secret that RPC clients must send. You can change the secret with a reload. Without ACLs, removing it \
             requires a restart";
        "rpc_socket_mode" => Text(control.rpc_socket_mode),
            "File permissions of the RPC and HTTP Unix sockets, in octal",
            default("0600");
    }
    "HTTP" {
        "http_addr" => Addresses(http_addr),
            "Serve the HTTP API on these addresses, separated by spaces; the port defaults to 8500",
            flag("http-addr", "addr"), reloadable();
        "https_addr" => Addresses(https_addr),
            "Serve the HTTP API over TLS on these addresses, separated by spaces; the port defaults to 8501. Requires \
             -http-cert-file and -http-key-file",
            flag("https-addr", "addr"), reloadable();
        "http_token" => Text(http_token),
            "Token that clients of the HTTP API and the Blued REST API must send", flag("http-token", "text");
        "http_cert_file" => Text(http_cert_file),
            "PEM file with the TLS certificate for -https-addr. Without -https-addr, -http-addr serves TLS instead of \
             plain HTTP",
            flag("http-cert-file", "file"), reloadable();
        "http_key_file" => Text(http_key_file),
            "PEM file with the private key for the certificate in -http-cert-file", flag("http-key-file", "file"),
            reloadable();
        "http_client_ca_file" => Text(http_client_ca_file),
            "PEM file of trusted CAs; an HTTP client with a certificate signed by one of these CAs does not need a \
             token",
            flag("http-client-ca-file", "file"), reloadable();
        "http_require_client_cert" => Bool(http_require_client_cert),
            "Reject HTTPS clients that have no certificate signed by a CA in -http-client-ca-file",
            flag("http-require-client-cert", ""), reloadable();
        "http_open" => Bool(http_open), "Accept HTTP write requests from other hosts without a token (insecure)",
            flag("http-open", "");
        "http_control" => Switch(control.http_control), "Serve the control API at `/v1/control/`", default("true");
        "ui" => Bool(ui), "Serve the web UI at /ui/ on the HTTP and HTTPS addresses", flag("ui", "");
        "http_config.response_headers" => Map(http.response_headers), "Headers to add to every HTTP response";
        "http_config.block_endpoints" => Texts(http.block_endpoints),
            "Block HTTP requests whose path starts with one of these prefixes";
        "http_config.allow_write_http_from" => Texts(http.allow_write_from),
            "Accept HTTP write requests only from these networks, given in CIDR notation";
        "http_config.unknown_check_status" => Int(http.unknown_check_status),
            "HTTP status to return when a client updates a health check that does not exist. Use 404, or use 500 to \
             match older Consul versions",
            default("404");
        "limits.http_max_conns_per_client" => Int(http.connections_per_client),
            "Maximum number of concurrent blocking queries per client address. The connection limit per address is \
             twice this value", default("200"), range(1, 65_536);
    }
    "Access control" {
        "access" => Access(access.blocks),
            "[ACL policies and tokens](../docs/access.md). Adding an `access` block enables access control, even if \
             the block is empty", reloadable();
        "default_token" => Text(access.default_token),
            "Secret of the token that this agent uses for DNS queries, and for HTTP clients that send no token",
            reloadable();
        "dns_token" => Text(access.dns_token), "Replaces `default_token` for DNS queries", reloadable();
        "agent_recovery_token" => Text(access.recovery_token),
            "Secret that grants `agent:write` on this agent and `node:read`, even without the store", reloadable();
        "initial_management_token" => Text(access.initial_management_token),
            "Secret of a new store's [first token](../docs/acl-api.md#turn-on-the-api)", reloadable();
        "enable_token_persistence" => Bool(access.persists_tokens),
            "Save the tokens from `acl set-agent-token` in the data directory", reloadable();
        "http_hosts" => Texts(access.hosts),
            "Additional hostnames whose web pages may send write requests without a token. To prevent DNS rebinding, \
             the agent otherwise accepts such requests only from pages at an IP address, `localhost` or the node's \
             name",
            reloadable();
    }
    "Services and health checks" {
        "service" => Definitions(definitions), "[Services](../docs/http.md#services) to register", reloadable();
        "services" => Definitions(definitions), "Alias for `service`", reloadable();
        "check" => Definitions(definitions), "Health checks to register", reloadable();
        "checks" => Definitions(definitions), "Alias for `check`", reloadable();
        "node_meta" => Map(node_meta), "Metadata to attach to this node in the catalog", flag("node-meta", "k=v"),
            reloadable();
        "enable_script_checks" => Bool(enable_script_checks),
            "Allow script checks from both configuration files and API clients, and let clients add event handlers \
             that run scripts",
            flag("enable-script-checks", "");
        "enable_local_script_checks" => Bool(enable_local_script_checks),
            "Allow script checks, but only those defined in configuration files",
            flag("enable-local-script-checks", ""), reloadable();
        "discard_check_output" => Bool(discard_check_output), "Do not store health check output";
        "check_output_max_size" => Int(check_output_max_size), "Maximum amount of output stored for each health check",
            default("4096"), range(1, Allowed::OUTPUT_LIMIT), unit("bytes");
        "rest_addr" => Text(rest_addr),
            "Serve the Blued-compatible REST API on this address; the port defaults to 8341", flag("rest-addr", "addr");
        "service_ttl" => Int(service_ttl),
            "Remove an app that was registered through the Blued REST API if it sends no heartbeat for this many \
             seconds",
            flag("service-ttl", "n"), default("60"), range(1, u32::MAX as usize), unit("seconds");
    }
    "DNS" {
        "dns_addr" => Addresses(dns.addr),
            "Serve DNS on these addresses, separated by spaces; the port defaults to 8600",
            flag("dns-addr", "addr"), reloadable();
        "domain" => Text(domain), "DNS domain for service and node lookups", flag("domain", "name"), default("consul");
        "alt_domain" => Text(dns.alt_domain), "Additional DNS domain that serves the same records as `domain`",
            reloadable();
        "recursors" => Texts(dns.recursors), "Upstream DNS server that resolves names outside the agent's domain",
            flag("recursor", "addr"), reloadable();
        "dns_config.recursor_timeout" => Duration(dns.recursor_timeout),
            "How long to wait for a response from each upstream DNS server", default("2s"), reloadable();
        "dns_config.node_ttl" => Duration(dns.node_ttl), "TTL of the DNS records for nodes", reloadable();
        "dns_config.service_ttl" => Map(dns.service_ttl),
            "TTL of the DNS records for services, as a map from a service name or prefix (such as `db-*`) to a \
             duration", reloadable();
        "dns_config.soa.refresh" => Int(dns.soa_refresh), "`REFRESH` field of the SOA record, in seconds",
            default("3600"), range(1, SOA_MAX), reloadable();
        "dns_config.soa.retry" => Int(dns.soa_retry), "`RETRY` field of the SOA record, in seconds",
            default("600"), range(1, SOA_MAX), reloadable();
        "dns_config.soa.expire" => Int(dns.soa_expire), "`EXPIRE` field of the SOA record, in seconds",
            default("86400"), range(1, SOA_MAX), reloadable();
        "dns_config.soa.min_ttl" => Int(dns.soa_min_ttl), "How long resolvers may cache negative responses, in seconds",
            range(1, SOA_MAX), reloadable();
        "dns_config.only_passing" => Bool(dns.only_passing),
            "Exclude service instances in the warning state from DNS responses. Critical instances are always \
             excluded", reloadable();
        "dns_config.zone_key" => Text(zone_key),
            "The `node_meta` key that names a node's availability zone. Service lookups then prefer instances in this \
             agent's zone", reloadable();
        "dns_config.disable_compression" => Bool(dns.disable_compression), "Do not compress DNS responses",
            reloadable();
        "dns_config.enable_truncate" => Switch(dns.enable_truncate),
            "If `true`, set the truncated (`TC`) flag whenever a response omits records; if `false`, never set the \
             flag. By default, the flag is set only when records are omitted because they do not fit in the \
             response", reloadable();
        "dns_config.udp_answer_limit" => Int(dns.udp_answer_limit),
            "Maximum number of answer records in a UDP response to a client that accepts at most 512 bytes, such as a \
             client without EDNS",
            default("3"), range(1, 65_535), reloadable();
        "dns_config.a_record_limit" => Int(dns.a_record_limit),
            "Maximum number of addresses in a DNS response; unlimited by default", range(1, 65_535), reloadable();
        "dns_config.max_udp_size" => Int(dns.max_udp_size),
            "Maximum size of a UDP response, in bytes. By default, the limit is 1232 bytes for clients on other hosts, \
             and clients on this host can receive up to the size that they request", range(512, 65_507), reloadable();
        "dns_config.enable_additional_node_meta_txt" => Switch(dns.node_meta_txt),
            "Include node metadata in DNS responses as TXT records", default("true"), reloadable();
        "dns_config.allow_stale" => Ignored, CONSUL_ONLY;
        "dns_config.max_stale" => Ignored, CONSUL_ONLY;
        "dns_config.use_cache" => Ignored, CONSUL_ONLY;
        "dns_config.cache_max_age" => Ignored, CONSUL_ONLY;
    }
    "Multiple datacenters" {
        "wan_bind" => Text(wan.bind),
            "Make this agent a gateway to other datacenters, listening on this address; the port defaults to 8302",
            flag("wan-bind", "addr");
        "wan_advertise" => Text(wan.advertise), "Address that other datacenters use to reach this host",
            flag("wan-advertise", "addr");
        "wan_join" => Texts(wan.join),
            "Address of a gateway in another datacenter to join, or srv=NAME or exec=COMMAND; the agent retries if \
             the join fails",
            flag("wan-join", "addr");
        "wan_encrypt" => Texts(wan.keys),
            "Base64-encoded key that all gateways share for WAN traffic; if you give several keys, the first is used \
             to encrypt",
            flag("wan-encrypt", "key");
        "translate_wan_addrs" => Bool(wan.translate_addresses),
            "In responses from remote datacenters, replace the address of each node or service with its `wan` tagged \
             address, if it has one";
    }
    "Key-value store" {
        "store" => Choice(store),
            "Host the store for keys, sessions and locks on this agent, in -data-dir. To replicate it, pass \
             -store=3 to three or more agents, or -store=5 to five or more. To use etcd instead, pass \
             -store=etcd://HOST:2379",
            flag("store", "");
        "store_key" => Text(store_key),
            "Key that encrypts messages between the [replicas of the store](../docs/replicated-store.md#security), from \
             `tidings keygen`. Required with `access`, unless `store_tls` is `require`";
        "store_tls" => Text(store_tls.mode),
            "Whether to use [TLS for the store](../docs/security.md#tls-for-the-store): `off`, `accept`, `prefer` or `require`",
            reloadable();
        "store_tls_ca_file" => Text(store_tls.ca_file), "PEM file or directory with the cluster's CAs", reloadable();
        "store_tls_cert_file" => Text(store_tls.cert_file), "PEM file with this agent's certificate. Servers need one",
            reloadable();
        "store_tls_key_file" => Text(store_tls.key_file), "PEM file with its private key", reloadable();
        "store_tls_require_client_cert" => Switch(store_tls.requires_client_cert),
            "On a server, reject agents that have no certificate from these CAs", default("false"), reloadable();
        "store_bootstrap" => Switch(store_bootstrap),
            "Allow this agent to take part in creating a new, empty replicated store. Set it to false once the store \
             exists",
            default("true"), reloadable();
        "store_bootstrap_file" => Text(store_bootstrap_file),
            "[Create a replicated store](../docs/replicated-store.md#set-up-a-replicated-store) only while this file \
             exists. The agent deletes it as soon as the cluster has a store";
        "store_heartbeat" => Duration(store_heartbeat),
            "Interval of the leader's heartbeats, from 50ms to 1s, which also sets the [election \
             timeout](../docs/replicated-store.md#timing). The default is 100ms, or 375ms with the `wan` profile";
        "store_renamed_from" => Text(store_renamed_from),
            "Assert that this is the latest copy of the replica that ran under this node name, and that no other copy will \
             run. A majority can then accept its new name. A false assertion can lose writes",
            flag("store-renamed-from", "name");
        "store_quota" => Int(store_quota),
            "Size above which this agent's store [rejects growth](../docs/replicated-store.md#disk-space). By default, only \
             the disk limits it",
            unit("bytes");
        "dev_share_store" => Switch(dev_share_store),
            "With -dev, share one store with the other members, which opens its keys to any host that can join. By \
             default, the store is shared only on loopback",
            flag("dev-share-store", "");
        "store.endpoints" => Texts(etcd.endpoints), "Addresses of the etcd servers";
        "store.user" => Text(etcd.user), "Username for etcd";
        "store.password" => Text(etcd.password), "Password for etcd";
        "store.ca_file" => Text(etcd.ca_file), "PEM file with the CA certificates used to verify the etcd servers";
        "store.cert_file" => Text(etcd.cert_file), "PEM file with the client certificate for etcd";
        "store.key_file" => Text(etcd.key_file), "PEM file with the private key for `store.cert_file`";
        "store.prefix" => Text(etcd.prefix),
            "Prefix for all keys that Tidings stores [in etcd](../docs/store.md#using-etcd-as-the-store)";
    }
    "Backups" {
        "backup_dir" => Text(backup_dir),
            "Directory for [scheduled backups](../docs/backup.md#schedule-backups), outside the data directory", reloadable();
        "backup_interval" => Duration(backup_interval), "Time between backups, from 1s to 720h", default("1h"), reloadable();
        "backup_keep" => Int(backup_keep), "Number of backups to keep", default("24"), range(1, 10_000), reloadable();
    }
};
