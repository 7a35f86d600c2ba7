//! Anti-entropy of the registry: schedules sessions, selects peers and manages the streams.
//!
//! A node that refutes a suspicion syncs immediately, because it may have missed changes. Otherwise, in a cluster of
//! 1,000, hosts that were cut off for 8 s would wait two minutes or more for their next push/pull.

use alloc::format;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use bytes::BytesMut;

use super::bulk::PUSH_DELAY;
use super::fallback::PEERS_MAX;
use super::frames::Frame;
use crate::cluster::Cluster;
use crate::collections::trie::Record as _;
use crate::context::Context;
use crate::context::timers::{Key, Tick};
use crate::interface::event::Event;
use crate::interface::input::StreamId;
use crate::interface::output::StreamAction;
use crate::members::table::Members;
use crate::registry::service::Text;
use crate::registry::state::{AbsentRecords, Registry, Sync};
use crate::registry::sync_session::SyncSession;
use crate::registry::table::{FULL_KEY, SHARED_KEY};
use crate::swim::Swim;
use crate::transport::Transport;
use crate::transport::packets::new_nonce;
use crate::transport::streams::Purpose;
use crate::wire::frame;

/// Maximum duration of a session, in stream time-outs.
const SESSION_TIMEOUT_FACTOR: u32 = 60;
/// Delay before a session that has become necessary; jitter adds up to as much again.
pub(super) const SOON: Duration = Duration::from_secs(1);
/// Sessions that follow one with many new records, at doubling intervals: the peer may itself have lacked records of
/// members that it had just discovered.
const FOLLOW_UPS: u32 = 4;
/// About this many members compare all records with one that returns after a long absence.
const FULL_SESSIONS: usize = 4;
/// The first sync keeps its key for this many failures, which usually just mean that the peers are busy.
const FIRST_SYNC_TRIES: u32 = 16;
/// If this many peers are all in their own first sync, the whole cluster is probably starting, and none will have more.
const INCOMPLETE_PEERS_MAX: usize = 16;
/// The delay before the next session grows by this much with each such peer.
const INCOMPLETE_BACKOFF: Duration = Duration::from_millis(100);
/// A node that is its own only seed may have restarted. Its cluster gets this many probe intervals to find it.
const FIRST_MEMBER_PROBES: u32 = 5;
/// Bytes of a digest.
const DIGEST: usize = 8;

/// What a push/pull says about a peer's records.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PeerDigests<'a> {
    /// Omits the records of absent owners. Empty if the peer has no registry.
    pub(crate) present: &'a [u8],
    /// Covers the records of absent owners, if they can be compared with this peer.
    pub(crate) absent: Option<u64>,
}

impl Sync {
    /// Whether this node knows of records that it has not fetched since it started. It gives up if it cannot dial out.
    pub(in crate::registry) fn is_catching_up(&self) -> bool {
        let has_begun = self.current.is_some()
            || self.failures > 0
            || self.has_postponed
            || !self.incomplete_peers.is_empty();
        !self.compared && has_begun && self.failures < FIRST_SYNC_TRIES
    }
}

impl Registry {
    /// The digest of all records, as push/pulls carry it.
    pub(crate) fn digest(&self) -> [u8; DIGEST] {
        self.table.digest().to_be_bytes()
    }

    /// Whether this node has compared its records with those of another member, if others have a registry.
    pub(crate) const fn has_compared(&self) -> bool {
        self.sync.compared
    }

    pub(crate) const fn is_synced(&self) -> bool {
        self.sync.compared || self.sync.is_first_member
    }

    /// A round of the seed search has ended.
    pub(crate) fn on_seeds_tried(&self, cx: &mut Context, found_only_itself: bool) {
        if !found_only_itself {
            cx.timers.cancel(&Key::FirstMember);
        } else if !self.is_synced() && !cx.timers.is_set(&Key::FirstMember) {
            cx.timers
                .set(Key::FirstMember, cx.now + cx.config.probe.interval.saturating_mul(FIRST_MEMBER_PROBES));
        }
    }

