//! Filters for instances.

use super::instance::{Health, Instance};

/// Selects instances of a service. A plain name selects all that are available.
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
    /// Only instances with this attribute.
    #[must_use]
    pub fn attribute(mut self, key: &str, value: &str) -> Self {
        self.attributes.push((key.to_owned(), value.to_owned()));
        self
    }

    /// Only instances with this tag.
    #[must_use]
    pub fn tag(mut self, tag: &str) -> Self {
        self.tags.push(tag.to_owned());
        self
    }

    /// Only instances with this health or better. By default, critical ones count as offline.
    #[must_use]
    pub fn health(mut self, worst: Health) -> Self {
        self.worst = worst;
        self
    }

    /// Queries another datacenter, if the store supports that.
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
