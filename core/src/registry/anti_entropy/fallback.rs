//! Starts comparisons over TCP when gossip keeps failing (`core/docs/registry.md#when-gossip-fails`).
//!
//! These sessions run beside the ordinary one, because a silent peer would hold that up for a whole stream timeout. Whatever
//! triggers them, a member opens at most one per [`gap`].

use alloc::collections::VecDeque;
use core::time::Duration;

use crate::collections::id_map::IdMap;
use crate::context::Context;
use crate::context::timers::Key;
use crate::interface::input::StreamId;
use crate::interface::time::Time;
use crate::members::table::Members;
use crate::registry::gossip::messages;
use crate::registry::service::Text;
use crate::registry::state::Registry;
use crate::registry::sync_session::SyncSession;
use crate::registry::table::{SHARED_KEY, SYMBOLS_CACHED};
use crate::swim::Swim;
use crate::swim::joining::push_pull::start_push_pull;
use crate::transport::Transport;
use crate::transport::streams::Purpose;

/// Maximum number of peers that wait for a session. The latest are kept, because they have the earlier changes too.
pub(in crate::registry) const PEERS_MAX: usize = 3;
/// Maximum number of concurrent sessions. Beyond it, the one that has been silent for longest is closed.
const SESSIONS_MAX: usize = 8;
/// Symbols in the first message, enough to find about 40 differences in one round trip.
const SYMBOLS: usize = 64;
/// Number of other peers to try when a peer does not respond.
const RETRIES: u8 = 4;
/// Number of sessions with which a member without UDP passes on a change.
const PUSHES: u8 = 4;
/// Number of peers that such a member tries, one per gap, until one has received its refutation.
const REFUTATION_ATTEMPTS: u8 = 8;
/// Such a member looks for changes after this many gaps.
const POLL_GAPS: u32 = 3;

/// Minimum time between two sessions: 250 ms in the LAN profile.
pub(in crate::registry) fn gap(cx: &Context) -> Duration {
    (cx.config.gossip.interval * 5 / 4).max(Duration::from_millis(100))
}

/// A session that has been silent for this long may be closed to make room for another.
pub(super) fn silence_max(cx: &Context) -> Duration {
    gap(cx) * SESSIONS_MAX as u32
}

/// Whether a probe has put UDP in doubt since it last worked reliably.
fn is_udp_blocked(members: &Members, transport: &Transport) -> bool {
    transport.probe_history.tcp_acks > 0 && members.others_alive()
}

#[derive(Clone, Debug, Default)]
pub(in crate::registry) struct Fallback {
    /// Peers that have changes for this node, or need its changes.
    peers: VecDeque<Text>,
    /// Number of sessions to open with random peers.
    random: u8,
    retries: u8,
    /// The open sessions, and when each began.
    sessions: IdMap<StreamId, Time>,
    /// The latest session, until it has completed or has had one gap to get a response.
    latest: Option<(StreamId, Text)>,
    last_dial: Time,
    /// The digest of the records when they were last passed on.
    pushed: u64,
    last_push_pull: Time,
    last_owner_poll: Time,
    /// The number of datagrams that this node had received when it last looked, and when that number last grew.
    datagrams: (u64, Time),
    /// Number of push/pulls that may still try to carry this node's refutation, because its gossip may not arrive.
    refutation_attempts: u8,
    /// Since when this node may have missed changes, without a complete comparison.
    pub(super) behind_since: Option<Time>,
    /// The first failure of UDP since it last worked reliably, and since the last complete comparison.
    udp_failed_at: Option<Time>,
    /// When this node last had all records of a peer.
    pub(in crate::registry) caught_up_at: Option<Time>,
}

impl Fallback {
    /// Queues a session with this peer.
    pub(in crate::registry) fn add_peer(&mut self, cx: &mut Context, peer: Text) {
        self.queue(peer);
        self.schedule(cx, 1);
    }

    fn queue(&mut self, peer: Text) {
        if !self.peers.contains(&peer) {
            if self.peers.len() == PEERS_MAX {
                self.peers.pop_front();
            }
            self.peers.push_back(peer);
        }
    }

    fn schedule(&self, cx: &mut Context, gaps: u32) {
        cx.timers.set_unless_earlier(Key::Fallback, cx.now.max(self.last_dial + gap(cx) * gaps));
    }

