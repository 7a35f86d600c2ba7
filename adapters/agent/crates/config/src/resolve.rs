//! From settings as given to a checked configuration.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidings_agent_runtime::log::{Facility, Level};
use tidings_agent_runtime::util::hostname::hostname;
use tidings_agent_runtime::util::quote::{may_hold_secret, redacted};
use tidings_client::socket_path;
use tidings_core::{Config, ConfigError as CoreError, JoinFailure};

use super::control::{self, EncryptionConfig};
use super::definitions::Defined;
use super::dns::DnsConfig;
use super::error::ConfigError;
use super::mdns::{self, MdnsConfig};
use super::registry::{self, RegistryConfig};
use super::seeds::{ConfiguredSeeds, SeedCommand};
use super::settings::row;
use super::settings::timings::{self, Conflict};
use super::settings::values::Settings;
use super::{keys, net, tags, template};
use crate::handlers::WATCHES_MAX;
use crate::handlers::filter::EventScript;

/// Shortest time between retried joins, and shortest broadcast time-out.
const SHORTEST_WAIT: Duration = Duration::from_secs(1);

/// Maximum bytes of `cluster_name`, which every packet carries.
const CLUSTER_NAME_MAX: usize = 63;

/// Everything the agent runs with. All checks but those of [`AgentConfig::load_files`] are done.
#[derive(Clone, Debug)]
pub struct AgentConfig {
    /// The node's own configuration.
    pub core: Config,
    /// Where the gossip sockets are bound.
    pub bind: SocketAddr,
    /// The advertised address, if one is configured.
    pub advertise: Option<SocketAddr>,
    /// Where the RPC server listens, as given: `host:port`, a socket file, or `off`.
    pub rpc_addr: String,
    /// The permissions of its socket file, if it has one.
    pub rpc_socket_mode: u32,
    /// The key RPC clients have to send; empty: none.
    pub rpc_auth: String,
    /// The timing profile's name.
    pub profile: String,
    /// File that persists the gossip keys.
    pub keyring_file: Option<PathBuf>,
    /// File that persists the tags.
    pub tags_file: Option<PathBuf>,
    /// Snapshot file, with known members and clocks.
    pub snapshot: Option<PathBuf>,
    /// The syslog facility; `None`: syslog is off.
    pub syslog: Option<Facility>,
    /// `host:port` of a statsd server for metrics.
    pub statsd: Option<String>,
    /// `host:port` of a statsite server for metrics.
    pub statsite: Option<String>,
    /// Members to join at start. The agent exits if all joins fail.
    pub start_join: Vec<String>,
    /// Members to join in the background, retried until one join succeeds.
    pub retry_join: Vec<String>,
    /// Entries that were removed from those two lists because they can never be valid. Each has the entry's position
    /// instead of its text, which may be a secret.
    pub invalid_seeds: Vec<JoinFailure>,
    /// The commands among the join addresses, which list only their labels.
    #[doc(hidden)]
    pub seed_commands: Vec<SeedCommand>,
    /// Time between two attempts at `retry_join`, at least 1 s.
    pub retry_interval: Duration,
    /// Retries after which the agent exits; 0: no limit.
    pub retry_max_attempts: u64,
    /// User events from before the join are delivered as well.
    pub replay_on_join: bool,
    /// Auto-discovery on the local network; `None`: it is off.
    pub mdns: Option<MdnsConfig>,
    /// The registry, and where it is served.
    pub registry: RegistryConfig,
    /// The part that a reload may change.
    pub live: ReloadableConfig,
}

