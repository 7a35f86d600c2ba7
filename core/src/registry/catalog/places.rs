//! Look-ups for name servers: nodes and instances by address, and nodes by name in any spelling.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::sync::Arc;
use core::net::IpAddr;
use core::ops::Bound;

use super::index::{Sorted, set};
use super::{Catalog, Instance, Node};
use crate::hash;
use crate::registry::check::Health;
use crate::registry::record::{Entry, Record};
use crate::registry::service::{Service, Text};

/// What the catalog shows, by address and by spelling.
#[derive(Clone, Debug, Default)]
pub(super) struct AddressIndex {
    /// Nodes whose names have capital letters, by their names in small ones.
    spellings: BTreeSet<(Text, Text)>,
    /// Nodes whose names have dots, by their [`reversed`] names.
    dotted: BTreeSet<(Text, Text)>,
    /// Nodes by address.
    nodes: BTreeSet<(IpAddr, Text)>,
    /// Agents that answer the cluster's DNS.
    name_servers: BTreeSet<Text>,
    /// Instances that have an address of their own, by its [`stand_in`]. `None` is only used in look-ups, since it
    /// sorts before all instances.
    instances: BTreeSet<(u64, Option<Sorted<Arc<Entry>>>)>,
}

/// A name in small letters from its last label to its first, so that names that end alike stand together.
fn reversed(name: &str) -> String {
    let mut reversed = String::with_capacity(name.len());
    for (n, label) in name.rsplit('.').enumerate() {
        if n > 0 {
            reversed.push('.');
        }
        reversed.extend(label.chars().map(|letter| letter.to_ascii_lowercase()));
    }
    reversed
}

/// A number for an address, which takes less room and less time to compare. Two addresses may have the same,
/// though hardly ever do, and the order of addresses does not matter.
const fn stand_in(addr: IpAddr) -> u64 {
    let bits = match addr {
        IpAddr::V4(addr) => addr.to_bits() as u128,
        IpAddr::V6(addr) => addr.to_bits(),
    };
    hash::mix((bits >> 64) as u64, bits as u64)
}

impl AddressIndex {
    /// The address under which a node is shown has changed.
    pub(super) fn move_node(&mut self, name: &Text, before: Option<IpAddr>, after: Option<IpAddr>) {
        if before == after {
            return;
        }
        if let Some(addr) = before {
            self.nodes.remove(&(addr, name.clone()));
        }
        if let Some(addr) = after {
            self.nodes.insert((addr, name.clone()));
        }
    }

    /// Notes whether an agent answers the cluster's DNS.
    pub(super) fn serve(&mut self, name: &Text, serves: bool) {
        set(&mut self.name_servers, name.clone(), serves);
    }

    /// Notes whether an instance is shown.
    pub(super) fn place(&mut self, record: &Record, shown: bool) {
        if let Some(addr) = record.service().and_then(address_of) {
            let instance = (stand_in(addr), Some(Sorted(record.entry().clone())));
            set(&mut self.instances, instance, shown);
        }
    }

    /// Notes whether a node is shown.
    pub(super) fn spell(&mut self, name: &Text, shown: bool) {
        if name.bytes().any(|byte| byte.is_ascii_uppercase()) {
            let entry = (Text::from(name.to_ascii_lowercase().as_str()), name.clone());
            set(&mut self.spellings, entry, shown);
        }
        if name.contains('.') {
            let entry = (Text::from(reversed(name).as_str()), name.clone());
            set(&mut self.dotted, entry, shown);
        }
    }
}

fn address_of(service: &Service) -> Option<IpAddr> {
    service.address.parse().ok()
}

impl Node {
    /// The address that the node gossips at, or else the one that is registered, unless that is a host name.
    #[must_use]
    pub fn address(&self) -> Option<IpAddr> {
        match self.gossip_addr() {
            Some(addr) => Some(addr.ip()),
            None => self.info()?.address.parse().ok(),
        }
    }
}

impl Catalog {
    /// The node whose name in small letters is `lower`. Of several, the one that is spelt so itself, or else the
    /// first.
    #[must_use]
    pub fn node_in_any_spelling(&self, lower: &str) -> Option<&Node> {
        let spelt = || {
            let start = (Text::from(lower), Text::from(""));
            let from = self.places.spellings.range((Bound::Included(start), Bound::Unbounded));
            let (_, name) = from.into_iter().next().filter(|(small, _)| **small == *lower)?;
            self.node(name)
        };
        self.node(lower).or_else(spelt)
    }

    /// Whether some node's name ends in a dot and this, whatever the letters' case.
    #[must_use]
    pub fn has_nodes_below(&self, name: &str) -> bool {
        let mut beginning = reversed(name);
        beginning.push('.');
        let start = (Text::from(beginning.as_str()), Text::from(""));
        let from = self.places.dotted.range((Bound::Included(start), Bound::Unbounded));
        from.into_iter().next().is_some_and(|(reversed, _)| reversed.starts_with(&*beginning))
    }

    /// The nodes at an address, by name.
    pub fn nodes_at(&self, addr: IpAddr) -> impl Iterator<Item = &Node> {
        let start = (addr, Text::from(""));
        let from = self.places.nodes.range((Bound::Included(start), Bound::Unbounded));
        from.take_while(move |(at, _)| *at == addr).filter_map(|(_, name)| self.node(name))
    }

    /// The agents that answer the cluster's DNS and are not failed, in the order of their names. The first is the
    /// one behind `name`; after the last follow the others, up to `name` itself.
    pub fn name_servers_from(&self, name: &str) -> impl Iterator<Item = &Node> {
        let start = Text::from(name);
        let behind = self.places.name_servers.range((Bound::Excluded(start.clone()), Bound::Unbounded));
        let before = self.places.name_servers.range(..=start);
        let nodes = behind.chain(before).filter_map(|name| self.node(name));
        nodes.filter(|node| node.membership() == Some(Health::Passing))
    }

    /// The instances that have this address as their own, by node and ID.
    pub fn instances_at(&self, addr: IpAddr) -> impl Iterator<Item = Instance<'_>> {
        let number = stand_in(addr);
        let here = self.places.instances.range((number, None)..).take_while(move |(at, _)| *at == number);
        let instances = here.filter_map(|(_, entry)| Instance::of(self, &entry.as_ref()?.0));
        instances.filter(move |it| address_of(it.service) == Some(addr))
    }
}
