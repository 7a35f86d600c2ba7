//! Spreads more records than gossip can carry, in time proportional to their number.
//!
//! A member that has such records syncs with its ring successors, and each one that receives many does the same. The
//! records thus follow the paths that gossip would have taken. A member takes part in one large transfer at a time,
//! because concurrent ones would bring it the same records.

use core::net::SocketAddr;
use core::time::Duration;

use super::frames::Frame;
use super::sync::{SOON, plan_sync_after, send};
use crate::context::Context;
use crate::interface::input::StreamId;
use crate::members::table::Members;
use crate::registry::state::Registry;
use crate::registry::sync_session::SyncSession;
use crate::transport::Transport;

/// Delay before a session that takes the place of gossip. Jitter adds up to as much again.
pub(super) const PUSH_DELAY: Duration = Duration::from_millis(100);
/// A transfer that has been silent for this long does not hold up other sessions.
const STALLED_AFTER: Duration = Duration::from_secs(1);

impl Registry {
    /// Schedules a session with each ring successor.
    pub(crate) fn plan_pushes(&mut self, cx: &mut Context, members: &mut Members) {
        members.successors_with_registry().targets().for_each(|it| self.add_push(members, it.addr));
        plan_sync_after(cx, if self.is_push_due() { PUSH_DELAY } else { SOON });
    }

    /// Successors that are already waiting keep their turn.
    fn add_push(&mut self, members: &mut Members, peer: SocketAddr) {
        if !self.sync.pushes.contains(&peer) {
            self.sync.pushes.push(peer);
            self.drop_former_successors(members);
        }
    }

    fn drop_former_successors(&mut self, members: &mut Members) {
        self.sync
            .pushes
            .retain(|peer| members.successors_with_registry().targets().any(|it| it.addr == *peer));
    }

    /// The first sync chooses its own peers.
    pub(super) fn is_push_due(&self) -> bool {
        self.is_synced() && !self.sync.pushes.is_empty()
    }

    pub(super) fn next_push(&mut self, members: &mut Members) -> Option<SocketAddr> {
        self.drop_former_successors(members);
        self.is_push_due().then(|| self.sync.pushes.remove(0))
    }

    /// Whether a session that is still comparing must give way to a large transfer at either end. It is not among
    /// `sync.sessions` during this call.
    pub(super) fn must_postpone(&self, cx: &Context, session: &SyncSession, message: &[u8]) -> bool {
        let is_transfer = |it: &SyncSession| it.is_large() && cx.now.since(it.last_frame) < STALLED_AFTER;
        match Frame::decode(message) {
            Ok(Frame::Busy) => true,
            Ok(Frame::Hello { .. } | Frame::More(_) | Frame::Symbols(_) | Frame::NeedAll) => {
                !session.is_large()
                    && self.sync.handover.is_none()
                    && self.sync.sessions.values().any(is_transfer)
            }
            _ => false,
        }
    }

    /// Ends a session without counting it as failed. The side that dialed tries again.
    pub(super) fn postpone(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        transport: &mut Transport,
        id: StreamId,
        session: &SyncSession,
    ) {
        send(cx, transport, id, &Frame::Busy.encode(), false);
        transport.drop_stream(cx, id);
        // A peer that is busy with this node's earlier session will be able to confirm a leave afterward.
        self.on_transfer_progress(cx, id);
        self.continue_handover(cx, transport, id, session, false);
        self.on_fetch_ended(cx, members, transport, id);
        if self.sync.current.take_if(|current| *current == id).is_some() {
            self.sync.has_postponed = true;
            if session.includes_absent {
                self.expect_absent_records();
            }
            session.peer.into_iter().for_each(|peer| self.add_push(members, peer));
            plan_sync_after(cx, PUSH_DELAY);
        }
    }
}
