//! A round of random gossip, and the updates that are piggybacked on probes.

use alloc::vec::Vec;

use smallvec::SmallVec;

use crate::collections::trie::Record as _;
use crate::context::Context;
use crate::gossip::Gossip;
use crate::gossip::random::{Class, Limits};
use crate::gossip::retransmit_limit::{change_limit, transmit_limit};
use crate::members::member::Member;
use crate::members::table::Members;
use crate::transport::Transport;
use crate::wire::limits::{COMPOUND_PART_OVERHEAD, CRC_OVERHEAD};
use crate::wire::member::CRC_SINCE;

/// Limit of recent gossip targets that the next round skips.
const RECENT_TARGETS_MAX: usize = 12;

impl Gossip {
    /// Sends a round of random gossip.
    pub(crate) fn on_gossip_tick(&mut self, cx: &mut Context, members: &Members, transport: &mut Transport) {
        if self.retire_queue(cx, members) {
            return;
        }
        let targets = self.gossip_targets(cx, members);
        let marked = self.registry_targets(cx, members, &targets);
        if !members.others_alive() && targets.is_empty() {
            // No targets. A new member is itself an update, which restarts the rounds.
            return;
        }
        let limits = limits(cx, members);
        for target in &targets {
            self.send_gossip(
                cx,
                transport,
                target,
                Class::understood(target.identity.keeps_registry()),
                limits,
            );
        }
        for target in &marked {
            self.send_gossip(cx, transport, target, Class::REGISTRY, limits);
        }
        let message_max = transport.message_max(cx);
        self.queues.round_done(cx, limits, message_max);
    }

    /// Sends a packet of a round to one member, if the round has something for it.
    fn send_gossip(
        &mut self,
        cx: &mut Context,
        transport: &mut Transport,
        target: &Member,
        classes: &[Class],
        limits: Limits,
    ) {
        if !self.queues.is_round_due(cx, limits, classes) {
            return;
        }
        let crc = target.identity.versions.protocol_max >= CRC_SINCE;
        let mut budget = transport.room(cx, if crc { CRC_OVERHEAD } else { 0 });
        if bug!(cx, DoublesLimits) {
            budget *= 2;
        }
        let parts = transport.packets.begin();
        if self.queues.fill(cx, budget, limits, classes, parts) == 0 {
            return;
        }
        if cx.config.gossip.rings && target.identity.on_rings() {
            // The target gets ring gossip. The copy still counts, so others get as many as without rings.
            return;
        }
        cx.metrics.gossip_packets += 1;
        transport.packets.finish(cx, target.identity.addr, crc);
    }

    /// Draws this round's targets, skipping those of recent rounds so that the few copies of an update reach more
    /// members. Otherwise one update in twenty would miss a member of a small cluster.
    fn gossip_targets(&mut self, cx: &mut Context, members: &Members) -> SmallVec<[Member; 4]> {
        if self.queues.len(Class::Registry) > 0 && self.queues.is_silent(Class::COMMON) {
            // Only registry changes are queued.
            return SmallVec::new();
        }
        let count = cx.config.gossip.nodes;
        trim_recent(&mut self.recent_targets, members.trie().live(), count);
        let (me, recent) = (members.local.name.clone(), &self.recent_targets);
        let targets = members.gossip_targets(&mut cx.rng, count, |member| {
            *member.name() != *me && !recent.contains(&member.hash)
        });
        self.recent_targets.extend(targets.iter().map(|target| target.hash));
        targets
    }

    /// Additional targets for registry changes: one for each of `targets` that has no registry.
    fn registry_targets(
        &mut self,
        cx: &mut Context,
        members: &Members,
        targets: &[Member],
    ) -> SmallVec<[Member; 4]> {
        if self.queues.len(Class::Registry) == 0 {
            return SmallVec::new();
        }
        if members.others_with_registry() == 0 {
            // A member that joins later gets them by anti-entropy.
            self.queues.drop_changes(cx);
            return SmallVec::new();
        }
        let covered: SmallVec<[u64; 4]> =
            targets.iter().filter(|target| target.marked()).map(|target| target.hash).collect();
        let nodes = cx.config.gossip.nodes;
        let recent = self.queues.recent_registry_targets();
        debug_assert!(recent.is_some(), "there are changes to gossip");
        let Some(recent) = recent else { return SmallVec::new() };
        trim_recent(recent, members.trie().marked(), nodes);
        recent.extend(&covered);
        let me = members.local.name.clone();
        let marked = members.random_marked(&mut cx.rng, nodes.saturating_sub(covered.len()), |member| {
            *member.name() != *me && !recent.contains(&member.hash)
        });
        recent.extend(marked.iter().map(|target| target.hash));
        marked
    }

    /// Fills a packet after a message of `len` bytes: with a digest for a member on the rings, otherwise with updates.
    pub(crate) fn piggyback(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        len: usize,
        name: &str,
    ) {
        let taken = len + 2 * COMPOUND_PART_OVERHEAD + transport.packets.overhead();
        let free = cx.config.packet.size.saturating_sub(taken);
        let known = members.known(name);
        let (on_rings, keeps_registry) = known.map_or((false, false), |member| {
            (cx.config.gossip.rings && member.identity.on_rings(), member.identity.keeps_registry())
        });
        let classes = Class::understood(keeps_registry);
        if on_rings {
            self.piggyback_digest(cx, members, transport, classes, free);
        } else if cx.config.gossip.piggyback {
            let limits = limits(cx, members);
            self.queues.fill(cx, free, limits, classes, transport.packets.parts());
        }
    }
}

/// Drops the oldest recent targets, so that enough candidates remain.
fn trim_recent(recent: &mut Vec<u64>, members: usize, count: usize) {
    let spared = members.saturating_sub(1 + count).min(RECENT_TARGETS_MAX);
    let excess = recent.len().saturating_sub(spared);
    recent.drain(..excess);
}

fn limits(cx: &Context, members: &Members) -> Limits {
    Limits {
        member: transmit_limit(&cx.config.gossip, members.known_len()),
        serf: transmit_limit(&cx.config.gossip, members.serf_len()),
        registry: change_limit(&cx.config.gossip, members.trie().marked()),
    }
}
