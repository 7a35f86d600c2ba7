//! The content of node records.

use super::service::{Meta, Text};
use crate::lamport::LamportTime;

/// What an agent registers about its own node, or about an external one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeInfo {
    /// A UUID; may be empty.
    pub id: Text,
    /// The address of an external node; empty for an agent, whose membership has it.
    pub address: Text,
    /// Further addresses by name, in the order of the names.
    pub tagged_addresses: Meta,
    /// Free texts by name.
    pub meta: Meta,
    /// The name of the datacenter.
    pub datacenter: Text,
    /// For an external node: the Lamport time at which the agent claimed it. The later of two claims wins; a tie goes
    /// to the greater name.
    pub claimed: LamportTime,
    /// For an agent: its records of earlier generations than this are void. For an external node: 1 if the agent
    /// has adopted the node and no client has written to it since, and otherwise 0.
    pub floor: u64,
    /// For an agent: it answers the cluster's DNS at the address that it gossips at.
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
