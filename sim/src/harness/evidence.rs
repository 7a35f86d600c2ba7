//! The packets behind a violation: the last ones that its members exchanged, or sent or received about each other.
//!
//! Normal runs do not record packets. After a violation, the same seed is run again with a recorder.

use std::cell::RefCell;
use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::net::SocketAddr;
use std::rc::Rc;

use bytes::Bytes;
use tidings_core::wire::frame::Side;
use tidings_core::{Config, Input, Output, StreamAction, StreamEvent, StreamId, Time};

use crate::decode::{Decoder, StreamDecoder, frame_in_full, in_full, is_ages};
use crate::net::HostId;
use crate::rider::Rider;
use crate::timeline::{Entry, Kind, Link};
use crate::watch::Observation;
use crate::world::World;

const PACKETS_MAX: usize = 24;
/// Maximum number of messages shown per packet.
const MESSAGES_MAX: usize = 12;

/// A packet that concerns the members of a violation.
#[derive(Debug)]
struct Packet {
    /// The send time. `None` if the packet was recorded on arrival, as stream data always is.
    sent: Option<Time>,
    /// The arrival times of the packet and of any duplicates.
    arrived: Vec<Time>,
    from: String,
    to: String,
    payload: Bytes,
    words: String,
}

impl fmt::Display for Packet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Packet { sent, arrived, from, to, words, .. } = self;
        let arrivals: Vec<String> = arrived.iter().map(Time::to_string).collect();
        let arrivals = arrivals.join(", ");
        match sent {
            Some(sent) if arrived.is_empty() => write!(f, "{sent} {from} > {to} (did not arrive): {words}"),
            Some(sent) => write!(f, "{sent} {from} > {to} (arrived {arrivals}): {words}"),
            None => write!(f, "{arrivals} {from} > {to} (on arrival): {words}"),
        }
    }
}

/// An open stream on which more data may arrive.
#[derive(Debug)]
struct Stream {
    peer: String,
    decoder: StreamDecoder,
}

/// Records the packets that concern some members.
#[derive(Debug, Default)]
struct Recorder {
    members: Vec<String>,
    decoder: Decoder,
    streams: HashMap<(HostId, StreamId), Stream>,
    packets: VecDeque<Packet>,
    /// The violation has occurred; later packets are irrelevant.
    over: bool,
}

/// The recorded packets, read after the run.
#[derive(Debug)]
pub(crate) struct Log(Rc<RefCell<Recorder>>);

impl Log {
    /// Records the packets of these members from now on.
    pub(crate) fn of<R: Rider>(members: &[String], world: &mut World<R>) -> Log {
        let recorder = Recorder { members: members.to_vec(), ..Recorder::default() };
        let log = Rc::new(RefCell::new(recorder));
        let writer = log.clone();
        world.watch(move |world: &World<R>, host: HostId, observed: &Observation<'_>| {
            writer.borrow_mut().see(world, host, observed);
            None
        });
        Log(log)
    }

    /// The sends and arrivals of the packets, in order.
    pub(crate) fn entries(&self) -> Vec<Entry> {
        let mut entries = Vec::new();
        for (number, Packet { sent, arrived, from, to, words, .. }) in (0..).zip(&self.0.borrow().packets) {
            // The diagram identifies members by name.
            let entry = |at, member: &String, kind, text, link| Entry {
                at,
                member: Some((0, member.clone())),
                kind,
                text,
                link: Some(link),
            };
            let (kind, fate) =
                if arrived.is_empty() { (Kind::Failure, " (did not arrive)") } else { (Kind::Normal, "") };
            let sent = sent.or(arrived.first().copied()).unwrap_or_default();
            entries.push(entry(
                sent,
                from,
                kind,
                format!("sends to {to}{fate}: {words}"),
                Link::Sends(number),
            ));
            entries.extend(
                arrived
                    .iter()
                    .map(|at| entry(*at, to, kind, format!("receives from {from}"), Link::Receives(number))),
            );
        }
        entries.sort_by_key(|entry| entry.at);
        entries
    }

    /// One line per packet, in the order in which they were sent.
    pub(crate) fn lines(&self) -> Vec<String> {
        self.0.borrow().packets.iter().map(Packet::to_string).collect()
    }
}

