//! Read access to a node's registry.

use crate::node::Node;
use crate::registry::command::RegistryCommand;
use crate::registry::record::Kind;
use crate::registry::service::Text;
use crate::registry::{OwnCheck, RegistryView};

impl Node {
    /// Returns an immutable snapshot of the registry's records, in O(1) time. It is empty if the registry is disabled.
    #[must_use]
    pub fn registry(&self) -> RegistryView {
        self.registry.as_ref().map_or_else(RegistryView::default, |it| it.view())
    }

    /// Iterates over the health checks registered on this node, sorted by ID.
    pub fn checks(&self) -> impl Iterator<Item = OwnCheck<'_>> {
        self.registry.iter().flat_map(|registry| registry.checks())
    }

    /// Returns the health check with this ID, if it is registered on this node.
    #[must_use]
    pub fn check(&self, id: &str) -> Option<OwnCheck<'_>> {
        self.registry.as_ref()?.check(id)
    }

    /// Whether an instance or a check of this node was last registered by a client, and not by a configuration file.
    #[doc(hidden)]
    #[must_use]
    pub fn is_registered_by_client(&self, kind: Kind, id: &str) -> bool {
        self.registry.as_ref().is_some_and(|registry| registry.is_registered_by_client(kind, id))
    }

    /// Returns the name of the agent that `command` would be forwarded to, or `None` if this node would execute it. A
    /// catalog write goes to the agent that owns the target node's records.
    #[must_use]
    pub fn decided_by(&self, command: &RegistryCommand) -> Option<Text> {
        self.registry.as_ref()?.decided_by(&self.swim, command)
    }

    /// Returns whether this node has synced its registry with another member, or has contacted the cluster and found no
    /// other registry. Until then, for example just after a restart, services may be missing from the catalog. Always
    /// `true` if the registry is disabled.
    #[must_use]
    pub fn has_compared_registry(&self) -> bool {
        self.registry.as_ref().is_none_or(|registry| registry.has_compared())
    }
}