    pub(crate) fn on_first_member_due(&mut self, members: &Members) {
        self.sync.is_first_member = !members.others_alive();
    }

    /// Records of absent owners are missing here. Only a session that this node opens from now on brings them.
    pub(crate) fn expect_absent_records(&mut self) {
        self.sync.absent = AbsentRecords::Missing;
    }

    pub(crate) fn report_first_sync(&mut self, cx: &mut Context) {
        if self.is_synced() && !self.sync.is_reported {
            self.sync.is_reported = true;
            cx.event(Event::Synced {});
        }
    }

    /// A peer has answered a push/pull. If its records differ, they are compared.
    pub(crate) fn on_peer_digest(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        transport: &mut Transport,
        peer: SocketAddr,
        theirs: PeerDigests<'_>,
    ) {
        let (digest, ours) = (theirs.present, self.digest());
        let mut is_equal = digest == ours && self.sync.absent == AbsentRecords::Complete;
        if let (Ok(digest), Some((there, here))) =
            (digest.try_into(), theirs.absent.zip(self.table.absent_digest()))
        {
            // Members begin to count an owner as absent at different times, so only the sums are comparable.
            is_equal =
                u64::from_be_bytes(digest).wrapping_add(there) == u64::from_be_bytes(ours).wrapping_add(here);
            if is_equal || here == there {
                self.sync.absent = AbsentRecords::Complete;
            } else if self.sync.absent == AbsentRecords::Complete {
                self.expect_absent_records();
            }
        }
        if is_equal {
            self.fallback.on_caught_up(cx.now);
            // An equal digest proves nothing if the node has joined itself, or has only met other newcomers.
            self.sync.compared |= self.table.records().len() > self.own.len() && !self.sync.is_catching_up();
        } else if digest.len() == DIGEST {
            self.prefer_responsive_peer(cx, transport, peer);
            self.sync_with(cx, members, transport, peer);
        } else if !self.sync.compared {
            // If other members have a registry, sync with one of them.
            self.sync.compared = members.others_with_registry() == 0;
            self.on_sync_tick(cx, members, transport);
        }
    }

    /// This node was accused, so it may have been cut off: it may have missed gossip, and the others its updates.
    pub(crate) fn on_refuted(&mut self, cx: &mut Context, members: &Members, transport: &Transport) {
        self.own.regossip_node(&self.table);
        self.fallback.on_refuted(cx, members, transport);
        self.reachability.on_refuted(cx);
        // One session is not enough, because its peer may have been cut off too.
        self.plan_follow_ups(cx);
    }

    /// Catches up on what this node neither sent nor received while its name was in doubt.
    pub(crate) fn on_own_name_confirmed(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        transport: &mut Transport,
    ) {
        self.on_refuted(cx, members, transport);
        self.on_sync_tick(cx, members, transport);
    }

    /// Fetches what a full table has dropped, if there is room again.
    pub(in crate::registry) fn refill(&mut self, cx: &mut Context) {
        if let Some(dropped) = self.table.take_dropped_if_room() {
            // Other members have probably evicted the same records.
            dropped.owners().take(PEERS_MAX).for_each(|owner| self.catch_up_with(cx, owner.clone()));
            self.plan_follow_ups(cx);
        }
    }

    /// Schedules further sessions after one that brought many records.
    pub(crate) fn plan_follow_ups(&mut self, cx: &mut Context) {
        self.sync.follow_ups = FOLLOW_UPS;
        self.plan_next_follow_up(cx);
    }

    fn plan_next_follow_up(&mut self, cx: &mut Context) {
        if self.is_push_due() {
            return plan_sync_after(cx, PUSH_DELAY);
        }
        let Some(left) = self.sync.follow_ups.checked_sub(1) else { return };
        self.sync.follow_ups = left;
        plan_sync_after(cx, SOON * (1 << (FOLLOW_UPS - 1 - left)));
    }

