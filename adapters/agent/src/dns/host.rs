//! Nodes and instances, as far as records need them: from the catalog, or listed by another datacenter or a query.

use tidings_client::consul;
use tidings_core::registry::catalog::{Instance, Node};
use tidings_core::registry::check::Health;

use super::reach::Target;

/// The meta data entry that every agent has.
const SEGMENT: &str = "consul-network-segment";

#[derive(Clone, Copy)]
pub(super) enum Host<'a> {
    Catalog(&'a Node),
    Listed(&'a consul::Node),
}

impl<'a> Host<'a> {
    pub(super) fn name(self) -> &'a str {
        match self {
            Host::Catalog(node) => node.name(),
            Host::Listed(node) => &node.name,
        }
    }

    pub(super) fn target(self) -> Target {
        match self {
            Host::Catalog(node) => match (node.gossip_addr(), node.info()) {
                (Some(addr), _) => Target::At(addr.ip()),
                (None, Some(info)) => Target::parse(&info.address),
                (None, None) => Target::Nowhere,
            },
            Host::Listed(node) => Target::parse(&node.address),
        }
    }

    /// Its meta data, entry by entry.
    pub(super) fn meta(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let (is_agent, own, listed) = match self {
            Host::Catalog(node) => (node.member().is_some(), node.info().map(|info| &info.meta), None),
            Host::Listed(node) => (false, None, node.meta.as_ref()),
        };
        let own = own.into_iter().flatten().map(|(key, value)| (&**key, &**value));
        let listed = listed.into_iter().flatten().map(|(key, value)| (&**key, &**value));
        is_agent.then_some((SEGMENT, "")).into_iter().chain(own).chain(listed)
    }
}

/// An instance that may be served.
pub(super) struct Usable<'a> {
    pub(super) host: Host<'a>,
    /// Empty: that of its host.
    pub(super) address: &'a str,
    pub(super) port: i64,
    /// The weight for its present health.
    pub(super) weight: u16,
}

impl<'a> Usable<'a> {
    pub(super) fn of(Instance { node, service, .. }: Instance<'a>, health: Health) -> Self {
        let weight =
            if health == Health::Passing { service.weights.passing } else { service.weights.warning };
        Usable { host: Host::Catalog(node), address: &service.address, port: service.port, weight }
    }

    pub(super) fn target(&self) -> Target {
        if self.address.is_empty() { self.host.target() } else { Target::parse(self.address) }
    }
}
