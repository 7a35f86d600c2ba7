//! Alias checks, which mirror the health of a node or an instance.

use tidings_agent_catalog::node_named;
use tidings_core::registry::catalog::Catalog;
use tidings_core::registry::check::{Check, Health};

use super::outcome::Outcome;

/// The worst status among the checks of a node and of `service`, which may be empty. An empty `node` means this one.
///
/// Node-level aliases are ignored: two of them would hold each other critical for ever.
pub(super) fn probe(catalog: &Catalog, own: &str, id: &str, node: &str, service: &str) -> Outcome {
    let name = if node.is_empty() { own } else { node };
    let missing = || Outcome::critical(format!("Service {service} could not be found on node {node}"));
    let Some(target) = node_named(catalog, name) else {
        return if service.is_empty() {
            Outcome::critical(format!("Node {name} could not be found"))
        } else {
            missing()
        };
    };
    if !service.is_empty() && target.service(service).is_none() {
        return missing();
    }
    if target.membership() == Some(Health::Critical) {
        let failing = "Aliased check \"Serf Health Status\" failing: Agent not live or unreachable";
        return Outcome::critical(failing);
    }
    let itself = |check: &str| **target.name() == *own && check == id;
    let of_node =
        target.checks_of("").filter(|shown| shown.record().check().is_some_and(|it| &*it.kind != "alias"));
    let mut worst: Option<(Health, &Check)> = None;
    for shown in of_node.chain((!service.is_empty()).then(|| target.checks_of(service)).into_iter().flatten())
    {
        let Some(check) = shown.record().check().filter(|_| !itself(shown.id())) else { continue };
        if worst.is_none_or(|(status, ..)| status < check.status) {
            worst = Some((check.status, check));
        }
    }
    match worst {
        Some((Health::Passing, _)) | None => Outcome::new(Health::Passing, "All checks passing."),
        Some((status, check)) => {
            Outcome::new(status, format!("Aliased check {:?} failing: {}", &*check.name, check.output))
        }
    }
}
