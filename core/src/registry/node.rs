//! The details that the registry stores about a node.

use super::service::{Meta, Text};
use crate::interface::lamport::LamportTime;

/// A node's details in the catalog. An agent registers them for itself, or for an external node (one that runs no
/// agent).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeInfo {
    /// The node's UUID, which may be empty.
    pub id: Text,
    /// The node's hostname or IP address, if it runs no agent. Empty for a node that runs an agent, because the catalog
    /// uses the agent's gossip address.
    pub address: Text,
    /// Additional addresses, as (name, address) pairs sorted by name.
    pub tagged_addresses: Meta,
    /// User-defined metadata, as key-value pairs sorted by key.
    pub meta: Meta,
    /// The name of the datacenter.
    pub datacenter: Text,
    /// Decides whose registration is used when several agents register the same external node (one that runs no agent).
    /// The value is the Lamport (logical) time of the registration, and the highest value wins. A tie goes to the agent
    /// whose name sorts last.
    pub claimed: LamportTime,
    /// For a node that runs an agent, the oldest [generation](crate::registry::record::Stamp::generation) whose
    /// registrations are still valid. A generation is a number that increases each time the agent restarts. Members
    /// discard anything that the agent registered in an older generation.
    ///
    /// For an external node (one that runs no agent), the field is a flag instead, normally 0. It becomes 1 when
    /// another agent takes over the node from an agent that is gone. The next client write to the node resets it to 0.
    pub floor: u64,
    /// Whether the agent serves the cluster's DNS interface on its gossip IP address.
    pub answers_dns: bool,
}

impl NodeInfo {
    /// Whether this claim to an external node yields to the claim of the node's former owner.
    pub(super) const fn is_provisional(&self) -> bool {
        self.floor != 0
    }

    /// The record with which another agent adopts this external node. Its claim is just below the last one that a client
    /// made. Earlier claims are lower still, because an agent's clock advances by two past each claim that it sees.
    pub(super) fn adopted(&self) -> NodeInfo {
        let claimed = LamportTime(self.claimed.0.saturating_sub((!self.is_provisional()).into()));
        NodeInfo { claimed, floor: 1, ..self.clone() }
    }
}
