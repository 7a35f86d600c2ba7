//! Broadcasts an update: by ring gossip to members on the rings, through the queue to all others.

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::context::Context;
use crate::context::timers::Tick;
use crate::interface::trace::Cause;
use crate::swim::Swim;
use crate::swim::detection::suspicion::Suspicion;
use crate::swim::spreading::gossip::{Class, Waiter};
use crate::swim::spreading::rings::{GossipUpdate, Id, MemberIds, Priority, id_of_message};
use crate::swim::table::member::{Member, State};

/// A confirmation that ends a suspicion within this time is sent at once.
const SOON: Duration = Duration::from_secs(2);

/// Where this node has a registry change from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChangeSource {
    ThisNode,
    /// Digests advertise the change even if it came over TCP, since it may not get through in a datagram at all.
    Peer,
    FirstSync,
}

impl Swim {
    /// Number of queued updates of a class.
    pub(crate) fn waiting(&self, class: Class) -> usize {
        self.gossip.len(class).max(self.rings.waiting(class))
    }

    /// Whether all updates of these classes have been sent at least once.
    pub(crate) fn has_sent(&self, classes: &[Class]) -> bool {
        classes.iter().all(|class| self.rings.waiting(*class) == 0 && !self.gossip.has_unsent(*class))
    }

    /// Takes the waiters whose updates are done in both ring gossip and random gossip.
    pub(crate) fn take_done(&mut self) -> Vec<Waiter> {
        let mut done = self.gossip.take_done();
        done.retain(|waiter| !self.rings.awaits(*waiter));
        done
    }

    /// Whether all live members are on the rings.
    pub(crate) fn all_on_rings(&self, cx: &Context) -> bool {
        cx.config.gossip.rings && self.members.view().on_rings() == self.members.trie().live()
    }

    /// Whether a live member is not on the rings, or this node is still alone.
    fn needs_queue(&self, cx: &Context) -> bool {
        !self.all_on_rings(cx) || !self.others_alive()
    }

    /// Broadcasts the claim of `from` about a member, given as its updated record.
    pub(crate) fn broadcast_member(
        &mut self,
        cx: &mut Context,
        member: &Member,
        from: &str,
        bytes: Bytes,
        waiter: Option<Waiter>,
    ) {
        let Member { ref identity, state, incarnation, .. } = *member;
        let name = &identity.name;
        let queued = !self.retire_queue(cx);
        if cx.config.gossip.rings {
            let ids = MemberIds::new(name);
            self.supersede(cx, member, ids);
            let id = match state {
                State::Suspect => ids.suspicion(incarnation, from),
                _ => ids.update(state, incarnation),
            };
            let (topic, depth_max) = (Some(identity.ring_hash), cx.config.members.max);
            let since = self.suspicions.get(name).map(Suspicion::start);
            let (is_origin, priority) = (self.is_origin(cx, member), self.priority(cx, member));
            let update = GossipUpdate {
                id,
                class: Class::Member,
                topic,
                bytes: bytes.clone(),
                is_origin,
                priority,
                since,
                depth_max,
            };
            let dropped = self.rings.add(cx, &update, waiter);
            self.count_dropped(cx, dropped);
        }
        if queued {
            self.gossip.push_member(cx, name.clone(), bytes, waiter);
        }
    }

    /// How long an update about a member may wait.
    fn priority(&self, cx: &Context, member: &Member) -> Priority {
        // For a member that has not heard of the firewall yet, the suspicion may end within a second.
        let ends_soon = |it: &Suspicion| it.deadline() < cx.now + SOON || it.is_firewalled();
        match member.state {
            // A suspicion times out at all members at once.
            State::Dead => Priority::DigestOnly,
            State::Left => Priority::Immediate,
            State::Suspect if self.suspicions.get(member.name()).is_some_and(ends_soon) => {
                Priority::Immediate
            }
            State::Alive | State::Suspect | State::Forgotten => Priority::Deferred,
        }
    }

