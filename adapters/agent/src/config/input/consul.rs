//! Keys and flags of Consul's agent that this one lacks, and what takes their place
//! (`adapters/agent/docs/from-consul.md`).

const NO_SERVERS: &str =
    "remove it; Tidings has no servers. For KV and locks, set `store` to true on one agent, or to 3 on three";
const NO_RAFT: &str = "remove it; Tidings has no Raft settings";
const NO_MESH: &str = "remove it; Tidings has no service mesh";
const NO_SERVER_TLS: &str =
    "remove it; traffic between agents is encrypted with `encrypt_key` instead of TLS";
const NO_LOG_FILE: &str = "remove it; the agent logs to stdout, and to syslog if `enable_syslog` is set";
const NO_SEGMENTS: &str = "remove it; Tidings has no network segments or admin partitions";
const NO_NODE_ID: &str = "remove it; the node ID is generated automatically and stored in `data_dir`";
const NOT_NEEDED: &str = "remove it; Tidings has no equivalent setting";
const SERVED: &str =
    "use `http_addr` and `dns_addr`, each as HOST:PORT; HTTP and DNS are disabled unless you set them";

/// Keys, separated by spaces, and the advice for them. A trailing `*` matches any suffix; the first match counts.
const KEYS: &[(&str, &str)] = &[
    ("bind_addr serf_lan", "use `bind`"),
    ("advertise_addr advertise_addr_ipv4 advertise_addr_ipv6", "use `advertise`"),
    ("client_addr", SERVED),
    ("addresses", "use `http_addr`, `https_addr` and `dns_addr`, each as HOST:PORT"),
    (
        "ports",
        "specify each port as part of the matching address setting: `bind`, `http_addr`, `https_addr`, \
        `dns_addr` or `wan_bind`",
    ),
    ("unix_sockets", "use `rpc_socket_mode`, which also sets the permissions of the HTTP socket"),
    ("encrypt", "use `encrypt_key`"),
    ("disable_keyring_file", "remove it; gossip keys are written to disk only if `keyring_file` is set"),
    ("retry_max", "use `retry_max_attempts`"),
    ("gossip_lan", "use `profile`, or `timings` to override individual values"),
    ("ui_config", "use `ui`"),
    ("acl acl_* enable_acl_replication", "define policies and tokens in an `access` block"),
    (
        "tls",
        "use `https_addr`, `http_cert_file`, `http_key_file` and `http_client_ca_file` for HTTPS, and `encrypt_key` \
         for gossip",
    ),
    ("cert_file", "use `http_cert_file`"),
    ("key_file", "use `http_key_file`"),
    (
        "ca_file ca_path verify_incoming verify_incoming_https",
        "use `http_client_ca_file` for client certificates",
    ),
    ("verify_* auto_encrypt server_name", NO_SERVER_TLS),
    (
        "telemetry",
        "use `statsd_addr` or `statsite_addr`; Prometheus can scrape /metrics without any extra setting",
    ),
    ("serf_wan", "use `wan_bind`"),
    ("advertise_addr_wan*", "use `wan_advertise`"),
    ("retry_join_wan start_join_wan", "use `wan_join`"),
    (
        "primary_*",
        "remove it; there is no primary datacenter. To connect datacenters, set `wan_bind` on their gateways",
    ),
    ("server bootstrap bootstrap_expect non_voting_server read_replica server_rejoin_age_max", NO_SERVERS),
    ("raft_* autopilot performance", NO_RAFT),
    ("connect config_entries enable_central_service_config peering xds", NO_MESH),
    ("log_file log_rotate_*", NO_LOG_FILE),
    ("segment segments partition", NO_SEGMENTS),
    ("node_id disable_host_node_id", NO_NODE_ID),
    ("auto_reload_config", "remove it; apply changes with `tidings reload` or SIGHUP"),
    (
        "serf_lan_allowed_cidrs serf_wan_allowed_cidrs",
        "remove it; use `encrypt_key` to control which hosts can join",
    ),
    (
        "gossip_wan retry_interval_wan retry_max_wan reconnect_timeout_wan advertise_reconnect_timeout",
        NOT_NEEDED,
    ),
    ("disable_update_check disable_anonymous_signature disable_remote_exec enable_debug", NOT_NEEDED),
    ("cache rpc use_streaming_backend discovery_max_stale check_update_interval auto_config", NOT_NEEDED),
    (
        "default_query_time max_query_time session_ttl_min license_path tls_* ui_dir ui_content_path",
        NOT_NEEDED,
    ),
    (
        "limits.rpc_* limits.https_handshake_timeout limits.kv_max_value_size limits.txn_max_req_len",
        NOT_NEEDED,
    ),
    ("limits.request_limits http_config.use_cache http_config.max_header_bytes", NOT_NEEDED),
    ("dns_config.recursor_strategy dns_config.prefer_namespace", NOT_NEEDED),
];