    /// A member has returned whose records were hidden. After a partition, the two sides may hold different records of
    /// departed members, which ordinary sessions omit. So a few members compare everything with it, needlessly if it
    /// only restarted.
    pub(crate) fn on_owner_returned(&mut self, cx: &mut Context, members: &Members, name: &Text) {
        // A full table may have evicted all of its records.
        if self.table.head(name).is_none() && members.with_registry(name).is_some() {
            self.catch_up_with(cx, name.clone());
        }
        if cx.rng.index(members.trie().marked().max(1)) < FULL_SESSIONS {
            self.sync.returned = Some(name.clone());
            plan_sync(cx);
        }
    }

    /// It is time to compare with some member.
    pub(crate) fn on_sync_tick(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        transport: &mut Transport,
    ) {
        if self.sync.current.is_some() {
            return plan_sync(cx);
        }
        let returned = self.sync.returned.take().and_then(|name| members.get(&name));
        if let Some(addr) = returned.filter(|member| member.marked()).map(|member| member.addr()) {
            return self.dial_session(cx, members, transport, addr, FULL_KEY);
        }
        if let Some(successor) = self.next_push(members) {
            return self.sync_with(cx, members, transport, successor);
        }
        let me = members.local.name.clone();
        let tried = &self.sync.incomplete_peers;
        let mut peer =
            members.random_marked(&mut cx.rng, 1, |it| *it.name() != *me && !tried.contains(&it.addr()));
        if peer.is_empty() && !tried.is_empty() {
            peer = members.random_marked(&mut cx.rng, 1, |it| *it.name() != *me);
        }
        if let Some(peer) = peer.first() {
            self.sync_with(cx, members, transport, peer.addr());
        }
    }

    fn sync_with(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        peer: SocketAddr,
    ) {
        let Sync { failures, compared, absent, .. } = self.sync;
        let tries = if compared { 1 } else { FIRST_SYNC_TRIES };
        let key = if absent != AbsentRecords::Complete && failures < tries && !bug!(cx, SkipsAbsentRecords) {
            FULL_KEY
        } else if failures > 0 {
            // Records that collide under one key, by chance or by design, differ under another.
            cx.rng.u64() as u32
        } else {
            SHARED_KEY
        };
        self.dial_session(cx, members, transport, peer, key);
    }

    fn dial_session(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        peer: SocketAddr,
        key: u32,
    ) {
        if members.local.is_leaving() || members.local.is_name_in_doubt() {
            return;
        }
        if self.sync.current.is_some() {
            return plan_sync(cx);
        }
        // While the table of streams is full, the session has to wait.
        let Ok(id) = transport.dial(cx, peer, Purpose::Registry) else { return plan_sync(cx) };
        self.held_back.forget_missed();
        self.sync.sessions.insert(id, SyncSession::compare(&mut self.table, key));
        self.sync.current = Some(id);
        if self.sync.absent == AbsentRecords::Missing {
            self.sync.absent = AbsentRecords::Requested;
        }
        cx.metrics.registry_syncs += 1;
    }

    /// A stream that this node dialled is connected: it sends the first message.
    pub(crate) fn on_connected(&mut self, cx: &mut Context, transport: &Transport, id: StreamId) {
        let opening = match self.remote.sent.get_mut(&id) {
            Some(write) => write.request.take(),
            None => self.sync.sessions.get_mut(&id).and_then(SyncSession::take_opening),
        };
        if let Some(opening) = opening {
            send(cx, transport, id, &opening, true);
        }
    }

