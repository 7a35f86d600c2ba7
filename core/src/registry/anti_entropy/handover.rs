//! Hands a leaving node's records to its peers (`core/docs/serf.md#leaving`).
//!
//! The end of a session proves nothing: the peer may have crashed, or have held the records back. The node therefore repeats
//! ordinary sessions until one finds that the peer lacks none of its writes. This needs no new message, so it works with
//! every release.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::receipt::Receipt;
use crate::collections::id_map::IdMap;
use crate::context::Context;
use crate::context::timers::Key;
use crate::interface::input::StreamId;
use crate::interface::time::Time;
use crate::members::member::{Member, Status};
use crate::members::table::Members;
use crate::registry::record::Stamp;
use crate::registry::state::Registry;
use crate::registry::sync_session::SyncSession;
use crate::registry::table::SHARED_KEY;
use crate::serf::LeaveOutcome;
use crate::transport::Transport;
use crate::transport::streams::Purpose;

/// Number of peers that get the records at once, so that a dead one causes no delay. One confirmation is enough.
/// A peer that has not responded by the next tick does not count, although its session stays open.
const PEERS: usize = 3;
/// Maximum duration of a handover that keeps making progress, in broadcast timeouts.
const TIMEOUTS_MAX: u32 = 12;

#[derive(Clone, Debug)]
pub(crate) struct Handover {
    /// The last write that a peer must have.
    target: Stamp,
    attempts: IdMap<StreamId, Attempt>,
    /// Peers that did not accept a connection, or whose catalog is too full to confirm anything.
    skipped: BTreeSet<SocketAddr>,
    /// Moves up to `limit` while a peer is receiving records.
    deadline: Time,
    limit: Time,
    outcome: Option<LeaveOutcome>,
    /// The node accepts no more writes.
    is_final: bool,
}

#[derive(Clone, Copy, Debug)]
struct Attempt {
    peer: SocketAddr,
    /// It follows a complete session with the same peer.
    is_repeat: bool,
}

impl Registry {
    pub(crate) const fn has_writes(&self) -> bool {
        self.own.has_writes()
    }

    pub(crate) fn start_handover(&mut self, cx: &mut Context, members: &Members, transport: &mut Transport) {
        let timeout = cx.config.leave.broadcast_timeout;
        self.sync.handover = Some(Box::new(Handover {
            target: self.own.last_stamp(),
            attempts: IdMap::default(),
            skipped: BTreeSet::new(),
            deadline: cx.now + timeout,
            limit: cx.now + timeout.saturating_mul(TIMEOUTS_MAX),
            outcome: bug!(cx, SkipsHandover).then_some(LeaveOutcome::Done),
            is_final: self.sync.handover.is_some(),
        }));
        self.on_handover_tick(cx, members, transport);
    }

    /// `None` while the leave has to wait. A node without writes never waits, but still passes on those of others.
    pub(crate) fn handover_outcome(&self) -> Option<LeaveOutcome> {
        if self.has_writes() { self.sync.handover.as_ref()?.outcome } else { Some(LeaveOutcome::Done) }
    }

    /// As [`handover_outcome`](Self::handover_outcome), including the writes made since the leave began.
    pub(crate) fn finish_handover(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
    ) -> Option<LeaveOutcome> {
        let handover = self.sync.handover.as_ref()?;
        let has_failed = self.handover_outcome() == Some(LeaveOutcome::Unconfirmed);
        if !handover.is_final && !has_failed && handover.target != self.own.last_stamp() {
            self.start_handover(cx, members, transport);
        }
        self.handover_outcome()
    }

