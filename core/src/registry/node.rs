//! The details that the registry stores about a node.

use super::service::{Meta, Text};
use crate::lamport::LamportTime;

/// A node's details in the catalog. An agent registers them for itself, or for an external node (one that runs no
/// agent).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeInfo {
    /// The node's UUID, which may be empty.
    pub id: Text,
    /// The address of an external node. Empty for an agent, whose gossip address is used instead.
    pub address: Text,
    /// Additional addresses, as (name, address) pairs sorted by name.
    pub tagged_addresses: Meta,
    /// User-defined metadata, as key-value pairs sorted by key.
    pub meta: Meta,
    /// The name of the datacenter.
    pub datacenter: Text,
    /// For an external node, the Lamport time at which the registering agent claimed ownership, the sole right to write
    /// the node's records. If two agents claim the node, the later claim wins. A tie goes to the agent whose name sorts
    /// last.
    pub claimed: LamportTime,
    /// For an agent, the cutoff for records left from its earlier runs. Members discard the agent's records whose
    /// [generation](crate::registry::record::Stamp::generation) (a number that increases with each restart) is below
    /// this value.
    ///
    /// For an external node, the field is a flag instead. It is 1 if the agent that registered the node is gone,
    /// another agent has taken over the node's records, and no client has written to the node since. Otherwise, it is
    /// 0.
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
