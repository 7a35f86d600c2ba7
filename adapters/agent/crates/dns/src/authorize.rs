//! What the token `dns` may see (`adapters/agent/docs/access.md#permissions`). Hidden names do not exist.

use tidings_agent_access::{Caller, Level, Resource};
use tidings_core::registry::catalog::{Instance, Node};

use super::answer::Lookup;
use super::name::Name;

impl Lookup<'_> {
    /// Whether the complete zone is refused, so that a forgotten rule does not look like missing services.
    pub(super) fn is_refused(&self, name: &Name) -> bool {
        let sees = |resource| self.caller.may_any(Level::Read, resource, "");
        !sees(Resource::Node)
            && !sees(Resource::Service)
            && self.zone.labels_before(name).is_some()
            && self.caller.refuse(format_args!("node:read and service:read")).is_err()
    }

    pub(super) fn sees_node(&self, node: &Node) -> bool {
        self.caller.sees(Resource::Node, &**node.name())
    }

    pub(super) fn sees_instance(&self, instance: &Instance<'_>) -> bool {
        self.caller.sees_on(instance.node.name(), &instance.service.name)
    }

    /// Whether the name of a visible node ends in a dot and this one, which is in lower case.
    pub(super) fn sees_nodes_below(&self, name: &str) -> bool {
        let is_below =
            |node: &Node| node.name().to_lowercase().strip_suffix(name).is_some_and(|it| it.ends_with('.'));
        self.catalog.has_nodes_below(name)
            && (self.caller.may_all(Level::Read, Resource::Node, "")
                || self.catalog.nodes().any(|node| is_below(node) && self.sees_node(node)))
    }
}

pub(super) fn record(caller: &Caller, name: &Name) {
    caller.record(format_args!("{name:?}"), format_args!(" (DNS)"), false, &"allowed");
}
