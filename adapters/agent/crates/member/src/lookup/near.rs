//! Sorts by the round-trip times that network coordinates estimate, nearest first.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use tidings_agent_access::{Caller, Level, Resource};
use tidings_agent_runtime::threads::inspect_each;
use tidings_core::Coordinate;
use tidings_core::registry::catalog::Node;
use tidings_core::registry::service::Text;

use super::Lookups;

/// The value of `near` that stands for this agent's node.
pub const AGENT: &str = "_agent";
/// The value of `near` that stands for the client's node.
pub const CLIENT: &str = "_ip";

/// Where a client is: its address, or the subnet that its DNS resolver reports.
#[derive(Clone, Copy, Debug)]
pub struct Source {
    addr: IpAddr,
    /// The length of the subnet's prefix; `None` for a single address.
    prefix: Option<u8>,
}

impl Source {
    pub const fn address(addr: IpAddr) -> Source {
        Source { addr: addr.to_canonical(), prefix: None }
    }

    pub const fn subnet(addr: IpAddr, prefix: u8) -> Source {
        Source { addr, prefix: Some(prefix) }
    }

    fn subnet_contains(self, other: IpAddr) -> bool {
        let common_bits = match (self.addr, other) {
            (IpAddr::V4(own), IpAddr::V4(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros(),
            (IpAddr::V6(own), IpAddr::V6(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros(),
            _ => return false,
        };
        self.prefix.is_some_and(|prefix| common_bits >= prefix.into())
    }

    /// The node at this address, or else one in this subnet. A client on loopback is on this agent's node.
    fn node(self, lookups: &Lookups, caller: &Caller) -> Option<String> {
        // The order of a list would reveal a hidden node. So would marking the response as filtered.
        let is_visible =
            |node: &&Node| !caller.is_enforced() || caller.may(Level::Read, Resource::Node, &**node.name());
        let is_in_subnet = |node: &&Node| {
            let addr = node.gossip_addr().map(|addr| addr.ip()).or_else(|| node.info()?.address.parse().ok());
            addr.is_some_and(|addr| self.subnet_contains(addr))
        };
        let catalog = lookups.catalog.snapshot();
        let in_subnet = || self.prefix.and_then(|_| catalog.nodes().filter(is_in_subnet).find(is_visible));
        let found = catalog.nodes_at(self.addr).find(is_visible).or_else(in_subnet);
        found
            .map(|node| node.name().to_string())
            .or_else(|| self.addr.is_loopback().then(|| AGENT.to_owned()))
    }
}

impl Lookups {
    /// The coordinates of those of these nodes that have one.
    pub async fn coordinates(&self, names: Vec<String>) -> Vec<(String, Coordinate)> {
        let external = Arc::new(self.external_coordinates.all());
        let found = inspect_each(self.catalog.node(), names, move |node, name| {
            let known = node.coordinate(&name).or_else(|| external.get(&name).copied());
            Some((name, known?))
        });
        found.await.unwrap_or_default()
    }
}

/// The order requested with `near`.
#[derive(Default)]
pub struct Near(HashMap<String, f64>);

impl Near {
    /// The distances to a node; `_agent` is this one. An empty name or an unknown node leaves lists unsorted.
    pub async fn to(lookups: &Lookups, near: &str) -> Near {
        if near.is_empty() {
            return Near::default();
        }
        let origin = if near == AGENT {
            lookups.catalog.node().config().name.clone()
        } else {
            lookups.catalog.canonical_name(near.into()).to_string()
        };
        let names = lookups.catalog.snapshot().nodes().map(|node| node.name().to_string()).collect();
        let mut near = Near::default();
        if let Some((_, from)) = lookups.coordinates(vec![origin.clone()]).await.pop() {
            let all = lookups.coordinates(names).await.into_iter();
            near.0.extend(all.map(|(name, it)| (name, from.distance(&it).as_secs_f64())));
        }
        // The estimate from a node to itself includes its height twice, so it can exceed the estimate to a neighbor.
        near.0.insert(origin, f64::NEG_INFINITY);
        near
    }

    /// The distances to the client's node. If no node is at the client's address, lists stay unsorted.
    pub(super) async fn to_client(lookups: &Lookups, caller: &Caller, source: Option<Source>) -> Near {
        let node = source.and_then(|source| source.node(lookups, caller));
        Near::to(lookups, &node.unwrap_or_default()).await
    }

    /// Sorts a list. The origin comes first, and nodes without a coordinate come last, in their previous order.
    pub fn sort<T>(&self, list: &mut [T], node: impl Fn(&T) -> &Text) {
        if !self.0.is_empty() {
            let distance = |it: &T| self.0.get(&**node(it)).copied().unwrap_or(f64::INFINITY);
            list.sort_by(|a, b| distance(a).total_cmp(&distance(b)));
        }
    }
}
