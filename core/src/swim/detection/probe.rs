//! Failure detection: ping, indirect ping, stream fallback (`core/docs/gossip.md#probing`; the SWIM
//! paper's probe period, Lifeguard's awareness and nacks).
//!
//! A helper sends its nack sooner if the rest of the probe interval is shorter than the probe timeout. It still
//! forwards an ack that arrives after the nack.

use alloc::vec::Vec;
use core::net::SocketAddr;

use smallvec::SmallVec;

use crate::cluster::Cluster;
use crate::context::Context;
use crate::context::timers::{Key, Tick};
use crate::context::trouble_log::ProbeOutcome;
use crate::interface::error::Refusal;
use crate::interface::evidence::StreamTrial;
use crate::interface::trace::{Decision, ProbeResult};
use crate::members::claim::Accusation;
use crate::members::member::{Incarnation, Member, State};
use crate::members::table::{Members, Name};
use crate::swim::Swim;
use crate::swim::claims::own_failures::notice_for_sender;
use crate::swim::detection::firewall::trusts_closed_ports;
use crate::swim::detection::probe_state::{FORWARDS_MAX, ForwardedPing, Probe, RoundTrip};
use crate::swim::detection::restart::is_restarting;
use crate::swim::detection::tcp_only::doubt_udp;
use crate::swim::joining::reconnect::rejoin_if_unknown;
use crate::transport::Transport;
use crate::wire::member::{CRC_SINCE, NACK_SINCE, STREAM_PING_SINCE};
use crate::wire::message::{Ack, Flag, IndirectPing, Nack, Ping, Source, Suspect};

/// At which incarnation a member is suspect, and whether it understands checksums.
type SuspectInfo = (Incarnation, bool);

fn doubt(cx: &Context, member: &Member) -> Option<SuspectInfo> {
    let applies = member.state == State::Suspect && cx.config.suspicion.buddy;
    applies.then(|| (member.incarnation, member.identity.versions.protocol_max >= CRC_SINCE))
}

impl Swim {
    /// Starts the next probe, unless one is running.
    pub(crate) fn on_probe_tick(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        let is_fast = cluster.members.has_fast_detection() && cluster.members.others_alive();
        let mut next = cx.now + cx.config.probe.interval / if is_fast { 2 } else { 1 };
        if bug!(cx, ProbesAtRandom) {
            (self.probing.current, self.walk) = Default::default();
        }
        if let Some(probe) = &self.probing.current {
            // memberlist's ticker fires again as soon as an overlong probe ends.
            next = probe.deadline.max(cx.now);
            cx.timers.set_tick(Tick::Probe, next);
            return;
        }
        cx.timers.set_tick(Tick::Probe, next);
        if cluster.members.local.is_leaving() {
            return;
        }
        if let Some(suspect) = self.next_to_confirm(cx, &cluster.members) {
            self.probe(cx, cluster, &suspect, true);
            return self.try_port_if_closed(cx);
        }
        self.probing.probed_neighbour = is_fast && !self.probing.probed_neighbour;
        if self.probing.probed_neighbour
            && let Some(neighbour) = cluster.members.ring_neighbour()
        {
            self.probe(cx, cluster, &neighbour, true);
            self.test_ports(cx, &cluster.members, &mut cluster.transport, &neighbour.identity);
        } else if let Some(target) =
            self.walk.next(&cluster.members, &mut cx.rng, &cluster.members.local.name)
        {
            self.probe(cx, cluster, &target, false);
            self.test_random_port(cx, &cluster.members, &mut cluster.transport, &target.identity);
        }
    }

    fn probe(&mut self, cx: &mut Context, cluster: &mut Cluster, target: &Member, is_extra: bool) {
        let interval = self.awareness.scale(cx.config.probe.interval);
        let late = if cx.config.awareness.scale_timeout {
            self.awareness.scale(cx.config.probe.timeout)
        } else {
            cx.config.probe.timeout
        };
        let seq = self.probing.seq();
        let deadline = cx.now + interval;
        cx.metrics.probes += 1;
        cx.timers.set_tick(Tick::ProbeLate, (cx.now + late).min(deadline));
        cx.timers.set_tick(Tick::ProbeEnd, deadline);
        self.probing.current = Some(Probe {
            target: target.identity.clone(),
            incarnation: target.incarnation,
            seq,
            sent: cx.now,
            deadline,
            late: false,
            nacks_expected: 0,
            silent: Vec::new(),
            stream: None,
            acked_by_stream: false,
            is_refused: false,
            is_extra,
        });
        if is_extra {
            cx.trace(|| Decision::ExtraProbe { target: target.identity.name.clone() });
        }
        cx.trace(|| Decision::ProbeStarted { target: target.identity.name.clone(), seq });
        ping(cx, cluster, target.identity.addr, &target.identity.name, seq, doubt(cx, target));
    }

