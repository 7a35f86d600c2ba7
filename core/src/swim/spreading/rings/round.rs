//! A round of ring gossip: each update is sent once to the successor on each ring.
//!
//! A round can also go to a member that was recently declared dead, in case it is still running. The chance equals the
//! fraction of the cluster that recently died. A dead member receives only updates about itself.

use alloc::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;

use super::age::Age;
use super::recent::Origin;
use super::{State, Successors};
use crate::context::Context;
use crate::swim::Swim;
use crate::swim::spreading::gossip::Class;
use crate::swim::table::member::{Identity, Member};
use crate::wire::digest::{AGE_LEN, AGES_OVERHEAD, encode_ages};
use crate::wire::limits::{COMPOUND_PART_OVERHEAD, COMPOUND_PARTS_MAX, CRC_OVERHEAD};

/// Packets of a round to one member at most; the rest waits for the next one.
pub(super) const PACKETS_MAX: usize = 4;
/// Random targets that the originator adds to its successors.
const ORIGIN_FANOUT: usize = 4;

/// Updates in a packet at most: one part is for their ages.
const UPDATES_MAX: usize = COMPOUND_PARTS_MAX - 1;
/// Bytes that an update costs in a packet beside its own.
pub(super) const UPDATE_OVERHEAD: usize = COMPOUND_PART_OVERHEAD + AGE_LEN;

/// An update on its way out.
#[derive(Clone, Debug)]
pub(super) struct OutgoingUpdate {
    pub(super) class: Class,
    /// The ring hash of the member that it is about, if any.
    topic: Option<u64>,
    pub(super) bytes: Bytes,
    pub(super) origin: Origin,
    /// Its age now.
    pub(super) age: Age,
}

impl Swim {
    /// A round, a digest or a request on the rings is due.
    pub(crate) fn on_rings_tick(&mut self, cx: &mut Context) {
        let Some(mut state) = self.rings.state.take() else { return };
        if state.schedule.round <= cx.now {
            self.send_round(cx, &mut state);
        }
        if state.schedule.digest <= cx.now {
            self.send_next_digest(cx, &mut state);
        }
        if state.missing.next <= cx.now {
            self.retry_requests(cx, &mut state);
        }
        let over = state.waiters.partition_point(|(until, _)| *until <= cx.now);
        for (_, waiter) in state.waiters.drain(..over) {
            if !self.gossip.awaits(waiter) {
                self.gossip.done([waiter]);
            }
        }
        state.plan(cx);
        self.rings.state = Some(state);
    }

    /// Sends the queued updates to the successors.
    fn send_round(&mut self, cx: &mut Context, state: &mut State) {
        let successors = self.members.successors();
        if successors.is_empty() {
            if self.others_alive() {
                // All live members get random gossip instead.
                state.waiting.iter_mut().for_each(|queue| queue.clear());
            }
            // Otherwise the updates wait for a new member, whose arrival triggers a round.
            return state.schedule.on_round(cx.now, false);
        }
        let updates = self.take_round(cx, state);
        for (successors, classes) in self.rings_of(updates.iter().map(|update| update.class)) {
            for target in successors.targets() {
                self.send_updates_to(cx, target, classes, updates.iter());
                if bug!(cx, RepeatsItself) {
                    self.send_updates_to(cx, target, classes, updates.iter());
                }
            }
        }
        if updates.iter().any(|update| update.origin.first) {
            let others = self.members.random(&mut cx.rng, ORIGIN_FANOUT, |member| {
                member.is_on_rings()
                    && *member.name() != *self.me
                    && !successors.targets().any(|target| target.ring_hash == member.identity.ring_hash)
            });
            for Member { identity, .. } in &others {
                let classes = Class::understood(identity.keeps_registry());
                self.send_updates_to(
                    cx,
                    identity,
                    classes,
                    updates.iter().filter(|update| update.origin.first),
                );
            }
        }
        for Member { identity, .. } in self.members.dead_targets(&mut cx.rng, successors.targets().count()) {
            if identity.on_rings() {
                // Its address may belong to another cluster by now, which would accept members and run events.
                let leaks = bug!(cx, GossipsToTheDead);
                let is_about_it =
                    |update: &&OutgoingUpdate| leaks || update.topic == Some(identity.ring_hash);
                self.send_updates_to(cx, &identity, &[Class::Member], updates.iter().filter(is_about_it));
            }
        }
        state.schedule.on_round(cx.now, state.is_waiting());
    }

