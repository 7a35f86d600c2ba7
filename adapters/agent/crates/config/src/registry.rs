//! Configuration of the registry, its servers and its storage.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use tidings_agent_catalog::{Allowed, check_meta, pairs};
use tidings_agent_runtime::util::{duration, go};
use tidings_agent_store::announce::RESERVED;
use tidings_agent_store::backup::schedule::BackupConfig;
use tidings_agent_store::replicated::files::is_replica_dir;
use tidings_agent_store::tls::{Mode, TlsConfig};
use tidings_agent_store::{EtcdConfig, ReplicaConfig};
use tidings_agent_web::{Endpoint, Limits};
use tidings_core::Config;
use tidings_core::registry::node::NodeInfo;

use super::access::AccessConfig;
use super::backup;
use super::dns::{self, DnsConfig, domain_name};
use super::error::ConfigError;
use super::keys::{decode_key, has_key_size};
use super::listeners::{self, HttpConfig, RestConfig};
use super::settings::row;
use super::settings::sections::ConsulMode;
use super::settings::values::Settings;
use super::store_tls::{self, Part};
use super::template::AddressOrigins;
use super::wan::WanConfig;
use crate::handlers::watch::WatchConfig;

/// The name is used as a DNS label.
const DATACENTER_MAX: usize = 63;
/// The key in `node_meta` with the generation of the host's bundle. Only hosts from `tidings setup` have it.
#[doc(hidden)]
pub const GENERATION_META: &str = "tidings-generation";

/// Where keys, sessions and locks are stored.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StoreConfig {
    /// In memory. See [`RegistryConfig::dev_share_store`].
    Memory,
    /// In the data directory, for the whole cluster.
    Disk,
    /// In etcd, shared by all agents that use it.
    Etcd(EtcdConfig),
    /// In the data directories of three or five agents, for the whole cluster.
    Replicated(ReplicaConfig),
}

impl StoreConfig {
    /// The name that the web UI shows.
    #[doc(hidden)]
    pub const fn kind(&self) -> &'static str {
        match self {
            StoreConfig::Memory => "memory",
            StoreConfig::Disk => "disk",
            StoreConfig::Replicated(_) => "replicated",
            StoreConfig::Etcd(_) => "etcd",
        }
    }

    /// Whether the agent keeps the cluster's store, or a replica of it, in its data directory.
    #[doc(hidden)]
    pub const fn is_on_disk(&self) -> bool {
        matches!(self, StoreConfig::Disk | StoreConfig::Replicated(_))
    }
}

/// Configuration of the registry and its servers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RegistryConfig {
    /// Consul's API; `None`: it is off.
    pub http: Option<HttpConfig>,
    /// Blued's interface for apps; `None`: it is off.
    pub rest: Option<RestConfig>,
    /// The DNS server; `None`: it is off.
    pub dns: Option<DnsConfig>,
    /// The addresses of the DNS server after the first, which is in `dns`.
    pub more_dns_addrs: Vec<SocketAddr>,
    /// The node metadata key that names availability zones.
    #[doc(hidden)]
    pub zone_key: Option<String>,
    /// Directory for persistent data; `None`: registrations are lost at exit.
    pub data_dir: Option<PathBuf>,
    /// The key-value store; `None`: this agent has none.
    pub store: Option<StoreConfig>,
    /// TLS between agents and the store.
    #[doc(hidden)]
    pub store_tls: TlsConfig,
    /// Scheduled backups; `None`: they are off.
    #[doc(hidden)]
    pub backups: Option<BackupConfig>,
    /// The size in bytes above which the store rejects growth.
    pub store_quota: Option<u64>,
    /// Whether an agent with a store in memory shares one store with the other members. `None`: only if gossip is bound to
    /// loopback, and the HTTP API is open to all local users.
    pub dev_share_store: Option<bool>,
    /// The name of the datacenter, in lower case.
    pub datacenter: String,
    /// The DNS domain, in lower case and without a trailing dot.
    pub domain: String,
    /// What clients may register.
    pub allowed: Allowed,
    /// Who may do what.
    pub access: AccessConfig,
    /// The border to other datacenters.
    pub wan: WanConfig,
    /// Limits for HTTP and REST clients.
    pub limits: Limits,
    /// Does not store the output of checks.
    pub discard_output: bool,
    /// Configuration files hold services or checks.
    pub defines: bool,
    /// Serves lookups from an incomplete catalog while the agent cannot join, instead of failing them.
    pub serve_before_join: bool,
    /// Set if the settings were translated from Consul's.
    #[doc(hidden)]
    pub consul: ConsulMode,
    /// Metadata of this node in the catalog.
    pub node_meta: BTreeMap<String, String>,
    /// Watches in Consul's format.
    pub watches: Vec<WatchConfig>,
    /// Where the agent's addresses came from, including those of gossip and RPC.
    #[doc(hidden)]
    pub origins: AddressOrigins,
}

