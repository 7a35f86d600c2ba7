//! The broadcast queues of random gossip: which updates fill the next packet, and when the next round is due
//! (`core/docs/gossip.md#dissemination`).
//!
//! A probe or a membership message that is larger than `packet.size` is sent anyway, because dropping it would make a
//! live member fail. With names of up to 128 bytes and no label, all of those fit into 1,178 bytes.

mod queue;
mod round;
mod schedule;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;

use bytes::Bytes;
use hashbrown::HashMap;
use smallvec::SmallVec;

use crate::context::{Context, release_if_empty};
use crate::interface::trace::Decision;
use crate::wire::compound::Compound;
use crate::wire::limits::{COMPOUND_PART_OVERHEAD, COMPOUND_PARTS_MAX};

pub(crate) use self::queue::Waiter;
use self::queue::{Broadcast, Queue, Rank, Slot, Subject};
use self::schedule::{Next, RoundSchedule};

/// One in this many copies of a message is reserved for piggybacking. With fewer copies, as below ten members, none is.
const TAIL_FRACTION: u32 = 6;

/// Size limit of the queued registry changes.
const CHANGES_BYTES_MAX: usize = 1 << 20;

/// The kinds of updates, in the order they are taken into packets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    /// SWIM's own: alive, suspect, dead.
    Member,
    /// Join and leave intents.
    Intent,
    Query,
    Event,
    /// Changes of the registry, for members that keep one.
    Registry,
}

impl Class {
    /// What every member understands.
    pub(crate) const COMMON: &[Class] = &[Class::Member, Class::Intent, Class::Query, Class::Event];
    /// What only members with a registry understand.
    pub(crate) const REGISTRY: &[Class] = &[Class::Registry];
    pub(crate) const ALL: &[Class] =
        &[Class::Member, Class::Intent, Class::Query, Class::Event, Class::Registry];

    /// What a member understands.
    pub(crate) const fn understood(keeps_registry: bool) -> &'static [Class] {
        if keeps_registry { Class::ALL } else { Class::COMMON }
    }
}

/// The changes of the registry that are queued.
#[derive(Clone, Debug, Default)]
struct RegistryQueue {
    queue: Queue,
    /// The slot of each topic's change.
    slots: BTreeMap<u64, Slot>,
    /// Bytes of all of them.
    bytes: usize,
    /// Hashes of the recent targets, oldest first.
    recent_targets: Vec<u64>,
}

/// The queued broadcasts, by class.
#[derive(Clone, Debug, Default)]
pub(crate) struct BroadcastQueues {
    /// Those of [`Class::COMMON`].
    queues: [Queue; 4],
    /// The slot of each member's broadcast in the first queue.
    about: HashMap<Arc<str>, Slot, foldhash::fast::FixedState>,
    /// Those of the registry; `None` while there are none.
    changes: Option<Box<RegistryQueue>>,
    next_id: u64,
    /// Number of messages with a waiter.
    waiters: usize,
    /// Waiters whose broadcast is done, until the node takes them.
    done: Vec<Waiter>,
    schedule: RoundSchedule,
}

impl BroadcastQueues {
    pub(crate) fn new(cx: &mut Context) -> Self {
        let phase = cx.now + cx.rng.part_of(cx.config.gossip.interval);
        let hasher = foldhash::fast::FixedState::with_seed(cx.rng.u64());
        BroadcastQueues {
            about: HashMap::with_hasher(hasher),
            schedule: RoundSchedule::new(phase),
            ..BroadcastQueues::default()
        }
    }

    pub(crate) fn len(&self, class: Class) -> usize {
        self.queue(class).map_or(0, |queue| queue.order.len())
    }

    fn queue(&self, class: Class) -> Option<&Queue> {
        self.queues.get(class as usize).or_else(|| Some(&self.changes.as_ref()?.queue))
    }

    fn queue_mut(&mut self, class: Class) -> Option<&mut Queue> {
        match self.queues.get_mut(class as usize) {
            Some(queue) => Some(queue),
            None => self.changes.as_mut().map(|changes| &mut changes.queue),
        }
    }

    /// The recent targets of registry changes, while any are queued.
    pub(crate) fn recent_registry_targets(&mut self) -> Option<&mut Vec<u64>> {
        self.changes.as_mut().map(|changes| &mut changes.recent_targets)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.is_silent(Class::ALL)
    }

    /// Whether the queues of these classes are empty.
    pub(crate) fn is_silent(&self, classes: &[Class]) -> bool {
        classes.iter().all(|class| self.len(*class) == 0)
    }

    pub(crate) fn release_memory(&mut self) {
        self.queues.iter_mut().for_each(|queue| release_if_empty(&mut queue.order));
        self.about.shrink_to(0);
    }