/// The same for flags, without their dashes.
const FLAGS: &[(&str, &str)] = &[
    ("client", "use -http-addr and -dns-addr"),
    ("http-port", "use -http-addr=HOST:PORT"),
    ("https-port", "use -https-addr=HOST:PORT with -http-cert-file and -http-key-file"),
    ("ca-file ca-path", "use -http-client-ca-file to accept client certificates"),
    ("cert-file", "use -http-cert-file"),
    ("key-file", "use -http-key-file"),
    ("dns-port", "use -dns-addr=HOST:PORT"),
    ("serf-lan-bind serf-lan-port", "use -bind=HOST:PORT"),
    ("serf-wan-bind serf-wan-port", "use -wan-bind=HOST:PORT"),
    ("advertise-wan", "use -wan-advertise"),
    ("join-wan retry-join-wan", "use -wan-join"),
    (
        "server server-port bootstrap*",
        "remove it; Tidings has no servers. For KV and locks, start one agent with -store, or three with -store=3",
    ),
    ("raft-protocol non-voting-server read-replica", NO_RAFT),
    ("grpc-port grpc-tls-port", NO_MESH),
    ("hcl config-format", "use -config-file, with a file name that ends in .hcl or .json"),
    ("alt-domain", "set `alt_domain` in a configuration file instead"),
    ("allow-write-http-from", "set `http_config.allow_write_http_from` in a configuration file instead"),
    ("check_output_max_size", "set `check_output_max_size` in a configuration file instead"),
    ("log-file log-rotate-*", NO_LOG_FILE),
    ("segment", NO_SEGMENTS),
    ("node-id disable-host-node-id", NO_NODE_ID),
    ("ui-dir ui-content-path disable-keyring-file retry-interval-wan retry-max-wan", NOT_NEEDED),
];

/// What to do about a key of Consul's, given in lower case; `None`: it is none of them.
pub(crate) fn advice_for_key(key: &str) -> Option<&'static str> {
    advice(KEYS, key)
}

/// What to do about a flag of Consul's; `None`: it is none of them.
pub(crate) fn advice_for_flag(name: &str) -> Option<&'static str> {
    advice(FLAGS, name)
}

fn advice(table: &[(&str, &'static str)], name: &str) -> Option<&'static str> {
    let matches =
        |pattern: &str| pattern.strip_suffix('*').map_or(pattern == name, |it| name.starts_with(it));
    table.iter().find(|(patterns, _)| patterns.split(' ').any(matches)).map(|(_, advice)| *advice)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Flags;
    use crate::config::settings::row;

    #[test]
    fn no_setting_of_this_agent_is_listed_as_missing() {
        for key in row::keys().chain(row::groups()) {
            assert_eq!(advice_for_key(key), None, "{key}");
        }
        for flag in Flags::all() {
            assert_eq!(advice_for_flag(flag.name), None, "{}", flag.name);
        }
    }

    #[test]
    fn advice_names_keys_and_flags_that_exist() {
        for (_, advice) in KEYS.iter().chain(FLAGS) {
            let keys = advice.split('`').skip(1).step_by(2).filter(|code| !code.starts_with("tidings "));
            for key in keys {
                assert!(row::keys().chain(row::groups()).any(|it| it == key), "{key}");
            }
            let flags = advice.split([' ', ',', '=']).filter_map(|word| word.strip_prefix('-'));
            for name in flags {
                assert!(Flags::all().iter().any(|flag| flag.name == name), "{name}");
            }
        }
    }
}
