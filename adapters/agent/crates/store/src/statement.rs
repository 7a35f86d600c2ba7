//! What a member says about its part in the store.
//!
//! Any member can gossip records in another's name. An agent that requires TLS therefore takes gossip only as a hint, and
//! asks each server for its own records.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidings_core::registry::record::{Key, Kind};
use tidings_core::registry::{REPLICA_PROPERTY, RegistryView};

/// The path at which a server responds with its own statement, as JSON.
pub const PATH: &str = "/member/store/statement";
/// Name and ID of the instance that announces a store.
pub const SERVICE: &str = "tidings-store";
/// The property in which each agent publishes what it remembers about the store.
pub(crate) const MEMORY_PROPERTY: &str = "tidings.store";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Statement {
    /// The metadata of its [`SERVICE`].
    pub(crate) announcement: Option<BTreeMap<String, String>>,
    pub(crate) node_id: String,
    pub(crate) memory: Option<String>,
    pub(crate) advert: Option<String>,
}

/// The statements of the verified servers, by name.
pub(crate) type Statements = BTreeMap<String, Statement>;

impl Statement {
    pub fn of(registry: &RegistryView, member: &str) -> Statement {
        let get = |kind, id: &str| {
            registry.get(&Key { owner: member.into(), node: member.into(), kind, id: id.into() })
        };
        let service = get(Kind::Service, SERVICE).and_then(|it| it.service());
        Statement {
            announcement: service
                .map(|it| it.meta.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect()),
            node_id: get(Kind::Node, "")
                .and_then(|it| it.node())
                .map(|it| it.id.to_string())
                .unwrap_or_default(),
            memory: registry.property(member, MEMORY_PROPERTY).map(str::to_owned),
            advert: registry.property(member, REPLICA_PROPERTY).map(str::to_owned),
        }
    }

    /// Whether the member claims to be a store host, a replica or a spare.
    pub(crate) const fn has_role(&self) -> bool {
        self.announcement.is_some() || self.advert.is_some()
    }

    pub(crate) fn meta(&self, key: &str) -> Option<&str> {
        self.announcement.as_ref()?.get(key).map(String::as_str)
    }
}