/// The part of the configuration that a reload applies.
#[derive(Clone, Debug)]
pub struct ReloadableConfig {
    /// The log level, or why the given one is invalid.
    pub log_level: Result<Level, String>,
    /// Scripts that run on events.
    pub handlers: Arc<[EventScript]>,
    /// The tags of this member.
    pub tags: BTreeMap<String, String>,
    /// Gossip encryption. A reload does not replace existing keys.
    pub encryption: EncryptionConfig,
    /// The DNS server; `None`: it is off.
    pub dns: Option<DnsConfig>,
    /// SIGTERM leaves the cluster before the agent ends.
    pub leave_on_terminate: bool,
    /// SIGINT ends the agent without leaving.
    pub skip_leave_on_interrupt: bool,
    /// Services and checks of the configuration files.
    pub defined: Arc<Defined>,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `ReloadableConfig`")]
pub type Live = ReloadableConfig;

/// Validates settings and builds the configuration. Calls `notice` with each warning or notice, in order.
///
/// # Errors
/// The first invalid setting.
pub fn resolve(settings: &Settings, notice: &mut dyn FnMut(&str)) -> Result<AgentConfig, ConfigError> {
    resolve_with_levels(settings, &mut |_, line| notice(line))
}

/// Like [`resolve`], with the log level of each notice.
///
/// # Errors
/// The first invalid setting.
pub fn resolve_with_levels(
    settings: &Settings,
    log: &mut dyn FnMut(Level, &str),
) -> Result<AgentConfig, ConfigError> {
    settings.warn_of_files(&mut |line| log(Level::Warn, line));
    let live = ReloadableConfig::new(settings)?;
    let given = if settings.bind.is_empty() { None } else { Some(net::resolve_address(&settings.bind)) };
    if !settings.interface.is_empty() {
        let ip = given
            .as_ref()
            .and_then(|g| g.as_ref().ok())
            .map(SocketAddr::ip)
            .filter(|ip| !ip.is_unspecified());
        net::interface_address(&settings.interface, ip).map_err(no_interface(settings))?;
    }
    settings.log_file_config()?;
    let waits = Waits::new(settings, &mut |line| log(Level::Warn, line));
    live.log_level.clone().map_err(ConfigError::setting("log_level"))?;

    let bind = bind_address(settings, given, &mut |line| log(Level::Info, line))?;
    let notice = &mut |line: &str| log(Level::Warn, line);
    let advertise = match settings.advertise.as_str() {
        "" => None,
        text => Some(
            net::resolve_with_port(text, bind.port())
                .map_err(|e| format!("Invalid advertise address: {e}"))
                .map_err(ConfigError::setting("advertise"))?,
        ),
    };
    let key = match settings.encrypt_key.as_str() {
        "" => None,
        text => Some(
            keys::decode_key(text)
                .map_err(|e| format!("Invalid encryption key: {e}"))
                .map_err(ConfigError::setting("encrypt_key"))?,
        ),
    };
    let mut core = profile(settings, bind)?;
    // An unspecified address becomes a private one of this host when the sockets are opened.
    core.advertise = advertise.unwrap_or(bind);
    core.tags = tags::to_core(&live.tags);
    core.leave.broadcast_timeout = waits.broadcast;
    fill_core(&mut core, settings, key)?;
    settings
        .timings
        .fill_core(&mut core)
        .map_err(|Conflict { key, reason }| ConfigError::Setting { key, reason })?;
    let mdns = mdns::config(settings)?;
    let registry = RegistryConfig::new(settings)?;
    registry.warn_of_unused(settings, notice);
    registry.warn_of_store(settings, notice);
    registry.access.warn(settings, notice);
    if let Some(http) = &registry.http {
        http.warn_if_exposed(settings, registry.access.is_enforced(), notice);
    }
    control::warn_if_uncontrollable(settings, registry.http.is_some(), notice);
    registry.fill_core(&mut core);
    let seeds = ConfiguredSeeds::new(settings, notice);
    let rpc_addr = rpc_addr(settings)?;

    let path = |text: &str| if text.is_empty() { None } else { Some(PathBuf::from(text)) };
    Ok(AgentConfig {
        core,
        bind,
        advertise,
        rpc_addr,
        rpc_socket_mode: settings.control.rpc_socket_mode()?,
        rpc_auth: settings.rpc_auth.clone(),
        profile: row::text("profile", &settings.profile).to_owned(),
        keyring_file: path(&settings.keyring_file),
        tags_file: path(&settings.tags_file),
        snapshot: path(&settings.snapshot_path),
        syslog: syslog(settings)?,
        statsd: sink("statsd_addr", &settings.statsd_addr, notice)?,
        statsite: sink("statsite_addr", &settings.statsite_addr, notice)?,
        start_join: seeds.start_join,
        retry_join: seeds.retry_join,
        invalid_seeds: seeds.invalid,
        seed_commands: seeds.commands,
        retry_interval: waits.retry,
        retry_max_attempts: u64::try_from(settings.retry_max_attempts).unwrap_or(0),
        replay_on_join: settings.replay_on_join,
        mdns,
        registry,
        live,
    })
}

fn syslog(settings: &Settings) -> Result<Option<Facility>, ConfigError> {
    let name = row::text("syslog_facility", &settings.syslog_facility);
    if !settings.enable_syslog {
        return Ok(None);
    }
    let unknown = || ConfigError::Setting {
        key: "syslog_facility",
        reason: format!("Syslog setup failed: invalid syslog facility: {name}"),
    };
    Facility::parse(name).map(Some).ok_or_else(unknown)
}

fn rpc_addr(settings: &Settings) -> Result<String, ConfigError> {
    let text = row::text("rpc_addr", &settings.rpc_addr);
    if socket_path(text).is_some() {
        return Ok(text.to_owned());
    }
    let invalid =
        |advice| ConfigError::Setting { key: "rpc_addr", reason: format!("Invalid 'rpc_addr': {advice}") };
    let addr = template::expand(text).map_err(|error| invalid(error.to_string()))?;
    net::reject_secret(&addr).map_err(invalid)?;
    Ok(addr.into_owned())
}

/// Validates the address of a metrics sink. One that has a port but can never resolve only causes a warning, because
/// earlier versions start with it.
fn sink(key: &'static str, addr: &str, notice: &mut dyn FnMut(&str)) -> Result<Option<String>, ConfigError> {
    if addr.is_empty() {
        return Ok(None);
    }
    if !addr.rsplit_once(':').is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok()) {
        let reason = format!("'{key}' is {:?}, but must be HOST:PORT", redacted(addr));
        return Err(ConfigError::Setting { key, reason });
    }
    if may_hold_secret(addr) || addr.contains(['/', ',', ' ']) {
        notice(&format!(
            "Warning: '{key}' is ignored: it must be a single HOST:PORT, without a scheme or credentials"
        ));
        return Ok(None);
    }
    Ok(Some(addr.to_owned()))
}

