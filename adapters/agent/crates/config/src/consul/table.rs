//! Every setting of Consul's agent, and what becomes of it. The translation and the advice for unknown keys and flags
//! both come from this table.

use self::Effect::{Derived, Renamed, Same, Unsafe, Unused};
use self::Type::{Any, Blocks, Bool, Int, List, Map, Text};
use crate::settings::row;

/// How a value is checked, and how it combines with the same key in an earlier file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Type {
    Bool,
    Int,
    Text,
    /// Strings. Later files append.
    List,
    /// Strings by name. Later files add entries.
    Map,
    /// One object or a list of them. Later files append.
    Blocks,
    Any,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Effect {
    Same,
    Renamed(&'static str),
    /// Translated together with other keys. The text is advice for a configuration that is not translated.
    Derived(&'static str),
    /// Listed in one warning. The text says why it is not needed.
    Unused(&'static str),
    /// A protection that Tidings cannot provide, so any value but false or empty stops the start. The text says why.
    Unsafe(&'static str),
}

const SERVERS: Effect = Derived(
    "remove it; Tidings has no servers. For KV and locks, set `store` to true on one agent, or to 3 on three. To run \
     Consul's configuration as it is, pass -consul",
);
const ACLS: Effect = Derived("define policies and tokens in an `access` block");
const AGENT_TLS: Effect =
    Derived("use `store_tls` for the store, and `encrypt_key` for all other traffic between agents");
const TLS_OPTIONS: Effect = Derived("remove it; HTTPS always uses TLS 1.2 or 1.3, with AEAD cipher suites");
const NO_RAFT: Effect = Unused("Tidings has no Raft settings");
const NO_MESH: Effect = Unused("Tidings has no service mesh");
const NO_EQUIVALENT: Effect = Unused("Tidings has no equivalent setting");
const NO_KEY_LISTS: Effect = Unsafe("a token that may read a KV key may also list it");

/// Each row has keys that are separated by spaces, as `KEY` or `KEY=FLAG`. A trailing `*` matches any suffix.
#[rustfmt::skip]
const ROWS: &[(&str, Type, Effect)] = &[
    ("node_name=node datacenter=datacenter domain=domain alt_domain=alt-domain log_level=log-level syslog_facility \
      pid_file=pid-file data_dir=data-dir retry_interval=retry-interval reconnect_timeout dns_config.node_ttl \
      dns_config.recursor_timeout log_file=log-file log_rotate_duration=log-rotate-duration", Text, Same),
    ("ui=ui log_json=log-json enable_syslog=syslog rejoin_after_leave=rejoin leave_on_terminate skip_leave_on_interrupt \
      enable_script_checks=enable-script-checks enable_local_script_checks=enable-local-script-checks \
      discard_check_output disable_coordinates encrypt_verify_incoming encrypt_verify_outgoing translate_wan_addrs \
      dns_config.only_passing dns_config.disable_compression dns_config.enable_truncate \
      dns_config.enable_additional_node_meta_txt auto_reload_config=auto-reload-config", Bool, Same),
    ("check_output_max_size=check_output_max_size limits.http_max_conns_per_client dns_config.udp_answer_limit \
      dns_config.a_record_limit dns_config.soa.refresh dns_config.soa.retry dns_config.soa.expire \
      dns_config.soa.min_ttl log_rotate_bytes=log-rotate-bytes log_rotate_max_files=log-rotate-max-files", Int, Same),
    ("retry_join=retry-join recursors=recursor http_config.block_endpoints \
      http_config.allow_write_http_from=allow-write-http-from", List, Same),
    ("node_meta=node-meta dns_config.service_ttl http_config.response_headers", Map, Same),
    ("service services check checks watches", Blocks, Same),

    ("encrypt=encrypt", Text, Renamed("encrypt_key")),
    ("advertise_addr=advertise", Text, Renamed("advertise")),
    ("advertise_addr_wan=advertise-wan", Text, Renamed("wan_advertise")),
    ("retry_max=retry-max", Int, Renamed("retry_max_attempts")),
    ("ui_config.enabled", Bool, Renamed("ui")),
    ("unix_sockets.mode", Text, Renamed("rpc_socket_mode")),
    ("telemetry.statsd_address", Text, Renamed("statsd_addr")),
    ("telemetry.statsite_address", Text, Renamed("statsite_addr")),
    ("gossip_lan.probe_interval", Text, Renamed("timings.probe.interval")),
    ("gossip_lan.probe_timeout", Text, Renamed("timings.probe.timeout")),
    ("gossip_lan.gossip_interval", Text, Renamed("timings.gossip.interval")),
    ("gossip_lan.gossip_nodes", Int, Renamed("timings.gossip.nodes")),
    ("gossip_lan.retransmit_mult", Int, Renamed("timings.gossip.retransmit_mult")),
    ("gossip_lan.suspicion_mult", Int, Renamed("timings.suspicion.mult")),

    ("bind_addr=bind serf_lan=serf-lan-bind", Text, Derived("use `bind`")),
    ("client_addr=client", Text, Derived("use `http_addr` and `dns_addr`")),
    ("addresses.http addresses.https addresses.dns", Text, Derived("use `http_addr`, `https_addr` and `dns_addr`")),
    ("ports.http=http-port ports.dns=dns-port ports.serf_lan=serf-lan-port \
      ports.serf_wan=serf-wan-port", Int,
        Derived("give each port in its address: `http_addr`, `https_addr`, `dns_addr`, `bind` or `wan_bind`")),
    ("ports.https=https-port", Int, Derived("use `https_addr`=HOST:PORT with `http_cert_file` and `http_key_file`")),
    ("start_join=join", List, Derived("use `retry_join`")),
    ("serf_wan=serf-wan-bind", Text, Derived("use `wan_bind`")),
    ("retry_join_wan=retry-join-wan start_join_wan=join-wan", List, Derived("use `wan_join`")),
    ("server=server bootstrap=bootstrap non_voting_server=non-voting-server read_replica=read-replica", Bool, SERVERS),
    ("bootstrap_expect=bootstrap-expect ports.server=server-port", Int, SERVERS),
    ("node_id=node-id", Text, Derived("remove it; the node ID is generated automatically and stored in `data_dir`")),
    ("disable_keyring_file=disable-keyring-file", Bool,
        Derived("remove it; gossip keys are written to disk only if `keyring_file` is set")),
    ("unix_sockets.user unix_sockets.group", Text, Derived("remove it; a socket belongs to the agent's user and group")),
    ("acl.enabled acl.enable_token_persistence", Bool, ACLS),
    ("acl_datacenter acl.default_policy acl_default_policy acl.tokens.initial_management acl.tokens.master \
      acl_master_token acl.tokens.dns acl.tokens.agent_master acl.tokens.agent_recovery acl_agent_master_token \
      acl.down_policy acl_down_policy", Text, ACLS),
    ("acl.tokens.default acl_token", Text, Derived("use `default_token`")),
    ("tls.https.cert_file tls.defaults.cert_file cert_file=cert-file", Text,
        Derived("use `http_cert_file`, with `https_addr` and `http_key_file`")),
    ("tls.https.key_file tls.defaults.key_file key_file=key-file", Text, Derived("use `http_key_file`")),
    ("tls.https.ca_file tls.defaults.ca_file ca_file=ca-file tls.https.ca_path tls.defaults.ca_path ca_path=ca-path", Text,
        Derived("use `http_client_ca_file` for client certificates")),
    ("tls.https.verify_incoming tls.defaults.verify_incoming verify_incoming verify_incoming_https", Bool,
        Derived("use `http_require_client_cert` and `http_client_ca_file`")),
    ("verify_incoming_rpc verify_outgoing verify_server_hostname tls.defaults.verify_outgoing \
      tls.defaults.verify_server_hostname tls.internal_rpc.verify_incoming tls.internal_rpc.verify_outgoing \
      tls.internal_rpc.verify_server_hostname auto_encrypt.tls auto_encrypt.allow_tls", Bool, AGENT_TLS),
    ("tls.internal_rpc.ca_file tls.internal_rpc.ca_path tls.internal_rpc.cert_file tls.internal_rpc.key_file", Text,
        AGENT_TLS),
    ("tls.https.tls_min_version tls.defaults.tls_min_version tls_min_version tls.https.tls_cipher_suites \
      tls.defaults.tls_cipher_suites tls_cipher_suites", Text, TLS_OPTIONS),

    ("acl.enable_key_list_policy acl_enable_key_list_policy", Bool, NO_KEY_LISTS),
    ("serf_lan_allowed_cidrs=serf-lan-allowed-cidrs serf_wan_allowed_cidrs=serf-wan-allowed-cidrs", List,
        Unsafe("only the gossip key and your firewall control which hosts can join")),
    ("enable_agent_tls_for_checks", Bool, Unsafe("health checks cannot use the agent's certificate or CA")),
    ("auto_config.enabled auto_config.authorization.enabled", Bool,
        Unsafe("agents cannot fetch gossip keys, certificates or tokens from servers")),
    ("audit.enabled audit.rpc_enabled", Bool,
        Unsafe("Tidings has no audit sinks, and records requests in its ordinary log")),
    ("tls.https.tls_ecdh_curves tls.defaults.tls_ecdh_curves", Any,
        Unsafe("the curves for the TLS key exchange cannot be configured")),
    ("segment=segment segments partition", Any, Unsafe("Tidings has no network segments or admin partitions")),

    ("raft_protocol=raft-protocol raft_* autopilot performance protocol=protocol server_rejoin_age_max", Any, NO_RAFT),
    ("connect config_entries default_intention_policy federation_state_anti_entropy_sync_interval \
      enable_central_service_config peering xds ports.grpc=grpc-port \
      ports.grpc_tls=grpc-tls-port ports.proxy_* ports.sidecar_* ports.expose_* addresses.grpc* tls.grpc \
      limits.grpc_max_conns_per_client token_dirs", Any, NO_MESH),
    ("limits.http_max_request_body_size", Any, Unused("the limit is always 512 KiB, which is Consul's default")),
    ("primary_datacenter primary_gateways=primary-gateway primary_gateways_interval", Any,
        Unused("there is no primary datacenter. To connect datacenters, set `wan_bind` on their gateways")),
    ("acl.tokens.agent acl.tokens.replication acl.tokens.config_file_service_registration \
      acl.tokens.managed_service_provider acl.policy_ttl acl.role_ttl acl.token_ttl acl.disabled_ttl \
      acl.enable_token_replication acl.msp_disable_bootstrap acl_agent_token acl_replication_token acl_ttl \
      acl_enforce_version_8 enable_acl_replication", Any,
        Unused("agents need no tokens of their own, and learn of changes at once")),
    ("disable_host_node_id=disable-host-node-id", Bool, NO_EQUIVALENT),
    ("server_name tls_prefer_server_cipher_suites tls.https.verify_outgoing \
      tls.internal_rpc.tls_* auto_encrypt.dns_san \
      auto_encrypt.ip_san auto_config.* audit.sink gossip_wan retry_interval_wan=retry-interval-wan \
      retry_max_wan=retry-max-wan reconnect_timeout_wan advertise_reconnect_timeout advertise_addr_ipv* \
      advertise_addr_wan_ipv* tagged_addresses locality disable_update_check disable_anonymous_signature \
      disable_remote_exec disable_http_unprintable_char_filter enable_debug cache rpc use_streaming_backend \
      discovery_max_stale check_update_interval default_query_time=default-query-time max_query_time=max-query-time \
      session_ttl_min license_path reporting cloud experiments feature_gates snapshot_agent ui_dir=ui-dir \
      ui_content_path=ui-content-path ui_config.* telemetry.* limits.rpc_* limits.https_handshake_timeout \
      limits.kv_max_value_size limits.txn_max_req_len limits.request_limits http_config.use_cache \
      http_config.max_header_bytes dns_config.recursor_strategy dns_config.prefer_namespace dns_config.allow_stale \
      dns_config.max_stale dns_config.use_cache dns_config.cache_max_age disable_kv_key_validation \
      http_config.read_timeout http_config.read_header_timeout http_config.write_timeout http_config.idle_timeout", Any, NO_EQUIVALENT),
];

#[derive(Clone, Copy, Debug)]
pub(super) struct Row {
    pub(super) key: &'static str,
    flag: Option<&'static str>,
    pub(super) kind: Type,
    pub(super) effect: Effect,
}

fn rows() -> impl Iterator<Item = Row> {
    ROWS.iter().flat_map(|&(names, kind, effect)| {
        names.split(' ').map(move |name| {
            let (key, flag) = name.split_once('=').map_or((name, None), |(key, flag)| (key, Some(flag)));
            Row { key, flag, kind, effect }
        })
    })
}

/// `key` is in lowercase, with dots between the names of nested objects.
pub(super) fn find(key: &str) -> Option<Row> {
    rows().find(|row| row.key.strip_suffix('*').map_or(row.key == key, |start| key.starts_with(start)))
}

/// The first row within the object `key`, if that is an object of settings.
pub(super) fn first_within(key: &str) -> Option<Row> {
    rows().find(|row| row.key.strip_prefix(key).is_some_and(|rest| rest.starts_with('.')))
}

pub(super) fn find_flag(name: &str) -> Option<Row> {
    rows().find(|row| row.flag == Some(name))
}

impl Row {
    fn advice(self) -> String {
        match self.effect {
            Same => format!("set `{}` in a configuration file instead", self.key),
            Renamed(key) => format!("use `{key}`"),
            Derived(advice) => advice.to_owned(),
            Unused(reason) => format!("remove it; {reason}"),
            Unsafe(reason) => format!("it is not supported: {reason}"),
        }
    }
}

/// What to do about an unknown key, which is given in lowercase. `None`: it is not Consul's.
pub(crate) fn advice_for_key(key: &str) -> Option<String> {
    first_within(key).or_else(|| find(key)).map(Row::advice)
}

/// What to do about an unknown flag. `None`: it is not Consul's.
pub(crate) fn advice_for_flag(name: &str) -> Option<String> {
    if matches!(name, "hcl" | "config-format") {
        return Some("use -config-file, with a file name that ends in .hcl or .json".to_owned());
    }
    let flags = row::all().filter_map(|setting| Some((setting.key, setting.flag?.0)));
    let advice = find_flag(name)?.advice();
    Some(flags.fold(advice, |advice, (key, flag)| advice.replace(&format!("`{key}`"), &format!("-{flag}"))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn translations_and_advice_name_settings_that_exist() {
        for advice in rows().map(Row::advice) {
            for key in advice.split('`').skip(1).step_by(2).filter(|code| !code.starts_with("tidings ")) {
                assert!(row::keys().any(|it| it == key), "{key}");
            }
        }
    }

    #[test]
    fn no_wildcard_hides_another_row() {
        for row in rows() {
            assert_eq!(find(row.key).unwrap().key, row.key);
        }
    }
}
