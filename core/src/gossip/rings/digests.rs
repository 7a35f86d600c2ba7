//! Digests: advertising recent updates, and requesting missing ones.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use super::State;
use super::age::Age;
use super::missing::Source;
use super::recent::Id;
use super::round::{PACKETS_MAX, UPDATE_OVERHEAD, packed};
use crate::context::Context;
use crate::context::notice::Notice;
use crate::gossip::Gossip;
use crate::gossip::random::Class;
use crate::gossip::rings::round::rings_of;
use crate::members::member::Identity;
use crate::members::table::Members;
use crate::transport::Transport;
use crate::wire::digest::{self, Digest, ID_LEN};
use crate::wire::limits::{COMPOUND_PART_OVERHEAD, CRC_OVERHEAD};

/// IDs in one digest at most.
const IDS_MAX: usize = 160;
/// Limit of IDs in a piggybacked digest.
const PIGGYBACK_MAX: usize = 64;
/// Fixed bytes of the `given` and `ages` messages.
const GIVEN_OVERHEAD: usize = 2 * (COMPOUND_PART_OVERHEAD + 3);
/// Bytes that a requested update costs in a packet, in addition to its own.
const REPAIR_OVERHEAD: usize = ID_LEN + UPDATE_OVERHEAD;

/// Bytes of the largest update that a member behind a narrow path can request.
pub(crate) fn narrow_update_max(cx: &Context, transport: &Transport) -> usize {
    (transport.narrow_message_max(cx) + COMPOUND_PART_OVERHEAD)
        .saturating_sub(GIVEN_OVERHEAD + REPAIR_OVERHEAD)
}

impl Gossip {
    /// Appends a digest of these classes to a ping or an ack that has `free` bytes left.
    pub(crate) fn piggyback_digest(
        &mut self,
        cx: &Context,
        members: &Members,
        transport: &mut Transport,
        classes: &[Class],
        free: usize,
    ) {
        let Some(state) = &mut self.rings.state else { return };
        let room = free.saturating_sub(COMPOUND_PART_OVERHEAD + digest::overhead(&members.local.name));
        let ids = state.store.piggybacked(cx.now, PIGGYBACK_MAX.min(room / ID_LEN), classes);
        if !ids.is_empty() {
            let me = &members.local.name;
            transport.packets.parts().push_with(|out| digest::encode_have(me, ids.into_iter(), out));
        }
    }

    /// Handles a `have`, `want`, `given` or `ages` message. `round_trip` estimates that of a member.
    pub(crate) fn on_digest(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        digest: &Digest<'_>,
        round_trip: impl FnOnce(&str) -> Duration,
    ) {
        match digest {
            Digest::Have { from: name, ids } => {
                self.on_have(cx, members, transport, name, ids.iter(), round_trip)
            }
            Digest::Want { from: name, ids } => {
                self.on_update_request(cx, members, transport, name, ids.iter().take(IDS_MAX))
            }
            Digest::Given(ids) => ids.iter().for_each(|id| self.rings.mark_seen(cx, id)),
            Digest::Ages(ages) => {
                let state = self.rings.state(cx);
                state.ages = ages.iter().map(|(millis, hops)| Age::from_wire(millis, hops)).collect();
            }
        }
    }

    fn on_have(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        name: &str,
        ids: impl Iterator<Item = Id>,
        round_trip: impl FnOnce(&str) -> Duration,
    ) {
        if *name == *members.local.name || bug!(cx, NeverAsks) {
            return;
        }
        let Some(member) = on_the_rings(members, name) else { return };
        let state = self.rings.state(cx);
        let mut missing: Vec<Id> = ids.filter(|id| !state.store.has(*id)).collect();
        // Most digests name nothing that is missing, and need no lookup.
        if !missing.is_empty() {
            let source = Source::new(member.name.clone(), round_trip(name));
            missing.retain(|id| state.missing.add(cx.now, *id, &source));
        }
        state.plan(cx);
        request_updates(cx, members, transport, &member, &missing);
    }