impl RegistryConfig {
    /// Checks the settings.
    ///
    /// # Errors
    /// The first invalid setting.
    #[doc(hidden)]
    pub fn new(settings: &Settings) -> Result<Self, ConfigError> {
        if settings.dev && !settings.data_dir.is_empty() {
            let reason = "-dev stores nothing on disk; use either -dev or -data-dir, not both".to_owned();
            return Err(ConfigError::Setting { key: "data_dir", reason });
        }
        let datacenter = row::text("datacenter", &settings.datacenter).to_lowercase();
        let fits = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        if datacenter.len() > DATACENTER_MAX || !datacenter.chars().all(fits) {
            let reason = format!(
                "Invalid datacenter: '{datacenter}': use at most 63 characters, and only letters, digits, '-' and '_'"
            );
            return Err(ConfigError::Setting { key: "datacenter", reason });
        }
        let domain = domain_name(row::text("domain", &settings.domain))
            .ok_or_else(|| format!("Invalid domain: '{}' is not a valid DNS name", settings.domain))
            .map_err(ConfigError::setting("domain"))?;
        let meta: Vec<(String, String)> = settings.node_meta.clone().into_iter().collect();
        check_meta(&meta)
            .map_err(|what| format!("Invalid node metadata: {what}"))
            .map_err(ConfigError::setting("node_meta"))?;
        let origins = AddressOrigins::new(settings);
        let mut config = RegistryConfig {
            access: AccessConfig::new(settings)?,
            wan: WanConfig::new(settings, &origins)?,
            http: listeners::http(settings)?,
            rest: listeners::rest(settings)?,
            dns: DnsConfig::new(settings)?,
            zone_key: dns::zone_key(settings)?,
            more_dns_addrs: dns::addresses(settings)?.into_iter().skip(1).collect(),
            data_dir: Some(&settings.data_dir).filter(|dir| !dir.is_empty()).map(PathBuf::from),
            store: store(settings)?,
            store_tls: TlsConfig::default(),
            backups: backup::config(settings)?,
            store_quota: store_quota(settings)?,
            dev_share_store: settings.dev_share_store.or(settings.consul.is_on.then_some(true)),
            datacenter,
            domain,
            allowed: allowed(settings)?,
            limits: settings.http.limits()?,
            discard_output: settings.discard_check_output,
            serve_before_join: settings.serve_before_join,
            consul: settings.consul.clone(),
            defines: !settings.definitions.is_empty(),
            node_meta: settings.node_meta.clone(),
            watches: settings.watches.clone(),
            origins,
        };
        let part = config
            .store
            .as_ref()
            .map_or(Part::Client, |it| if it.is_on_disk() { Part::Server } else { Part::None });
        let server_name = store_tls::server_name(&config.datacenter, &config.domain);
        config.store_tls = store_tls::config(&settings.store_tls, part, server_name)?;
        config.check_store_key(&config)?;
        Ok(config)
    }

    /// # Errors
    /// `next` has ACLs and does not require TLS, and this agent is a replica without a `store_key`.
    #[doc(hidden)]
    pub fn check_store_key(&self, next: &RegistryConfig) -> Result<(), ConfigError> {
        match &self.store {
            Some(StoreConfig::Replicated(replica))
                if next.access.tokens.is_some()
                    && replica.admits_any_member()
                    && next.store_tls.mode != Some(Mode::Require) =>
            {
                let agents = if self.consul.is_on { "server" } else { "agent that has -store=3 or -store=5" };
                let reason = format!(
                    "a replicated store with 'access' needs 'store_key', because any member could otherwise pose as a \
                     spare and receive all keys. Generate one with `tidings keygen`, and restart every {agents} with it. \
                     Or set store_tls = \"require\""
                );
                Err(ConfigError::Setting { key: "store_key", reason })
            }
            _ => Ok(()),
        }
    }

