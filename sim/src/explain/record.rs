//! Records what is needed to explain one member's state.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::net::SocketAddr;

use tidings_core::{
    Cause, Decision, Incarnation, Input, Member, Output, ProbeResult, State, StreamAction, StreamEvent,
    StreamId, Time,
};

use crate::decode::{Decoded, Decoder};
use crate::net::{HostId, LostTo};
use crate::rider::Rider;
use crate::util::hash::FastHasher;
use crate::watch::Observation;
use crate::world::World;

/// Everything that any host did or learned about one member.
#[derive(Debug, Default)]
pub(super) struct MemberHistory {
    pub(super) about: String,
    pub(super) changes: Vec<Change>,
    pub(super) probes: Vec<Probe>,
    pub(super) packets: Vec<Packet>,
    pub(super) tries: Vec<StreamTry>,
    /// Suspicions that timed out: time, host and confirmations.
    pub(super) overs: Vec<(Time, HostId, u32)>,
    /// The most recent host to use each name.
    names: BTreeMap<String, HostId>,
    decoder: Decoder,
    /// Indices of the packets in flight, keyed by sender, receiver and payload hash.
    underway: HashMap<(HostId, Option<HostId>, u64), VecDeque<usize>>,
    /// The recorded packet that a host is handling.
    in_hand: Option<usize>,
}

/// A change in a host's knowledge of the member, or a confirmation of a suspicion.
#[derive(Debug)]
pub(super) struct Change {
    pub(super) at: Time,
    pub(super) host: HostId,
    pub(super) what: ChangeKind,
    pub(super) cause: Origin,
}

#[derive(Debug)]
pub(super) enum ChangeKind {
    /// The host's process started with this state of the member in its view.
    Started {
        held: Option<State>,
    },
    Stopped,
    State {
        before: Option<State>,
        after: State,
        incarnation: Incarnation,
        from: String,
    },
    /// Another host confirmed the suspicion.
    Suspicion {
        from: String,
    },
    /// The member refuted an accusation.
    Refuted {
        from: String,
        accusation: State,
        incarnation: Incarnation,
    },
}

/// What led to a change.
#[derive(Debug)]
pub(super) enum Origin {
    /// The host's own timer or startup.
    Own,
    Command,
    /// A packet: the sending host, and the index in [`MemberHistory::packets`] if the packet was recorded when sent.
    Packet(Option<HostId>, Option<usize>),
    Stream(Option<HostId>),
}

/// A probe of the member.
#[derive(Debug)]
pub(super) struct Probe {
    pub(super) host: HostId,
    pub(super) seq: u32,
    pub(super) started: Time,
    pub(super) late: Option<Time>,
    pub(super) ended: Option<(Time, ProbeResult)>,
    /// What was wrong with the target and with the prober, if anything, when the probe ended.
    pub(super) target_was: Option<&'static str>,
    pub(super) prober_was: Option<&'static str>,
}

/// A datagram that concerns the member.
#[derive(Debug)]
pub(super) struct Packet {
    pub(super) at: Time,
    pub(super) from: HostId,
    pub(super) to: Option<HostId>,
    pub(super) messages: Vec<Decoded>,
    pub(super) fate: PacketFate,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PacketFate {
    Underway,
    Read(Time),
    Lost(LostTo),
}

/// An attempt to open a stream to the member.
#[derive(Debug)]
pub(super) struct StreamTry {
    pub(super) host: HostId,
    pub(super) id: StreamId,
    pub(super) at: Time,
    pub(super) outcome: Option<(Time, String)>,
}

/// Describes what is wrong with a host, or returns `None` if it is healthy.
fn condition<R: Rider>(world: &World<R>, host: HostId) -> Option<&'static str> {
    let machine = &world.hosts()[host];
    if machine.node().is_none() {
        Some("was not running")
    } else if machine.frozen > 0 {
        Some("was frozen")
    } else if machine.blocked > 0 {
        Some("could neither send nor receive (blocked I/O)")
    } else if machine.is_hampered() {
        Some("was slow")
    } else {
        None
    }
}

impl MemberHistory {
    pub(super) fn new(about: &str) -> Self {
        MemberHistory { about: about.to_owned(), ..MemberHistory::default() }
    }

    /// The most recent host to use `name`.
    pub(super) fn host(&self, name: &str) -> Result<HostId, String> {
        self.names.get(name).copied().ok_or_else(|| {
            let known: Vec<_> = self.names.keys().map(String::as_str).take(10).collect();
            let more = if self.names.len() > known.len() { ", ..." } else { "" };
            format!("unknown member `{name}`; valid members: {}{more}", known.join(", "))
        })
    }

    pub(super) fn name(&self, host: HostId) -> &str {
        let name = self.names.iter().find(|(_, known)| **known == host);
        name.map_or("an unknown host", |(name, _)| name)
    }

    pub(super) fn see<R: Rider>(&mut self, world: &World<R>, host: HostId, observed: &Observation<'_>) {
        let now = world.now();
        match observed {
            Observation::Started => {
                let machine = &world.hosts()[host];
                self.names.insert(machine.name().to_owned(), host);
                let held = machine.node().and_then(|node| node.view().get(&self.about).map(Member::state));
                self.change(now, host, ChangeKind::Started { held }, Origin::Own);
            }
            Observation::Stopped => self.change(now, host, ChangeKind::Stopped, Origin::Own),
            Observation::Input(input) => {
                self.in_hand = None;
                match input {
                    Input::Datagram { from, payload } => self.arrive(world, host, *from, payload),
                    Input::Stream { id, event } => self.on_stream(now, host, *id, event),
                    _ => {}
                }
            }
            Observation::Output(Output::Trace(trace)) => {
                self.decide(world, host, &trace.decision, &trace.cause)
            }
            Observation::Output(Output::Datagram { to, payload }) => self.send(world, host, *to, payload),
            Observation::Output(Output::Stream { id, action: StreamAction::Connect { to } }) => {
                let target = world.net().addresses.get(to);
                if target.is_some_and(|target| world.hosts()[*target].name() == self.about) {
                    self.tries.push(StreamTry { host, id: *id, at: now, outcome: None });
                }
            }
            Observation::Lost { to, payload, why } => {
                if let Some(packet) = self.take(host, *to, payload) {
                    self.packets[packet].fate = PacketFate::Lost(*why);
                }
            }
            _ => {}
        }
    }

