//! Input in a registration that this agent cannot honor.
//!
//! The HTTP API rejects such input. In a configuration file it only causes a warning, because released versions started
//! with these files.

use serde_json::Value;
use tidings_agent_runtime::util::quote::Quoted;

use super::decode::{Fields, Names, is_empty};
use super::target::NonstandardIpv4;

pub(super) const NO_MESH: &str = "this agent has no service mesh";

/// A field whose value would be lost or misread.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unsupported {
    #[error("{field} is not supported: {reason}")]
    Field { field: &'static str, reason: &'static str },
    #[error("Invalid check: {field}: {address}")]
    Target { field: &'static str, address: NonstandardIpv4 },
    /// A `Kind` that means nothing to Consul either. Some programs use the field as a label.
    #[error("Kind {} is not stored; use a tag or Meta to label a service", Quoted(.0))]
    Label(String),
    /// A check names several kinds of probes. Consul accepts that, and runs one of them.
    #[error("{ignored} is ignored, because the check also has {used}; define a separate check for each")]
    SecondProbe { ignored: &'static str, used: &'static str },
}

impl Unsupported {
    /// Whether the HTTP API rejects the registration, instead of returning a warning.
    pub const fn is_rejected(&self) -> bool {
        !matches!(self, Unsupported::Label(_) | Unsupported::SecondProbe { .. })
    }

    /// The warning for a configuration file.
    pub fn in_a_file(&self) -> String {
        match self {
            Unsupported::Field { field, reason } => format!("{field} is ignored: {reason}"),
            other => other.to_string(),
        }
    }
}

/// Takes the fields that place a node, service or check outside the only namespace and partition.
pub fn scope(fields: &mut Fields) -> Vec<Unsupported> {
    let mut found = Vec::new();
    for (names, reason) in [
        (&["Namespace"] as Names, "this agent has only the default namespace"),
        (&["Partition"], "this agent has only the default partition"),
    ] {
        let is_default = |value: &Value| value.as_str().is_some_and(|it| it.eq_ignore_ascii_case("default"));
        if fields.remove(names).is_some_and(|value| !is_empty(&value) && !is_default(&value)) {
            found.push(Unsupported::Field { field: names[0], reason });
        }
    }
    found.extend(if_set(fields, &["PeerName", "peer_name"], "this agent has no cluster peering"));
    found
}

/// Takes the `Locality` of a node or service.
pub fn locality(fields: &mut Fields) -> Option<Unsupported> {
    if_set(fields, &["Locality"], "this agent does not store regions and zones; put them in the metadata")
}

/// Takes the `ExposedPort` of a check.
pub fn exposed_port(fields: &mut Fields) -> Option<Unsupported> {
    if_set(fields, &["ExposedPort", "exposed_port"], NO_MESH)
}

/// Takes the service mesh fields of a service of this kind.
pub(super) fn mesh(fields: &mut Fields, kind: &str) -> Vec<Unsupported> {
    let kind = match kind {
        "" | "typical" => None,
        "mesh-gateway" | "terminating-gateway" | "ingress-gateway" | "api-gateway" => {
            Some(Unsupported::Field { field: "Kind", reason: NO_MESH })
        }
        label => Some(Unsupported::Label(label.to_owned())),
    };
    let connect = fields.remove(&["Connect"]).filter(|value| !is_empty(value) || has_sidecar(value));
    let connect = connect.map(|_| Unsupported::Field { field: "Connect", reason: NO_MESH });
    [kind, connect, if_set(fields, &["Proxy"], NO_MESH), if_set(fields, &["AI"], NO_MESH)]
        .into_iter()
        .flatten()
        .collect()
}

/// Even an empty `SidecarService` asks for a sidecar, with the default settings.
fn has_sidecar(connect: &Value) -> bool {
    match connect {
        Value::Array(blocks) => blocks.iter().any(has_sidecar),
        Value::Object(map) => {
            Fields::from_map(map.clone()).remove(&["SidecarService", "sidecar_service"]).is_some()
        }
        _ => false,
    }
}

/// Takes a field that is acceptable only when it is empty, as newer clients send it.
pub(crate) fn if_set(fields: &mut Fields, names: Names, reason: &'static str) -> Option<Unsupported> {
    fields
        .remove(names)
        .filter(|value| !is_empty(value))
        .map(|_| Unsupported::Field { field: names[0], reason })
}
