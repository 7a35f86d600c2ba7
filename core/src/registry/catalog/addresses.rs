//! Look-ups for DNS: nodes and instances by address, and nodes by case-insensitive name.

use alloc::string::String;
use alloc::sync::Arc;
use core::net::IpAddr;

use super::index::{Sorted, set};
use super::{Catalog, Instance, Node};
use crate::collections::btree::Set;
use crate::collections::hash;
use crate::registry::check::Health;
use crate::registry::record::{Entry, Record};
use crate::registry::service::{Service, Text};

/// What the catalog shows, by address and by spelling.
#[derive(Clone, Debug, Default)]
pub(super) struct AddressIndex {
    /// Nodes whose names contain upper-case letters, by lower-case name.
    spellings: Set<(Text, Text)>,
    /// Nodes whose names have dots, by their [`reversed`] names.
    dotted: Set<(Text, Text)>,
    /// Nodes by address.
    nodes: Set<(IpAddr, Text)>,
    /// Agents that answer the cluster's DNS.
    name_servers: Set<Text>,
    /// Instances that have an address of their own, by its [`address_hash`]. `None` is only used in look-ups, since it
    /// sorts before all instances.
    instances: Set<(u64, Option<Sorted<Arc<Entry>>>)>,
}

/// The lower-case name with its labels reversed, so that names with the same suffix sort together.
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

/// Smaller and faster to compare than the address. Collisions are rare but possible.
const fn address_hash(addr: IpAddr) -> u64 {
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
            self.nodes.insert((addr, name.clone()), ());
        }
    }

    /// Notes whether an agent answers the cluster's DNS.
    pub(super) fn serve(&mut self, name: &Text, serves: bool) {
        set(&mut self.name_servers, name.clone(), serves);
    }

    /// Notes whether an instance is shown.
    pub(super) fn set_instance(&mut self, record: &Record, shown: bool) {
        if let Some(addr) = record.service().and_then(address_of) {
            let instance = (address_hash(addr), Some(Sorted(record.entry().clone())));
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
    /// Returns the node's IP address: the gossip address of a member, or the registered address of an external node.
    /// Returns `None` if the registered address is missing or is a hostname.
    #[must_use]
    pub fn address(&self) -> Option<IpAddr> {
        match self.gossip_addr() {
            Some(addr) => Some(addr.ip()),
            None => self.info()?.address.parse().ok(),
        }
    }
}

impl Catalog {
    /// Looks up a node by name, ignoring ASCII case. `lower` is the name to find, already converted to lowercase. If
    /// several nodes match, prefers the one whose name is all lowercase, and then the one whose name sorts first.
    #[must_use]
    pub fn node_in_any_spelling(&self, lower: &str) -> Option<&Node> {
        let spelt = || {
            let start = (Text::from(lower), Text::from(""));
            let from = self.addresses.spellings.keys_from(start);
            let (_, name) = from.into_iter().next().filter(|(small, _)| **small == *lower)?;
            self.node(name)
        };
        self.node(lower).or_else(spelt)
    }

    /// Returns whether any node's name is a subdomain of `name`, ignoring ASCII case. For example, `web.eu` is below
    /// `eu`.
    #[must_use]
    pub fn has_nodes_below(&self, name: &str) -> bool {
        let mut beginning = reversed(name);
        beginning.push('.');
        let start = (Text::from(beginning.as_str()), Text::from(""));
        let from = self.addresses.dotted.keys_from(start);
        from.into_iter().next().is_some_and(|(reversed, _)| reversed.starts_with(&*beginning))
    }

    /// Iterates over the nodes with this IP address, sorted by name.
    pub fn nodes_at(&self, addr: IpAddr) -> impl Iterator<Item = &Node> {
        let start = (addr, Text::from(""));
        let from = self.addresses.nodes.keys_from(start);
        from.take_while(move |(at, _)| *at == addr).filter_map(|(_, name)| self.node(name))
    }

    /// Iterates over the agents that serve DNS and have not failed, in order of node name. Iteration starts at the
    /// first node name that sorts after `name`, and wraps around so that each of these agents appears once.
    pub fn name_servers_from(&self, name: &str) -> impl Iterator<Item = &Node> {
        let start = Text::from(name);
        let behind = self.addresses.name_servers.iter_after(|it| *it <= start).map(|(it, ())| it);
        let before = self.addresses.name_servers.keys().take_while(move |it| **it <= start);
        let nodes = behind.chain(before).filter_map(|name| self.node(name));
        nodes.filter(|node| node.membership() == Some(Health::Passing))
    }

    /// Iterates over the service instances registered with this IP address, sorted by node and ID. Omits instances that
    /// only inherit their node's address.
    pub fn instances_at(&self, addr: IpAddr) -> impl Iterator<Item = Instance<'_>> {
        let number = address_hash(addr);
        let here =
            self.addresses.instances.keys_from((number, None)).take_while(move |(at, _)| *at == number);
        let instances = here.filter_map(|(_, entry)| Instance::of(self, &entry.as_ref()?.0));
        instances.filter(move |it| address_of(it.service) == Some(addr))
    }
}
