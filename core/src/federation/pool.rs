//! The WAN pool: the gateways of all datacenters, each a member named `node.datacenter`.
//!
//! Names alone cannot distinguish two clusters that were given one name. So each gateway lists in a tag the gateways
//! that are alive in its own cluster, and a gateway is asked only if most gateways of its name list it.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use crate::config::Config;
use crate::hash;
use crate::swim::table::member::{Member, Status};
use crate::view::View;

/// The tag in which a gateway lists the gateways of its cluster.
pub const PEERS_TAG: &str = "gateways";
/// Gateways of one datacenter that count: their list must fit into the tags.
pub(super) const PEERS_MAX: usize = 48;
/// Hexadecimal digits for each of them.
const DIGITS: usize = 8;

/// The configuration of a gateway's node in the WAN pool, without keys.
#[must_use]
pub fn wan_config(node: &str, datacenter: &str, advertise: SocketAddr) -> Config {
    // `members.datacenter` stays empty, or the gateways would refuse each other.
    let mut config = Config::wan(wan_name(node, datacenter), advertise);
    config.registry.enabled = true;
    config.requests.enabled = true;
    // Each copy of an answer holds a request open.
    config.requests.per_member_max = 8192;
    config.requests.open_max = 16384;
    // A renewal that had to connect would be two round trips late for the next change.
    config.requests.reuses_streams = true;
    // The pool is small, and a whole datacenter waits for the reconnect after a cut.
    config.members.reconnect_interval = Duration::from_secs(3);
    // The loser of a vote would stop, and the other datacenters have no say in that.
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

/// Whether a text can be the name of a datacenter: a DNS label in lower case.
pub(super) fn is_datacenter(name: &str) -> bool {
    let fits = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
    (1..=63).contains(&name.len()) && name.bytes().all(fits)
}

/// The value of [`PEERS_TAG`] for the live gateways of this cluster, given by their names at home.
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

/// Those of a datacenter's live gateways that more than half of them list; each counts for itself.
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

/// The live members of the WAN pool that claim this datacenter's name, but are no members of its cluster; by name.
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
