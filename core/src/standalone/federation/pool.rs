//! The WAN pool: the gateways of all datacenters, each a member named `node.datacenter`.
//!
//! Member names alone cannot distinguish two clusters that were given the same datacenter name. So each gateway has a
//! tag that lists the live gateways of its own cluster, and a gateway is queried only if a majority of the gateways
//! with its datacenter name list it.
//!
//! Each entry of the tag is the lower 32 bits of `siphash13(key 0, NODE.DATACENTER)` in hexadecimal. The entries are
//! sorted.
//!
//! The majority is computed over the gateways that the sender currently sees as alive. While the pool is forming, or
//! while the larger cluster's gateways are down, the smaller cluster may be used. If both have the same number of
//! gateways, the name is disputed and neither is used. A gateway never queries a member with its own datacenter's name.
//!
//! A gateway's node in the pool uses the `wan` preset, and different gossip keys than its LAN node. A datacenter name
//! has 1 to 63 characters from `a-z`, `0-9`, `-` and `_`.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use crate::collections::hash;
use crate::config::Config;
use crate::interface::view::View;
use crate::members::member::{Member, Status};

/// The tag in which a gateway lists the gateways of its cluster.
pub const PEERS_TAG: &str = "gateways";
/// Maximum number of gateways considered per datacenter. Their list must fit into a member's tags.
pub(super) const PEERS_MAX: usize = 48;
/// Hexadecimal digits per gateway in the tag.
const DIGITS: usize = 8;

/// The configuration of a gateway's node in the WAN pool, without keys.
#[must_use]
pub fn wan_config(node: &str, datacenter: &str, advertise: SocketAddr) -> Config {
    // `members.datacenter` stays empty, or gateways of different datacenters would reject each other.
    let mut config = Config::wan(wan_name(node, datacenter), advertise);
    config.registry.enabled = true;
    config.requests.enabled = true;
    // Each cached response holds a request open.
    config.requests.per_member_max = 8192;
    config.requests.open_max = 16384;
    // A watch that had to open a new connection would be two round trips late for the next change.
    config.requests.reuses_streams = true;
    // Reconnect often: the pool is small, and after a partition a whole datacenter is waiting for it.
    config.members.reconnect_interval = Duration::from_secs(3);
    // The loser of a name conflict vote would shut down, and other datacenters should have no say in that.
    config.members.resolve_conflicts = false;
    config
}

/// The name of a gateway in the WAN pool.
#[must_use]
pub fn wan_name(node: &str, datacenter: &str) -> String {
    format!("{node}.{datacenter}")
}

/// The datacenter in the name of a member of the WAN pool.
#[must_use]
pub fn datacenter_of(wan_name: &str) -> Option<&str> {
    let (_, datacenter) = wan_name.rsplit_once('.')?;
    is_datacenter(datacenter).then_some(datacenter)
}

/// Whether `name` is a valid datacenter name: a lowercase DNS label.
pub(super) fn is_datacenter(name: &str) -> bool {
    let fits = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
    (1..=63).contains(&name.len()) && name.bytes().all(fits)
}

/// The value of [`PEERS_TAG`] for the live gateways of this cluster, given by their LAN node names.
#[must_use]
pub fn peers_tag<'a>(datacenter: &str, nodes: impl IntoIterator<Item = &'a str>) -> String {
    let mut ids: Vec<String> = nodes.into_iter().map(|node| id(&wan_name(node, datacenter))).collect();
    ids.sort();
    ids.dedup();
    ids.truncate(PEERS_MAX);
    ids.concat()
}

fn id(wan_name: &str) -> String {
    format!("{:08x}", hash::name_hash(0, wan_name) as u32)
}

/// Given a datacenter's live gateways, returns those listed by more than half of them. Each gateway counts as listing
/// itself.
pub(super) fn confirmed<'a>(claimants: &[&'a Member]) -> Vec<&'a Member> {
    let lists: Vec<String> =
        claimants.iter().map(|member| member.tags().remove(PEERS_TAG).unwrap_or_default()).collect();
    let is_confirmed = |member: &&Member| {
        let id = id(member.name());
        let lists_it = |(other, list): &(&&Member, &String)| {
            other.name() == member.name() || list.as_bytes().chunks(DIGITS).any(|it| it == id.as_bytes())
        };
        2 * claimants.iter().zip(&lists).filter(lists_it).count() > claimants.len()
    };
    claimants.iter().copied().filter(is_confirmed).collect()
}

/// The live members of the WAN pool that claim this datacenter's name but do not belong to its cluster, sorted by name.
#[must_use]
pub fn strangers<'a>(wan: &'a View, lan: &View, datacenter: &str) -> Vec<&'a Member> {
    let is_stranger = |member: &&Member| match member.name().rsplit_once('.') {
        Some((node, claimed)) => claimed == datacenter && lan.get(node).is_none(),
        None => false,
    };
    let mut found: Vec<_> =
        wan.iter().filter(|it| it.status() == Status::Alive).filter(is_stranger).collect();
    found.sort_by_key(|member| member.name());
    found
}