fn cluster_name(name: &str) -> Result<String, ConfigError> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    if name.len() > CLUSTER_NAME_MAX || !name.chars().all(is_allowed) {
        let reason = format!(
            "Invalid cluster_name: use at most {CLUSTER_NAME_MAX} characters, and only letters, digits, \
                     '-', '_' and '.'"
        );
        return Err(ConfigError::Setting { key: "cluster_name", reason });
    }
    Ok(name.to_owned())
}

impl ReloadableConfig {
    /// Takes the reloadable part out of settings.
    ///
    /// # Errors
    /// An event handler, a service or a check is invalid, or there are too many watches.
    pub fn new(settings: &Settings) -> Result<ReloadableConfig, ConfigError> {
        let mut handlers = Vec::new();
        for spec in &settings.event_handlers {
            let parsed = EventScript::parse(spec).map_err(|e| format!("Invalid event script: {e}"));
            handlers.extend(parsed.map_err(ConfigError::setting("event_handlers"))?);
        }
        if settings.watches.len() > WATCHES_MAX {
            let count = settings.watches.len();
            let reason = format!(
                "'watches' has {count} entries, but the limit is {WATCHES_MAX}. Combine them with `keyprefix` watches, \
                 or run some with `tidings watch`"
            );
            return Err(ConfigError::Setting { key: "watches", reason });
        }
        let mut tags = settings.tags.clone();
        if !settings.role.is_empty() {
            tags.insert("role".into(), settings.role.clone());
        }
        let level = row::text("log_level", &settings.log_level);
        let mut allowed = registry::allowed(settings)?;
        allowed.scripts |= settings.enable_local_script_checks;
        Ok(ReloadableConfig {
            log_level: Level::parse(level).ok_or_else(|| {
                let valid = "[TRACE DEBUG INFO WARN ERR]";
                format!("Invalid log level: {}. Valid log levels are: {valid}", level.to_uppercase())
            }),
            handlers: handlers.into(),
            tags,
            encryption: EncryptionConfig::new(settings),
            dns: DnsConfig::new(settings)?,
            leave_on_terminate: settings.leave_on_terminate,
            skip_leave_on_interrupt: settings.skip_leave_on_interrupt,
            defined: Arc::new(Defined::read_with(&settings.definitions, allowed, settings.consul.is_on)?),
        })
    }
}