    fn change(&mut self, at: Time, host: HostId, what: ChangeKind, cause: Origin) {
        self.changes.push(Change { at, host, what, cause });
    }

    fn send<R: Rider>(&mut self, world: &World<R>, from: HostId, to: SocketAddr, payload: &[u8]) {
        let messages = self.decoder.decode(world.hosts()[from].config(), payload);
        let to = world.net().addresses.get(&to).copied();
        let from_it = world.hosts()[from].name() == self.about;
        let concerns = |message: &Decoded| match message {
            Decoded::Ack { seq } => from_it || self.is_probe(to, *seq),
            Decoded::Nack { seq } => self.is_probe(to, *seq),
            other => other.about() == Some(&self.about),
        };
        if messages.iter().any(concerns) {
            self.underway
                .entry((from, to, FastHasher::of(payload)))
                .or_default()
                .push_back(self.packets.len());
            self.packets.push(Packet { at: world.now(), from, to, messages, fate: PacketFate::Underway });
        }
    }

    /// Whether `host` recently probed the member with this sequence number.
    fn is_probe(&self, host: Option<HostId>, seq: u32) -> bool {
        let recent = self.probes.iter().rev().take(4 * self.names.len());
        recent.into_iter().any(|probe| Some(probe.host) == host && probe.seq == seq)
    }

    fn take(&mut self, from: HostId, to: Option<HostId>, payload: &[u8]) -> Option<usize> {
        self.underway.get_mut(&(from, to, FastHasher::of(payload)))?.pop_front()
    }

    fn arrive<R: Rider>(&mut self, world: &World<R>, host: HostId, from: SocketAddr, payload: &[u8]) {
        let Some(&from) = world.net().addresses.get(&from) else { return };
        self.in_hand = self.take(from, Some(host), payload);
        if let Some(packet) = self.in_hand {
            self.packets[packet].fate = PacketFate::Read(world.now());
        }
    }

    fn on_stream(&mut self, now: Time, host: HostId, id: StreamId, event: &StreamEvent<'_>) {
        let open = self.tries.iter_mut().rev().find(|attempt| attempt.host == host && attempt.id == id);
        if let Some(attempt) = open {
            let text = match event {
                StreamEvent::Connected => "connected".to_owned(),
                StreamEvent::Failed(why) => format!("failed: {why}"),
                StreamEvent::Closed => "closed".to_owned(),
                _ => "got a response".to_owned(),
            };
            attempt.outcome = Some((now, text));
        }
    }

    fn decide<R: Rider>(&mut self, world: &World<R>, host: HostId, decision: &Decision, cause: &Cause) {
        let now = world.now();
        let of_it = |name: &str| name == self.about;
        match decision {
            Decision::ProbeStarted { target, seq } if of_it(target) => {
                let (started, seq) = (now, *seq);
                let (late, ended, target_was, prober_was) = (None, None, None, None);
                self.probes.push(Probe { host, seq, started, late, ended, target_was, prober_was });
            }
            Decision::ProbeLate { target, seq } if of_it(target) => {
                if let Some(probe) = self.probe(host, *seq) {
                    probe.late = Some(now);
                }
            }
            Decision::ProbeEnded { target, seq, result } if of_it(target) => {
                let target = self.names.get(&self.about).copied();
                if let Some(probe) = self.probe(host, *seq) {
                    probe.ended = Some((now, *result));
                    probe.target_was = target.and_then(|target| condition(world, target));
                    probe.prober_was = condition(world, host);
                }
            }
            Decision::State { member, before, after, incarnation, from } if of_it(member) => {
                let (before, after, incarnation, from) = (*before, *after, *incarnation, from.to_string());
                let cause = self.why(world, cause);
                self.change(now, host, ChangeKind::State { before, after, incarnation, from }, cause);
            }
            Decision::Suspicion { member, from, confirmations, .. }
                if of_it(member) && *confirmations > 0 =>
            {
                let cause = self.why(world, cause);
                self.change(now, host, ChangeKind::Suspicion { from: from.to_string() }, cause);
            }
            Decision::SuspicionOver { member, confirmations } if of_it(member) => {
                self.overs.push((now, host, *confirmations));
            }
            Decision::Refuted { from, accusation, incarnation, .. } if of_it(world.hosts()[host].name()) => {
                let (accusation, incarnation, from) = (*accusation, *incarnation, from.to_string());
                let cause = self.why(world, cause);
                self.change(now, host, ChangeKind::Refuted { from, accusation, incarnation }, cause);
            }
            _ => {}
        }
    }

    fn probe(&mut self, host: HostId, seq: u32) -> Option<&mut Probe> {
        self.probes.iter_mut().rev().find(|probe| probe.host == host && probe.seq == seq)
    }

    fn why<R: Rider>(&self, world: &World<R>, cause: &Cause) -> Origin {
        let net = world.net();
        match cause {
            Cause::Command => Origin::Command,
            Cause::Packet(from) => Origin::Packet(net.addresses.get(from).copied(), self.in_hand),
            Cause::Stream(with) => Origin::Stream(world.host_at(*with)),
            _ => Origin::Own,
        }
    }
}
