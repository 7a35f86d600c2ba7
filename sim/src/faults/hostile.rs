//! Hostile hosts: they forge messages, and seal them like genuine packets.
//!
//! Corrupted packets, or messages forged by an attacker who has the gossip key, can harm a cluster in these ways:
//!
//! * No single message can leave a node permanently stuck, but many messages can. Once a member's incarnation number
//!   has reached 2^31, 16,384 forged messages about that member use up all its remaining incarnation numbers. A forged
//!   message can advance a Lamport clock to 2^63, and each further message can advance it by another 65,536.
//! * A forged message can change the protocol versions that a member appears to support. A node accepts these versions
//!   if the minimum, maximum and current version do not contradict each other, even if no other member supports them.
//!   The node then rejects push/pull exchanges until that member has been removed from its member list.
//! * Pings and acks, including the updates piggybacked on them, are protected only by the UDP checksum. The same is
//!   true in memberlist.

use std::borrow::Cow;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tidings_core::wire::Keyring;
use tidings_core::wire::frame::{self, Side};
use tidings_core::wire::message::{Ack, Alive, Dead, Message, MessageType, PushNode, Suspect};
use tidings_core::wire::msgpack::{Dialect, Writer};
use tidings_core::wire::packet::Closer;
use tidings_core::wire::serf_message::{Join, Leave, UserEvent};
use tidings_core::{LamportTime, Member, State, StreamId};

use super::forged::ForgedMessage;
use super::inject::{Effect, Injector};
use crate::net::stream::Part;
use crate::net::{HostId, Parcel, Transport};
use crate::rng::SeededRng;

/// RNG substream for the content of forgeries.
const FORGERIES: u64 = 1 << 33;
/// Forged packets are numbered from here, so that genuine ones get the same random draws.
const FORGED: u64 = 1 << 63;
/// Number of invented members.
const PHANTOMS: u64 = 20;
const GARBAGE_MAX: usize = 300;
/// Maximum entries in a forged state. Each claim and its refutation reach all members, so forging every entry
/// would cost time quadratic in the cluster size.
const STATE_MAX: usize = 100;
/// Boundary values of the accepted range and of the integer type.
const ENDS: [u64; 4] = [1 << 63, 3 << 62, u64::MAX - 1, u64::MAX];
/// The ID of a forged stream, too high for a node's own stream counter to reach.
const FORGED_STREAM: u64 = u64::MAX >> 1;

/// The subject of a forgery, as the forger knows it.
struct Victim {
    name: String,
    addr: SocketAddr,
    member: Option<Member>,
}

impl Victim {
    fn meta(&self) -> &[u8] {
        self.member.as_ref().map_or(&[], |member| &member.identity().meta)
    }

    /// A plausible incarnation: the current one, a higher one, or an edge value.
    fn incarnation(&self, rng: &mut SeededRng) -> u32 {
        let held = self.member.as_ref().map_or(0, Member::incarnation);
        match rng.below(12) {
            0..6 => held,
            6..10 => held.saturating_add(1 + rng.below(3) as u32),
            10 => held.saturating_add(1 << rng.below(20)),
            _ => (ENDS[rng.index(ENDS.len())] >> 32) as u32,
        }
    }
}

/// A time near the forger's clock, far ahead of it, or an edge value.
fn ltime(now: LamportTime, rng: &mut SeededRng) -> LamportTime {
    LamportTime(match rng.below(12) {
        0..8 => now.0.saturating_add(rng.below(4)),
        8..10 => now.0.saturating_add(rng.below(10_000)),
        10 => now.0.saturating_add(1 << rng.below(40)),
        _ => ENDS[rng.index(ENDS.len())],
    })
}