    /// Queues an update about a member, replacing an older one.
    pub(crate) fn push_member(
        &mut self,
        cx: &mut Context,
        member: Arc<str>,
        bytes: Bytes,
        waiter: Option<Waiter>,
    ) {
        let slot = self.insert(cx, Class::Member, bytes, Some(Subject::Member(member.clone())), waiter);
        if let Some(older) = self.about.insert(member.clone(), slot) {
            // Dropping the older update also removes the member's entry.
            self.drop_message(cx, Class::Member, older);
            self.about.insert(member, slot);
        }
    }

    /// Drops the queued update about a member.
    pub(crate) fn withdraw_member(&mut self, cx: &mut Context, member: &str) {
        if let Some(slot) = self.about.get(member).copied() {
            self.drop_message(cx, Class::Member, slot);
        }
    }

    /// Queues a change of the registry, in place of an older one of the same topic. Returns how many
    /// were dropped because the queue is full.
    pub(crate) fn push_change(&mut self, cx: &mut Context, topic: u64, bytes: Bytes) -> usize {
        let older = self.changes.as_ref().and_then(|changes| changes.slots.get(&topic).copied());
        if let Some(slot) = older {
            self.drop_message(cx, Class::Registry, slot);
        }
        let len = bytes.len();
        self.changes.get_or_insert_default();
        let slot = self.insert(cx, Class::Registry, bytes, Some(Subject::Topic(topic)), None);
        let changes = self.changes.get_or_insert_default();
        changes.slots.insert(topic, slot);
        changes.bytes += len;
        let mut dropped = self.prune(cx, Class::Registry, cx.config.queues.depth_max);
        while self.changes.as_ref().is_some_and(|it| it.bytes > CHANGES_BYTES_MAX) {
            dropped += self.prune(cx, Class::Registry, self.len(Class::Registry) - 1);
        }
        dropped
    }

    /// Drops all changes of the registry: no member understands them.
    pub(crate) fn drop_changes(&mut self, cx: &mut Context) {
        self.prune(cx, Class::Registry, 0);
    }

    /// Queues a message of the Serf layer; drops from the end of a queue that is full. Returns how many.
    pub(crate) fn push(
        &mut self,
        cx: &mut Context,
        class: Class,
        bytes: Bytes,
        waiter: Option<Waiter>,
        depth_max: usize,
    ) -> usize {
        self.insert(cx, class, bytes, None, waiter);
        self.prune(cx, class, depth_max)
    }

    /// Truncates a queue to `depth_max`. Returns the number of dropped messages.
    pub(crate) fn prune(&mut self, cx: &mut Context, class: Class, depth_max: usize) -> usize {
        let mut dropped = 0;
        while self.len(class) > depth_max {
            let last = self.queue(class).and_then(|queue| queue.order.last_key_value());
            let Some((_, &slot)) = last else { break };
            self.drop_message(cx, class, slot);
            dropped += 1;
        }
        dropped
    }

    fn insert(
        &mut self,
        cx: &mut Context,
        class: Class,
        bytes: Bytes,
        about: Option<Subject>,
        waiter: Option<Waiter>,
    ) -> Slot {
        let len = Reverse(u32::try_from(bytes.len()).unwrap_or(u32::MAX));
        let rank = Rank { transmits: 0, len, id: Reverse(self.next_id) };
        self.next_id += 1;
        self.waiters += usize::from(waiter.is_some());
        let broadcast = Broadcast { rank, bytes, about, waiter };
        let slot = match self.queues.get_mut(class as usize) {
            Some(queue) => queue.put(broadcast),
            None => self.changes.get_or_insert_default().queue.put(broadcast),
        };
        self.schedule.on_update(cx);
        slot
    }

    fn drop_message(&mut self, cx: &mut Context, class: Class, slot: Slot) {
        if let Some(broadcast) = self.queue_mut(class).and_then(|queue| queue.take(slot)) {
            self.finish(cx, broadcast, true);
        }
    }

    fn finish(&mut self, cx: &mut Context, broadcast: Broadcast, dropped: bool) {
        let Broadcast { rank: Rank { transmits, .. }, about, waiter, bytes } = broadcast;
        self.waiters -= usize::from(waiter.is_some());
        self.done.extend(waiter);
        let member = match about {
            Some(Subject::Topic(topic)) => return self.forget_change(topic, bytes.len()),
            Some(Subject::Member(member)) => {
                self.about.remove(&member);
                Some(member)
            }
            None => None,
        };
        cx.trace(|| Decision::BroadcastFinished { member, transmits, dropped });
    }

    fn forget_change(&mut self, topic: u64, len: usize) {
        debug_assert!(self.changes.is_some(), "the queue of changes goes with its last one");
        let Some(changes) = &mut self.changes else { return };
        changes.slots.remove(&topic);
        changes.bytes -= len;
        if changes.slots.is_empty() {
            self.changes = None;
        }
    }

    /// Completes waiters whose updates were sent on the rings.
    pub(crate) fn done(&mut self, waiters: impl IntoIterator<Item = Waiter>) {
        self.done.extend(waiters);
    }

    /// Drops all broadcasts, when no member needs random gossip.
    pub(crate) fn clear(&mut self, cx: &mut Context) {
        for class in Class::ALL {
            self.prune(cx, *class, 0);
        }
    }