    /// Sends a suspect the suspicion again. If it has refuted while this node was stalled, it repeats the refutation.
    pub(super) fn request_missed_refutation(&mut self, cx: &mut Context, cluster: &mut Cluster, name: &str) {
        let Some(member) = cluster.members.known(name) else { return };
        if let (addr, Some(doubted)) = (member.addr(), doubt(cx, member)) {
            let seq = self.probing.seq();
            ping(cx, cluster, addr, name, seq, Some(doubted));
        }
    }

    /// Pings a random alive member, whose ack will show that this node has caught up with its datagrams.
    pub(super) fn ping_any_member(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        let me = cluster.members.local.name.clone();
        for member in
            cluster.members.random(&mut cx.rng, 1, |it| it.state == State::Alive && *it.name() != *me)
        {
            let seq = self.probing.seq();
            ping(cx, cluster, member.addr(), member.name(), seq, None);
        }
    }

    /// The ack is late: starts indirect probes and a TCP ping.
    pub(crate) fn on_probe_late(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        // The socket may have been stalled until the probe was over, as in `on_probe_end`.
        let Some(mut probe) = self.probing.current.take() else { return };
        probe.late = true;
        cluster.transport.probe_history.timely_acks = 0;
        let (late, seq) = (probe.target.name.clone(), probe.seq);
        cx.trace(|| Decision::ProbeLate { target: late, seq });
        let me = cluster.members.local.name.clone();
        let target = probe.target.clone();
        let helpers = cluster.members.random(&mut cx.rng, cx.config.probe.indirect_checks, |member| {
            member.state == State::Alive && *member.name() != *me && *member.name() != *target.name
        });
        for helper in helpers {
            let nack = cx.config.probe.nacks && helper.identity.versions.protocol_max >= NACK_SINCE;
            if nack {
                probe.nacks_expected += 1;
                probe.silent.push((helper.identity.addr, helper.identity.name.clone()));
            }
            let request = IndirectPing {
                node: &target.name,
                target: target.addr.ip(),
                port: target.addr.port(),
                seq: probe.seq,
                nack,
                source: Source::new(cluster.members.local.addr, &me),
            };
            cluster.send(cx, helper.identity.addr, helper.name(), |out| request.encode(out));
        }
        if cx.config.probe.stream_fallback && target.versions.protocol_max >= STREAM_PING_SINCE {
            probe.stream = cluster.transport.dial_ping(cx, &target, probe.seq, probe.deadline);
        }
        self.probing.current = Some(probe);
    }

    /// The connection for a ping was refused. The probe waits only a moment longer, for an ack through a helper.
    pub(crate) fn on_ping_refused(&mut self, cx: &mut Context, members: &Members, seq: u32) {
        let is_evidence = trusts_closed_ports(cx, members);
        if let Some(probe) = self.probing.current.as_mut().filter(|probe| probe.seq == seq)
            && is_evidence
            && !is_restarting(cx, &probe.target.name)
            && !self.firewalls.contains(&probe.target.name)
        {
            probe.is_refused = true;
            probe.deadline = probe.deadline.min(cx.now + cx.config.probe.timeout / 5);
            cx.timers.set_tick(Tick::ProbeEnd, probe.deadline);
            cx.timers.set_tick(Tick::Probe, probe.deadline);
            cx.trace(|| Decision::ProbeRefused { target: probe.target.name.clone(), seq });
        }
    }

    /// The probe has timed out without an ack by UDP.
    pub(crate) fn on_probe_end(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        let Some(probe) = self.probing.current.take() else { return };
        if probe.acked_by_stream {
            cx.metrics.probes_by_stream += 1;
            cluster.transport.probe_history.tcp_acks =
                cluster.transport.probe_history.tcp_acks.saturating_add(1);
            doubt_udp(cx, &mut cluster.transport, Some(probe.target.name.clone()));
            cx.trouble_log.probed(cx.now, &probe.target.name, ProbeOutcome::ByStream);
            self.awareness.on_success(cx);
            return self.probe_ended(cx, &mut cluster.transport, probe, ProbeResult::AckedByStream);
        }
        cx.metrics.probes_failed += 1;
        cx.trouble_log.probed(cx.now, &probe.target.name, ProbeOutcome::Never);
        let (target, incarnation) = (probe.target.clone(), probe.incarnation);
        let (expected, silent) = (probe.nacks_expected, &probe.silent);
        let nacks = expected - silent.len() as u8;
        let missed = silent.iter().map(|(_, helper)| helper).chain((expected == 0).then_some(&target.name));
        let missed: SmallVec<[Name; 3]> =
            missed.filter(|name| !self.is_suspected_by_others(&cluster.members, name)).cloned().collect();
        // A refusal is an answer, and it came before the nacks were due.
        if !probe.is_refused {
            self.awareness.on_missed(cx, missed.into_iter().map(Some));
        }
        // If every helper is silent too, this node's own UDP may be blocked. Its next targets may not accept TCP either.
        if expected > 1 && nacks == 0 && !probe.is_refused {
            self.on_helpers_silent(cx, cluster, target.addr);
        }
        let flag = probe.is_refused.then_some(Flag::Closed);
        self.probe_ended(cx, &mut cluster.transport, probe, ProbeResult::Failed { nacks, expected });
        let me = cluster.members.local.name.clone();
        self.apply_suspect(cx, cluster, &Accusation { node: &target.name, from: &me, incarnation, flag });
    }

