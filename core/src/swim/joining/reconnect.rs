//! Finds former members again, without merging with another cluster (`core/docs/gossip.md#reconnecting`).
//!
//! The address of a member that is gone may belong to a node of another cluster by now. The accepting side of a push/pull
//! merges whatever it receives, so this node first sends an empty state. The reply shows who is there.
//!
//! The reply must list a known member at its known address, or come from a peer that has a known name and is alone. The
//! check runs when this node reconnects to a failed member, rejoins from its snapshot, or retries seeds that are marked
//! as former members (`Seeds::former_members`).
//!
//! A seed that restarts without a snapshot knows no other members, and the cluster still considers it alive, so neither
//! side would reconnect. A member that is alone or has just started therefore reconnects to unknown members that ping
//! it by name. If the periodic push/pull is disabled, a ping never triggers a reconnect.

use core::net::SocketAddr;

use crate::context::Context;
use crate::context::timers::Key;
use crate::members::member::Member;
use crate::members::table::{Members, Name};
use crate::swim::claims::admission::allowed;
use crate::transport::Transport;
use crate::transport::streams::{FormerMember, Purpose};
use crate::wire::message::PushNode;

/// For this many probe intervals after its start, a node that already has peers still follows up on pings from unknown
/// members. Seeds that restart together find each other before the rest of the cluster finds them.
const YOUNG_PROBES: u32 = 30;
/// A node with more live members than this has found its cluster, and an unknown sender is merely a newcomer.
const FRAGMENT_MAX: usize = 16;

/// Starts the time in which a node that has peers still follows up on pings from unknown members.
pub(crate) fn start_young_time(cx: &mut Context) {
    cx.timers.set(Key::Young, cx.now + cx.config.probe.interval.saturating_mul(YOUNG_PROBES));
}

/// Whether this node has been running for long enough to know all members of its cluster.
pub(crate) fn is_established(cx: &Context, members: &Members) -> bool {
    members.others_alive() && !cx.timers.is_set(&Key::Young)
}

/// Ignores the zone of an IPv6 address, which members do not advertise.
fn is_at(node: &PushNode<'_>, addr: SocketAddr) -> bool {
    node.addr == addr.ip() && node.port == addr.port()
}

/// Tries to reach a failed member.
pub(crate) fn dial_reconnect(cx: &mut Context, transport: &mut Transport, member: &Member) {
    identify(cx, transport, member.identity.name.clone(), member.addr());
}

fn identify(cx: &mut Context, transport: &mut Transport, name: Name, addr: SocketAddr) {
    // If the stream table is full, the caller's next attempt makes up for it.
    let _ = transport.dial(cx, addr, Purpose::Identify(FormerMember { name, join: None }));
}

/// Handles a ping that names this node. If the sender is unknown, this node has restarted without its state, while
/// the cluster still considers it alive and so has no reason to reconnect.
#[inline]
pub(crate) fn rejoin_if_unknown(
    cx: &mut Context,
    members: &Members,
    transport: &mut Transport,
    sender: &str,
    addr: SocketAddr,
) {
    let is_alone = !members.others_alive();
    // Old versions of memberlist do not name the sender.
    let is_fragment =
        || members.trie().live() <= FRAGMENT_MAX && !sender.is_empty() && cx.timers.is_set(&Key::Young);
    if !(is_alone || is_fragment()) || members.get(sender).is_some() {
        return;
    }
    let is_enabled = cx.config.push_pull.interval.is_some() && !bug!(cx, IgnoresUnknownPings);
    if !is_enabled || members.local.is_leaving() || !allowed(cx, addr) || cx.timers.is_set(&Key::UnknownPing)
    {
        return;
    }
    cx.timers.set(Key::UnknownPing, cx.now + cx.config.probe.timeout);
    identify(cx, transport, sender.into(), addr);
}

/// Whether a peer's members show that it belongs to this node's cluster. `remembered` gives the address at which a
/// name outside the member table is expected.
///
/// Two clusters may use the same names, so a member counts only at its known address. The exception is a peer that is
/// alone, because hosts that restart together may have swapped their addresses.
pub(crate) fn is_own_cluster<'a>(
    members: &Members,
    mut nodes: impl Iterator<Item = PushNode<'a>> + Clone,
    remembered: impl Fn(&str) -> Option<SocketAddr>,
) -> bool {
    let is_alone = nodes.clone().nth(1).is_none();
    nodes.any(|node| {
        let known = [members.get(node.name).map(Member::addr), remembered(node.name)];
        known
            .into_iter()
            .flatten()
            .any(|addr| is_at(&node, addr) || is_alone && *node.name != *members.local.name)
    })
}

/// Whether a state was meant for a member of another cluster that had this node's address before.
pub(crate) fn is_for_predecessor<'a>(
    members: &Members,
    nodes: impl Iterator<Item = PushNode<'a>> + Clone,
) -> bool {
    !is_own_cluster(members, nodes.clone(), |_| None)
        && nodes.into_iter().any(|node| *node.name != *members.local.name && is_at(&node, members.local.addr))
}