    /// Whether the waiter's broadcast is still queued.
    pub(crate) fn awaits(&self, waiter: Waiter) -> bool {
        self.waiters > 0 && self.queues.iter().any(|queue| queue.awaits(waiter))
    }

    pub(crate) fn has_done(&self) -> bool {
        !self.done.is_empty()
    }

    pub(crate) fn take_done(&mut self) -> Vec<Waiter> {
        core::mem::take(&mut self.done)
    }

    /// Adds messages of the `classes` that the target understands to a packet with `free` bytes left; returns how many.
    /// Each counts as one transmission towards its class's limit.
    pub(crate) fn fill(
        &mut self,
        cx: &mut Context,
        mut free: usize,
        limits: Limits,
        classes: &[Class],
        packet: &mut Compound,
    ) -> usize {
        let most = cx.config.gossip.updates_per_packet.unwrap_or(COMPOUND_PARTS_MAX - 1);
        let mut added = 0;
        for &class in classes {
            let mut taken: SmallVec<[Slot; 16]> = SmallVec::new();
            let mut tier = 0;
            while added < most && free > COMPOUND_PART_OVERHEAD {
                let Some(queue) = self.queue_mut(class) else { break };
                let Some((rank, slot)) = queue.fitting(free - COMPOUND_PART_OVERHEAD, tier) else { break };
                queue.order.remove(&rank);
                let Some(broadcast) = queue.get_mut(slot) else { break };
                free -= COMPOUND_PART_OVERHEAD + broadcast.bytes.len();
                tier = rank.transmits;
                packet.push(&broadcast.bytes);
                taken.push(slot);
                added += 1;
            }
            for slot in taken {
                self.sent(cx, class, slot, limits.of(class));
            }
        }
        added
    }

    /// Puts a message back behind those sent less often, or finishes it.
    fn sent(&mut self, cx: &mut Context, class: Class, slot: Slot, limit: u32) {
        let Some(queue) = self.queue_mut(class) else { return };
        let Some(Broadcast { rank, .. }) = queue.get_mut(slot) else { return };
        rank.transmits += 1;
        if rank.transmits < limit || bug!(cx, TellsForEver) {
            let rank = *rank;
            queue.order.insert(rank, slot);
        } else if let Some(broadcast) = queue.take(slot) {
            self.finish(cx, broadcast, false);
        }
    }

    /// Schedules the next round. `message_max` is the largest message that fits a packet.
    pub(crate) fn round_done(&mut self, cx: &mut Context, limits: Limits, message_max: usize) {
        if cx.config.gossip.updates_per_packet != Some(0) && self.has_unsent_that_fits(message_max) {
            self.schedule.gap = cx.config.gossip.eager_gap;
        }
        let next = if self.is_empty() {
            Next::Never
        } else if self.is_urgent(cx, limits, Class::ALL) {
            Next::Soon
        } else {
            Next::Late
        };
        self.schedule.round_done(cx, next);
    }

    /// Whether a message of this class was never sent.
    pub(crate) fn has_unsent(&self, class: Class) -> bool {
        let first = self.queue(class).and_then(|queue| queue.order.first_key_value());
        first.is_some_and(|(rank, _)| rank.transmits == 0)
    }

    /// Whether a message is unsent only because the last round's packets were full.
    fn has_unsent_that_fits(&self, message_max: usize) -> bool {
        let next = |class: &Class| self.queue(*class)?.fitting(message_max, 0);
        Class::ALL.iter().filter_map(next).any(|(rank, _)| rank.transmits == 0)
    }

    /// Whether the current round still has messages of these classes to send.
    pub(crate) fn is_round_due(&self, cx: &Context, limits: Limits, classes: &[Class]) -> bool {
        !self.is_silent(classes) && (self.schedule.late || self.is_urgent(cx, limits, classes))
    }

    /// Whether a message has a waiter, or was sent too rarely to have reached all members.
    ///
    /// The last copies of a message are for stragglers. They are piggybacked during the next probe interval, so that
    /// eager gossip costs no extra packets.
    fn is_urgent(&self, cx: &Context, limits: Limits, classes: &[Class]) -> bool {
        let ride = cx.config.gossip.eager && cx.config.gossip.piggyback && self.waiters == 0;
        classes.iter().any(|&class| {
            let limit = limits.of(class);
            let tail = if ride { limit / TAIL_FRACTION } else { 0 };
            let least = self.queue(class).and_then(|queue| queue.order.first_key_value());
            least.is_some_and(|(rank, _)| rank.transmits + tail < limit)
        })
    }
}

/// The retransmit limits.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) member: u32,
    pub(crate) serf: u32,
    pub(crate) registry: u32,
}

impl Limits {
    const fn of(self, class: Class) -> u32 {
        match class {
            Class::Member => self.member,
            Class::Intent | Class::Query | Class::Event => self.serf,
            Class::Registry => self.registry,
        }
    }
}
