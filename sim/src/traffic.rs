//! Carries datagrams and streams through the network.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::{StreamAction, StreamId, Time};

use crate::events::schedule::{Schedule, SimEvent};
use crate::events::ties::Cause;
use crate::machine::host::{Host, HostInput, StreamInput};
use crate::net::stream::{Connection, Connections, Part, RETRY_FIRST, RETRY_LONGEST, StreamName};
use crate::net::{
    APPLICATION, Arrival, ConditionId, Contents, Damage, HostId, LostTo, Net, Parcel, Transport,
    is_application,
};
use crate::rider::RiderStream;

/// Lowest source port of a dialed stream.
const PORTS_FROM: u16 = 40_000;
/// Setting this bit in an accepted stream's number makes [`StreamId::is_request`] true.
const ACCEPTED_REQUEST: u64 = 1 << 62;
/// Round trip to a firewall that rejects a connection.
const REJECT_TIME: Duration = Duration::from_micros(500);

/// The network, its open connections, and the datagrams that link faults are holding back.
#[derive(Clone, Debug)]
pub(crate) struct Traffic {
    pub(crate) net: Net,
    connections: Connections,
    /// Held datagrams, keyed by the link fault that holds them.
    held: BTreeMap<ConditionId, Vec<DelayedDatagram>>,
}

/// A datagram that waits for its link to be released.
#[derive(Clone, Debug)]
struct DelayedDatagram {
    from: HostId,
    to: HostId,
    for_rider: bool,
    payload: Bytes,
}

/// A datagram that will not reach its receiver.
#[derive(Debug)]
pub(crate) struct Loss {
    pub(crate) from: HostId,
    /// `None` if no host has the address.
    pub(crate) to: Option<HostId>,
    pub(crate) payload: Bytes,
    pub(crate) why: LostTo,
}

impl Traffic {
    pub(crate) fn new(net: Net) -> Self {
        Traffic { net, connections: Connections::default(), held: BTreeMap::new() }
    }

    /// The connections that have this host at either end.
    pub(crate) fn connections_of(&self, host: HostId) -> Vec<u64> {
        self.connections.of(host)
    }
}

/// Carries what hosts send, by scheduling an event for each arrival.
pub(crate) struct Carrier<'a, R> {
    pub(crate) traffic: &'a mut Traffic,
    pub(crate) hosts: &'a mut [Host<R>],
    pub(crate) schedule: &'a mut Schedule,
}

