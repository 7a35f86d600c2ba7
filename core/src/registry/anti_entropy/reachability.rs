//! Takes this node's instances out of lookups while it can call other members, but none of them can reach it
//! (`core/docs/registry.md#unreachable-members`).
//!
//! Such a node stays a member, because it refutes suspicions over connections that it opens itself. That says nothing
//! about its advertised address, which is where clients connect. Only pings and acks do, because members send both to
//! that address.

use alloc::format;
use core::net::SocketAddr;
use core::time::Duration;

use crate::context::Context;
use crate::context::timers::Key as Timer;
use crate::interface::event::Event;
use crate::interface::evidence::HostNetwork;
use crate::interface::time::Time;
use crate::members::table::Members;
use crate::registry::check::{Check, Health};
use crate::registry::record::{Body, Key, Kind, Update};
use crate::registry::state::Registry;
use crate::registry::sync_session::SyncSession;
use crate::transport::Transport;
use crate::transport::streams::Purpose;

/// The ID of the critical node check of an unreachable member.
pub(in crate::registry) const NODE_UNREACHABLE: &str = "_node_unreachable";

/// A member normally gets a ping or an ack in every probe interval. It calls again this many intervals after a call.
const SILENCE_PROBES: u32 = 2;
/// The check fails once calls have kept succeeding for this many probe intervals after an accusation.
const UNREACHABLE_PROBES: u32 = 8;
/// After this many probe intervals without a successful call, the node counts as cut off or paused instead.
const CUT_OFF_PROBES: u32 = 5;
/// The check is pushed to a peer if no comparison has carried it for this many probe intervals.
const PUSH_PROBES: u32 = 4;
/// Further peers to try in a round. A closed port ends a suspicion within a second, which leaves no time for another round.
const RETRIES: u8 = 3;

impl Key {
    pub(in crate::registry) fn is_reachability_check(&self) -> bool {
        self.kind == Kind::Check && *self.id == *NODE_UNREACHABLE && self.node == self.owner
    }
}

#[derive(Clone, Debug)]
pub(in crate::registry) struct Reachability {
    /// When the last ping or ack arrived, or when this node started.
    reached_at: Time,
    /// The address that this node advertised then.
    reached_addr: Option<SocketAddr>,
    /// When a peer last responded on a connection that this node opened.
    called_at: Time,
    /// The first of those responses during the current silence.
    calling_since: Option<Time>,
    /// When this node first had to refute an accusation during the current silence.
    accused_at: Option<Time>,
    /// When the latest round of push/pulls began, and how many more it may start until one gets a response.
    round_at: Time,
    retries: u8,
    is_unreachable: bool,
    /// The driver has reported that the host no longer has this node's address.
    is_address_lost: bool,
    /// The address in the published check, if there is one.
    published: Option<SocketAddr>,
    /// When that check was written, or last pushed to a peer.
    sent_at: Time,
}

impl Reachability {
    pub(in crate::registry) const fn new(now: Time) -> Self {
        Reachability {
            reached_at: now,
            reached_addr: None,
            called_at: now,
            calling_since: None,
            accused_at: None,
            round_at: now,
            retries: 0,
            is_unreachable: false,
            is_address_lost: false,
            published: None,
            sent_at: now,
        }
    }

    /// Whether nothing arrives, although the network works in the other direction.
    fn is_silent(&self, cx: &Context) -> bool {
        self.calling_since.is_some_and(|at| cx.now.since(at) >= probes(cx, SILENCE_PROBES))
    }

    fn is_cut_off(&self, cx: &Context) -> bool {
        cx.now.since(self.called_at) > probes(cx, CUT_OFF_PROBES)
    }

    pub(super) fn on_refuted(&mut self, cx: &Context) {
        if self.is_silent(cx) {
            self.accused_at.get_or_insert(cx.now);
        }
    }
}

/// What a node does in order to stay a member while nothing reaches it, or not in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallOut {
    PushPull,
    /// It raises its incarnation before the push/pull, because it knows that probes of it fail. A suspicion then
    /// ends without a round trip, and most never begin. It also asks a peer to ping it, because slow peers probe rarely.
    Refute,
}

fn probes(cx: &Context, count: u32) -> Duration {
    cx.config.probe.interval.saturating_mul(count)
}

impl Registry {
    /// A ping or an ack has arrived at this node's advertised address.
    pub(crate) const fn on_reached(&mut self, now: Time, advertised: SocketAddr) {
        let state = &mut self.reachability;
        (state.reached_at, state.reached_addr) = (now, Some(advertised));
        (state.calling_since, state.accused_at) = (None, None);
        (state.is_unreachable, state.is_address_lost) = (false, false);
    }

    pub(crate) const fn on_network(&mut self, network: &HostNetwork) {
        let state = &mut self.reachability;
        // The next address may be on a network that no member uses, so the check stays until one of them gets through.
        state.is_unreachable |= state.is_address_lost;
        state.is_address_lost = network.lost.is_some();
    }

    /// An address that has worked is not wrong, but blocked for now.
    pub(crate) fn has_wrong_address(&self) -> bool {
        let Reachability { published, reached_addr, .. } = self.reachability;
        published.is_some() && published != reached_addr
    }

    pub(crate) fn on_push_pull_answered(&mut self, cx: &mut Context) {
        self.reachability.retries = 0;
        self.fallback.on_push_pull_answered();
        self.on_called(cx);
    }