impl Recorder {
    fn see<R: Rider>(&mut self, world: &World<R>, host: HostId, observed: &Observation<'_>) {
        if self.over {
            return;
        }
        // The checker runs first, so the observation that violates is the last one recorded.
        self.over = !world.violations().is_empty();
        match observed {
            Observation::Output(Output::Datagram { to, payload }) => self.on_sent(world, host, *to, payload),
            Observation::Input(Input::Datagram { from, payload }) => {
                self.on_arrived(world, host, *from, payload)
            }
            Observation::Output(Output::Stream { id, action }) => match action {
                StreamAction::Connect { to } => self.open(world, host, *id, Side::Dialled, *to),
                StreamAction::Close => drop(self.streams.remove(&(host, *id))),
                _ => {}
            },
            Observation::Input(Input::Stream { id, event }) => match event {
                StreamEvent::Accepted { from } => self.open(world, host, *id, Side::Accepted, *from),
                StreamEvent::Data(bytes) => self.on_stream_data(world, host, *id, bytes),
                StreamEvent::Closed | StreamEvent::Failed(_) => drop(self.streams.remove(&(host, *id))),
                _ => {}
            },
            _ => {}
        }
    }

    fn on_sent<R: Rider>(&mut self, world: &World<R>, host: HostId, to: SocketAddr, payload: &Bytes) {
        let sender = &world.hosts()[host];
        let words = self.read(payload, sender.config());
        let packet = Packet {
            sent: Some(world.now()),
            arrived: Vec::new(),
            from: sender.name().to_owned(),
            to: world.name_at(to),
            payload: payload.clone(),
            words: self.in_short(&words),
        };
        self.store(packet, &words);
    }

    fn on_arrived<R: Rider>(&mut self, world: &World<R>, host: HostId, from: SocketAddr, payload: &[u8]) {
        let (from, to) = (world.name_at(from), world.hosts()[host].name());
        let same = |packet: &&mut Packet| packet.to == to && packet.from == from && packet.payload == payload;
        if let Some(packet) = self.packets.iter_mut().rev().find(same) {
            return packet.arrived.push(world.now());
        }
        // No sent packet matches: it was corrupted in transit, or sent too long ago to still be in the log.
        let words = self.read(payload, world.hosts()[host].config());
        let packet = Packet {
            sent: None,
            arrived: vec![world.now()],
            from,
            to: to.to_owned(),
            payload: Bytes::copy_from_slice(payload),
            words: self.in_short(&words),
        };
        self.store(packet, &words);
    }

    fn open<R: Rider>(&mut self, world: &World<R>, host: HostId, id: StreamId, side: Side, peer: SocketAddr) {
        let stream = Stream { peer: world.name_at(peer), decoder: StreamDecoder::new(side) };
        self.streams.insert((host, id), stream);
    }

    fn on_stream_data<R: Rider>(&mut self, world: &World<R>, host: HostId, id: StreamId, bytes: &[u8]) {
        let receiver = &world.hosts()[host];
        let Some(stream) = self.streams.get_mut(&(host, id)) else { return };
        let words = match stream.decoder.feed(receiver.config(), bytes) {
            None => return,
            Some(Ok(frame)) => frame_in_full(&frame, &self.members),
            Some(Err(refusal)) => format!("unreadable ({refusal})"),
        };
        let packet = Packet {
            sent: None,
            arrived: vec![world.now()],
            from: stream.peer.clone(),
            to: receiver.name().to_owned(),
            payload: Bytes::new(),
            words: format!("over TCP: {words}"),
        };
        self.store(packet, &[words]);
    }

    /// Describes each message in a datagram.
    fn read(&mut self, payload: &[u8], config: &Config) -> Vec<String> {
        let mut all = Vec::new();
        self.decoder.read(config, payload, |message| {
            if !message.as_ref().is_ok_and(is_ages) {
                all.push(in_full(message));
            }
        });
        all
    }

    /// Joins the message descriptions. If there are too many, shows only those that mention one of the members.
    fn in_short(&self, words: &[String]) -> String {
        let short = words.len() <= MESSAGES_MAX;
        let named = |words: &&String| short || self.members.iter().any(|member| mentions(words, member));
        let shown: Vec<&str> = words.iter().filter(named).take(MESSAGES_MAX).map(String::as_str).collect();
        match words.len() - shown.len() {
            0 => shown.join("; "),
            more => format!("{}; {more} more", shown.join("; ")),
        }
    }

    /// Stores a packet between two of the members, or one that a member sends or receives about another. With
    /// a single member, stores all its packets.
    fn store(&mut self, packet: Packet, words: &[String]) {
        let members = &self.members;
        let ends = [&packet.from, &packet.to];
        let at_end = members.iter().filter(|member| ends.contains(member)).count();
        let described =
            |member: &String| !ends.contains(&member) && words.iter().any(|words| mentions(words, member));
        let concerns = match at_end {
            0 => members.is_empty(),
            1 => members.len() == 1 || members.iter().any(described),
            _ => true,
        };
        if !concerns {
            return;
        }
        if self.packets.len() == PACKETS_MAX {
            self.packets.pop_front();
        }
        self.packets.push_back(packet);
    }
}