/// Durations with a lower bound, and the warnings that belong to this step.
struct Waits {
    retry: Duration,
    broadcast: Duration,
}

impl Waits {
    fn new(settings: &Settings, notice: &mut dyn FnMut(&str)) -> Waits {
        if !settings.role.is_empty() {
            notice("Deprecation warning: 'Role' has been replaced with 'Tags'");
        }
        let mut at_least = |key, given: Duration, name: &str| {
            let value = row::time(key, given);
            if value < SHORTEST_WAIT {
                notice(&format!("Warning: '{name}' is too low. Setting to 1s"));
            }
            value.max(SHORTEST_WAIT)
        };
        let waits = Waits {
            retry: at_least("retry_interval", settings.retry_interval, "RetryInterval"),
            broadcast: at_least("broadcast_timeout", settings.broadcast_timeout, "BroadcastTimeout"),
        };
        if settings.rejoin_after_leave && settings.snapshot_path.is_empty() {
            notice("Warning: 'RejoinAfterLeave' enabled without snapshot file");
        }
        waits
    }
}

fn no_interface(settings: &Settings) -> impl Fn(String) -> ConfigError {
    |reason| ConfigError::Interface { reason, hint: net::interface_hint(&settings.interface) }
}

fn bind_address(
    settings: &Settings,
    given: Option<Result<SocketAddr, String>>,
    notice: &mut dyn FnMut(&str),
) -> Result<SocketAddr, ConfigError> {
    let mut bind = match given {
        Some(result) => result
            .map_err(|error| format!("Invalid bind address: {error}"))
            .map_err(ConfigError::setting("bind"))?,
        None if settings.dev => SocketAddr::from(([127, 0, 0, 1], net::GOSSIP_PORT)),
        None => SocketAddr::from(([0, 0, 0, 0], net::GOSSIP_PORT)),
    };
    if !settings.interface.is_empty() && bind.ip().is_unspecified() {
        let ip = net::interface_address(&settings.interface, None).map_err(no_interface(settings))?;
        notice(&format!("Using interface '{}' address '{ip}'", settings.interface));
        bind.set_ip(ip);
    }
    Ok(bind)
}

/// The core's preset of the profile.
fn profile(settings: &Settings, bind: SocketAddr) -> Result<Config, ConfigError> {
    let name = match settings.node_name.as_str() {
        "" => hostname(),
        name => name.to_owned(),
    };
    let profile = row::text("profile", &settings.profile);
    timings::profile(profile, name, bind)
        .ok_or_else(|| ConfigError::Setting { key: "profile", reason: format!("Unknown profile: {profile}") })
}