impl<R> Carrier<'_, R> {
    /// Sends a node's datagram. Returns the datagram if it is lost.
    pub(crate) fn send_datagram(&mut self, from: HostId, to: SocketAddr, payload: Bytes) -> Option<Loss> {
        let host = &mut self.hosts[from];
        if host.blocked > 0 {
            if host.outbox.len() < host.machine.blocked_sends {
                host.outbox.push((to, payload));
                return None;
            }
            let to = self.traffic.net.addresses.get(&to).copied();
            return Some(Loss { from, to, payload, why: LostTo::BlockedSender });
        }
        self.transmit(from, to, payload, false)
    }

    /// Sends a rider's message.
    pub(crate) fn send_message(&mut self, from: HostId, to: SocketAddr, payload: Bytes) -> Option<Loss> {
        if self.hosts[from].blocked > 0 {
            return None;
        }
        self.transmit(from, to, payload, true)
    }

    fn transmit(&mut self, from: HostId, to: SocketAddr, payload: Bytes, for_rider: bool) -> Option<Loss> {
        let net = &mut self.traffic.net;
        net.datagrams += 1;
        net.datagram_bytes += payload.len() as u64;
        let Some(to) = net.route(from, to) else {
            return Some(Loss { from, to: None, payload, why: LostTo::NoAddress });
        };
        if net.is_calm() {
            // Fast path: the datagram arrives once, unchanged.
            let number = self.number(from, for_rider);
            let at = self.schedule.now() + self.traffic.net.base_delay(from, to, number);
            let event = SimEvent::Datagram { from: from as u32, to: to as u32, for_rider, payload };
            self.schedule.push(at, Cause::of(from, for_rider), event);
            return None;
        }
        let datagram = DelayedDatagram { from, to, for_rider, payload };
        if let Some(condition) = net.held_by(from, to) {
            net.note_stopped(from, to, Transport::Datagram, false);
            self.traffic.held.entry(condition).or_default().push(datagram);
            return None;
        }
        self.carry(datagram, Time::ZERO).1
    }

    /// Releases the datagrams that a link fault held back, in order. If `core` is given, releases only datagrams
    /// between its hosts. Returns the datagrams that are lost.
    pub(crate) fn release(&mut self, condition: ConditionId, core: Option<&BTreeSet<HostId>>) -> Vec<Loss> {
        let held = self.traffic.held.remove(&condition).unwrap_or_default();
        let within = |held: &DelayedDatagram| {
            core.is_none_or(|core| core.contains(&held.from) && core.contains(&held.to))
        };
        let (free, remaining): (Vec<DelayedDatagram>, Vec<DelayedDatagram>) =
            held.into_iter().partition(within);
        if !remaining.is_empty() {
            self.traffic.held.insert(condition, remaining);
        }
        let (mut last, mut losses) = (BTreeMap::new(), Vec::new());
        for datagram in free {
            let link = (datagram.from, datagram.to, datagram.for_rider);
            let not_before = last.get(&link).map_or(Time::ZERO, |last| *last + Duration::from_nanos(1));
            let (arrives, loss) = self.carry(datagram, not_before);
            last.insert(link, arrives);
            losses.extend(loss);
        }
        losses
    }

    /// Sends a datagram into the network, to arrive no earlier than `not_before`. Returns the arrival time, or
    /// `not_before` and the loss if the datagram is lost. Lost rider messages are not reported.
    fn carry(&mut self, datagram: DelayedDatagram, not_before: Time) -> (Time, Option<Loss>) {
        let DelayedDatagram { from, to, for_rider, payload } = datagram;
        let (number, now) = (self.number(from, for_rider), self.schedule.now());
        let net = &mut self.traffic.net;
        let contents = net.contents(&payload, self.hosts[from].config());
        let parcel = Parcel { from, to, carriage: Transport::Datagram, number, payload: &payload, contents };
        let copies = net.carry(now, &parcel);
        let arrival = |copy: &Arrival| (now + copy.delay).max(not_before);
        let Some(first) = copies.first().map(arrival) else {
            let why = net.lost_to();
            return (not_before, (!for_rider).then_some(Loss { from, to: Some(to), payload, why }));
        };
        for copy in copies {
            let payload = damaged(&payload, copy.damage);
            let event = SimEvent::Datagram { from: from as u32, to: to as u32, for_rider, payload };
            self.schedule.push(arrival(&copy), Cause::of(from, for_rider), event);
        }
        (first, None)
    }

    /// Allocates the sequence number of a host's next message. The number indexes the message's random draws.
    fn number(&mut self, from: HostId, is_application: bool) -> u64 {
        let host = &mut self.hosts[from];
        if is_application {
            host.application.sent += 1;
            return APPLICATION | host.application.sent;
        }
        host.sent += 1;
        host.sent - 1
    }

    /// Performs a stream action of a node or a rider.
    pub(crate) fn stream_action(&mut self, host: HostId, name: StreamName, action: StreamAction) {
        match action {
            StreamAction::Connect { to } => self.connect(host, name, to),
            StreamAction::Send(bytes) => self.send_part(host, name, Part::Data(bytes)),
            StreamAction::Close => {
                self.send_part(host, name, Part::End);
                self.hosts[host].streams.remove(&name);
            }
            // The core has no other stream actions.
            _ => {}
        }
    }

    fn connect(&mut self, host: HostId, name: StreamName, to: SocketAddr) {
        let machine = &self.hosts[host];
        assert!(!machine.streams.contains_key(&name), "{} opened stream {name:?} twice", machine.name());
        let life = machine.life;
        let Some(target) = self.traffic.net.route(host, to) else {
            // No host has this address: there is no reply, and the node times out.
            return;
        };
        let there = (target, self.hosts[target].life);
        let connection = Connection::new((host, life, name), there, self.schedule.now());
        let connection = self.traffic.connections.add(connection);
        self.hosts[host].streams.insert(name, (connection, 0));
        self.push_part(connection, 0, Part::Open);
    }

    fn send_part(&mut self, host: HostId, name: StreamName, part: Part) {
        if let Some(&(connection, side)) = self.hosts[host].streams.get(&name) {
            self.push_part(connection, side, part);
        }
    }

    fn push_part(&mut self, connection: u64, side: usize, part: Part) {
        let Some(end) = self.traffic.connections.get_mut(connection).map(|c| &mut c.ends[side]) else {
            return;
        };
        if end.done {
            return;
        }
        end.done = matches!(part, Part::End | Part::Reset | Part::Refused);
        end.unsent.push_back(part);
        if !end.waiting {
            self.pump(connection, side);
        }
    }

    /// Retries sending the parts queued at one side of a connection.
    pub(crate) fn pump_again(&mut self, connection: u64, side: usize) {
        if let Some(found) = self.traffic.connections.get_mut(connection) {
            found.ends[side].waiting = false;
            self.pump(connection, side);
        }
    }

    /// Sends the parts queued at one side of a connection, or schedules a retry if the network blocks them.
    fn pump(&mut self, connection: u64, side: usize) {
        let Some(found) = self.traffic.connections.get_mut(connection) else { return };
        let (from, to) = (found.ends[side].host, found.ends[1 - side].host);
        let net = &self.traffic.net;
        let is_dialing = matches!(found.ends[side].unsent.front(), Some(Part::Open));
        let is_open = net.passes(from, to, Transport::Stream) && !(is_dialing && net.drops_dials(from, to));
        let is_refused = if is_open { net.is_firewalled(from, to) } else { net.rejects };
        let rejects = is_refused && self.hosts[from].blocked == 0;
        let unsent = &found.ends[side].unsent;
        let too_large = unsent.iter().position(|part| net.drops_write(from, to, part.bytes().len()));
        let passes = is_open
            && too_large != Some(0)
            && net.held_by(from, to).is_none()
            && self.hosts[from].blocked == 0;
        if rejects || !passes {
            self.traffic.net.note_stopped(from, to, Transport::Stream, is_dialing);
        }
        let end = &mut found.ends[side];
        if rejects && is_dialing {
            end.unsent.clear();
            let event = SimEvent::Segment { connection, side: 0, part: Box::new(Part::Refused) };
            return self.schedule.push(
                self.schedule.now() + REJECT_TIME,
                Cause::of(from, is_application(connection)),
                event,
            );
        }
        if !passes {
            if end.retry > RETRY_LONGEST && end.done {
                // The peer will never receive the close.
                return self.traffic.connections.close(connection);
            }
            end.waiting = true;
            let at = self.schedule.now() + end.retry;
            end.retry = (2 * end.retry).min(2 * RETRY_LONGEST);
            let event = SimEvent::Pump { connection, side: side as u8 };
            return self.schedule.push(at, Cause::of(from, is_application(connection)), event);
        }
        end.retry = RETRY_FIRST;
        let mut not_before = end.not_before;
        let stuck = too_large.map(|index| end.unsent.split_off(index)).unwrap_or_default();
        for part in std::mem::replace(&mut end.unsent, stuck) {
            not_before = self.carry_part(connection, (side, from, to), part, not_before);
        }
        if let Some(found) = self.traffic.connections.get_mut(connection) {
            found.ends[side].not_before = not_before;
        }
        if too_large.is_some() {
            self.pump(connection, side);
        }
    }

    fn carry_part(
        &mut self,
        connection: u64,
        (side, from, to): (usize, HostId, HostId),
        part: Part,
        not_before: Time,
    ) -> Time {
        let (number, now) = (self.number(from, is_application(connection)), self.schedule.now());
        let (carriage, contents) = (Transport::Stream, Contents::default());
        let parcel = Parcel { from, to, carriage, number, payload: part.bytes(), contents };
        let copies = self.traffic.net.carry(now, &parcel);
        let Some(Arrival { delay, .. }) = copies.first() else {
            let dialler = self.traffic.connections.host(connection, 0);
            let cause = Cause::of(dialler as HostId, is_application(connection));
            self.schedule.push(now, cause, SimEvent::Cut { connection });
            return not_before;
        };
        // Two parts must never arrive at the same time, because ties may be shuffled and a stream is ordered.
        let at = (now + *delay).max(not_before + Duration::from_nanos(1));
        let side = 1 - side as u8;
        let event = SimEvent::Segment { connection, side, part: Box::new(part) };
        self.schedule.push(at, Cause::of(from, is_application(connection)), event);
        at
    }

    /// Handles a segment that has reached one side of a connection. Returns the input for that side's process.
    pub(crate) fn segment_arrives(
        &mut self,
        connection: u64,
        side: usize,
        part: Part,
    ) -> Option<(HostId, HostInput)> {
        let found = self.traffic.connections.get_mut(connection)?;
        let (host, life, name) = (found.ends[side].host, found.ends[side].life, found.ends[side].name);
        let peer = found.ends[1 - side].host;
        let over = matches!(part, Part::Reset | Part::Refused)
            || matches!(part, Part::End) && found.ends[side].done && found.ends[side].unsent.is_empty();
        if matches!(part, Part::Open) {
            return self.accept(connection, host);
        }
        if self.hosts[host].life != life || self.hosts[host].node.is_none() {
            if self.hosts[host].powered && !over {
                self.push_part(connection, side, Part::Reset);
            } else {
                self.traffic.connections.close(connection);
            }
            return None;
        }
        if over {
            self.traffic.connections.close(connection);
        }
        Some((host, HostInput::Stream { name: name?, event: self.to_input(peer, part)? }))
    }

    /// The node's input for this segment from `peer`.
    fn to_input(&self, peer: HostId, part: Part) -> Option<StreamInput> {
        let addr = self.hosts[peer].config.advertise;
        Some(match part {
            Part::Open => return None,
            Part::Opened => StreamInput::Connected,
            Part::Refused => StreamInput::Failed(format!("dial tcp {addr}: connect: connection refused")),
            Part::Data(bytes) => StreamInput::Data(bytes),
            Part::End => StreamInput::Closed,
            Part::Reset => StreamInput::Failed(format!("read tcp {addr}: connection reset by peer")),
        })
    }

    fn accept(&mut self, connection: u64, host: HostId) -> Option<(HostId, HostInput)> {
        if !self.hosts[host].powered {
            // The dialer retries until its node times out.
            return None;
        }
        if self.hosts[host].node.is_none() {
            self.push_part(connection, 1, Part::Refused);
            return None;
        }
        let found = self.traffic.connections.get_mut(connection)?;
        let dialler = found.ends[0].host;
        let dialler = self.traffic.net.source(dialler, self.hosts[dialler].config.advertise);
        let machine = &mut self.hosts[host];
        let accepted = if is_application(connection) {
            &mut machine.application.accepted
        } else {
            &mut machine.accepted
        };
        *accepted += 1;
        let (name, from) = if let Some(StreamName::Rider(_)) = found.ends[0].name {
            (StreamName::Rider(RiderStream::Accepted(*accepted)), dialler)
        } else {
            let number = if is_application(connection) { ACCEPTED_REQUEST | *accepted } else { *accepted };
            let port = PORTS_FROM + (connection % 20_000) as u16;
            (StreamName::Node(StreamId::accepted(number)), SocketAddr::new(dialler.ip(), port))
        };
        machine.streams.insert(name, (connection, 1));
        found.ends[1].name = Some(name);
        found.ends[1].life = machine.life;
        // Queue `Opened` first, so that it precedes any data that the process sends right after accepting.
        self.push_part(connection, 1, Part::Opened);
        Some((host, HostInput::Stream { name, event: StreamInput::Accepted(from) }))
    }

    /// Drops the streams of a process that has ended. If `sends_reset` is set, the kernel resets them; otherwise they
    /// disappear silently.
    pub(crate) fn drop_streams(&mut self, host: HostId, sends_reset: bool) {
        for (connection, side) in std::mem::take(&mut self.hosts[host].streams).into_values() {
            if sends_reset {
                self.push_part(connection, side, Part::Reset);
            } else {
                self.traffic.connections.close(connection);
            }
        }
    }

    /// Resets a connection; returns the inputs for the processes at its ends.
    pub(crate) fn cut(&mut self, connection: u64) -> Vec<(HostId, HostInput)> {
        let Some(found) = self.traffic.connections.get_mut(connection) else { return Vec::new() };
        let ends = found.ends.clone();
        self.traffic.connections.close(connection);
        let peers = [ends[1].host, ends[0].host];
        let inputs = ends.into_iter().zip(peers).filter_map(|(end, peer)| {
            let host = &self.hosts[end.host];
            let current = host.life == end.life && host.node.is_some();
            let (name, event) = (end.name.filter(|_| current)?, self.to_input(peer, Part::Reset)?);
            Some((end.host, HostInput::Stream { name, event }))
        });
        inputs.collect()
    }

    /// Dials `to` while impersonating `from`, delivers each part at its given time, and ignores the reply.
    pub(crate) fn forge(&mut self, from: HostId, to: HostId, id: StreamId, parts: [(Time, Part); 3]) {
        let dialler = (from, self.hosts[from].life, StreamName::Node(id));
        let mut connection = Connection::new(dialler, (to, self.hosts[to].life), self.schedule.now());
        connection.ends[0].done = true;
        let connection = self.traffic.connections.add(connection);
        for (at, part) in parts {
            let event = SimEvent::Segment { connection, side: 1, part: Box::new(part) };
            self.schedule.push(at, Cause::Host(from as u32), event);
        }
    }
}

fn damaged(payload: &Bytes, damage: Damage) -> Bytes {
    match damage {
        Damage::None => payload.clone(),
        Damage::Cut(at) => payload.slice(..at.min(payload.len())),
        Damage::Flip(bit) => {
            let mut bytes = payload.to_vec();
            let index = (bit / 8) as usize % bytes.len().max(1);
            if let Some(byte) = bytes.get_mut(index) {
                *byte ^= 1 << (bit % 8);
            }
            bytes.into()
        }
    }
}