    pub(super) fn on_refuted(&mut self, cx: &mut Context, members: &Members, transport: &Transport) {
        // UDP may be blocked without any probe having shown that yet.
        self.refutation_attempts = REFUTATION_ATTEMPTS;
        if is_udp_blocked(members, transport) {
            self.schedule(cx, 1);
        }
    }

    pub(super) const fn on_push_pull_answered(&mut self) {
        // Before the first attempt, this may be the very response that has brought the accusation.
        if self.refutation_attempts < REFUTATION_ATTEMPTS {
            self.refutation_attempts = 0;
        }
    }

    /// Any session has completed.
    pub(super) fn on_completed(&mut self, now: Time, id: StreamId, session: &SyncSession) {
        self.latest.take_if(|(latest, _)| *latest == id);
        if session.brings_whole_catalog() {
            self.on_caught_up(now);
        }
    }

    pub(super) const fn on_caught_up(&mut self, now: Time) {
        (self.behind_since, self.udp_failed_at, self.caught_up_at) = (None, None, Some(now));
    }

    /// Since when this node has had reason to think that it misses changes.
    pub(in crate::registry) fn stale_since(&self) -> Option<Time> {
        self.behind_since.into_iter().chain(self.udp_failed_at).min()
    }

    /// A slow node fails many probes over TCP. If it gets no datagrams either, its round trips take longer than a suspicion.
    pub(super) fn is_too_slow_to_refute(
        &mut self,
        cx: &Context,
        members: &Members,
        transport: &Transport,
    ) -> bool {
        if self.datagrams.0 != cx.metrics.datagrams_in {
            self.datagrams = (cx.metrics.datagrams_in, cx.now);
        }
        is_udp_blocked(members, transport)
            && transport.stall.is_recent(cx)
            && cx.now.since(self.datagrams.1) >= cx.config.probe.interval
    }

    /// Joins and failures change lookups too, and only a push/pull carries them over TCP.
    fn push_pull_if_due(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        swim: &Swim,
    ) {
        let since = cx.now.since(self.last_push_pull);
        if !is_udp_blocked(members, transport) {
            self.refutation_attempts = 0;
        }
        let is_due = transport.is_tcp_only(cx) && since >= swim.tcp_only_push_pull_interval(cx, members)
            || since >= gap(cx) && self.refutation_attempts > 0;
        if !is_due || cx.config.push_pull.interval.is_none() {
            return;
        }
        self.last_push_pull = cx.now;
        self.refutation_attempts = self.refutation_attempts.saturating_sub(1);
        if self.refutation_attempts > 0 {
            cx.timers.set_unless_earlier(Key::Fallback, cx.now + gap(cx));
        }
        start_push_pull(cx, members, transport);
    }
}

impl Registry {
    /// Compares records with a peer whose changes do not arrive by gossip, or with others if it does not respond.
    pub(crate) fn catch_up_with(&mut self, cx: &mut Context, peer: Text) {
        self.fallback.retries = RETRIES;
        self.fallback.add_peer(cx, peer);
    }

    /// A peer has advertised an update, but its responses to the requests for it keep getting lost.
    pub(crate) fn on_repair_failed(&mut self, cx: &mut Context, members: &Members, peer: Text) {
        if members.with_registry(&peer).is_some() {
            self.fallback.behind_since.get_or_insert(cx.now);
            self.catch_up_with(cx, peer);
        }
    }

    /// A probe got no response over UDP. `peer` has answered it over TCP.
    pub(crate) fn on_udp_failed(&mut self, cx: &mut Context, members: &Members, peer: Option<Text>) {
        self.fallback.udp_failed_at.get_or_insert(cx.now);
        self.fallback.schedule(cx, 1);
        if let Some(peer) = peer {
            self.on_repair_failed(cx, members, peer);
        }
    }

    /// Passes on any change to the records, if this node's gossip may not arrive.
    pub(in crate::registry) fn push_if_udp_is_blocked(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &Transport,
    ) {
        let (fallback, digest) = (&mut self.fallback, self.table.records().digest());
        if !is_udp_blocked(members, transport) {
            (fallback.pushed, fallback.udp_failed_at) = (digest, None);
        } else if core::mem::replace(&mut fallback.pushed, digest) != digest {
            (fallback.random, fallback.retries) = (PUSHES, RETRIES);
            fallback.schedule(cx, 1);
        }
    }