    /// The successors for updates of these classes. If only some members have a registry, its changes use separate
    /// rings.
    pub(super) fn rings_of(
        &mut self,
        mut classes: impl Iterator<Item = Class>,
    ) -> SmallVec<[(Arc<Successors>, &'static [Class]); 2]> {
        let mut rings = SmallVec::new();
        let all = self.members.successors();
        if all.have_registries() {
            rings.push((all, Class::ALL));
            return rings;
        }
        rings.push((all, Class::COMMON));
        if classes.any(|class| class == Class::Registry) {
            rings.push((self.members.successors_with_registry(), Class::REGISTRY));
        }
        rings
    }

    /// Takes what fits the packets of a round, in the order of the classes.
    fn take_round(&self, cx: &Context, state: &mut State) -> SmallVec<[OutgoingUpdate; 4]> {
        let mut updates = SmallVec::new();
        let room = self.room_for_updates(cx);
        let (mut packets, mut free, mut parts) = (0, 0, 0);
        let [members, intents, others @ ..] = &mut state.waiting;
        // A leave intent must precede the dead message.
        for queue in [intents, members].into_iter().chain(others) {
            while let Some(id) = queue.front() {
                if let Some(entry) = state.store.get(*id) {
                    let size = entry.bytes.len() + UPDATE_OVERHEAD;
                    if size > free || parts == UPDATES_MAX {
                        if packets == PACKETS_MAX {
                            return updates;
                        }
                        (packets, free, parts) = (packets + 1, room, 0);
                    }
                    free = free.saturating_sub(size);
                    parts += 1;
                    updates.push(OutgoingUpdate {
                        class: entry.class,
                        topic: entry.topic,
                        bytes: entry.bytes.clone(),
                        origin: entry.origin,
                        age: entry.age(cx.now),
                    });
                }
                state.store.mark_sent(*id);
                queue.pop_front();
            }
        }
        updates
    }

    /// Bytes for updates in a packet.
    pub(super) fn room_for_updates(&self, cx: &Context) -> usize {
        let room = self.room(cx, CRC_OVERHEAD) - COMPOUND_PART_OVERHEAD - AGES_OVERHEAD;
        if bug!(cx, DoublesLimits) { 2 * room } else { room }
    }

    /// Sends a member the updates of these classes that did not come from it, in as many packets as needed.
    fn send_updates_to<'n>(
        &mut self,
        cx: &mut Context,
        to: &Identity,
        classes: &[Class],
        updates: impl Iterator<Item = &'n OutgoingUpdate>,
    ) {
        let is_needed =
            |update: &&OutgoingUpdate| classes.contains(&update.class) && update.origin.from != Some(to.addr);
        let updates: SmallVec<[&OutgoingUpdate; 8]> = updates.filter(is_needed).collect();
        for updates in
            packed(&updates, self.room_for_updates(cx), |update| update.bytes.len() + UPDATE_OVERHEAD)
        {
            self.send_updates(cx, to, updates);
        }
    }

    fn send_updates(&mut self, cx: &mut Context, to: &Identity, updates: &[&OutgoingUpdate]) {
        // The largest messages leave no room for their age. They travel alone.
        let has_room = updates[0].bytes.len() + UPDATE_OVERHEAD <= self.room_for_updates(cx);
        let parts = self.packets.begin();
        if has_room {
            parts.push_with(|out| encode_ages(updates.iter().map(|update| update.age.to_wire()), out));
        }
        for update in updates {
            parts.push(&update.bytes);
        }
        cx.metrics.gossip_packets += 1;
        cx.metrics.updates_told += updates.len() as u64;
        self.finish_ring_packet(cx, to);
    }
}

/// Splits messages into packets of `room` bytes.
pub(super) fn packed<T>(
    mut messages: &[T],
    room: usize,
    size: impl Fn(&T) -> usize,
) -> impl Iterator<Item = &[T]> {
    core::iter::from_fn(move || {
        let mut free = room;
        let fits = |message: &&T| {
            let rest = free.checked_sub(size(message));
            free = rest.unwrap_or(0);
            rest.is_some()
        };
        // One that fits no packet goes alone.
        let count = messages.iter().take(UPDATES_MAX).take_while(fits).count().max(1);
        let (packet, rest) = messages.split_at_checked(count)?;
        messages = rest;
        Some(packet)
    })
}
