//! Nodes.

use std::fmt;
use std::net::IpAddr;

use serde::Serialize;
use serde::ser::Serializer;
use tidings_client::consul;
use tidings_core::registry::catalog::Node;
use tidings_core::registry::node::NodeInfo;
use tidings_core::registry::service::Text;

use super::parts::{Entry, fields, map_or_null, pairs};

/// The meta data entry that every agent has.
const SEGMENT: &str = "consul-network-segment";

/// A node, in a listing of its own or beside an instance.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct NodeEntry<'a> {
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

/// A node's entry; `dc` is the default datacenter.
pub fn node<'a>(node: &'a Node, dc: &'a str) -> NodeEntry<'a> {
    let info = node.info();
    NodeEntry {
        id: info.map_or("", |info| &info.id),
        node: node.name(),
        address: NodeAddress::of(node),
        datacenter: datacenter(info, dc),
        tagged_addresses: NodeAddresses(node),
        meta: NodeMeta(node),
        create_index: node.created,
        modify_index: node.modified,
    }
}

pub fn datacenter<'a>(info: Option<&'a NodeInfo>, dc: &'a str) -> &'a str {
    info.map(|info| &*info.datacenter).filter(|own| !own.is_empty()).unwrap_or(dc)
}

impl NodeEntry<'_> {
    pub(super) fn to_shared(&self) -> consul::Node {
        consul::Node {
            id: self.id.to_owned(),
            name: self.node.to_owned(),
            address: self.address.to_string(),
            datacenter: self.datacenter.to_owned(),
            tagged_addresses: pairs(self.tagged_addresses.entries()),
            meta: pairs(meta(self.meta.0)),
            other: fields([
                ("CreateIndex", self.create_index.into()),
                ("ModifyIndex", self.modify_index.into()),
            ]),
        }
    }
}

impl Entry for NodeEntry<'_> {
    fn use_wan_addresses(&mut self) {
        self.address = self.tagged_addresses.wan();
    }
}

/// An address of a node.
#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum NodeAddress<'a> {
    Gossip(IpAddr),
    Registered(&'a str),
}

impl<'a> NodeAddress<'a> {
    /// A member's gossip address, or the address that was registered for an external node.
    pub(super) fn of(node: &'a Node) -> Self {
        let registered = || NodeAddress::Registered(node.info().map_or("", |info| &info.address));
        node.gossip_addr().map_or_else(registered, |addr| NodeAddress::Gossip(addr.ip()))
    }
}

impl fmt::Display for NodeAddress<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NodeAddress::Gossip(addr) => addr.fmt(f),
            NodeAddress::Registered(text) => text.fmt(f),
        }
    }
}

/// Tagged addresses: a member's address under its family's keys, or those registered for an external node.
pub(super) struct NodeAddresses<'a>(pub(super) &'a Node);

impl<'a> NodeAddresses<'a> {
    /// The address tagged `wan`, or else the node's usual one.
    pub(super) fn wan(&self) -> NodeAddress<'a> {
        let wan =
            self.entries().find(|(name, it)| *name == "wan" && !matches!(it, NodeAddress::Registered("")));
        wan.map_or_else(|| NodeAddress::of(self.0), |(_, address)| address)
    }

    fn entries(&self) -> impl Iterator<Item = (&'a str, NodeAddress<'a>)> + use<'a> {
        let registered = self.0.info().map_or(&[] as &[(Text, Text)], |info| &info.tagged_addresses);
        let own = self.0.gossip_addr().map(|addr| addr.ip());
        let names = match own {
            Some(IpAddr::V4(_)) => ["lan", "lan_ipv4", "wan", "wan_ipv4"],
            _ => ["lan", "lan_ipv6", "wan", "wan_ipv6"],
        };
        let own = own.into_iter().flat_map(move |addr| names.map(|name| (name, NodeAddress::Gossip(addr))));
        let own = own.filter(|(name, _)| registered.iter().all(|(given, _)| **given != **name));
        registered.iter().map(|(name, text)| (&**name, NodeAddress::Registered(text))).chain(own)
    }
}

impl Serialize for NodeAddresses<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        map_or_null(serializer, self.entries())
    }
}

/// A node's meta data; agents always have one entry that clients look for.
pub struct NodeMeta<'a>(pub &'a Node);

impl Serialize for NodeMeta<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        map_or_null(serializer, meta(self.0))
    }
}

/// A node's meta data, entry by entry.
pub fn meta(node: &Node) -> impl Iterator<Item = (&str, &str)> {
    let registered = node.info().map_or(&[] as &[(Text, Text)], |info| &info.meta);
    let lacking = node.member().is_some() && registered.iter().all(|(name, _)| **name != *SEGMENT);
    let registered = registered.iter().map(|(name, text)| (&**name, &**text));
    registered.chain(lacking.then_some((SEGMENT, "")))
}