    /// Whether this node originates the update: about itself, or after a failed probe.
    fn is_origin(&self, cx: &Context, member: &Member) -> bool {
        *member.name() == *self.me || member.state == State::Suspect && cx.cause == Cause::Timer
    }

    /// Marks superseded updates as seen, so that they are not requested: suspicions after a death or enough
    /// confirmations, accusations after their refutation.
    fn supersede(&mut self, cx: &mut Context, member: &Member, ids: MemberIds) {
        let (name, incarnation) = (member.name(), member.incarnation);
        let (states, incarnation) = match member.state {
            State::Alive => (&[State::Suspect, State::Dead][..], incarnation.saturating_sub(1)),
            State::Dead | State::Left => (&[State::Suspect][..], incarnation),
            State::Suspect if self.suspicions.get(name).is_some_and(Suspicion::is_confirmed) => {
                (&[State::Suspect][..], incarnation)
            }
            State::Suspect | State::Forgotten => return,
        };
        for state in states {
            self.rings.mark_seen(cx, ids.update(*state, incarnation));
        }
    }

    /// Broadcasts a Serf message.
    pub(crate) fn broadcast(
        &mut self,
        cx: &mut Context,
        class: Class,
        bytes: Bytes,
        waiter: Option<Waiter>,
        depth_max: usize,
    ) {
        let (queued, mut dropped) = (!self.retire_queue(cx), 0);
        if cx.config.gossip.rings {
            let is_origin = !matches!(cx.cause, Cause::Packet(_));
            let (id, priority) = (id_of_message(&bytes), Priority::Immediate);
            let (topic, since) = (None, None);
            let update = GossipUpdate {
                id,
                class,
                topic,
                bytes: bytes.clone(),
                is_origin,
                priority,
                since,
                depth_max,
            };
            dropped = self.rings.add(cx, &update, waiter);
        }
        if queued {
            // Both queues hold the same messages.
            dropped = dropped.max(self.gossip.push(cx, class, bytes, waiter, depth_max));
        }
        self.count_dropped(cx, dropped);
    }

    /// Counts broadcasts that a full queue has dropped. While this member is alone, no member misses them.
    pub(crate) fn count_dropped(&self, cx: &mut Context, dropped: usize) {
        if dropped > 0 && self.others_alive() {
            cx.metrics.broadcasts_dropped += dropped as u64;
        }
    }

    /// Broadcasts a registry change to the members with a registry. Returns how many changes were dropped because the
    /// queue is full.
    pub(crate) fn spread_change(
        &mut self,
        cx: &mut Context,
        topic: u64,
        id: Id,
        bytes: Bytes,
        source: ChangeSource,
    ) -> usize {
        let is_origin = source == ChangeSource::ThisNode;
        let mut dropped_on_rings = 0;
        if cx.config.gossip.rings {
            let (class, topic, priority) = (Class::Registry, Some(topic), Priority::Immediate);
            let (since, depth_max) = (None, cx.config.queues.depth_max);
            let update = GossipUpdate {
                id,
                class,
                topic,
                bytes: bytes.clone(),
                is_origin,
                priority,
                since,
                depth_max,
            };
            dropped_on_rings = self.rings.add(cx, &update, None);
            if source == ChangeSource::Peer && !matches!(cx.cause, Cause::Packet(_)) {
                self.rings.advertise(cx, id);
            }
        }
        let dropped = if self.retire_queue(cx) { 0 } else { self.gossip.push_change(cx, topic, bytes) };
        let dropped = dropped.max(dropped_on_rings);
        self.count_dropped(cx, dropped);
        dropped
    }

    /// Returns whether ring gossip reaches all members. If so, clears the queue: its updates were sent on the rings
    /// too, and must not follow newer ones.
    pub(crate) fn retire_queue(&mut self, cx: &mut Context) -> bool {
        let leaves = !self.needs_queue(cx);
        if leaves && !self.gossip.is_empty() {
            self.gossip.clear(cx);
            cx.timers.clear_tick(Tick::Gossip);
        }
        leaves
    }
}