    /// A peer has opened a stream, and this is its first message.
    pub(crate) fn on_hello(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        swim: &Swim,
        id: StreamId,
        message: &[u8],
    ) {
        if let Ok(Frame::Write(updates)) = Frame::decode(message) {
            return self.on_remote_write(cx, &cluster.members, &mut cluster.transport, id, updates);
        }
        let is_comparison = matches!(Frame::decode(message), Ok(Frame::Hello { .. }));
        // A leaving node must not confirm the handover of another one.
        let is_leaving = is_comparison && self.sync.handover.is_some();
        if cluster.members.local.is_name_in_doubt()
            || is_leaving
            || !self.make_room_for_peer(cx, &mut cluster.transport)
        {
            // The peer tries another member.
            return cluster.transport.drop_stream(cx, id);
        }
        cluster.transport.streams.set_purpose(id, Purpose::Registry);
        self.sync.sessions.insert(id, SyncSession::accept());
        if self.sync.is_catching_up() && is_comparison {
            send(cx, &cluster.transport, id, &Frame::Incomplete.encode(), false);
        }
        if is_comparison && self.table.refused().next().is_some() {
            send(cx, &cluster.transport, id, &Frame::Full.encode(), false);
        }
        self.on_frame(cx, cluster, swim, id, message);
    }

    /// A further message has arrived on a stream of the registry.
    pub(crate) fn on_frame(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        swim: &Swim,
        id: StreamId,
        message: &[u8],
    ) {
        if self.remote.sent.contains_key(&id) {
            return self.on_written(cx, &mut cluster.transport, id, message);
        }
        let Some(peer) = cluster.transport.streams.get_mut(id).map(|stream| stream.peer) else { return };
        // There is none on the stream of a write that waits for this node's disk: nothing more is expected there.
        let Some(mut session) = self.sync.sessions.remove(&id) else { return };
        let until = *session
            .until
            .get_or_insert(cx.now + cx.config.stream.timeout.saturating_mul(SESSION_TIMEOUT_FACTOR));
        cx.timers.set(Key::Stream(id), (cx.now + cx.config.stream.timeout).min(until));
        (session.peer, session.last_frame) = (Some(peer), cx.now);
        if self.must_postpone(cx, &session, message) {
            return self.postpone(cx, &mut cluster.members, &mut cluster.transport, id, &session);
        }
        let mut out = Vec::new();
        let updates = match session.on_frame(message, &mut self.table, &mut self.texts, &mut out) {
            Ok(updates) => updates,
            Err(refusal) => {
                self.sync.sessions.insert(id, session);
                return cluster.transport.refuse_stream(cx, id, refusal);
            }
        };
        self.on_session_updates(cx, cluster, swim, peer, &updates, &mut session);
        let close = session.advance(&self.table, &|record| self.time_left(cx, record), &mut out);
        if matches!(
            Frame::decode(message),
            Ok(Frame::Credit | Frame::More(_) | Frame::Updates { last: false, .. })
        ) {
            self.on_transfer_progress(cx, id);
        }
        self.sync.sessions.insert(id, session);
        out.iter().for_each(|message| send(cx, &cluster.transport, id, message, false));
        if close {
            cluster.transport.drop_stream(cx, id);
            self.on_session_ended(cx, &mut cluster.members, &mut cluster.transport, id, true);
        }
    }

    /// The peer has closed a stream of the registry.
    pub(crate) fn on_closed(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        transport: &mut Transport,
        id: StreamId,
    ) {
        // A peer also closes the stream after waiting in vain for this node's records.
        let is_timely = |it: &SyncSession| cx.now.since(it.last_frame) < cx.config.stream.timeout / 2;
        let complete =
            self.sync.sessions.get(&id).is_some_and(|it| it.is_over() && (id.is_accepted() || is_timely(it)));
        if complete || id.is_accepted() {
            transport.drop_stream(cx, id);
            self.remote_write_ended(cx, id, "the stream was closed");
            self.on_session_ended(cx, members, transport, id, complete);
        } else {
            // This is reported back to `on_stream_failed`.
            transport.fail_stream(cx, id, "the peer closed the connection without responding");
        }
    }

