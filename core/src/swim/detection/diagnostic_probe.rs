//! Diagnostic probe: pings some members with small datagrams, full datagrams and TCP, to test their reachability
//! (`core/docs/serf.md#evidence`).
//!
//! It works with Serf members: a full datagram is a ping padded with an unsolicited ack, which they ignore.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use crate::context::Context;
use crate::context::timers::Key;
use crate::context::trouble_log::ProbeOutcome;
use crate::interface::event::QueryId;
use crate::interface::evidence::{HostNetwork, StreamTrial};
use crate::interface::output::Output;
use crate::interface::time::Time;
use crate::members::member::{Identity, Member, Status};
use crate::members::table::Members;
use crate::swim::Swim;
use crate::swim::detection::probe::suspect_info;
use crate::transport::Transport;
use crate::wire::limits::{COMPOUND_PART_OVERHEAD, CRC_OVERHEAD};
use crate::wire::member::{CRC_SINCE, STREAM_PING_SINCE};
use crate::wire::message::{Ack, Ping, Source, Suspect};

/// Limit of targets. Up to this cluster size every member probes all others.
const TARGETS_MAX: usize = 12;
/// Limits of targets from the trouble log, and of failed targets.
const TROUBLED_MAX: usize = 4;
const FAILED_MAX: usize = 2;
/// Departed members that are searched for failed ones.
const DEPARTED_MAX: usize = 64;
/// Small and full datagrams sent to each.
pub(crate) const ROUNDS: u8 = 3;
/// Limit of queries that wait for the outcome.
pub(crate) const WAITING_MAX: usize = 16;
/// An unused sequence number: they start at 1.
const NO_PING: u32 = 0;
/// Bytes of an ack beside its payload.
const ACK_OVERHEAD: usize = 24;

/// A running diagnostic probe.
#[derive(Clone, Debug)]
pub(crate) struct DiagnosticProbe {
    pub(crate) targets: Vec<Target>,
    pings: Vec<Sent>,
    /// Rounds that were sent.
    round: u8,
    /// The time of day, and when the driver reported it.
    clock: Option<(Duration, Time)>,
    /// What the driver has reported about the host.
    pub(crate) network: HostNetwork,
    /// Queries that wait for the outcome.
    pub(crate) waiting: Vec<QueryId>,
}

/// The results for one member.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) identity: Arc<Identity>,
    /// Answers to small and to full datagrams.
    pub(crate) small: u8,
    pub(crate) full: u8,
    pub(crate) stream: StreamTrial,
    /// Sequence number of the pending TCP ping.
    on_stream: Option<u32>,
    pub(crate) slowest: Duration,
    /// It has pinged this node since.
    pub(crate) has_pinged: bool,
}

/// A ping under way.
#[derive(Clone, Copy, Debug)]
struct Sent {
    seq: u32,
    target: usize,
    is_full: bool,
    at: Time,
}

impl DiagnosticProbe {
    /// The time of day, zero if it is not known.
    pub(crate) fn time_of_day(&self, now: Time) -> Duration {
        self.clock.map_or(Duration::ZERO, |(clock, read_at)| clock.saturating_add(now.since(read_at)))
    }

    /// Whether there is nothing left to wait for.
    fn is_settled(&self) -> bool {
        self.round == ROUNDS
            && self.pings.is_empty()
            && self.targets.iter().all(|target| target.on_stream.is_none())
    }
}

impl Swim {
    /// Starts a diagnostic probe unless one is running. Returns whether the query will get the outcome.
    pub(crate) fn start_diagnostic_probe(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        query: QueryId,
    ) -> bool {
        if let Some(probe) = &mut self.diagnostic_probe {
            let has_room = probe.waiting.len() < WAITING_MAX;
            if has_room {
                probe.waiting.push(query);
            }
            return has_room;
        }
        let target = |identity| Target {
            identity,
            small: 0,
            full: 0,
            stream: StreamTrial::None,
            on_stream: None,
            slowest: Duration::ZERO,
            has_pinged: false,
        };
        let targets = to_try(cx, members).into_iter().map(target).collect();
        let waiting = [query].into();
        let network = HostNetwork::default();
        let probe = DiagnosticProbe { targets, pings: Vec::new(), round: 0, clock: None, network, waiting };
        self.diagnostic_probe = Some(Box::new(probe));
        cx.outputs.push_back(Output::ReadClock);
        self.on_diagnostic_probe_due(cx, members, transport);
        true
    }

    /// Sends the next round, or returns the outcome after the last one.
    pub(crate) fn on_diagnostic_probe_due(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
    ) -> Option<Box<DiagnosticProbe>> {
        let mut probe = self.diagnostic_probe.take()?;
        if probe.round == ROUNDS {
            return Some(probe);
        }
        let (timeout, gap) = (cx.config.probe.timeout, cx.config.probe.timeout / 4);
        for (index, target) in probe.targets.iter_mut().enumerate() {
            for is_full in [false, true] {
                let seq = self.probing.seq();
                ping_target(cx, members, transport, &target.identity, seq, is_full);
                probe.pings.push(Sent { seq, target: index, is_full, at: cx.now });
            }
            if probe.round == 0 && target.identity.versions.protocol_max >= STREAM_PING_SINCE {
                let seq = self.probing.seq();
                let until = cx.now + gap * (u32::from(ROUNDS) - 1) + timeout;
                target.on_stream = transport.dial_ping(cx, &target.identity, seq, until).map(|_| seq);
                if target.on_stream.is_some() {
                    target.stream = StreamTrial::Silent;
                }
            }
        }
        probe.round += 1;
        let next = if probe.round < ROUNDS { gap } else { timeout };
        cx.timers.set(Key::DiagnosticProbe, cx.now + next);
        self.diagnostic_probe = Some(probe);
        None
    }

