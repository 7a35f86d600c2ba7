//! Service instances and their registrations.

use std::collections::BTreeMap;
use std::net::{Ipv6Addr, SocketAddr};
use std::time::Duration;

pub use tidings_core::registry::check::Health;
pub use tidings_core::registry::service::Weights;

use super::disconnect::OnDisconnect;
use super::error::Error;
use super::timing::Timing;

/// Bytes of a name or an ID.
const NAME_MAX: usize = 200;
/// Bytes of all attributes and tags of an instance, so that a list of a thousand is read quickly.
const METADATA_MAX: usize = 64 << 10;
/// How long an agent keeps a critical instance by default. This is Consul's minimum.
pub(super) const DEFAULT_DEREGISTER_AFTER: Duration = Duration::from_secs(60);

/// One of the programs that offer a service.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Instance {
    /// The service's name.
    pub service: String,
    /// Unique within its service; with agents, per node.
    pub id: String,
    /// The node whose agent knows it, where the store has nodes. It changes if the program registers through another agent.
    pub node: Option<String>,
    /// Where it is reached: an address or a host name.
    pub host: String,
    /// The port there; 0 if it has none.
    pub port: u16,
    /// Its metadata.
    pub attributes: BTreeMap<String, String>,
    /// Labels.
    pub tags: Vec<String>,
    /// The worst of its checks; [`Health::Passing`] where the store has none.
    pub health: Health,
    /// Its share of the calls while it is passing, and while it is warning.
    pub weights: Weights,
    /// Creation order: of two instances in one store, the older has the smaller number.
    pub created: u64,
    /// The URL for health probes. Stores do not return it.
    pub health_url: Option<String>,
    /// The registration's [check interval](Registration::check_interval), for a store that is an agent. Stores do not
    /// return it.
    pub check_interval: Option<Duration>,
    /// The registration's [deregistration timeout](Registration::deregister_after), for a store that is an agent.
    /// Stores do not return it.
    pub deregister_after: Option<Duration>,
    /// A random number that distinguishes registrations with the same ID. Stores do not return it.
    pub(super) registration: u64,
}

impl Instance {
    /// A passing instance without attributes.
    pub fn new(
        service: impl Into<String>,
        id: impl Into<String>,
        host: impl Into<String>,
        port: u16,
    ) -> Instance {
        Instance {
            service: service.into(),
            id: id.into(),
            node: None,
            host: host.into(),
            port,
            attributes: BTreeMap::new(),
            tags: Vec::new(),
            health: Health::Passing,
            weights: Weights::default(),
            created: 0,
            health_url: None,
            check_interval: None,
            deregister_after: None,
            registration: 0,
        }
    }

    /// `host:port`, with brackets around an IPv6 address.
    #[must_use]
    pub fn addr(&self) -> String {
        let host = &self.host;
        if host.contains(':') { format!("[{host}]:{}", self.port) } else { format!("{host}:{}", self.port) }
    }

    /// The weight for its present health.
    pub(super) fn weight(&self) -> u16 {
        if self.health == Health::Passing { self.weights.passing } else { self.weights.warning }
    }

    /// Refuses weights, for a layout of records that has no field for them.
    pub(super) fn check_unweighted(&self, layout: &str) -> Result<(), Error> {
        if self.weights == Weights::default() {
            return Ok(());
        }
        let id = &self.id;
        Err(Error::Invalid(format!(
            "instance {id:?} has weights, which layout={layout} cannot store: remove the weights"
        )))
    }

    /// Checks the host, the attributes and the tags against the limits that apply in all stores.
    pub(super) fn check_contents(&self) -> Result<(), Error> {
        let Instance { id, host, attributes, tags, .. } = self;
        check_host(host)?;
        let words = attributes.iter().flat_map(|(key, value)| [key, value]).chain(tags);
        let bytes: usize = words.map(String::len).sum();
        if bytes > METADATA_MAX {
            return Err(Error::Invalid(format!(
                "the attributes and tags of {id:?} total {bytes} bytes; at most {METADATA_MAX} are allowed"
            )));
        }
        if attributes.contains_key("") {
            return Err(Error::Invalid("attribute names must not be empty".to_owned()));
        }
        Ok(())
    }

    /// The identity of the instance, independent of its metadata.
    pub(super) fn key(&self) -> (&str, Option<&str>) {
        (&self.id, self.node.as_deref())
    }

    /// Whether ID and address are equal, on any node.
    pub(super) fn is_same_endpoint(&self, other: &Instance) -> bool {
        (&self.id, &self.host, self.port) == (&other.id, &other.host, other.port)
    }
}

/// Describes a service instance to register.
///
/// ```
/// use tidings_client::discovery::Registration;
///
/// let service = Registration::new("web", 8080).attribute("version", "2").tag("blue");
/// ```
#[derive(Clone, Debug)]
#[must_use = "a registration does nothing until it is passed to `Discovery::register`"]
pub struct Registration {
    pub(super) instance: Instance,
    pub(super) timing: Timing,
    pub(super) health: Option<SocketAddr>,
    pub(super) on_disconnect: Option<OnDisconnect>,
}

impl Registration {
    /// An instance of a service that listens on `port`.
    ///
    /// By default, the ID is random, a heartbeat is sent every 5 s, and the TTL is 15 s.
    ///
    /// The default host is `$EXTERNAL_IP`. If that variable is not set, an agent on this machine supplies the address
    /// of its node, and stores other than agents use `$HOST`. In all other cases, the host is the address from which
    /// this machine reaches the store.
    pub fn new(service: impl Into<String>, port: u16) -> Self {
        let instance = Instance::new(service, "", "", port);
        Registration { instance, timing: Timing::default(), health: None, on_disconnect: None }
    }