    /// Opens sessions with more peers, or gives up. Runs in time proportional to the number of members.
    pub(crate) fn on_handover_tick(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
    ) {
        let Some(handover) = self.sync.handover.as_mut().filter(|it| it.outcome.is_none()) else { return };
        let stays = |it: &&Member| it.status == Status::Alive && it.identity.keeps_registry();
        let staying = members.view().iter().filter(stays);
        if staying.clone().next().is_none() && !may_be_cut_off(cx, members) {
            handover.outcome = Some(LeaveOutcome::Done);
            return;
        }
        let is_untried = |addr: &SocketAddr| {
            !handover.skipped.contains(addr) && handover.attempts.values().all(|it| it.peer != *addr)
        };
        let mut peers: Vec<SocketAddr> = staying.map(Member::addr).filter(is_untried).collect();
        if cx.now >= handover.deadline || peers.is_empty() && handover.attempts.is_empty() {
            handover.outcome = Some(LeaveOutcome::Unconfirmed);
            return;
        }
        cx.timers.set(Key::Handover, cx.now + cx.config.gossip.interval);
        let has_responded = |id: &&StreamId| self.sync.sessions.get(*id).is_some_and(|it| it.peer.is_some());
        let responding = handover.attempts.keys().filter(has_responded).count();
        for _ in 0..PEERS.saturating_sub(responding).min(peers.len()) {
            let peer = peers.swap_remove(cx.rng.index(peers.len()));
            self.dial_handover(cx, transport, Attempt { peer, is_repeat: false });
        }
    }

    fn dial_handover(&mut self, cx: &mut Context, transport: &mut Transport, attempt: Attempt) {
        let Some(handover) = &mut self.sync.handover else { return };
        // If the table of streams is full, the next tick tries again.
        let Ok(id) = transport.dial(cx, attempt.peer, Purpose::Registry) else { return };
        let mut session = SyncSession::compare(&mut self.table, SHARED_KEY);
        session.receipt = Some(Receipt::new(self.own.me.clone(), handover.target));
        self.sync.sessions.insert(id, session);
        handover.attempts.insert(id, attempt);
    }

    /// A large transfer on this stream has advanced by one frame.
    pub(super) fn on_transfer_progress(&mut self, cx: &Context, id: StreamId) {
        if let Some(handover) = self.sync.handover.as_mut().filter(|it| it.attempts.contains_key(&id)) {
            handover.deadline = handover.limit.min(cx.now + cx.config.leave.broadcast_timeout);
        }
    }

    /// Any session has ended.
    pub(super) fn continue_handover(
        &mut self,
        cx: &mut Context,
        transport: &mut Transport,
        id: StreamId,
        session: &SyncSession,
        is_complete: bool,
    ) {
        let Some(handover) = &mut self.sync.handover else { return };
        let Some(attempt) = handover.attempts.remove(&id) else { return };
        if handover.target.generation != self.own.generation() {
            // The node has met its earlier run, and has written its records again.
            handover.target = self.own.last_stamp();
            handover.outcome = None;
            cx.timers.set(Key::Handover, cx.now);
        } else if is_complete && session.receipt.as_ref().is_some_and(|it| it.confirms(handover.target)) {
            handover.outcome = Some(LeaveOutcome::Done);
        } else if !session.has_connected() || is_complete && session.receipt.is_none() {
            handover.skipped.insert(attempt.peer);
        } else if is_complete && !attempt.is_repeat && handover.outcome.is_none() {
            self.dial_handover(cx, transport, Attempt { is_repeat: true, ..attempt });
        }
    }
}

/// Whether the failed members may be the rest of the cluster, running behind a partition. If more members have left since
/// the last failure than have failed, this node was on the larger side, and the cluster is being shut down.
fn may_be_cut_off(cx: &Context, members: &Members) -> bool {
    let peers =
        members.view().iter().filter(|it| it.identity.keeps_registry() && *it.name() != *members.local.name);
    let age = |member: &Member| members.departed(member.name()).map(|it| it.age(cx.now)).unwrap_or_default();
    let failed = peers.clone().filter(|it| it.status == Status::Failed);
    let Some(last_failure) = failed.clone().map(age).min() else { return false };
    let left =
        peers.filter(|it| matches!(it.status, Status::Leaving | Status::Left) && age(it) <= last_failure);
    // This node is leaving too, and a tie is no majority.
    left.count() < failed.count()
}
