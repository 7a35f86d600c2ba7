//! Closes sessions that make no progress, if they keep others from starting.
//!
//! A session with a host that is gone, or behind a tunnel that drops large packets, ends only after the stream timeout.

use core::net::SocketAddr;

use super::fallback::silence_max;
use super::frames::Frame;
use super::sync::send;
use crate::context::Context;
use crate::interface::input::StreamId;
use crate::registry::state::Registry;
use crate::transport::Transport;

/// Maximum concurrent sessions that peers have opened; more are refused.
const ACCEPTED_MAX: usize = 8;

impl Registry {
    /// Whether there is room for another session that a peer opens. One host's silent sessions must not take all of it.
    ///
    /// A host's only session is never closed, because slow hosts would then keep interrupting each other.
    pub(super) fn make_room_for_peer(&mut self, cx: &mut Context, transport: &mut Transport) -> bool {
        let accepted = || self.sync.sessions.iter().filter(|(id, _)| id.is_accepted());
        if accepted().count() < ACCEPTED_MAX {
            return true;
        }
        let host = |peer: Option<SocketAddr>| peer.map(|it| it.ip());
        let has_several = |peer| accepted().filter(|(_, it)| host(it.peer) == host(peer)).count() > 1;
        let quietest = accepted()
            .filter(|(_, it)| cx.now.since(it.last_frame) >= silence_max(cx) && has_several(it.peer))
            .map(|(id, it)| (it.last_frame, *id))
            .min();
        let Some((_, id)) = quietest else { return false };
        // Otherwise, the peer would take the end of the stream for the end of the comparison.
        send(cx, transport, id, &Frame::Busy.encode(), false);
        self.abandon_session(cx, transport, id);
        true
    }

    /// Gives up on the current session if it is still connecting, because `peer` has just responded.
    pub(super) fn prefer_responsive_peer(
        &mut self,
        cx: &mut Context,
        transport: &mut Transport,
        peer: SocketAddr,
    ) {
        let is_stuck = |id: &mut StreamId| {
            transport.streams.open.get(id).is_some_and(|it| !it.is_connected && it.peer != peer)
        };
        if let Some(id) = self.sync.current.take_if(is_stuck) {
            self.abandon_session(cx, transport, id);
        }
    }

    pub(super) fn abandon_session(&mut self, cx: &mut Context, transport: &mut Transport, id: StreamId) {
        self.sync.sessions.remove(&id);
        transport.drop_stream(cx, id);
    }
}