    /// A warning if the store key is in the cluster's keyring. It is not an error, because `tidings keys` can add a key
    /// at any time, and that must not prevent the next start.
    pub(super) fn shared_store_key_warning(&self, keyring: &[Bytes]) -> Option<&'static str> {
        let Some(StoreConfig::Replicated(replica)) = &self.store else { return None };
        keyring.iter().any(|key| replica.uses_key(key)).then_some(
            "'store_key' is also in 'keyring_file', so any member could pose as a replica and read the whole store. \
             Create a separate key with `tidings keygen`",
        )
    }

    /// Warns of settings that have no effect because their server is off.
    pub(super) fn warn_of_unused(&self, settings: &Settings, notice: &mut dyn FnMut(&str)) {
        let (http, rest) = (self.http.is_some(), self.rest.is_some());
        let token = !settings.http_token.is_empty();
        if let Some(warning) = settings.zone_warning() {
            notice(&format!("Warning: {warning}"));
        }
        let is_replica = matches!(self.store, Some(StoreConfig::Replicated(_)));
        let has_own_store = !matches!(self.store, None | Some(StoreConfig::Etcd(_)));
        for (flag, given, on, needed) in [
            ("-ui", settings.ui, http, "-http-addr"),
            ("-http-token", token, http || rest, "-http-addr or -rest-addr"),
            ("-http-open", settings.http_open, http || rest, "-http-addr or -rest-addr"),
            ("-http-cert-file", !settings.http_cert_file.is_empty(), http, "-http-addr"),
            ("-http-client-ca-file", !settings.http_client_ca_file.is_empty(), http, "-http-addr"),
            ("-http-require-client-cert", settings.http_require_client_cert, http, "-https-addr"),
            ("-service-ttl", settings.service_ttl != 0, rest, "-rest-addr"),
            ("store_key", !settings.store_key.is_empty(), is_replica, "-store=3 or -store=5"),
            ("store_heartbeat", !settings.store_heartbeat.is_zero(), is_replica, "-store=3 or -store=5"),
            (
                "-store-renamed-from",
                !settings.store_renamed_from.is_empty(),
                is_replica,
                "-store=3 or -store=5",
            ),
            (
                "store_bootstrap_file",
                !settings.store_bootstrap_file.is_empty(),
                is_replica,
                "-store=1, -store=3 or -store=5",
            ),
            ("backup_dir", self.backups.is_some(), self.store.is_some(), "-store"),
            ("backup_interval", !settings.backup_interval.is_zero(), self.backups.is_some(), "backup_dir"),
            ("backup_keep", settings.backup_keep != 0, self.backups.is_some(), "backup_dir"),
            ("-dev-share-store", settings.dev_share_store.is_some(), settings.dev, "-dev"),
            ("store_quota", self.store_quota.is_some(), has_own_store, "-store, -store=3 or -store=5"),
        ] {
            if given && !on {
                notice(&format!("Warning: '{flag}' has no effect without {needed}"));
            }
        }
    }

    /// Warns about an etcd URL that is valid, but probably not what was meant.
    pub(super) fn warn_of_store(&self, settings: &Settings, notice: &mut dyn FnMut(&str)) {
        let path = settings.store.splitn(4, '/').nth(3).unwrap_or_default();
        if matches!(self.store, Some(StoreConfig::Etcd(_))) && path.contains('@') {
            notice(
                "Warning: the URL in 'store' has an '@' after a '/', so part of its password may be mistaken for \
                 the host. Encode '/' as %2F and '@' as %40, or set 'store.password'",
            );
        }
    }

    /// Whether there is anything to register with, to look up or to restore.
    #[must_use]
    pub fn is_on(&self) -> bool {
        let served = self.http.is_some() || self.rest.is_some() || self.dns.is_some();
        served
            || !self.watches.is_empty()
            || self.data_dir.is_some()
            || self.defines
            || self.access.has_api()
            || self.wan.gateway.is_some()
    }

    /// Whether the HTTP API may keep some users of this host from the KV keys. Any of them can join the cluster.
    #[doc(hidden)]
    pub fn restricts_local_clients(&self) -> bool {
        let restricts = |http: &HttpConfig| {
            http.token.is_some()
                || http.rules.restricts_clients()
                || http.endpoints().iter().all(|it| it.tcp_addr().is_none())
        };
        self.access.is_enforced() || self.http.as_ref().is_none_or(restricts)
    }

    #[doc(hidden)]
    pub fn http_endpoints(&self) -> Vec<Endpoint> {
        self.http.as_ref().map(HttpConfig::endpoints).unwrap_or_default()
    }

    #[doc(hidden)]
    pub fn dns_addrs(&self) -> Vec<SocketAddr> {
        self.dns.as_ref().map(|dns| [&[dns.addr], &self.more_dns_addrs[..]].concat()).unwrap_or_default()
    }

    #[doc(hidden)]
    pub fn answers_dns_at(&self, ip: IpAddr) -> bool {
        self.dns_addrs().iter().any(|addr| is_reached_at(addr.ip(), ip))
    }

    /// The TCP addresses of the HTTP, REST and DNS servers, each with its configuration key.
    #[doc(hidden)]
    pub fn tcp_addrs(&self) -> Vec<(&'static str, SocketAddr)> {
        let http = self.http_endpoints().into_iter().filter_map(|it| Some((it.key(), it.tcp_addr()?)));
        let rest = self.rest.iter().map(|rest| ("rest_addr", rest.addr));
        http.chain(rest).chain(self.dns_addrs().into_iter().map(|addr| ("dns_addr", addr))).collect()
    }

    /// Replaces one of the [`tcp_addrs`](Self::tcp_addrs).
    #[doc(hidden)]
    pub fn move_listener(&mut self, from: SocketAddr, to: SocketAddr) {
        if let Some(http) = &mut self.http {
            http.move_listener(from, to);
        }
        let (rest, dns) =
            (self.rest.iter_mut().map(|it| &mut it.addr), self.dns.iter_mut().map(|it| &mut it.addr));
        for addr in rest.chain(dns).chain(&mut self.more_dns_addrs).filter(|addr| **addr == from) {
            *addr = to;
        }
    }

    /// Applies this to the core's configuration. Generation and node ID are set at start.
    pub(super) fn fill_core(&self, core: &mut Config) {
        if !self.is_on() {
            return;
        }
        core.registry.enabled = true;
        core.registry.durable = self.data_dir.is_some();
        core.registry.discard_output = self.discard_output;
        core.registry.reserved = RESERVED.map(Into::into).into();
        // An agent without a store forwards requests to one that has it.
        core.requests.enabled = true;
        let meta: Vec<(String, String)> = self.node_meta.clone().into_iter().collect();
        core.registry.node = Some(Box::new(NodeInfo {
            meta: pairs(&meta),
            tagged_addresses: self.wan.tagged_addresses(),
            datacenter: self.datacenter.as_str().into(),
            answers_dns: self.answers_dns_at(core.advertise.ip()),
            ..NodeInfo::default()
        }));
    }
}