    fn probe_ended(&self, cx: &mut Context, transport: &mut Transport, probe: Probe, result: ProbeResult) {
        cx.timers.clear_tick(Tick::ProbeLate);
        cx.timers.clear_tick(Tick::ProbeEnd);
        if !self.probing.suspects.is_empty() {
            cx.timers.set_tick(Tick::Probe, cx.now);
        }
        if let Some(stream) = probe.stream {
            transport.drop_stream(cx, stream);
        }
        // Only the round robin is a fair sample of the members.
        if !probe.is_extra {
            let is_answered = !matches!(result, ProbeResult::Failed { .. });
            transport.probe_history.record(cx.now, cx.config.probe.interval, is_answered);
        }
        cx.trace(|| Decision::ProbeEnded { target: probe.target.name.clone(), seq: probe.seq, result });
    }

    /// An ack arrived over TCP, for the running probe, a verification or a diagnostic probe.
    pub(crate) fn on_stream_ack(&mut self, cx: &mut Context, cluster: &mut Cluster, seq: u32) {
        cluster.transport.stall.on_ack(seq);
        if self.on_verification_ack(cx, cluster, seq) {
            return;
        }
        match self.probing.current.as_mut().filter(|probe| probe.seq == seq) {
            Some(probe) => {
                probe.acked_by_stream = true;
                // Missed messages have stretched this probe, and lookups cannot wait until it ends.
                if self.awareness.score() > 0 {
                    let peer = probe.target.name.clone();
                    doubt_udp(cx, &mut cluster.transport, Some(peer));
                }
            }
            None => self.on_stream_trial(cx, seq, StreamTrial::Answered),
        }
    }

    /// Answers a ping addressed to this node. The ack carries `payload`.
    pub(crate) fn on_ping(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        from: SocketAddr,
        ping: &Ping<'_>,
        payload: &[u8],
    ) {
        if !ping.node.is_empty() && *ping.node != *cluster.members.local.name {
            return cx.refuse(from, cluster.members.not_this_node(ping.node));
        }
        if self.own_claim_received {
            // The sender is testing whether another node has this name.
            return;
        }
        self.record_ping(cx, ping.source.node);
        self.on_sign_of_life(cx, cluster, ping.source.node);
        let to = ping.source.socket().unwrap_or(from);
        let ack = Ack { seq: ping.seq, payload };
        match notice_for_sender(cx, &cluster.members, ping.source.node) {
            None => cluster.send(cx, to, ping.source.node, |out| ack.encode(out)),
            Some((dead, crc)) => {
                let parts = cluster.transport.packets.begin();
                parts.push_with(|out| ack.encode(out));
                parts.push_with(|out| dead.encode(out));
                cluster.transport.packets.finish(cx, to, crc);
            }
        }
        if !ping.node.is_empty() {
            rejoin_if_unknown(cx, &cluster.members, &mut cluster.transport, ping.source.node, to);
        }
    }

    /// Pings a member for another one that cannot reach it.
    pub(crate) fn on_indirect_ping(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        from: SocketAddr,
        request: &IndirectPing<'_>,
    ) {
        if self.probing.forwards.len() >= FORWARDS_MAX || rare!(cx, HelpRefused) {
            return cx.refuse(from, Refusal::Full("the table of indirect pings"));
        }
        let to = request.source.socket().unwrap_or(from);
        // A member that was away may keep probing members that are gone, and hear only from its helpers.
        if cx.config.registry.enabled
            && let Some((dead, crc)) = notice_for_sender(cx, &cluster.members, request.source.node)
        {
            cluster.transport.packets.begin().push_with(|out| dead.encode(out));
            cluster.transport.packets.finish(cx, to, crc);
        }
        let port = if request.port == 0 { cx.config.default_port() } else { request.port };
        let seq = self.probing.seq();
        let until = cx.now + cx.config.probe.timeout;
        self.probing.forwards.insert(seq, ForwardedPing { to, seq: request.seq, nack: request.nack, until });
        cx.timers.set(Key::Forward(seq), cx.now + cx.config.probe.nack_after());
        let doubted = suspect_info(cx, &cluster.members, request.node);
        ping(cx, cluster, SocketAddr::new(request.target, port), request.node, seq, doubted);
    }

