//! Nodes.

use std::net::IpAddr;

use serde::Serialize;
use serde::ser::Serializer;
use tidings_core::registry::catalog::Node;
use tidings_core::registry::node::NodeInfo;
use tidings_core::registry::service::Text;

use super::parts::map_or_null;

/// The meta data entry that every agent has.
const SEGMENT: &str = "consul-network-segment";

/// A node, in a listing of its own or beside an instance.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct NodeEntry<'a> {
    #[serde(rename = "ID")]
    id: &'a str,
    node: &'a str,
    address: NodeAddress<'a>,
    datacenter: &'a str,
    tagged_addresses: NodeAddresses<'a>,
    meta: NodeMeta<'a>,
    create_index: u64,
    modify_index: u64,
}

/// A node's entry; `dc` is the default data centre.
pub(crate) fn node<'a>(node: &'a Node, dc: &'a str) -> NodeEntry<'a> {
    let info = node.info();
    NodeEntry {
        id: info.map_or("", |info| &info.id),
        node: node.name(),
        address: NodeAddress(node),
        datacenter: datacenter(info, dc),
        tagged_addresses: NodeAddresses(node),
        meta: NodeMeta(node),
        create_index: node.created,
        modify_index: node.modified,
    }
}

pub(crate) fn datacenter<'a>(info: Option<&'a NodeInfo>, dc: &'a str) -> &'a str {
    info.map(|info| &*info.datacenter).filter(|own| !own.is_empty()).unwrap_or(dc)
}

/// The address of a node: of a member its gossip address, of others what was registered.
pub(crate) struct NodeAddress<'a>(pub(crate) &'a Node);

impl Serialize for NodeAddress<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match (self.0.gossip_addr(), self.0.info()) {
            (Some(addr), _) => addr.ip().serialize(serializer),
            (None, info) => serializer.serialize_str(info.map_or("", |info| &info.address)),
        }
    }
}

/// Tagged addresses: a member's address under its family's keys, or those registered for an external node.
pub(crate) struct NodeAddresses<'a>(pub(crate) &'a Node);

impl Serialize for NodeAddresses<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let registered = self.0.info().map_or(&[] as &[(Text, Text)], |info| &info.tagged_addresses);
        let own = self.0.gossip_addr().map(|addr| addr.ip());
        let names = match own {
            Some(IpAddr::V4(_)) => ["lan", "lan_ipv4", "wan", "wan_ipv4"],
            _ => ["lan", "lan_ipv6", "wan", "wan_ipv6"],
        };
        let given = |name: &str| registered.iter().any(|(registered, _)| **registered == *name);
        let own = own.into_iter().flat_map(|addr| names.map(|name| (name, addr)));
        let own = own.filter(|(name, _)| !given(name)).map(|(name, addr)| (name, Either::Own(addr)));
        let registered = registered.iter().map(|(name, text)| (&**name, Either::Registered(text)));
        map_or_null(serializer, registered.chain(own))
    }
}

#[derive(Serialize)]
#[serde(untagged)]
enum Either<'a> {
    Own(IpAddr),
    Registered(&'a str),
}

/// A node's meta data; agents always have one entry that clients look for.
pub(crate) struct NodeMeta<'a>(pub(crate) &'a Node);

impl Serialize for NodeMeta<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        map_or_null(serializer, meta(self.0))
    }
}

/// A node's meta data, entry by entry.
pub(crate) fn meta(node: &Node) -> impl Iterator<Item = (&str, &str)> {
    let registered = node.info().map_or(&[] as &[(Text, Text)], |info| &info.meta);
    let lacking = node.member().is_some() && registered.iter().all(|(name, _)| **name != *SEGMENT);
    let registered = registered.iter().map(|(name, text)| (&**name, &**text));
    registered.chain(lacking.then_some((SEGMENT, "")))
}
