//! Push/pull: its schedule, its member list, and the merge (`core/docs/gossip.md#pushpull`).

use alloc::string::ToString;
use core::net::SocketAddr;
use core::time::Duration;

use crate::cluster::Cluster;
use crate::collections::trie::Record as _;
use crate::context::Context;
use crate::context::timers::Tick;
use crate::interface::error::Refusal;
use crate::members::claim::{Accusation, AliveClaim};
use crate::members::member::{Member, State, Versions};
use crate::members::table::{Members, Name};
use crate::swim::Swim;
use crate::swim::claims::admission::admit;
use crate::swim::detection::tcp_only::confirming_peer;
use crate::transport::Transport;
use crate::transport::streams::Purpose;
use crate::wire::message::PushNode;

/// Clusters up to this size exchange state at the configured interval.
const SMALL: usize = 32;

/// So many gossip intervals after a join, or up to twice as many, state is exchanged once more.
const AFTER_JOIN: u32 = 10;

/// How much rarer exchanges are in a cluster of `members`.
fn scale(members: usize) -> u32 {
    if members <= SMALL {
        return 1;
    }
    // ceil(log2(members) - log2(32)) + 1, in integers.
    (members - 1).ilog2() + 1 - SMALL.ilog2() + 1
}

impl Swim {
    /// Raises this node's incarnation for that push/pull. Returns the `left` record that precedes the new one.
    pub(crate) fn come_back(&mut self, members: &mut Members) -> Option<Member> {
        let own = members.own_record().filter(|_| !members.local.is_leaving())?;
        let departed =
            Member { incarnation: self.incarnation.saturating_add(1), state: State::Left, ..own.clone() };
        self.incarnation = self.incarnation.saturating_add(2);
        members.put(Member { incarnation: self.incarnation, ..own });
        Some(departed)
    }

    /// Merges the members of a peer's state. With `verifies_unknown`, unknown members must respond to a ping first.
    pub(crate) fn merge_nodes<'a>(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        source: SocketAddr,
        nodes: impl Iterator<Item = PushNode<'a>>,
        verifies_unknown: bool,
    ) {
        let me: Name = cluster.members.local.name.clone();
        let peer = confirming_peer(cx, &cluster.members, &cluster.transport, source);
        for node in nodes {
            // A suspect with this node's name at another address may well be running.
            let is_rival = node.state == State::Suspect
                && cx.config.registry.enabled
                && *node.name == *me
                && SocketAddr::new(node.addr, node.port) != cluster.members.local.addr;
            match if is_rival { State::Alive } else { node.state } {
                State::Alive => {
                    let port = if node.port == 0 { cx.config.default_port() } else { node.port };
                    let Some(versions) = node.versions else {
                        cx.refuse(source, Refusal::Version { node: node.name.to_string() });
                        continue;
                    };
                    let claim = AliveClaim {
                        name: node.name,
                        addr: SocketAddr::new(node.addr, port),
                        incarnation: node.incarnation,
                        meta: node.meta,
                        versions,
                        is_restarting: false,
                    };
                    let is_unproven = verifies_unknown
                        && cluster.members.get(node.name).is_none()
                        && admit(cx, &cluster.members, &claim).is_ok();
                    if is_unproven {
                        self.verify_return(cx, node.name.into(), &claim);
                    } else {
                        self.apply_alive(cx, cluster, source, &claim);
                    }
                }
                State::Left => {
                    let accusation = Accusation::new(node.name, node.name, node.incarnation);
                    self.apply_dead(cx, cluster, &accusation, None);
                }
                State::Suspect | State::Dead | State::Forgotten => {
                    if node.state == State::Dead && node.incarnation <= self.incarnation {
                        self.on_accusation(
                            cx,
                            &cluster.members,
                            &Accusation::new(node.name, "", node.incarnation),
                            State::Dead,
                        );
                    }
                    self.merge_accusation(cx, cluster, &node);
                    if let Some(from) = &peer {
                        self.confirm_from_state(
                            cx,
                            cluster,
                            &Accusation::new(node.name, from, node.incarnation),
                        );
                    }
                }
            }
        }
    }

    /// A peer lists a member as suspect or dead. That is second-hand, so the member gets a chance to respond.
    fn merge_accusation(&mut self, cx: &mut Context, cluster: &mut Cluster, node: &PushNode<'_>) {
        let me = cluster.members.local.name.clone();
        if cx.config.registry.enabled && *node.name != *me {
            let member = cluster.members.known(node.name).filter(|it| it.incarnation <= node.incarnation);
            if let Some(member) = member.filter(|it| it.live() && node.state == State::Dead) {
                // Nobody would confirm a suspicion of a member that is dead everywhere else. After a partition, everybody
                // would confirm one of a live member.
                return self.verify_departure(cx, member, Some(node.incarnation));
            } else if self.suspicions.get(node.name).is_some() {
                // It may be an echo. In memberlist, two push/pulls turn one failed probe into a fully confirmed suspicion.
                return;
            }
        }
        self.apply_suspect(cx, cluster, &Accusation::new(node.name, &me, node.incarnation));
    }
}

impl<'a> PushNode<'a> {
    /// A member's push/pull record; `None` if SWIM has forgotten it.
    pub(crate) fn of(member: &'a Member) -> Option<Self> {
        (member.state != State::Forgotten).then(|| Self::with_state(member, member.state))
    }