    /// Asks a peer to open a session, because firewalls often block connections in only one direction.
    pub(in crate::registry) fn request_callback(
        &self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        peer: &str,
    ) {
        if let Some(peer) = members.with_registry(peer).map(|it| it.identity.clone()) {
            transport.send_to_member(cx, &peer, &messages::callback_request(&self.own.me));
        }
    }

    pub(crate) fn on_fallback_due(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        swim: &Swim,
    ) {
        if members.local.is_leaving() || members.local.is_name_in_doubt() {
            return;
        }
        self.retry_unanswered_session(cx, members, transport);
        let is_blocked = is_udp_blocked(members, transport);
        if is_blocked {
            self.plan_polls(cx);
        }
        let fallback = &mut self.fallback;
        if fallback.is_too_slow_to_refute(cx, members, transport) && !cx.timers.is_set(&Key::CallOut) {
            cx.timers.set(Key::CallOut, cx.now);
        }
        fallback.push_pull_if_due(cx, members, transport, swim);
        if fallback.random > 0 || !fallback.peers.is_empty() {
            (fallback.random, fallback.last_dial) = (fallback.random.saturating_sub(1), cx.now);
            fallback.schedule(cx, 1);
            self.dial_fallback(cx, members, transport);
        } else if is_blocked {
            fallback.schedule(cx, POLL_GAPS);
        }
    }

    fn retry_unanswered_session(&mut self, cx: &mut Context, members: &Members, transport: &mut Transport) {
        if let Some((id, peer)) = self.fallback.latest.take()
            && self.sync.sessions.get(&id).is_none_or(|session| session.peer.is_none())
            && self.fallback.retries > 0
        {
            self.fallback.retries -= 1;
            self.fallback.random = self.fallback.random.max(1);
            self.request_callback(cx, members, transport, &peer);
        }
    }

    /// Plans the sessions with which a member without UDP looks for changes.
    fn plan_polls(&mut self, cx: &mut Context) {
        let fallback = &mut self.fallback;
        if cx.now.since(fallback.last_dial) >= gap(cx) * POLL_GAPS {
            (fallback.random, fallback.retries) = (fallback.random.max(1), RETRIES);
        }
        // Other members may have evicted the instances that this node has kept, so only their owner has the changes.
        let owners = || self.table.dropped().owners();
        if owners().next().is_some() && cx.now.since(fallback.last_owner_poll) >= gap(cx) * POLL_GAPS {
            fallback.last_owner_poll = cx.now;
            if let Some(owner) = owners().nth(cx.rng.index(owners().count())) {
                fallback.queue(owner.clone());
                fallback.random = fallback.random.max(2);
            }
        }
    }

    fn dial_fallback(&mut self, cx: &mut Context, members: &Members, transport: &mut Transport) {
        let Registry { fallback, sync, .. } = self;
        let named = fallback.peers.pop_front().and_then(|name| members.with_registry(&name));
        let random = || members.random_marked(&mut cx.rng, 1, |it| *it.name() != *members.local.name).pop();
        let Some(peer) = named.cloned().or_else(random) else { return };
        fallback.sessions.retain(|id, _| sync.sessions.contains_key(id));
        if fallback.sessions.len() >= SESSIONS_MAX {
            let activity =
                |(id, began): (&StreamId, &Time)| Some((sync.sessions.get(id)?.last_frame.max(*began), *id));
            let quietest = fallback.sessions.iter().filter_map(activity).min();
            // If all are making progress, another session would only slow them down.
            let is_silent = |(at, _): &(Time, StreamId)| cx.now.since(*at) >= silence_max(cx);
            let Some((_, id)) = quietest.filter(is_silent) else { return };
            self.abandon_session(cx, transport, id);
        }
        let Ok(id) = transport.dial(cx, peer.addr(), Purpose::Registry) else { return };
        // On a node that keeps stalling, every round trip costs a pause.
        let symbols = if transport.stall.is_recent(cx) { SYMBOLS_CACHED } else { SYMBOLS };
        self.sync.sessions.insert(id, SyncSession::compare_eagerly(&mut self.table, SHARED_KEY, symbols));
        self.fallback.sessions.insert(id, cx.now);
        self.fallback.latest = Some((id, peer.identity.name.clone()));
        cx.metrics.registry_syncs += 1;
    }
}