    /// Sends a member the updates that it requests.
    fn on_update_request(
        &self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        name: &str,
        ids: impl Iterator<Item = Id>,
    ) {
        let (Some(member), Some(state)) = (on_the_rings(members, name), &self.rings.state) else { return };
        // A replaced update has no content; other digests advertise the newer one.
        let update = |id| {
            let entry = state.store.get(id);
            let age = entry.map_or_else(Age::default, |entry| entry.age(cx.now));
            (id, age, entry.map_or_else(Bytes::new, |entry| entry.bytes.clone()))
        };
        let mut given: Vec<(Id, Age, Bytes)> = ids.filter(|id| state.store.has(*id)).map(update).collect();
        let room = transport.room(cx, CRC_OVERHEAD) - GIVEN_OVERHEAD;
        let size = |(_, _, bytes): &(Id, Age, Bytes)| REPAIR_OVERHEAD + bytes.len();
        // The first copies may have been lost because their packets were too large for the path. Updates that are too
        // large by themselves go last, so that they cannot keep the others out of every response.
        let narrow_room = narrow_update_max(cx, transport) + REPAIR_OVERHEAD;
        given.sort_by_key(|it| size(it) > narrow_room);
        for given in packed(&given, narrow_room, size).take(PACKETS_MAX) {
            // The largest messages leave no room for their age and ID. Their arrival settles the request anyway.
            let has_room = size(&given[0]) <= room;
            let updates = || given.iter().filter(|(_, _, bytes)| !bytes.is_empty());
            let parts = transport.packets.begin();
            if has_room {
                parts.push_with(|out| digest::encode_ages(updates().map(|(_, age, _)| age.to_wire()), out));
            }
            for (_, _, bytes) in updates() {
                parts.push(bytes);
                cx.metrics.updates_given += 1;
            }
            if has_room {
                parts.push_with(|out| digest::encode_given(given.iter().map(|(id, ..)| *id), out));
            }
            transport.finish_ring_packet(cx, &member);
        }
    }
}

/// Advertises recent updates to the next digest target.
pub(super) fn send_next_digest(
    cx: &mut Context,
    members: &mut Members,
    transport: &mut Transport,
    state: &mut State,
) {
    state.store.expire(cx.now);
    let named = state.store.digest(cx.now, state.schedule.young(cx.now), PACKETS_MAX * IDS_MAX);
    let more = state.store.has_unadvertised();
    let cursor = state.schedule.on_digest(cx.now, more);
    for (successors, classes) in rings_of(members, named.iter().map(|(_, class)| *class)) {
        if let Some(target) = successors.digest_target(cursor) {
            let named = named.iter().filter(|(_, class)| classes.contains(class));
            let wrong = u64::from(bug!(cx, NamesAnything)) << 32;
            send_digest(cx, members, transport, target, named.map(|(id, _)| *id ^ wrong));
        }
    }
}

fn send_digest(
    cx: &mut Context,
    members: &Members,
    transport: &mut Transport,
    to: &Identity,
    ids: impl Iterator<Item = Id>,
) {
    let ids: Vec<Id> = ids.collect();
    let me = members.local.name.clone();
    for ids in ids.chunks(ids_max(cx, members, transport)) {
        cx.metrics.digests += 1;
        transport.packets.begin().push_with(|out| digest::encode_have(&me, ids.iter().copied(), out));
        transport.finish_ring_packet(cx, to);
    }
}

/// IDs that fit a packet, also on a narrow path.
fn ids_max(cx: &Context, members: &Members, transport: &Transport) -> usize {
    let room = transport.narrow_message_max(cx).saturating_sub(digest::overhead(&members.local.name));
    (room / ID_LEN).clamp(1, IDS_MAX)
}

/// Looks up a live member on the rings. Replies go only to its known address, so a forged sender cannot redirect
/// them.
fn on_the_rings(members: &Members, name: &str) -> Option<Arc<Identity>> {
    members.known(name).filter(|member| member.is_on_rings()).map(|member| member.identity.clone())
}

fn request_updates(
    cx: &mut Context,
    members: &Members,
    transport: &mut Transport,
    from: &Identity,
    missing: &[Id],
) {
    let me = members.local.name.clone();
    for ids in missing.chunks(ids_max(cx, members, transport)) {
        cx.metrics.updates_missed += ids.len() as u64;
        transport.packets.begin().push_with(|out| digest::encode_want(&me, ids.iter().copied(), out));
        transport.finish_ring_packet(cx, from);
    }
}

/// Repeats the unanswered requests.
pub(super) fn retry_requests(
    cx: &mut Context,
    members: &Members,
    transport: &mut Transport,
    state: &mut State,
) {
    for (name, missing) in state.missing.due(cx.now) {
        if let Some(member) = on_the_rings(members, &name) {
            request_updates(cx, members, transport, &member, &missing);
        }
    }
    cx.notices.extend(state.missing.failing_source.take().map(Notice::RepairFailed));
}
