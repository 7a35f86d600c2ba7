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

/// One running instance of a service, with its address, metadata and health.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Instance {
    /// The service's name.
    pub service: String,
    /// The instance's ID. With Tidings and Consul agents, it is unique among the service's instances on one
    /// [`node`](Self::node). With other backends, it is unique among all of the service's instances.
    pub id: String,
    /// The node name of the Tidings or Consul agent that this instance is registered with. The name changes if the
    /// instance moves to another agent. `None` for discovery backends that have no agents, such as etcd.
    pub node: Option<String>,
    /// The IP address or host name that clients connect to.
    pub host: String,
    /// The port that clients connect to, or 0 if the instance has no port.
    pub port: u16,
    /// The instance's key-value metadata, such as its version.
    pub attributes: BTreeMap<String, String>,
    /// The instance's tags: labels that a [`Query`](super::Query) can filter on.
    pub tags: Vec<String>,
    /// The worst status among the instance's health checks. Always [`Health::Passing`] if the discovery backend has no
    /// health checks.
    pub health: Health,
    /// The instance's relative share of load-balanced requests. Holds one weight for each of the health states
    /// [`Health::Passing`] and [`Health::Warning`].
    pub weights: Weights,
    /// A number for sorting instances by age, assigned by the discovery backend. Instances that registered earlier have
    /// smaller numbers.
    pub created: u64,
    /// The URL that an agent probes to check the instance's health. Used only when registering the instance.
    pub health_url: Option<String>,
    /// The time between the instance's heartbeats or health probes, if set with [`Registration::check_interval`]. Used
    /// only when registering the instance with an agent.
    pub check_interval: Option<Duration>,
    /// How long the instance's health may stay critical before the agent removes the instance, if set with
    /// [`Registration::deregister_after`]. Used only when registering the instance with an agent.
    pub deregister_after: Option<Duration>,
    /// A random number that distinguishes registrations with the same ID. Stores do not return it.
    pub(super) registration: u64,
}

impl Instance {
    /// Creates a healthy instance with default weights and no attributes or tags.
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

    /// Returns the instance's address as `host:port`, with brackets around an IPv6 address.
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
    /// Creates a registration for an instance of `service` that listens on `port`.
    ///
    /// By default, the instance has a random ID. The library sends a heartbeat to the discovery backend (such as a
    /// Tidings agent or etcd) every 5 s, and the instance becomes unavailable after 15 s without one.
    ///
    /// Unless you call [`host`](Self::host), the instance's host is the first of these that applies:
    ///
    /// 1. The `EXTERNAL_IP` environment variable.
    /// 2. The agent's node address, if the backend is a Tidings or Consul agent on this machine.
    /// 3. The `HOST` environment variable, if the backend is not an agent.
    /// 4. The local IP address that this machine uses to reach the backend.
    pub fn new(service: impl Into<String>, port: u16) -> Self {
        let instance = Instance::new(service, "", "", port);
        Registration { instance, timing: Timing::default(), health: None, on_disconnect: None }
    }

    /// Sets the instance ID. The default is a random UUID.
    ///
    /// If several programs register the same ID, clients see only the newest registration. The older registration's
    /// [status](super::ServiceHandle::link) reports [`Error::Replaced`]. When the newer registration ends, the library
    /// restores the older one.
    pub fn id(mut self, id: impl Into<String>) -> Self {
        self.instance.id = id.into();
        self
    }

    /// Sets the IP address or host name that clients connect to. See [`new`](Self::new) for the default.
    pub fn host(mut self, host: impl Into<String>) -> Self {
        self.instance.host = host.into();
        self
    }

    /// Sets a key-value attribute on the instance, replacing any earlier value for `key`.
    pub fn attribute(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.instance.attributes.insert(key.into(), value.into());
        self
    }

    /// Adds a tag, which clients can filter on with [`Query::tag`](super::Query::tag).
    pub fn tag(mut self, tag: impl Into<String>) -> Self {
        self.instance.tags.push(tag.into());
        self
    }

    /// Sets the instance's relative share of the requests that a [`Picker`](super::Picker) distributes. `passing` is
    /// the weight while the instance is healthy, and must be at least 1. `warning` is the weight while its health is
    /// [`Health::Warning`]. Both default to 1, as in Consul.
    pub fn weights(mut self, passing: u16, warning: u16) -> Self {
        self.instance.weights = Weights { passing, warning };
        self
    }

    /// Sets how long the instance stays available without a heartbeat. The TTL must be between 1 s and one day, and
    /// defaults to 15 s. Three heartbeats are sent per TTL, unless you set a [`check_interval`](Self::check_interval).
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.timing.ttl = Some(ttl);
        self
    }

    /// Sets the time between the heartbeats that keep the instance registered. If the instance has a [health
    /// endpoint](Self::health), a Tidings or Consul agent probes that endpoint at the same interval.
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

    /// Sets how long the instance's health may stay critical before the instance is deregistered automatically, like
    /// Consul's `DeregisterCriticalServiceAfter`. The timeout must be between 1 s and 30 days. The default is one
    /// minute, and Consul raises shorter timeouts to one minute.
    ///
    /// This setting requires a Tidings or Consul agent, or a Tidings node embedded in your program. Other backends
    /// remove an instance as soon as its TTL expires, so [`register`](super::Discovery::register) returns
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

    /// Sets a callback that receives the error when a working registration runs into trouble. Possible causes are a
    /// failed heartbeat, an agent that stops probing the [health endpoint](Self::health), data loss in the discovery
    /// backend, or another program registering the same ID. The registration's [status](super::ServiceHandle::link)
    /// changes from `Up` to `Doubtful` or `Gone`, and the library keeps trying to restore the registration.
    ///
    /// The callback runs once per outage. It does not run before the backend first accepts the registration, or after
    /// you deregister. It runs on tokio's blocking thread pool, so heartbeats continue if it blocks or panics.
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

    /// Serves an HTTP health endpoint on `listen`, which responds to `GET /health` with status 200 and
    /// `{"alive": true}`. Tidings and Consul agents probe this endpoint instead of waiting for heartbeats.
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
