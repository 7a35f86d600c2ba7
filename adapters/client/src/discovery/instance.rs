//! Service instances and their registrations.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

pub use tidings_core::registry::check::Health;
pub use tidings_core::registry::service::Weights;

use super::error::Error;

/// Bytes of a name or an ID.
const NAME_MAX: usize = 200;
/// Bytes of all attributes and tags of an instance, so that a list of a thousand is read quickly.
const METADATA_MAX: usize = 64 << 10;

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
    pub(super) ttl: Duration,
    pub(super) health: Option<SocketAddr>,
}

impl Registration {
    /// An instance of a service that listens on `port`.
    ///
    /// Its ID is random, and its host is: `$EXTERNAL_IP`, or else `$HOST`, or else the address of this machine from which
    /// the store is reached. With an agent on this machine it is the address of its node. A heartbeat is sent every 5 s,
    /// and the TTL is 15 s.
    pub fn new(service: impl Into<String>, port: u16) -> Self {
        let instance = Instance::new(service, "", "", port);
        Registration { instance, ttl: Duration::from_secs(15), health: None }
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

    /// How long the store keeps it without a heartbeat: 1 s to a day. Three heartbeats are sent per TTL.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = ttl;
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
        let Instance { service, id, host, attributes, tags, .. } = &self.instance;
        name("the service name", service)?;
        name("the instance ID", id)?;
        if host.chars().any(|c| c.is_whitespace() || c.is_control() || c == '/') {
            return Err(Error::Invalid(format!(
                "{host:?} is not a valid host: use an IP address or a host name, without a port"
            )));
        }
        if !(Duration::from_secs(1)..=Duration::from_secs(86_400)).contains(&self.ttl) {
            return Err(Error::Invalid(format!("the TTL must be between 1 s and 1 day, got {:?}", self.ttl)));
        }
        if self.instance.weights.passing == 0 {
            return Err(Error::Invalid("the passing weight must be between 1 and 65535, got 0".to_owned()));
        }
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