/// Whether `text` contains the member's name as a whole word, so that `n1` does not match `n10`.
fn mentions(text: &str, member: &str) -> bool {
    text.split(|c: char| !(c.is_alphanumeric() || "-.~_".contains(c))).any(|word| word == member)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{Cluster, FaultKind, LinkPick, Pick, RestartMode, Start};

    const fn secs(n: u64) -> Duration {
        Duration::from_secs(n)
    }

    fn members(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    /// The packets recorded for two of six members while a crashed one restarts.
    fn record_restart(edit: impl Fn(&mut Config)) -> Vec<String> {
        let mut cluster = Cluster::lan(6).seed(3).configure(|_, config| edit(config)).start();
        cluster.crash(4);
        let log = Log::of(&members(&["n1", "n4"]), &mut cluster);
        cluster.run(secs(20));
        cluster.start(4, Start::Fresh);
        cluster.join(4, &[1]);
        cluster.run(secs(2));
        log.lines()
    }

    #[test]
    fn members_are_found_by_their_full_name() {
        assert!(mentions("1.0s n1 Suspicion { member: \"n10\" }", "n10"));
        assert!(!mentions("1.0s n12 Suspicion { member: \"n10\" }", "n1"));
    }

    #[test]
    fn packets_are_read_whatever_they_are_wrapped_in() {
        let key = Bytes::from_static(&[7; 32]);
        for (name, encrypted, compressed) in
            [("plain", false, false), ("encrypted", true, false), ("compressed", false, true)]
        {
            let lines = record_restart(|config| {
                config.security.keys = if encrypted { vec![key.clone()] } else { Vec::new() };
                config.packet.compression = compressed;
            });
            for part in [
                "n4 > n1 (on arrival): over TCP: full state of 1 members (join), alive n4 at 1, n4's status",
                "n1 > n4 (on arrival): over TCP: full state of 6 members (join), alive n1 at 1, dead n4 at 1",
                "alive n4 at 2 on 10.0.0.5:7946",
                "n4 joins at Lamport time ",
            ] {
                let found = lines.iter().any(|line| line.contains(part));
                assert!(found, "{name}: no {part} in {lines:#?}");
            }
            assert!(!lines.iter().any(|line| line.contains("unreadable")), "{name}: {lines:#?}");
        }
    }

    #[test]
    fn lost_duplicated_and_corrupted_packets_are_distinguished() {
        let lines = |trouble: FaultKind| {
            let mut cluster = Cluster::lan(3).seed(3).start();
            cluster.trouble(secs(100), trouble);
            let log = Log::of(&members(&["n0", "n1"]), &mut cluster);
            cluster.run(secs(5));
            log.lines()
        };
        let links = LinkPick { from: Pick::These(vec![0]), to: Pick::These(vec![1]), both: false };
        let lost = lines(FaultKind::Loss { links: links.clone(), rate: 1.0 });
        assert!(lost.iter().any(|line| line.contains("n0 > n1 (did not arrive): ping")), "{lost:#?}");
        let twice = lines(FaultKind::Duplicate { links: links.clone(), rate: 1.0, later: Duration::ZERO });
        let two = |line: &&String| line.contains("n0 > n1 (arrived ") && line.contains("s, ");
        assert!(twice.iter().any(|line| two(&line)), "{twice:#?}");
        let damaged = lines(FaultKind::Corrupt { links, rate: 1.0 });
        assert!(damaged.iter().any(|line| line.contains("n0 > n1 (on arrival): ")), "{damaged:#?}");
    }

    #[test]
    fn only_the_last_relevant_packets_are_stored() {
        for names in [&["n2"][..], &["n2", "n3"], &["n0", "n2", "n3"]] {
            let mut cluster = Cluster::lan(8).seed(3).start();
            let log = Log::of(&members(names), &mut cluster);
            cluster.crash_for(3, secs(100), RestartMode::Never);
            cluster.run(secs(60));
            let lines = log.lines();
            assert_eq!(lines.len(), PACKETS_MAX, "{names:?}: {lines:#?}");
            let needed = names.len().min(2);
            for line in lines {
                let named = names.iter().filter(|name| mentions(&line, name)).count();
                assert!(named >= needed, "{names:?}: {line}");
            }
        }
    }
}
