//! Broadcasts an update: by ring gossip to members on the rings, through the queue to all others.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::context::Context;
use crate::context::timers::Tick;
use crate::gossip::Gossip;
use crate::gossip::random::{Class, Waiter};
use crate::gossip::rings::{GossipUpdate, Id, Priority, id_of_message};
use crate::interface::trace::Cause;
use crate::members::table::Members;

/// Where this node has a registry change from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChangeSource {
    ThisNode,
    /// Digests advertise the change even if it came over TCP, since it may not get through in a datagram at all.
    Peer,
    FirstSync,
}

impl Gossip {
    /// Number of queued updates of a class.
    pub(crate) fn waiting(&self, class: Class) -> usize {
        self.queues.len(class).max(self.rings.waiting(class))
    }

    /// Whether all updates of these classes have been sent at least once.
    pub(crate) fn has_sent(&self, classes: &[Class]) -> bool {
        classes.iter().all(|class| self.rings.waiting(*class) == 0 && !self.queues.has_unsent(*class))
    }

    /// Takes the waiters whose updates are done in both ring gossip and random gossip.
    pub(crate) fn take_done(&mut self) -> Vec<Waiter> {
        let mut done = self.queues.take_done();
        done.retain(|waiter| !self.rings.awaits(*waiter));
        done
    }

    /// Broadcasts a Serf message.
    pub(crate) fn broadcast(
        &mut self,
        cx: &mut Context,
        members: &Members,
        class: Class,
        bytes: Bytes,
        waiter: Option<Waiter>,
        depth_max: usize,
    ) {
        let (queued, mut dropped) = (!self.retire_queue(cx, members), 0);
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
            dropped = dropped.max(self.queues.push(cx, class, bytes, waiter, depth_max));
        }
        count_dropped(cx, members, dropped);
    }

    /// Broadcasts a registry change to the members with a registry. Returns how many changes were dropped because the
    /// queue is full.
    pub(crate) fn spread_change(
        &mut self,
        cx: &mut Context,
        members: &Members,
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
        let dropped =
            if self.retire_queue(cx, members) { 0 } else { self.queues.push_change(cx, topic, bytes) };
        let dropped = dropped.max(dropped_on_rings);
        count_dropped(cx, members, dropped);
        dropped
    }

    /// Returns whether ring gossip reaches all members. If so, clears the queue: its updates were sent on the rings
    /// too, and must not follow newer ones.
    pub(crate) fn retire_queue(&mut self, cx: &mut Context, members: &Members) -> bool {
        let leaves = !needs_queue(cx, members);
        if leaves && !self.queues.is_empty() {
            self.queues.clear(cx);
            cx.timers.clear_tick(Tick::Gossip);
        }
        leaves
    }
}

/// Whether a live member is not on the rings, or this node is still alone.
fn needs_queue(cx: &Context, members: &Members) -> bool {
    !members.all_on_rings(cx) || !members.others_alive()
}

/// Counts broadcasts that a full queue has dropped. While this member is alone, no member misses them.
pub(crate) fn count_dropped(cx: &mut Context, members: &Members, dropped: usize) {
    if dropped > 0 && members.others_alive() {
        cx.metrics.broadcasts_dropped += dropped as u64;
    }
}