/// Whether a socket bound to `bound` is reachable at `addr`.
fn is_reached_at(bound: IpAddr, addr: IpAddr) -> bool {
    bound == addr || bound.is_unspecified() && (bound.is_ipv6() || addr.is_ipv4())
}

pub(super) fn allowed(settings: &Settings) -> Result<Allowed, ConfigError> {
    let output_max = row::number("check_output_max_size", settings.check_output_max_size)?;
    Ok(Allowed { scripts: settings.enable_script_checks, output_max })
}

fn store(settings: &Settings) -> Result<Option<StoreConfig>, ConfigError> {
    let wrong = |reason| Err(ConfigError::Setting { key: "store", reason });
    let etcd = || EtcdConfig::new(&settings.store, &settings.etcd).map(StoreConfig::Etcd);
    match (go::parse_bool(&settings.store), &*settings.store) {
        (None, "") if !settings.etcd.endpoints.is_empty() => etcd().map(Some).or_else(wrong),
        (None, address) if EtcdConfig::is_address(address) => etcd().map(Some).or_else(wrong),
        (None, "") if settings.dev => Ok(Some(StoreConfig::Memory)),
        (None, "") | (Some(false), _) => Ok(None),
        (Some(true), _) if settings.dev => Ok(Some(StoreConfig::Memory)),
        (Some(true), _) if settings.data_dir.is_empty() => wrong(
            "-store writes keys, sessions and locks to disk, so it needs a data directory: set \
                -data-dir"
                .to_owned(),
        ),
        (_, "1") if !settings.store_bootstrap_file.is_empty() => replica(settings, 1).map(Some),
        // In any other directory, it means the same as plain -store.
        (_, "1") if settings.consul.server.is_elastic || is_replica_dir(Path::new(&settings.data_dir)) => {
            replica(settings, 1).map(Some)
        }
        (Some(true), _) => Ok(Some(StoreConfig::Disk)),
        (None, "3") => replica(settings, 3).map(Some),
        (None, "5") => replica(settings, 5).map(Some),
        (None, number) if number.parse::<i32>().is_ok() => wrong(format!(
            "-store={number} is not supported: a replicated store has 3 voters, which tolerate one failure, or 5, which \
             tolerate two. For a store on one agent, use -store"
        )),
        // The value may contain a password.
        (None, _) => wrong(
            "Invalid store: it must be true, false, 3, 5, or a URL that begins with etcd:// or etcds://"
                .to_owned(),
        ),
    }
}