    /// A ping sent for another member has timed out.
    pub(crate) fn on_forward_over(&mut self, cx: &mut Context, cluster: &mut Cluster, seq: u32) {
        let forward = self.probing.forwards.get_mut(&seq);
        debug_assert!(forward.is_some(), "the deadline of a forwarded ping is cancelled with its ack");
        let Some(forward) = forward else { return };
        let ForwardedPing { to, seq: their_seq, nack, until } = *forward;
        if until > cx.now {
            forward.nack = false;
            cx.timers.set(Key::Forward(seq), until);
        } else {
            self.probing.forwards.remove(&seq);
        }
        if nack {
            cluster.send(cx, to, "", |out| Nack { seq: their_seq }.encode(out));
        }
    }

    /// Handles an ack for the running probe or a forwarded ping. Returns the round trip if it was measured.
    pub(crate) fn on_ack(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        from: SocketAddr,
        seq: u32,
    ) -> Option<RoundTrip> {
        cluster.transport.stall.on_ack(seq);
        if let Some(probe) = self.probing.current.take_if(|probe| probe.seq == seq) {
            self.awareness.on_success(cx);
            if !probe.late {
                cluster.transport.probe_history.on_timely_ack();
            }
            if probe.is_refused {
                self.firewalls.insert(&probe.target.name);
            }
            let answered = match probe.late {
                false => ProbeOutcome::InTime,
                true if from == probe.target.addr => ProbeOutcome::Late,
                true => ProbeOutcome::ByHelper,
            };
            cx.trouble_log.probed(cx.now, &probe.target.name, answered);
            // Coordinates need samples of all members alike.
            let trip = (!probe.late && !probe.is_extra)
                .then(|| RoundTrip { name: probe.target.name.clone(), time: cx.now.since(probe.sent) });
            self.probe_ended(cx, &mut cluster.transport, probe, ProbeResult::Acked);
            return trip;
        }
        let Some(forward) = self.probing.forwards.remove(&seq) else {
            if !self.on_diagnostic_ack(cx, seq)
                && !self.on_verification_ack(cx, cluster, seq)
                && !self.firewalls.on_ack(cx.now, seq)
            {
                self.on_holder_ack(cx, &cluster.members, seq);
            }
            return None;
        };
        cx.timers.cancel(&Key::Forward(seq));
        let ack = Ack { seq: forward.seq, payload: &[] };
        cluster.send(cx, forward.to, "", |out| ack.encode(out));
        None
    }

    /// A helper reports that it did not reach the target either.
    pub(crate) fn on_nack(&mut self, from: SocketAddr, seq: u32) {
        if let Some(probe) = self.probing.current.as_mut().filter(|probe| probe.seq == seq) {
            let helper = probe.silent.iter().position(|(addr, _)| *addr == from);
            // It may send from another address than it is known at.
            let helper = helper.or(probe.silent.len().checked_sub(1));
            helper.map(|helper| probe.silent.swap_remove(helper));
        }
    }
}

/// Sends a ping, for this node or another. A suspect gets the suspicion in the same packet, so that it can refute
/// at once (Lifeguard's buddy system).
fn ping(
    cx: &mut Context,
    cluster: &mut Cluster,
    to: SocketAddr,
    node: &str,
    seq: u32,
    doubted: Option<SuspectInfo>,
) {
    let me = cluster.members.local.name.clone();
    let ping = Ping { node, seq, source: Source::new(cluster.members.local.addr, &me) };
    let Some((incarnation, crc)) = doubted else {
        return cluster.send(cx, to, node, |out| ping.encode(out));
    };
    let suspect = Suspect { node, from: &me, incarnation };
    let parts = cluster.transport.packets.begin();
    parts.push_with(|out| ping.encode(out));
    parts.push_with(|out| suspect.encode(out));
    cluster.transport.packets.finish(cx, to, crc);
}

/// The suspicion to send with a ping to this member, if any.
pub(crate) fn suspect_info(cx: &Context, members: &Members, node: &str) -> Option<SuspectInfo> {
    doubt(cx, members.known(node)?)
}