    pub(crate) fn with_state(member: &'a Member, state: State) -> Self {
        let identity = member.identity();
        PushNode {
            name: &identity.name,
            addr: identity.addr.ip(),
            port: identity.addr.port(),
            meta: &identity.meta,
            incarnation: member.incarnation,
            state,
            versions: Some(identity.versions),
        }
    }
}

/// The range of versions that all alive members understand.
#[derive(Clone, Copy, Debug)]
struct Common {
    protocol: (u8, u8),
    delegate: (u8, u8),
}

impl Default for Common {
    fn default() -> Self {
        Common { protocol: (0, u8::MAX), delegate: (0, u8::MAX) }
    }
}

impl Common {
    fn narrow(&mut self, versions: Versions) {
        self.protocol =
            (self.protocol.0.max(versions.protocol_min), self.protocol.1.min(versions.protocol_max));
        self.delegate =
            (self.delegate.0.max(versions.delegate_min), self.delegate.1.min(versions.delegate_max));
    }

    fn admits(&self, versions: Versions) -> bool {
        (self.protocol.0..=self.protocol.1).contains(&versions.protocol_cur)
            && (self.delegate.0..=self.delegate.1).contains(&versions.delegate_cur)
    }
}

/// Plans the first exchange: at any time within the interval that fits the cluster.
pub(crate) fn plan_push_pull(cx: &mut Context, members: &Members) {
    let Some(interval) = exchange_interval(cx, members) else { return };
    let first = cx.now + cx.rng.part_of(interval);
    cx.timers.set_tick(Tick::PushPull, first);
}

/// The push/pull interval, which grows with the cluster; `None`: disabled.
pub(crate) fn exchange_interval(cx: &Context, members: &Members) -> Option<Duration> {
    cx.config.push_pull.interval.map(|interval| interval.saturating_mul(scale(members.known_len())))
}

/// Schedules an extra push/pull after a join, once it has spread: nodes that join elsewhere at the same moment, as
/// after a power cut, miss each other. The periodic push/pull is not rescheduled, so that such nodes do not
/// synchronise.
pub(crate) fn exchange_after_join(cx: &mut Context) {
    if cx.config.push_pull.interval.is_none() {
        return;
    }
    let wait = cx.config.gossip.interval.saturating_mul(AFTER_JOIN);
    let at = cx.now + wait + cx.rng.part_of(wait);
    cx.timers.set_tick(Tick::AfterJoin, at);
}

/// Runs the periodic push/pull.
pub(crate) fn on_push_pull_tick(cx: &mut Context, members: &Members, transport: &mut Transport) {
    let Some(interval) = exchange_interval(cx, members) else { return };
    cx.timers.set_tick(Tick::PushPull, cx.now + interval);
    start_push_pull(cx, members, transport);
}

/// Starts a push/pull with a random alive member.
pub(crate) fn start_push_pull(cx: &mut Context, members: &Members, transport: &mut Transport) {
    if members.local.is_leaving() {
        return;
    }
    let me = members.local.name.clone();
    let peer = members.random(&mut cx.rng, 1, |member| member.state == State::Alive && *member.name() != *me);
    if let Some(peer) = peer.first() {
        // If the stream table is full, this push/pull is skipped.
        let _ = transport.dial(cx, peer.identity.addr, Purpose::Sync);
    }
}

/// Reintroduces this node to a member that hides it.
///
/// A Serf agent that has pruned a live member shows it again only after it leaves and returns. So this node sends
/// both in one push/pull, where no other member sees the leave.
pub(crate) fn return_to(cx: &mut Context, transport: &mut Transport, peer: SocketAddr) {
    // Without a free stream, it is tried again.
    let _ = transport.dial(cx, peer, Purpose::Return);
}

/// Checks that all members of both sides use versions that all alive members understand.
pub(crate) fn verify_versions<'a>(
    members: &Members,
    remote: impl Iterator<Item = PushNode<'a>> + Clone,
) -> Result<(), Refusal> {
    let (mut common, mut last, mut is_uniform) = (Common::default(), None, true);
    for node in remote.clone() {
        let used = node.versions.unwrap_or_default();
        is_uniform &= last.replace(used).is_none_or(|last| last == used);
        if node.state == State::Alive
            && let Some(versions) = node.versions
        {
            common.narrow(versions);
        }
    }
    let counts = members.view().census();
    for (versions, _) in counts.kinds().filter(|(_, alive)| *alive) {
        common.narrow(versions);
    }
    // Usually, the first member stands for all of them.
    let misfit = remote
        .take(if is_uniform { 1 } else { usize::MAX })
        .map(|node| (node.name, node.versions.unwrap_or_default()))
        .find(|(_, versions)| !common.admits(*versions));
    if let Some((node, _)) = misfit {
        return Err(Refusal::Version { node: node.to_string() });
    }
    if counts.kinds().all(|(versions, _)| common.admits(versions)) {
        return Ok(());
    }
    let known = members.trie().iter().filter(|member| member.state != State::Forgotten);
    match known.into_iter().find(|member| !common.admits(member.identity.versions)) {
        Some(member) => Err(Refusal::Version { node: member.name().to_string() }),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::scale;

    #[test]
    fn exchanges_get_rarer_with_each_doubling() {
        for (members, expected) in [(1, 1), (32, 1), (33, 2), (64, 2), (65, 3), (128, 3), (129, 4), (256, 4)]
        {
            assert_eq!(scale(members), expected, "{members} members");
        }
    }
}