    /// Handles an otherwise unexpected ack; returns whether it belongs to the diagnostic probe.
    pub(crate) fn on_diagnostic_ack(&mut self, cx: &mut Context, seq: u32) -> bool {
        let Some(probe) = &mut self.diagnostic_probe else { return false };
        let Some(index) = probe.pings.iter().position(|sent| sent.seq == seq) else { return false };
        let sent = probe.pings.swap_remove(index);
        let target = &mut probe.targets[sent.target];
        let took = cx.now.since(sent.at);
        target.slowest = target.slowest.max(took);
        if sent.is_full {
            target.full += 1;
        } else {
            target.small += 1;
            if took < cx.config.probe.timeout {
                cx.trouble_log.probed(cx.now, &target.identity.name, ProbeOutcome::InTime);
            }
        }
        self.end_diagnostic_probe_early(cx);
        true
    }

    /// The stream of a ping has connected, was answered, or has failed.
    pub(crate) fn on_stream_trial(&mut self, cx: &mut Context, seq: u32, outcome: StreamTrial) {
        let Some(probe) = &mut self.diagnostic_probe else { return };
        let Some(target) = probe.targets.iter_mut().find(|it| it.on_stream == Some(seq)) else { return };
        // A failure after connecting counts as unanswered.
        if !(target.stream == StreamTrial::Unanswered && outcome == StreamTrial::Silent) {
            target.stream = outcome;
        }
        if outcome != StreamTrial::Unanswered {
            target.on_stream = None;
        }
        self.end_diagnostic_probe_early(cx);
    }

    /// Number of queries that wait for the diagnostic probe.
    pub(crate) fn diagnostic_waiters(&self) -> usize {
        self.diagnostic_probe.as_ref().map_or(0, |probe| probe.waiting.len())
    }

    fn end_diagnostic_probe_early(&self, cx: &mut Context) {
        if self.diagnostic_probe.as_ref().is_some_and(|probe| probe.is_settled()) {
            cx.timers.set(Key::DiagnosticProbe, cx.now);
        }
    }

    /// Records a ping from another member.
    pub(crate) fn record_ping(&mut self, cx: &mut Context, from: &str) {
        cx.trouble_log.on_ping(from);
        if let Some(probe) = &mut self.diagnostic_probe
            && let Some(target) = probe.targets.iter_mut().find(|target| *target.identity.name == *from)
        {
            target.has_pinged = true;
        }
    }

    /// The driver reports the time of day.
    pub(crate) fn on_clock(&mut self, cx: &Context, time: Duration) {
        if let Some(probe) = &mut self.diagnostic_probe {
            probe.clock = Some((time, cx.now));
        }
    }
}

fn has(chosen: &[Arc<Identity>], name: &str) -> bool {
    chosen.iter().any(|known| *known.name == *name)
}

/// Whether a member from the trouble log should be reachable.
fn is_tried(member: &Member) -> bool {
    matches!(member.status, Status::Alive | Status::Leaving | Status::Failed)
}

/// Selects targets: some from the trouble log, some failed ones, the rest at random.
fn to_try(cx: &mut Context, members: &Members) -> Vec<Arc<Identity>> {
    let me = &members.local.name;
    let identity = |member: &Member| member.identity.clone();
    let troubled = cx.trouble_log.peers().filter_map(|(name, _)| members.known(name));
    let mut chosen: Vec<Arc<Identity>> =
        troubled.filter(|member| is_tried(member)).take(TROUBLED_MAX).map(identity).collect();
    let departed = members.all_departed().take(DEPARTED_MAX).filter_map(|(name, _)| members.get(name));
    let failed = departed.filter(|member| member.status == Status::Failed);
    let failed: Vec<_> = failed.map(identity).filter(|it| !has(&chosen, &it.name)).collect();
    let least = failed.len().min(FAILED_MAX);
    let count = TARGETS_MAX - least - chosen.len();
    let others =
        members.random(&mut cx.rng, count, |member| *member.name() != **me && !has(&chosen, member.name()));
    chosen.extend(others.iter().map(identity));
    chosen.extend(failed.into_iter().take(TARGETS_MAX - chosen.len()));
    chosen
}

/// Pings a member with nothing else in the packet, or with as much as a packet holds.
fn ping_target(
    cx: &mut Context,
    members: &Members,
    transport: &mut Transport,
    target: &Identity,
    seq: u32,
    is_full: bool,
) {
    let (me, node) = (members.local.name.clone(), &*target.name);
    let ping = Ping { node, seq, source: Source::new(members.local.addr, &me) };
    let room = transport.room(cx, CRC_OVERHEAD);
    let doubted = suspect_info(cx, members, node);
    let parts = transport.packets.begin();
    parts.push_with(|out| ping.encode(out));
    if let Some((incarnation, _)) = doubted {
        parts.push_with(|out| Suspect { node, from: &me, incarnation }.encode(out));
    }
    if is_full {
        // Random, since packets are compressed where that saves bytes.
        let taken = parts.encoded_len() + 2 * COMPOUND_PART_OVERHEAD + ACK_OVERHEAD;
        let mut payload = alloc::vec![0; room.saturating_sub(taken)];
        cx.rng.fill(&mut payload);
        parts.push_with(|out| Ack { seq: NO_PING, payload: &payload }.encode(out));
    }
    transport.packets.finish(cx, target.addr, target.versions.protocol_max >= CRC_SINCE);
}
