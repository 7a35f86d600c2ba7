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
use crate::gossip::Gossip;
use crate::gossip::random::Class;
use crate::gossip::rings::digests::{retry_requests, send_next_digest};
use crate::members::member::{Identity, Member};
use crate::members::table::Members;
use crate::transport::Transport;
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

impl Gossip {
    /// A round, a digest or a request on the rings is due.
    pub(crate) fn on_rings_tick(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        transport: &mut Transport,
    ) {
        let Some(mut state) = self.rings.state.take() else { return };
        if state.schedule.round <= cx.now {
            send_round(cx, members, transport, &mut state);
        }
        if state.schedule.digest <= cx.now {
            send_next_digest(cx, members, transport, &mut state);
        }
        if state.missing.next <= cx.now {
            retry_requests(cx, members, transport, &mut state);
        }
        let over = state.waiters.partition_point(|(until, _)| *until <= cx.now);
        for (_, waiter) in state.waiters.drain(..over) {
            if !self.queues.awaits(waiter) {
                self.queues.done([waiter]);
            }
        }
        state.plan(cx);
        self.rings.state = Some(state);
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

/// Sends the queued updates to the successors.
fn send_round(cx: &mut Context, members: &mut Members, transport: &mut Transport, state: &mut State) {
    let successors = members.successors();
    if successors.is_empty() {
        if members.others_alive() {
            // All live members get random gossip instead.
            state.waiting.iter_mut().for_each(|queue| queue.clear());
        }
        // Otherwise the updates wait for a new member, whose arrival triggers a round.
        return state.schedule.on_round(cx.now, false);
    }
    let updates = take_round(cx, transport, state);
    for (successors, classes) in rings_of(members, updates.iter().map(|update| update.class)) {
        for target in successors.targets() {
            send_updates_to(cx, transport, target, classes, updates.iter());
            if bug!(cx, RepeatsItself) {
                send_updates_to(cx, transport, target, classes, updates.iter());
            }
        }
    }
    if updates.iter().any(|update| update.origin.first) {
        let others = members.random(&mut cx.rng, ORIGIN_FANOUT, |member| {
            member.is_on_rings()
                && *member.name() != *members.local.name
                && !successors.targets().any(|target| target.ring_hash == member.identity.ring_hash)
        });
        for Member { identity, .. } in &others {
            let classes = Class::understood(identity.keeps_registry());
            send_updates_to(
                cx,
                transport,
                identity,
                classes,
                updates.iter().filter(|update| update.origin.first),
            );
        }
    }
    for Member { identity, .. } in members.dead_targets(&mut cx.rng, successors.targets().count()) {
        if identity.on_rings() {
            // Its address may belong to another cluster by now, which would accept members and run events.
            let leaks = bug!(cx, GossipsToTheDead);
            let is_about_it = |update: &&OutgoingUpdate| leaks || update.topic == Some(identity.ring_hash);
            send_updates_to(cx, transport, &identity, &[Class::Member], updates.iter().filter(is_about_it));
        }
    }
    state.schedule.on_round(cx.now, state.is_waiting());
}

/// The successors for updates of these classes. If only some members have a registry, its changes use separate
/// rings.
pub(super) fn rings_of(
    members: &mut Members,
    mut classes: impl Iterator<Item = Class>,
) -> SmallVec<[(Arc<Successors>, &'static [Class]); 2]> {
    let mut rings = SmallVec::new();
    let all = members.successors();
    if all.have_registries() {
        rings.push((all, Class::ALL));
        return rings;
    }
    rings.push((all, Class::COMMON));
    if classes.any(|class| class == Class::Registry) {
        rings.push((members.successors_with_registry(), Class::REGISTRY));
    }
    rings
}

/// Takes what fits the packets of a round, in the order of the classes.
fn take_round(cx: &Context, transport: &Transport, state: &mut State) -> SmallVec<[OutgoingUpdate; 4]> {
    let mut updates = SmallVec::new();
    let room = room_for_updates(cx, transport);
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
pub(super) fn room_for_updates(cx: &Context, transport: &Transport) -> usize {
    let room = transport.room(cx, CRC_OVERHEAD) - COMPOUND_PART_OVERHEAD - AGES_OVERHEAD;
    if bug!(cx, DoublesLimits) { 2 * room } else { room }
}

/// Sends a member the updates of these classes that did not come from it, in as many packets as needed.
fn send_updates_to<'n>(
    cx: &mut Context,
    transport: &mut Transport,
    to: &Identity,
    classes: &[Class],
    updates: impl Iterator<Item = &'n OutgoingUpdate>,
) {
    let is_needed =
        |update: &&OutgoingUpdate| classes.contains(&update.class) && update.origin.from != Some(to.addr);
    let updates: SmallVec<[&OutgoingUpdate; 8]> = updates.filter(is_needed).collect();
    for updates in
        packed(&updates, room_for_updates(cx, transport), |update| update.bytes.len() + UPDATE_OVERHEAD)
    {
        send_updates(cx, transport, to, updates);
    }
}

fn send_updates(cx: &mut Context, transport: &mut Transport, to: &Identity, updates: &[&OutgoingUpdate]) {
    // The largest messages leave no room for their age. They travel alone.
    let has_room = updates[0].bytes.len() + UPDATE_OVERHEAD <= room_for_updates(cx, transport);
    let parts = transport.packets.begin();
    if has_room {
        parts.push_with(|out| encode_ages(updates.iter().map(|update| update.age.to_wire()), out));
    }
    for update in updates {
        parts.push(&update.bytes);
    }
    cx.metrics.gossip_packets += 1;
    cx.metrics.updates_told += updates.len() as u64;
    transport.finish_ring_packet(cx, to);
}
