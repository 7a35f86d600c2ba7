//! Nodes and instances, as far as records need them: from the catalog, or listed by another datacenter or a query.

use std::net::IpAddr;

use tidings_client::consul;
use tidings_core::registry::catalog::{Instance, Node};
use tidings_core::registry::check::Health;
use tidings_core::registry::service::Service;

use super::name::Name;
use super::reach::Target;

/// The meta data entry that every agent has.
const SEGMENT: &str = "consul-network-segment";

/// The addresses of a dual-stack node or instance: at most one per IP version, IPv4 first.
pub(super) type Tagged = [Option<IpAddr>; 2];

/// Selects among tagged addresses. `is_translated`: the client needs WAN addresses.
fn select<'a>(get: impl Fn(&str) -> Option<&'a str>, is_translated: bool) -> Tagged {
    [("lan_ipv4", "wan_ipv4", true), ("lan_ipv6", "wan_ipv6", false)].map(|(lan, wan, is_ipv4)| {
        // A registration fills in both tags with its address, which must not hide the `wan` address.
        let text = if is_translated { get(wan).filter(|it| Some(*it) != get(lan)) } else { get(lan) };
        text?.parse().ok().filter(|addr: &IpAddr| addr.is_ipv4() == is_ipv4)
    })
}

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

    pub(super) fn tagged(self, is_translated: bool) -> Tagged {
        let get = |tag: &str| match self {
            Host::Catalog(node) => {
                node.info()?.tagged_addresses.iter().find(|(it, _)| **it == *tag).map(|(_, it)| &**it)
            }
            Host::Listed(node) => node.tagged_addresses.as_ref()?.get(tag).map(String::as_str),
        };
        select(get, is_translated)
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

#[derive(Clone, Copy)]
pub(super) enum Registration<'a> {
    Catalog(&'a Service),
    Listed(&'a consul::Service),
}

/// An instance that may be served.
pub(super) struct Usable<'a> {
    pub(super) host: Host<'a>,
    pub(super) service: Registration<'a>,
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
        Usable {
            host: Host::Catalog(node),
            service: Registration::Catalog(service),
            address: &service.address,
            port: service.port,
            weight,
        }
    }

    /// Falls back to the host's address, as Consul does, if the instance's address is the name that is being resolved.
    pub(super) fn drop_circular_address(&mut self, is_being_resolved: impl FnOnce(&Name) -> bool) {
        if !self.address.is_empty()
            && matches!(self.target(), Target::Named(name) if is_being_resolved(&name))
        {
            self.address = "";
        }
    }

    /// An instance with its own address may not listen on those of its host.
    pub(super) fn tagged(&self, is_translated: bool) -> Tagged {
        let get = |tag: &str| match self.service {
            Registration::Catalog(it) => {
                it.tagged_addresses.iter().find(|(it, _)| **it == *tag).map(|(_, it)| &*it.address)
            }
            Registration::Listed(it) => it.tagged_addresses.as_ref()?.get(tag).map(|it| it.address.as_str()),
        };
        let [ipv4, ipv6] = select(get, is_translated);
        let of_host =
            if self.address.is_empty() { self.host.tagged(is_translated) } else { Tagged::default() };
        [ipv4.or(of_host[0]), ipv6.or(of_host[1])]
    }

    pub(super) fn target(&self) -> Target {
        if self.address.is_empty() { self.host.target() } else { Target::parse(self.address) }
    }
}