fn store_quota(settings: &Settings) -> Result<Option<u64>, ConfigError> {
    let quota = u64::try_from(settings.store_quota).map_err(|_| {
        format!("'store_quota' is {}, but must be a number of bytes, or 0 for no quota", settings.store_quota)
    });
    Ok(Some(quota.map_err(ConfigError::setting("store_quota"))?).filter(|bytes| *bytes > 0))
}

fn replica(settings: &Settings, voters: u8) -> Result<StoreConfig, ConfigError> {
    if settings.dev || settings.data_dir.is_empty() {
        let advice = if settings.dev { "use -data-dir instead of -dev" } else { "set -data-dir" };
        let reason =
            format!("-store={voters} keeps a replica on disk, so it needs a data directory: {advice}");
        return Err(ConfigError::Setting { key: "store", reason });
    }
    let invalid = |why: &str| {
        let reason = format!("Invalid store_key: {why}. Generate one with `tidings keygen`");
        ConfigError::Setting { key: "store_key", reason }
    };
    let key = Some(&settings.store_key).filter(|text| !text.is_empty()).map(|text| decode_key(text));
    let key = key.transpose().map_err(|error| invalid(&error))?;
    if key.as_ref().is_some_and(|key| !has_key_size(key)) {
        return Err(invalid("it must have 16, 24 or 32 bytes"));
    }
    if key.is_some() && key == decode_key(&settings.encrypt_key).ok() {
        return Err(invalid("it must differ from 'encrypt_key', which every member has"));
    }
    let heartbeat = match settings.store_heartbeat {
        Duration::ZERO => Duration::from_millis(if settings.profile == "wan" { 375 } else { 100 }),
        given if (Duration::from_millis(50)..=Duration::from_secs(1)).contains(&given) => given,
        given => {
            let reason =
                format!("'store_heartbeat' is {}, but must be from 50ms to 1s", duration::format(given));
            return Err(ConfigError::Setting { key: "store_heartbeat", reason });
        }
    };
    let server = settings.consul.server;
    let bootstrap = match server.bootstrap_expect {
        Some(_) => !server.opposes_bootstrap,
        None => settings.store_bootstrap.unwrap_or(true),
    };
    let mut config = ReplicaConfig::new(voters, key.as_deref(), bootstrap, heartbeat);
    (config.bootstrap_expect, config.is_elastic) = (server.bootstrap_expect, server.is_elastic);
    config.bootstrap_file =
        Some(&settings.store_bootstrap_file).filter(|path| !path.is_empty()).map(PathBuf::from);
    config.is_keyless = server.is_keyless;
    config.renamed_from = Some(settings.store_renamed_from.clone()).filter(|node| !node.is_empty());
    Ok(StoreConfig::Replicated(config))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_of_a_disabled_server_cause_warnings() {
        let warnings = |settings: &Settings| {
            let mut warnings = Vec::new();
            RegistryConfig::new(settings)
                .unwrap()
                .warn_of_unused(settings, &mut |line| warnings.push(line.to_owned()));
            warnings
        };
        let idle = Settings { ui: true, http_token: "t".into(), service_ttl: 5, ..Settings::default() };
        assert_eq!(
            warnings(&idle),
            [
                "Warning: '-ui' has no effect without -http-addr",
                "Warning: '-http-token' has no effect without -http-addr or -rest-addr",
                "Warning: '-service-ttl' has no effect without -rest-addr",
            ]
        );
        let (http_addr, rest_addr) = ("127.0.0.1".to_owned(), "127.0.0.1".to_owned());
        assert!(warnings(&Settings { http_addr, rest_addr, ..idle }).is_empty());
        assert!(warnings(&Settings::default()).is_empty());
    }

    #[test]
    fn invalid_settings_are_refused() {
        let meta = |key: &str| [(key.to_owned(), String::new())].into();
        let cases = [
            (
                Settings { dev: true, data_dir: "d".into(), ..Settings::default() },
                "-dev stores nothing on disk",
            ),
            (Settings { datacenter: "dc 1".into(), ..Settings::default() }, "Invalid datacenter: 'dc 1'"),
            (Settings { domain: "a..b".into(), ..Settings::default() }, "Invalid domain: 'a..b'"),
            (Settings { node_meta: meta("a b"), ..Settings::default() }, "Invalid node metadata: "),
        ];
        for (settings, expected) in cases {
            let error = RegistryConfig::new(&settings).unwrap_err().to_string();
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
