//! Lets a node that receives nothing ask a peer to test its address (`core/docs/registry.md#unreachable-members`).
//!
//! The request is a ping over TCP with a sequence number that no probe uses. Serf agents and earlier releases only
//! acknowledge it.

use crate::context::Context;
use crate::members::member::{Member, State};
use crate::members::table::Members;
use crate::transport::Transport;
use crate::wire::message::Ping;

/// Sequence numbers start at 1. If one wraps around to this, it causes one needless ping.
const REQUEST_SEQ: u32 = 0;
/// The ack to the requested ping is of no interest, and no probe waits for this number for long.
const RESPONSE_SEQ: u32 = u32::MAX;

/// Asks a random member to ping this node at its advertised address.
pub(crate) fn request_ping(cx: &mut Context, members: &Members, transport: &mut Transport) {
    let is_peer = |it: &Member| it.state == State::Alive && *it.name() != *members.local.name;
    for peer in members.random_marked(&mut cx.rng, 1, is_peer) {
        transport.dial_ping(cx, &peer.identity, REQUEST_SEQ, cx.now + cx.config.stream.timeout);
    }
}

/// Pings the sender of a ping over TCP, if it asks for that. The address comes from the member list, never from the request.
pub(crate) fn ping_back(cx: &mut Context, members: &Members, transport: &mut Transport, ping: &Ping<'_>) {
    if ping.seq == REQUEST_SEQ
        && transport.has_spare_streams(cx)
        && let Some(member) = members.with_registry(ping.source.node)
    {
        transport.dial_ping(cx, &member.identity, RESPONSE_SEQ, cx.now + cx.config.stream.timeout);
    }
}