    /// Sets the ID. If several programs register with it, clients see the latest. Another takes over when that one ends;
    /// until then its [`link`](super::ServiceHandle::link) reports [`Error::Replaced`].
    pub fn id(mut self, id: impl Into<String>) -> Self {
        self.instance.id = id.into();
        self
    }

    /// Sets the host at which clients reach it.
    pub fn host(mut self, host: impl Into<String>) -> Self {
        self.instance.host = host.into();
        self
    }

    /// Sets an attribute. The last value of a key wins.
    pub fn attribute(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.instance.attributes.insert(key.into(), value.into());
        self
    }

    /// Adds a tag.
    pub fn tag(mut self, tag: impl Into<String>) -> Self {
        self.instance.tags.push(tag.into());
        self
    }

    /// Its share of a [`Picker`](super::Picker)'s calls while it is passing (at least 1), and while a check warns.
    /// The default is 1 for both, as in Consul.
    pub fn weights(mut self, passing: u16, warning: u16) -> Self {
        self.instance.weights = Weights { passing, warning };
        self
    }

    /// How long the store keeps it without a heartbeat: 1 s to a day. Three heartbeats are sent per TTL, unless you set
    /// a [`check_interval`](Self::check_interval).
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.timing.ttl = Some(ttl);
        self
    }

    /// Sets the time between heartbeats, and between an agent's probes of the [health endpoint](Self::health).
    ///
    /// The interval must be between 1 s and 8 hours, and at most a third of the [TTL](Self::ttl). If you do not set a
    /// TTL, the TTL is three intervals.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tidings_client::discovery::Registration;
    ///
    /// let service = Registration::new("web", 8080)
    ///     .check_interval(Duration::from_secs(5))
    ///     .ttl(Duration::from_secs(30));
    /// ```
    pub fn check_interval(mut self, interval: Duration) -> Self {
        self.timing.check_interval = Some(interval);
        self
    }

    /// Sets how long an agent or an embedded member keeps the instance after its check turns critical, like Consul's
    /// `DeregisterCriticalServiceAfter`. The timeout must be between 1 s and 30 days. The default is one minute, and
    /// Consul raises shorter timeouts to one minute.
    ///
    /// Other stores remove an instance as soon as its TTL expires, so [`register`](super::Discovery::register) returns
    /// [`Error::Unsupported`] for them.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tidings_client::discovery::Registration;
    ///
    /// let service = Registration::new("web", 8080).deregister_after(Duration::from_secs(30));
    /// ```
    pub fn deregister_after(mut self, timeout: Duration) -> Self {
        self.timing.deregister_after = Some(timeout);
        self
    }

    /// Calls `callback` with the reason whenever the [status](super::ServiceHandle::link) changes from `Up` to
    /// `Doubtful` or `Gone`. That happens when a heartbeat fails, when an agent's probes stop, and when the store has
    /// lost the instance or another program has replaced it. The library keeps trying to restore the registration.
    ///
    /// The callback runs once per outage. It does not run before the store first accepts the registration, or after you
    /// deregister. It runs on tokio's blocking thread pool, so heartbeats continue if it blocks or panics.
    ///
    /// ```
    /// use tidings_client::discovery::Registration;
    ///
    /// let service = Registration::new("web", 8080).on_disconnect(|error| eprintln!("web is disconnected: {error}"));
    /// ```
    pub fn on_disconnect(mut self, callback: impl FnMut(&Error) + Send + 'static) -> Self {
        self.on_disconnect = Some(OnDisconnect::new(callback));
        self
    }

    /// Serves `GET /health` at this address: 200 with `{"alive": true}`. Agents and Consul probe it instead of waiting
    /// for heartbeats.
    pub fn health(mut self, listen: SocketAddr) -> Self {
        self.health = Some(listen);
        self
    }

    /// Checks the limits that apply in all stores.
    pub(super) fn check(&self) -> Result<(), Error> {
        name("the service name", &self.instance.service)?;
        name("the instance ID", &self.instance.id)?;
        self.timing.check()?;
        if self.instance.weights.passing == 0 {
            return Err(Error::Invalid("the passing weight must be between 1 and 65535, got 0".to_owned()));
        }
        self.instance.check_contents()
    }
}

/// Checks that a host can be combined with a port. An empty host passes.
pub(super) fn check_host(host: &str) -> Result<(), Error> {
    let without_zone = host.split_once('%').map_or(host, |(address, _)| address);
    let advice = if host.starts_with('[') {
        "write an IPv6 address without brackets or a port"
    } else if host.chars().any(|c| c.is_whitespace() || c.is_control() || c == '/')
        || host.contains(':') && without_zone.parse::<Ipv6Addr>().is_err()
    {
        "use an IP address or a host name, without a port"
    } else {
        return Ok(());
    };
    Err(Error::Invalid(format!("{host:?} is not a valid host: {advice}")))
}

/// Checks a name that becomes a part of a path in most stores.
pub(super) fn name(what: &str, text: &str) -> Result<(), Error> {
    let problem = if text.is_empty() {
        "is missing".to_owned()
    } else if text.len() > NAME_MAX {
        format!("is {} bytes long; at most {NAME_MAX} are allowed", text.len())
    } else if text == "." || text == ".." || text.contains(|c: char| c == '/' || c.is_control()) {
        format!("{text:?} is invalid: it must not be '.' or '..', or contain '/' or control characters")
    } else {
        return Ok(());
    };
    Err(Error::Invalid(format!("{what} {problem}")))
}