impl<R> Injector<'_, R> {
    /// Sends a hostile host's next forgery to one other host.
    pub(super) fn send_forgery(&mut self, forger: HostId, step: u32, kinds: &[ForgedMessage]) {
        if self.hosts[forger].node.is_none() || self.hosts[forger].is_hampered() || kinds.is_empty() {
            return;
        }
        let mut rng = self.draw().part(FORGERIES).part(u64::from(step) << 32 | forger as u64);
        let forgery = kinds[rng.index(kinds.len())];
        let to = rng.index(self.hosts.len());
        if to == forger {
            return;
        }
        let stream = self.faults.stream(self.number);
        let bytes = match forgery {
            ForgedMessage::State | ForgedMessage::Counts => {
                return self.forge_state(forger, to, forgery, &mut rng);
            }
            ForgedMessage::Garbage => garbage(&mut rng),
            forgery => self.sealed(forger, forgery, &self.forged(forgery, forger, &mut rng), &mut rng),
        };
        self.forge(forger, to, bytes, FORGED | stream << 32 | u64::from(step));
    }

    /// Encodes a forged message, type byte first.
    fn forged(&self, forgery: ForgedMessage, forger: HostId, rng: &mut SeededRng) -> Vec<u8> {
        let victim = self.victim(forger, forgery, rng);
        let (node, from) = (victim.name.as_str(), self.hosts[rng.index(self.hosts.len())].name());
        let incarnation = victim.incarnation(rng);
        let mut out = Vec::new();
        match forgery {
            ForgedMessage::Alive | ForgedMessage::Phantom => {
                let elsewhere = rng.chance(0.2);
                let addr = if elsewhere { phantom_address(rng) } else { victim.addr };
                let meta = if rng.chance(0.3) { b"\xff\x81\xa3lie\xa3yes".as_slice() } else { victim.meta() };
                let own = self.held(forger, self.hosts[forger].name());
                let versions = victim.member.as_ref().or(own.as_ref()).map(|known| known.identity().versions);
                let incarnation = incarnation.max(1);
                let (addr, port) = (addr.ip(), addr.port());
                Message::Alive(Alive { node, addr, port, meta, incarnation, versions }).encode(&mut out);
            }
            ForgedMessage::Suspect => Message::Suspect(Suspect { incarnation, node, from }).encode(&mut out),
            ForgedMessage::Dead | ForgedMessage::Foreign => {
                let from = if from == node { self.hosts[forger].name() } else { from };
                Message::Dead(Dead { incarnation, node, from }).encode(&mut out);
            }
            ForgedMessage::Left => Message::Dead(Dead { incarnation, node, from: node }).encode(&mut out),
            ForgedMessage::Intent | ForgedMessage::Event => {
                let body = self.serf_forgery(forgery, forger, node, rng);
                Message::User(&body).encode(&mut out);
            }
            ForgedMessage::Ack | ForgedMessage::State | ForgedMessage::Counts | ForgedMessage::Garbage => {
                let seq = 1 + rng.below(200) as u32;
                Message::Ack(Ack { seq, payload: &[] }).encode(&mut out);
            }
        }
        out
    }

    fn serf_forgery(
        &self,
        forgery: ForgedMessage,
        forger: HostId,
        node: &str,
        rng: &mut SeededRng,
    ) -> Vec<u8> {
        let clocks = self.hosts[forger].node().map(tidings_core::Node::stats);
        let (members, events) = clocks.map_or((0, 0), |stats| (stats.member_time, stats.event_time));
        let mut body = Vec::new();
        if forgery == ForgedMessage::Event {
            let ltime = ltime(LamportTime(events), rng);
            UserEvent { ltime, name: "lie", payload: b"nobody said this", coalesce: false }.encode(&mut body);
            return body;
        }
        let ltime = ltime(LamportTime(members), rng);
        if rng.chance(0.3) {
            Join { ltime, node }.encode(&mut body);
        } else {
            Leave { ltime, node, prune: rng.chance(0.1) }.encode(&mut body);
        }
        body
    }

    fn victim(&self, forger: HostId, forgery: ForgedMessage, rng: &mut SeededRng) -> Victim {
        if forgery == ForgedMessage::Phantom {
            let name = format!("phantom{}", rng.below(PHANTOMS));
            let addr = phantom_address(rng);
            return Victim { member: self.held(forger, &name), name, addr };
        }
        let about = &self.hosts[rng.index(self.hosts.len())];
        let name = about.name().to_owned();
        Victim { member: self.held(forger, &name), name, addr: about.addr() }
    }

    fn held(&self, at: HostId, name: &str) -> Option<Member> {
        self.hosts[at].node()?.view().get(name).cloned()
    }

    /// Seals a datagram as the forger's node would, or as a node of another cluster.
    fn sealed(&self, forger: HostId, forgery: ForgedMessage, message: &[u8], rng: &mut SeededRng) -> Bytes {
        let mut config = Cow::Borrowed(self.hosts[forger].config());
        if forgery == ForgedMessage::Foreign {
            let security = &mut config.to_mut().security;
            if rng.chance(0.5) {
                security.label = "elsewhere".into();
            } else {
                security.keys = vec![vec![rng.u64() as u8; 32].into()];
            }
        }
        let Ok(keyring) = Keyring::new(&config.security.keys) else { return Bytes::new() };
        let mut out = BytesMut::new();
        Closer::new().close(message, rng.chance(0.5), &config, &keyring, || nonce(rng), &mut out);
        out.freeze()
    }

    /// Sends a datagram with a packet number that no genuine packet has.
    fn forge(&mut self, from: HostId, to: HostId, payload: Bytes, number: u64) {
        if self.net.held_by(from, to).is_some() {
            return;
        }
        let contents = self.net.contents(&payload, self.hosts[from].config());
        let parcel = Parcel { from, to, carriage: Transport::Datagram, number, payload: &payload, contents };
        for copy in self.net.carry(self.now, &parcel) {
            let (after, payload) = (copy.delay, payload.clone());
            self.effects.push(Effect::Datagram { from, to, after, payload });
        }
    }

    /// Dials a host, pushes a forged state, and ignores the reply.
    fn forge_state(&mut self, forger: HostId, to: HostId, forgery: ForgedMessage, rng: &mut SeededRng) {
        if !self.net.passes(forger, to, Transport::Stream) || self.net.held_by(forger, to).is_some() {
            return;
        }
        let mut at = self.now;
        let parts =
            [Part::Open, Part::Data(self.forged_state(forger, forgery, rng)), Part::End].map(|part| {
                at += rng.between(Duration::from_micros(1), Duration::from_millis(2));
                (at, part)
            });
        let id = StreamId::accepted(FORGED_STREAM);
        self.effects.push(Effect::Stream { from: forger, to, id, parts });
    }

    fn forged_state(&self, forger: HostId, forgery: ForgedMessage, rng: &mut SeededRng) -> Bytes {
        let config = self.hosts[forger].config();
        let Ok(keyring) = Keyring::new(&config.security.keys) else { return Bytes::new() };
        let view = self.hosts[forger].node().map(tidings_core::Node::view);
        let mut members: Vec<&Member> = view.iter().flat_map(|view| view.iter()).collect();
        if members.len() > STATE_MAX {
            let first = rng.index(members.len());
            members.rotate_left(first);
            members.truncate(STATE_MAX);
        }
        let states = [State::Alive, State::Suspect, State::Dead, State::Left];
        let nodes: Vec<PushNode<'_>> = members
            .iter()
            .map(|member| {
                let older = rng.chance(0.5) && member.incarnation() > 1;
                PushNode {
                    name: member.name(),
                    addr: member.addr().ip(),
                    port: member.addr().port(),
                    meta: &member.identity().meta,
                    incarnation: member.incarnation() - u32::from(older),
                    state: states[rng.index(states.len())],
                    versions: Some(member.identity().versions),
                }
            })
            .collect();
        let (mut message, mut out) = (Vec::new(), BytesMut::new());
        let join = rng.chance(0.3);
        if forgery == ForgedMessage::Counts {
            // `PushPullHeader` cannot hold these counts on a 32-bit target.
            let mut absurd = || nodes.len() as u64 + [1, 1 << 20, 1 << 40, u64::MAX >> 1][rng.index(4)];
            message.push(MessageType::PushPull as u8);
            let mut header = Writer::new(&mut message, Dialect::Gossip);
            header
                .map(3)
                .str("Join")
                .bool(join)
                .str("Nodes")
                .uint(absurd())
                .str("UserStateLen")
                .uint(absurd());
            nodes.iter().for_each(|node| node.encode(&mut message));
        } else {
            frame::encode_push_pull(join, nodes.iter().copied(), &[], &mut message);
        }
        frame::close(&message, Side::Dialled, config, &keyring, || nonce(rng), &mut out);
        out.freeze()
    }
}

fn phantom_address(rng: &mut SeededRng) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::new(10, 99, 0, 1 + rng.below(200) as u8), 7946))
}

fn nonce(rng: &mut SeededRng) -> [u8; 12] {
    let mut nonce = [0; 12];
    nonce[..8].copy_from_slice(&rng.u64().to_le_bytes());
    nonce[8..].copy_from_slice(&rng.u64().to_le_bytes()[..4]);
    nonce
}

/// Random bytes. Half the time, the first byte is a message type.
fn garbage(rng: &mut SeededRng) -> Bytes {
    let length = rng.index(GARBAGE_MAX);
    let mut bytes: Vec<u8> = (0..length).map(|_| rng.u64() as u8).collect();
    if let (Some(first), true) = (bytes.first_mut(), rng.chance(0.5)) {
        *first %= 14;
    }
    bytes.into()
}
