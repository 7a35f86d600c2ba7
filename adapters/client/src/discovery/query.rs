//! Filters for instances.

use super::instance::{Health, Instance};

/// A service name with optional filters on its instances. Without filters, a query selects all instances whose health
/// is [`Health::Passing`] or [`Health::Warning`].
///
/// ```
/// use tidings_client::discovery::Query;
///
/// let blue = Query::from("web").tag("blue").attribute("version", "2");
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query {
    pub(super) service: String,
    pub(super) datacenter: Option<String>,
    attributes: Vec<(String, String)>,
    tags: Vec<String>,
    worst: Health,
}

impl From<&str> for Query {
    fn from(service: &str) -> Self {
        Query::from(service.to_owned())
    }
}

impl From<String> for Query {
    fn from(service: String) -> Self {
        Query { service, datacenter: None, attributes: Vec::new(), tags: Vec::new(), worst: Health::Warning }
    }
}

impl From<&String> for Query {
    fn from(service: &String) -> Self {
        Query::from(service.clone())
    }
}

impl Query {
    /// Selects only instances whose attribute `key` equals `value`.
    #[must_use]
    pub fn attribute(mut self, key: &str, value: &str) -> Self {
        self.attributes.push((key.to_owned(), value.to_owned()));
        self
    }

    /// Selects only instances that have this tag.
    #[must_use]
    pub fn tag(mut self, tag: &str) -> Self {
        self.tags.push(tag.to_owned());
        self
    }

    /// Filters instances by health. `worst` is the least healthy state to include, in the order passing, warning,
    /// critical. The default is [`Health::Warning`], which excludes critical instances.
    #[must_use]
    pub fn health(mut self, worst: Health) -> Self {
        self.worst = worst;
        self
    }

    /// Queries the named datacenter instead of the local one. Of the built-in discovery backends, only Tidings and
    /// Consul agents support this.
    #[must_use]
    pub fn datacenter(mut self, name: &str) -> Self {
        self.datacenter = Some(name.to_owned());
        self
    }

    pub(super) fn takes(&self, instance: &Instance) -> bool {
        instance.health <= self.worst
            && self.attributes.iter().all(|(key, value)| instance.attributes.get(key) == Some(value))
            && self.tags.iter().all(|tag| instance.tags.contains(tag))
    }
}
