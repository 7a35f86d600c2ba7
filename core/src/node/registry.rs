//! Read access to a node's registry.

use crate::node::Node;
use crate::registry::command::RegistryCommand;
use crate::registry::record::Kind;
use crate::registry::service::Text;
use crate::registry::{OwnCheck, RegistryView};

impl Node {
    /// The records of this node's registry: an immutable copy, made in O(1). Empty without a registry.
    #[must_use]
    pub fn registry(&self) -> RegistryView {
        self.registry.as_ref().map_or_else(RegistryView::default, |it| it.view())
    }

    /// The checks registered at this node, by ID.
    pub fn checks(&self) -> impl Iterator<Item = OwnCheck<'_>> {
        self.registry.iter().flat_map(|registry| registry.checks())
    }

    /// A check registered at this node.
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

    /// The agent to which a registry command is forwarded: the one that a catalog write is about, or the owner of its
    /// external node. `None`: this agent executes it.
    #[must_use]
    pub fn decided_by(&self, command: &RegistryCommand) -> Option<Text> {
        self.registry.as_ref()?.decided_by(&self.swim, command)
    }

    /// Whether this node has completed anti-entropy with another member, if any has a registry. Until then, as
    /// after a restart, its catalog may be incomplete, and clients would treat missing services as removed.
    #[must_use]
    pub fn has_compared_registry(&self) -> bool {
        self.registry.as_ref().is_none_or(|registry| registry.has_compared())
    }
}
