//! Instances and checks in a form that is equal in both systems, and the marks on the mirror's copies.
//!
//! Agents store the marks, so later versions must recognize them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
pub(super) use tidings_agent_catalog::mirror::MIRROR_PREFIX;
use tidings_agent_store::announce::is_reserved;
use tidings_client::consul::{Pairs, ServiceAddress, Weights};
use tidings_core::registry::check::Health;
use tidings_core::registry::{NODE_MAINTENANCE, SERVICE_MAINTENANCE};

use super::api::{System, nullable};

/// The metadata key of a copy. Its value is the system that has the original.
const COPY_MARK: &str = "tidings-mirror";
/// The notes that `migrate services` gives to a copy's check when it replaces the copy.
pub(super) const IMPORT_NOTES: &str = "Imported by `tidings migrate services`";

/// Deserializes from a response, and serializes as a registration.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Instance {
    #[serde(rename = "ID")]
    pub(super) id: String,
    #[serde(rename(deserialize = "Service"))]
    pub(super) name: String,
    #[serde(skip_serializing)]
    kind: String,
    #[serde(deserialize_with = "nullable")]
    tags: Vec<String>,
    address: String,
    port: i64,
    #[serde(deserialize_with = "nullable", skip_serializing)]
    ports: Vec<Value>,
    #[serde(skip_serializing_if = "String::is_empty")]
    socket_path: String,
    #[serde(deserialize_with = "nullable", skip_serializing_if = "BTreeMap::is_empty")]
    tagged_addresses: BTreeMap<String, ServiceAddress>,
    #[serde(deserialize_with = "nullable")]
    meta: Pairs,
    weights: Option<Weights>,
    enable_tag_override: bool,
}

impl Instance {
    pub(super) fn is_copy(&self) -> bool {
        self.meta.contains_key(COPY_MARK)
    }

    /// Whether an agent registers it to describe its own system.
    pub(super) fn is_internal(&self) -> bool {
        self.id == "consul" || is_reserved(&self.id)
    }

    pub(super) fn is_mesh(&self) -> bool {
        self.kind == "connect-proxy" || self.kind.ends_with("-gateway")
    }

    /// Why Tidings cannot have this instance.
    pub(super) fn unsupported(&self) -> Option<&'static str> {
        let needs_ports = self.ports.len() > usize::from(self.port != 0);
        let mesh = self.is_mesh().then_some("Tidings has no service mesh");
        mesh.or(needs_ports.then_some("Tidings has no named ports"))
    }

    pub(super) fn to_copy(&self, origin: System) -> Instance {
        // With tag override, Consul would revert the mirror's changes to the tags in its catalog.
        let mut copy = Instance { enable_tag_override: false, ..self.clone() };
        copy.meta.insert(COPY_MARK.to_owned(), origin.to_string().to_lowercase());
        copy
    }

    /// The fields in which a lookup would differ.
    pub(super) fn differences(&self, other: &Instance) -> Vec<&'static str> {
        let fields = [
            ("name", self.name == other.name),
            ("tags", self.tags == other.tags),
            ("address", (&self.address, &self.socket_path) == (&other.address, &other.socket_path)),
            ("port", self.port == other.port),
            ("tagged addresses", self.explicit_addresses().eq(other.explicit_addresses())),
            ("metadata", self.own_meta().eq(other.own_meta())),
            ("weights", self.effective_weights() == other.effective_weights()),
        ];
        fields.into_iter().filter(|(_, is_equal)| !is_equal).map(|(field, _)| field).collect()
    }

    /// The tagged addresses, without those that some agents derive from the address.
    fn explicit_addresses(&self) -> impl Iterator<Item = (&String, &ServiceAddress)> {
        self.tagged_addresses.iter().filter(|(name, it)| {
            !matches!(name.as_str(), "lan_ipv4" | "wan_ipv4" | "lan_ipv6" | "wan_ipv6")
                || (&it.address, it.port) != (&self.address, self.port)
        })
    }

    fn own_meta(&self) -> impl Iterator<Item = (&String, &String)> {
        self.meta.iter().filter(|(key, _)| *key != COPY_MARK)
    }

    fn effective_weights(&self) -> Weights {
        self.weights.filter(|it| *it != Weights::default()).unwrap_or(Weights { passing: 1, warning: 1 })
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Check {
    #[serde(skip_serializing)]
    pub(super) node: String,
    #[serde(rename = "CheckID")]
    pub(super) id: String,
    pub(super) name: String,
    status: String,
    pub(super) notes: String,
    pub(super) output: String,
    /// Empty for a node check.
    #[serde(rename = "ServiceID")]
    pub(super) service_id: String,
    #[serde(rename = "Type")]
    pub(super) kind: String,
    /// Passed on unchanged, for programs such as consul-esm.
    #[serde(deserialize_with = "nullable")]
    definition: Map<String, Value>,
}

impl Check {
    pub(super) fn health(&self) -> Health {
        Health::from_word(&self.status).unwrap_or(Health::Critical)
    }

    pub(super) fn is_maintenance(&self) -> bool {
        self.id == NODE_MAINTENANCE || self.id.starts_with(SERVICE_MAINTENANCE)
    }

    /// Whether this check carries the health of a copy.
    pub(super) fn is_mirrored_health(&self) -> bool {
        self.id.strip_prefix(MIRROR_PREFIX) == Some(&self.service_id)
    }

    pub(super) fn is_import_mark(&self) -> bool {
        self.is_mirrored_health() && self.notes == IMPORT_NOTES
    }

    /// Whether the mirror created this check.
    pub(super) fn is_mirrored(&self) -> bool {
        self.is_mirrored_health() || self.is_maintenance() && self.notes.starts_with(MIRROR_PREFIX)
    }
}

pub(super) fn worst<'a>(checks: impl Iterator<Item = &'a Check>) -> Health {
    checks.map(Check::health).max().unwrap_or(Health::Passing)
}

/// What is registered on one node.
#[derive(Default)]
pub(super) struct Registrations {
    pub(super) instances: BTreeMap<String, Instance>,
    checks: BTreeMap<String, Vec<Check>>,
}

impl Registrations {
    pub(super) fn new(
        mut instances: BTreeMap<String, Instance>,
        all: impl IntoIterator<Item = Check>,
    ) -> Self {
        instances.retain(|_, instance| !instance.is_internal());
        let mut checks = BTreeMap::<_, Vec<_>>::new();
        for check in all {
            checks.entry(check.service_id.clone()).or_default().push(check);
        }
        Registrations { instances, checks }
    }

    /// The checks of an instance, or of the node if `id` is empty.
    pub(super) fn checks(&self, id: &str) -> std::slice::Iter<'_, Check> {
        self.checks.get(id).map(Vec::as_slice).unwrap_or_default().iter()
    }

    pub(super) fn all_checks(&self) -> impl Iterator<Item = &Check> {
        self.checks.values().flatten()
    }

    /// The mirror's check of an instance.
    pub(super) fn mirrored_health(&self, id: &str) -> Option<&Check> {
        self.checks(id).find(|check| check.is_mirrored_health())
    }

    /// The instance with this ID, unless it is a copy.
    pub(super) fn native(&self, id: &str) -> Option<&Instance> {
        self.instances.get(id).filter(|instance| !instance.is_copy())
    }
}