    /// A peer has responded on a connection that this node opened.
    pub(crate) fn on_called(&mut self, cx: &mut Context) {
        let state = &mut self.reachability;
        if state.is_cut_off(cx) && !state.is_unreachable {
            // Peers may only just have regained their path to this node, and need time to use it.
            (state.calling_since, state.accused_at) = (None, None);
        }
        state.called_at = cx.now;
        let since = *state.calling_since.get_or_insert(cx.now);
        state.is_unreachable |=
            state.accused_at.is_some_and(|at| cx.now.since(at) >= probes(cx, UNREACHABLE_PROBES));
        // A healthy node needs no timer.
        if cx.now.since(state.reached_at) >= probes(cx, 1) && !cx.timers.is_set(&Timer::CallOut) {
            cx.timers.set(Timer::CallOut, cx.now.max(since + probes(cx, SILENCE_PROBES)));
        }
    }

    /// Handles [`Timer::CallOut`]. While nothing reaches this node, a push/pull is its only way to refute suspicions.
    pub(crate) fn next_call_out(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &Transport,
    ) -> Option<CallOut> {
        let (state, local) = (&mut self.reachability, &members.local);
        let is_member = members.others_alive() && !local.is_leaving() && !local.is_name_in_doubt();
        let is_too_slow = self.fallback.is_too_slow_to_refute(cx, members, transport);
        let is_needed = is_too_slow || state.is_silent(cx) && !state.is_cut_off(cx);
        if !is_member || !is_needed || cx.config.push_pull.interval.is_none() {
            return None;
        }
        if is_too_slow {
            // This node will hear of no accusation that it has refuted in advance.
            state.on_refuted(cx);
        }
        let is_small = members.is_small_cluster();
        let next_round = state.round_at + probes(cx, if is_small { 1 } else { 2 });
        let is_new_round = cx.now >= next_round;
        if is_new_round {
            (state.round_at, state.retries) = (cx.now, if is_small { RETRIES } else { 0 });
        } else if state.retries > 0 {
            state.retries -= 1;
        } else {
            cx.timers.set(Timer::CallOut, next_round);
            return None;
        }
        cx.timers.set(Timer::CallOut, cx.now + cx.config.probe.timeout / 2);
        Some(if is_new_round && (is_too_slow || state.accused_at.is_some()) {
            CallOut::Refute
        } else {
            CallOut::PushPull
        })
    }

    /// Sends the check on its own if comparisons hang. Behind a tunnel that drops large packets, the refutations of this node
    /// still pass, so its instances would stay in lookups for good.
    pub(crate) fn push_reachability_check(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
    ) {
        let sent_at = self.reachability.sent_at;
        if cx.now.since(sent_at) < probes(cx, PUSH_PROBES) || self.fallback.caught_up_at > Some(sent_at) {
            return;
        }
        let Some(check) = self.table.get(&self.own.key(Kind::Check, NODE_UNREACHABLE)) else { return };
        if let Some(peer) =
            members.random_marked(&mut cx.rng, 1, |it| *it.name() != *members.local.name).pop()
            && let Ok(id) = transport.dial(cx, peer.addr(), Purpose::Registry)
        {
            self.reachability.sent_at = cx.now;
            self.sync.sessions.insert(id, SyncSession::push(Update::Put(check.clone())));
        }
    }

    /// Keeps the check of an earlier run until something arrives, because a restart rarely fixes an address.
    pub(in crate::registry) fn keep_earlier_reachability_check(
        &mut self,
        cx: &mut Context,
        received: &Update,
    ) {
        let state = &mut self.reachability;
        if matches!(received, Update::Put(_))
            && received.key().is_reachability_check()
            && state.reached_addr.is_none()
        {
            state.is_unreachable = true;
            self.write_reachability_check(
                cx,
                cx.config.probe.check_reachability.then_some(cx.config.advertise),
            );
        }
    }

    /// Publishes or removes the check. A node without live peers serves only local clients, which can use any address that
    /// the host still has.
    pub(in crate::registry) fn update_reachability_check(&mut self, cx: &mut Context, members: &Members) {
        let state = &self.reachability;
        let fails = state.is_address_lost || state.is_unreachable && members.others_alive();
        if fails || state.published.is_some() {
            self.write_reachability_check(
                cx,
                (fails && cx.config.probe.check_reachability).then_some(members.local.addr),
            );
        }
    }

    fn write_reachability_check(&mut self, cx: &mut Context, addr: Option<SocketAddr>) {
        let Registry { own, table, reachability, .. } = self;
        let key = own.key(Kind::Check, NODE_UNREACHABLE);
        let before = core::mem::replace(&mut reachability.published, addr);
        // A client may have deregistered it.
        if before == addr && table.get(&key).is_some() == addr.is_some() {
            return;
        }
        let (check, mut status, mut output) = (key.id.clone(), Health::Passing, "".into());
        match addr.map(failing_check) {
            Some(failing) => {
                (status, output) = (failing.status, failing.output.clone());
                own.write(cx, table, key, Body::Check(failing.into()));
                reachability.sent_at = cx.now;
            }
            None => own.erase(cx, table, key),
        }
        if before.is_some() != addr.is_some() {
            cx.event(Event::CheckChanged { check, status, output });
        }
    }
}

fn failing_check(addr: SocketAddr) -> Check {
    let output = format!(
        "No other member can reach this agent at {addr}, over UDP or TCP. Correct the address that it advertises, or \
         allow incoming traffic to that port."
    );
    Check {
        name: "Node Unreachable".into(),
        status: Health::Critical,
        notes:
            "If this host blocks incoming gossip on purpose, set timings.probe.check_reachability to false."
                .into(),
        output: output.into(),
        ..Check::default()
    }
}
