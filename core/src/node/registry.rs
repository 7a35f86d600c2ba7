//! What a node answers about its registry.

use crate::node::Node;
use crate::registry::command::RegistryCommand;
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

    /// Which other agent decides about a registry command: the one that a catalog write is about, or the one
    /// that speaks for the external node it is about. `None`: this one does.
    #[must_use]
    pub fn decided_by(&self, command: &RegistryCommand) -> Option<Text> {
        self.registry.as_ref()?.decided_by(&self.swim, command)
    }

    /// Whether this node has compared its registry with that of a member it joined, if others have one.
    /// Before that, as after a restart, it may know of few services or of none, and whoever is told so
    /// may take them for gone.
    #[must_use]
    pub fn has_compared_registry(&self) -> bool {
        self.registry.as_ref().is_none_or(|registry| registry.has_compared())
    }
}
