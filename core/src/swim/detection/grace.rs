//! The grace period that a suspect gets after this node has stalled (`core/docs/gossip.md#local-stalls`).
//!
//! Every stall starts the period again, so it needs a limit. Elapsed time alone would not do, because a node that hardly runs
//! may have the refutation deep in its receive buffer. The limit therefore also counts the pings that the suspect has ignored,
//! and requires evidence that this node would have read a response.

use core::time::Duration;

use crate::cluster::Cluster;
use crate::config::Config;
use crate::context::Context;
use crate::context::timers::Key;
use crate::interface::time::Time;
use crate::members::table::Members;
use crate::swim::Swim;
use crate::swim::detection::suspicion::bounds;
use crate::transport::Transport;

/// Number of pings that a suspect must ignore after its timeout.
const PINGS_MIN: u8 = 3;
/// After this many pings, the grace period ends even if this node may be behind with its datagrams.
const PINGS_MAX: u8 = 60;
/// An ack is evidence only if it is read within this many pings. Two slow loops need three. A longer delay suggests a full
/// receive buffer, which may have dropped the responses.
const ACK_WINDOW: usize = 3;

/// The state of one suspicion's grace period.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Grace {
    last_ping: Option<Time>,
    /// Number of pings since the suspicion timed out, and the time of the first one.
    pings: u8,
    first_ping: Time,
    /// The sequence numbers of the latest pings from number [`PINGS_MIN`] on, oldest first.
    seqs: [u32; ACK_WINDOW],
    /// The value of [`received`] at the last ping.
    received: u64,
    /// A push/pull after ping number [`PINGS_MIN`] has brought no refutation.
    is_upheld: bool,
    /// Set once the limit is reached. No stall moves it.
    end: Option<Time>,
    /// The next step waits for the socket.
    pub(super) is_blocked: bool,
}

impl Grace {
    /// A node without UDP gets no acks, so a peer's state has to show that it has missed nothing.
    pub(super) const fn on_peer_agrees(&mut self) {
        self.is_upheld |= self.pings >= PINGS_MIN;
    }

    fn next_ping(&self, config: &Config, has_timed_out: bool) -> Time {
        let interval = ping_interval(config).saturating_mul(if has_timed_out { 1 } else { 3 });
        self.last_ping.map_or(Time::ZERO, |at| at + interval)
    }

    /// The earliest time at which ignored pings can end the grace period.
    fn limit(&self, config: &Config) -> Time {
        self.first_ping + listen_time(config).max(config.suspicion.hearing.unwrap_or_default())
    }
}

/// Less than a probe interval, so that a loop that runs once per interval pings on every turn. At least the wait for a
/// response, so that pings alone cannot prolong the grace period.
fn ping_interval(config: &Config) -> Duration {
    (config.probe.interval / 4 * 3).max(config.gossip.interval)
}

/// A number that grows whenever this node reads from the network.
fn received(cx: &Context) -> u64 {
    cx.metrics.datagrams_in + cx.metrics.streams_accepted + cx.metrics.stream_bytes_in
}

fn listen_time(config: &Config) -> Duration {
    bounds(config, 1).0
}

impl Swim {
    /// Asks a suspect for a refutation that this node may have missed during a stall. Returns when to check again, or `None`
    /// if stalls do not keep the suspicion from ending.
    pub(super) fn advance_grace(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        name: &str,
        has_timed_out: bool,
    ) -> Option<Time> {
        let suspicion = self.suspicions.get(name)?;
        let stalled_at = cluster.transport.stall.last_stalled(cx.now)?;
        if stalled_at < suspicion.start() {
            return cluster.transport.stall.deaf_until(cx);
        }
        let mut grace = suspicion.grace;
        let end = grace
            .end
            .or_else(|| grace_end(cx, &cluster.members, &grace, stalled_at))
            .filter(|end| *end > cx.now)?;
        let next = if grace.end.is_some() {
            end
        } else if cluster.transport.stall.is_stalled() {
            grace.is_blocked = has_timed_out;
            end
        } else if is_grace_used_up(cx, &cluster.transport, &grace) {
            // The receive buffer may have had no room until now. The short wait also lets this node read what arrived during
            // a pause, because timers run first.
            self.request_missed_refutation(cx, cluster, name);
            *grace.end.insert(end.min(cx.now + cx.config.gossip.interval / 2))
        } else {
            if grace.next_ping(&cx.config, has_timed_out) <= cx.now {
                self.ping_in_grace(cx, cluster, name, &mut grace, has_timed_out);
            }
            end.min(grace.next_ping(&cx.config, has_timed_out))
        };
        self.suspicions.get_mut(name)?.grace = grace;
        Some(next)
    }

    fn ping_in_grace(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        name: &str,
        grace: &mut Grace,
        has_timed_out: bool,
    ) {
        self.request_missed_refutation(cx, cluster, name);
        (grace.last_ping, grace.received) = (Some(cx.now), received(cx));
        if !has_timed_out {
            return;
        }
        grace.pings = grace.pings.saturating_add(1);
        match grace.pings {
            1 => grace.first_ping = cx.now,
            PINGS_MIN => grace.seqs.fill(self.probing.next_seq),
            _ => {
                grace.seqs[0] = self.probing.next_seq;
                grace.seqs.rotate_left(1);
            }
        }
        if grace.pings >= PINGS_MIN {
            self.ping_any_member(cx, cluster);
        }
    }

    /// Handles [`Input::Stalled`](crate::Input::Stalled).
    pub(crate) fn set_stalled(&mut self, cx: &mut Context, transport: &mut Transport, is_stalled: bool) {
        if is_stalled == transport.stall.is_stalled() {
            return;
        }
        transport.stall.set(cx, is_stalled);
        // The socket may be blocked again by the time that these timers expire.
        for name in self.suspicions.take_blocked() {
            cx.timers.set(Key::Suspicion(name), cx.now);
        }
    }
}

/// When the grace period ends unless this node stalls again.
fn grace_end(cx: &Context, members: &Members, grace: &Grace, stalled_at: Time) -> Option<Time> {
    let hearing = cx.config.suspicion.hearing;
    if members.has_fast_detection() {
        return Some(stalled_at + listen_time(&cx.config).max(hearing.unwrap_or_default()));
    }
    // Without fast detection, the suspicion waits only for the response to one ping. A ping at the very end of
    // the stall does not count, because the receive buffer may still have been full.
    let pinged_at = grace.last_ping.filter(|at| *at > stalled_at).unwrap_or(cx.now);
    Some((stalled_at + hearing?).max(pinged_at + cx.config.gossip.interval))
}

fn is_grace_used_up(cx: &Context, transport: &Transport, grace: &Grace) -> bool {
    // Datagrams are read in order, so an ack for a later ping shows that no response is waiting. So does silence.
    let is_silent = received(cx) == grace.received;
    let has_caught_up = transport.stall.has_ack_after(grace.seqs[0]) || is_silent || grace.is_upheld;
    cx.now >= grace.limit(&cx.config) && grace.pings >= if has_caught_up { PINGS_MIN } else { PINGS_MAX }
}