    fn on_session_ended(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        transport: &mut Transport,
        id: StreamId,
        complete: bool,
    ) {
        let session = self.sync.sessions.remove(&id);
        if let Some(session) = &session {
            self.continue_handover(cx, transport, id, session, complete);
            if complete {
                self.fallback.on_completed(cx.now, id, session);
            } else if self.sync.current == Some(id) {
                self.fallback.behind_since.get_or_insert(cx.now);
            }
            if session.exceeds_gossip {
                self.plan_pushes(cx, members);
            }
            if complete && (session.has_accepted_comparison || self.sync.current == Some(id)) {
                self.own.on_compared(cx, &mut self.table);
            }
        }
        // Records flow both ways, so it does not matter which side opened the session.
        // But the records of unknown members are held back, so this node must have received a peer's member list.
        self.sync.compared |= complete
            && self.sync.absent == AbsentRecords::Complete
            && !self.sync.is_catching_up()
            && cx.metrics.push_pulls > 0
            && members.known_len() > 1
            && session.as_ref().is_some_and(|it| it.has_accepted_comparison);
        if self.sync.current == Some(id) {
            self.sync.current = None;
            self.sync.failures = if complete { 0 } else { self.sync.failures.saturating_add(1) };
            if !complete || self.sync.absent == AbsentRecords::Missing {
                plan_sync(cx);
            } else if session
                .and_then(|it| it.peer.filter(|_| it.is_peer_incomplete))
                .is_some_and(|it| self.needs_another_peer(members, it))
            {
                plan_sync_after(cx, INCOMPLETE_BACKOFF * self.sync.incomplete_peers.len() as u32);
            } else {
                (self.sync.compared, self.sync.absent) = (true, AbsentRecords::Complete);
                self.sync.incomplete_peers = Vec::new();
                self.plan_next_follow_up(cx);
            }
        }
        self.on_fetch_ended(cx, members, transport, id);
    }

    /// Records a session with a peer that may lack records. Each member has its own, so asking them all is enough too.
    fn needs_another_peer(&mut self, members: &Members, peer: SocketAddr) -> bool {
        let tried = &mut self.sync.incomplete_peers;
        tried.push(peer);
        let distinct = || (0..tried.len()).filter(|at| !tried[..*at].contains(&tried[*at])).count();
        !self.sync.compared
            && tried.len() < INCOMPLETE_PEERS_MAX
            && distinct() < members.others_with_registry()
    }

    /// A stream of the registry has failed.
    pub(crate) fn on_stream_failed(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        transport: &mut Transport,
        id: StreamId,
        peer: SocketAddr,
        reason: &str,
    ) {
        if self.sync.current == Some(id) {
            cx.event(Event::SyncFailed { peer, reason: format!("registry: {reason}") });
        }
        self.remote_write_ended(cx, id, reason);
        self.on_session_ended(cx, members, transport, id, false);
    }
}

/// Schedules a session with some member.
pub(crate) fn plan_sync(cx: &mut Context) {
    plan_sync_after(cx, SOON);
}

/// Schedules a session after one to two times `time`, unless an earlier one is planned.
pub(super) fn plan_sync_after(cx: &mut Context, time: Duration) {
    let planned = cx.timers.tick(Tick::RegistrySync);
    let earliest = cx.now + time;
    if planned > earliest {
        let at = planned.min(earliest + cx.rng.part_of(time));
        cx.timers.set_tick(Tick::RegistrySync, at);
    }
}

/// Sends a message on a stream of the registry. The first one of a dialled stream carries the cluster's label.
pub(crate) fn send(cx: &mut Context, transport: &Transport, id: StreamId, message: &[u8], first: bool) {
    let mut out = BytesMut::new();
    let (config, keyring) = (cx.config.clone(), transport.packets.keyring());
    frame::close_registry(message, first, &config, keyring, || new_nonce(&mut cx.rng), &mut out);
    cx.stream(id, StreamAction::Send(out.freeze()));
}
