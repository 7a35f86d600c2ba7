//! An accusation at an outdated incarnation shows that its sender missed the refutation. This node sends it the
//! member's current alive message (`core/docs/gossip.md#refuting`). In memberlist the accuser needs a push/pull, and
//! may declare the member dead first.

use crate::context::Context;
use crate::interface::trace::Cause;
use crate::members::claim::Accusation;
use crate::members::member::{Incarnation, State};
use crate::members::table::Members;
use crate::swim::claims::announce::encode_alive;
use crate::transport::Transport;
use crate::wire::limits::{COMPOUND_PART_OVERHEAD, CRC_OVERHEAD};

/// Queues a refutation if the accusation is older than `held` and came directly from the accuser.
pub(crate) fn queue_refutation(
    cx: &Context,
    members: &Members,
    transport: &mut Transport,
    accusation: &Accusation<'_>,
    held: Incarnation,
) {
    // Most ineffective accusations are duplicates, not outdated.
    if accusation.incarnation >= held {
        return;
    }
    let Cause::Packet(from) = cx.cause else { return };
    // In random gossip many members get an accusation, and all would answer; on rings it may miss the accused.
    let answers = *accusation.node == *members.local.name || cx.config.gossip.rings;
    if !answers || accusation.node == accusation.from {
        return;
    }
    let accuser = members.known(accusation.from).filter(|accuser| accuser.addr() == from);
    let Some(accuser) = accuser.map(|accuser| accuser.identity.clone()) else { return };
    // Accusations raise the known incarnation: only an alive member's was certainly issued by itself.
    let accused = members.known(accusation.node).filter(|accused| accused.state == State::Alive);
    let Some(accused) = accused.cloned() else { return };
    let (alive, room) = (encode_alive(cx, transport, &accused), transport.room(cx, CRC_OVERHEAD));
    let refutations = &mut transport.packets.scratch().refutations;
    // If it does not fit, the accuser gets it after its next accusation, or by push/pull.
    if refutations.alive.encoded_len() + 2 * COMPOUND_PART_OVERHEAD + alive.len() <= room {
        refutations.alive.push(&alive);
        refutations.to = Some(accuser);
    }
}

/// Sends the queued refutations to the sender of the packet just read.
pub(crate) fn send_refutations(cx: &mut Context, transport: &mut Transport) {
    let Some(to) = transport.packets.scratch().refutations.to.take() else { return };
    let scratch = transport.packets.scratch();
    core::mem::swap(&mut scratch.parts, &mut scratch.refutations.alive);
    scratch.refutations.alive.clear();
    transport.finish_ring_packet(cx, &to);
}