fn fill_core(core: &mut Config, settings: &Settings, key: Option<Bytes>) -> Result<(), ConfigError> {
    let or = |value: Duration, default: Duration| if value.is_zero() { default } else { value };
    if settings.protocol != 0 {
        core.protocol = settings.protocol.clamp(0, 255) as u8;
    }
    core.security.keys = key.into_iter().collect();
    core.security.label = cluster_name(&settings.cluster_name)?;
    core.security.persist_keyring = !settings.keyring_file.is_empty();
    let encryption = EncryptionConfig::new(settings);
    core.security.verify_incoming = encryption.verify_incoming;
    core.security.verify_outgoing = encryption.verify_outgoing;
    core.snapshot = !settings.snapshot_path.is_empty();
    core.rejoin_after_leave = settings.rejoin_after_leave;
    core.packet.compression = !settings.disable_compression && settings.enable_compression != Some(false);
    core.coordinates = !settings.disable_coordinates;
    // The log shows which member suspected which, and why one was declared failed.
    core.trace = true;
    core.members.validate_names = settings.validate_node_names;
    core.members.datacenter = settings.datacenter.to_lowercase();
    core.members.resolve_conflicts = !settings.disable_name_resolution;
    core.members.reconnect_interval = or(settings.reconnect_interval, core.members.reconnect_interval);
    core.members.reconnect_timeout = or(settings.reconnect_timeout, core.members.reconnect_timeout);
    core.members.tombstone_timeout = or(settings.tombstone_timeout, core.members.tombstone_timeout);
    // The agent coalesces member events itself, so that it can log each at once.
    core.members.coalesce = None;
    core.events.replay = settings.replay_on_join;
    core.events.size_limit = row::number("user_event_size_limit", settings.user_event_size_limit)?;
    core.queries.size_limit = row::number("query_size_limit", settings.query_size_limit)?;
    core.queries.response_size_limit =
        row::number("query_response_size_limit", settings.query_response_size_limit)?;
    Ok(())
}

impl AgentConfig {
    /// Gossips over both IP versions instead of only IPv4, if `bind` is a wildcard address.
    #[doc(hidden)]
    pub fn listen_on_ipv6(&mut self) {
        self.bind = net::with_ipv6_wildcard(self.bind);
        self.core.advertise = net::with_ipv6_wildcard(self.core.advertise);
        // Whether other hosts can reach the DNS server depends on the advertised address.
        self.registry.fill_core(&mut self.core);
    }

    /// Runs the core's validation.
    ///
    /// # Errors
    /// The first problem, with Serf's error text where there is one.
    pub fn check_core(&self) -> Result<(), ConfigError> {
        let security = &self.core.security;
        let is_closed = !security.keys.is_empty() && security.verify_incoming;
        self.registry.access.check_gossip(is_closed || self.bind.ip().is_loopback())?;
        self.check_node()
    }

    /// Checks that the node could gossip these tags.
    #[doc(hidden)]
    pub fn check_tags(&self, tags: &BTreeMap<String, String>) -> Result<(), CoreError> {
        let mut core = self.core.clone();
        core.tags = tags::to_core(tags);
        match core.validate() {
            Err(error @ CoreError::TagsTooLarge) => Err(error),
            _ => Ok(()),
        }
    }

    /// The part of [`check_core`](Self::check_core) that can be done before the keyring is read.
    #[doc(hidden)]
    pub fn check_node(&self) -> Result<(), ConfigError> {
        self.core.validate().map_err(|error| match error {
            CoreError::KeySize => {
                let reason = format!("Failed to create memberlist: {error}");
                ConfigError::Setting { key: "encrypt_key", reason }
            }
            other => ConfigError::Core(other),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advertised_port_defaults_to_the_bound_port() {
        for (bind, advertise, expected) in [
            ("127.0.0.1:30002", "127.0.0.2", "127.0.0.2:30002"),
            ("127.0.0.1:30002", "127.0.0.2:7000", "127.0.0.2:7000"),
            ("127.0.0.1", "127.0.0.2", "127.0.0.2:7946"),
            ("[::1]:30002", "::2", "[::2]:30002"),
        ] {
            let settings = Settings { bind: bind.into(), advertise: advertise.into(), ..Settings::default() };
            let config = resolve(&settings, &mut |_| {}).unwrap();
            assert_eq!(config.core.advertise.to_string(), expected, "{bind} {advertise}");
        }
    }
}
