//! A complete node, driven by a script that a fuzzer wrote.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::net::SocketAddr;

use bytes::{Bytes, BytesMut};

use super::setting::{KEY, config, keyring};
use super::words::{Script, command, pick};
use crate::config::Config;
use crate::interface::command::{Reply, Token};
use crate::interface::error::Misuse;
use crate::interface::event::QueryId;
use crate::interface::holdings::ResourceUsage;
use crate::interface::input::{CheckId, Input, PersistId, ResolveId, StreamEvent, StreamId};
use crate::interface::lamport::LamportTime;
use crate::interface::output::{Output, Persist, StreamAction};
use crate::interface::time::Time;
use crate::members::member::{Incarnation, Versions};
use crate::node::Node;
use crate::registry::check::Health;
use crate::registry::record::{Body, Key, Kind, Record, Stamp, Update};
use crate::registry::service::{Service, Text};
use crate::registry::sync_session::SyncSession;
use crate::registry::table::SHARED_KEY;
use crate::serf::{OFFER, Offer, REQUEST, Serf};
use crate::wire::Keyring;
use crate::wire::frame::{self, Side};
use crate::wire::message::{Alive, Dead, Message, MessageType, Suspect};
use crate::wire::packet::Closer;
use crate::wire::serf_message::{QueryResponse, UserEvent};

/// Steps of a script that are taken.
const STEPS_MAX: usize = 400;
/// Outputs of a single step.
const OUTPUTS_MAX: usize = 20_000;
/// Members of the node's cluster at most.
const MEMBERS_MAX: usize = 16;

/// A node, its pending requests to the driver, and its invariants.
struct Drive {
    node: Node,
    now: Time,
    sealing: (Config, Keyring),
    /// What it is waiting for.
    dialled: BTreeSet<StreamId>,
    accepted: BTreeSet<StreamId>,
    resolving: Vec<ResolveId>,
    persisting: Vec<PersistId>,
    checking: Vec<CheckId>,
    queries: Vec<QueryId>,
    /// Its latest queries.
    own_queries: Vec<QueryId>,
    next: u64,
}

/// Drives a node with a script: the first byte configures it, then step after step. After each, it has no output left,
/// its deadline is in the future, and it is within its bounds.
pub fn node(script: &[u8]) {
    let mut script = Script(script);
    let mut drive = Drive::start(script.byte());
    for _ in 0..STEPS_MAX {
        if script.0.is_empty() {
            break;
        }
        drive.step(&mut script);
        drive.check();
    }
    // It keeps running without input.
    for _ in 0..8 {
        drive.wait();
        drive.check();
    }
}

impl Drive {
    fn start(mode: u8) -> Self {
        let mut config = config();
        config.members.max = MEMBERS_MAX;
        config.stream.open_max = 8;
        config.queries.open_max = 4;
        config.queries.pending_max = 4;
        config.queues.depth_max = 64;
        config.snapshot = true;
        config.trace = mode & 32 != 0;
        config.registry.enabled = mode & 1 != 0;
        config.registry.durable = mode & 2 != 0;
        config.registry.records_max = 64;
        config.registry.own_records_max = 16;
        config.requests.enabled = config.registry.enabled;
        config.requests.open_max = 4;
        config.requests.per_member_max = 2;
        config.requests.reuses_streams = config.registry.durable;
        config.security.persist_keyring = mode & 16 != 0;
        if mode & 4 != 0 {
            config.security.keys = vec![Bytes::from_static(&KEY)];
        }
        if mode & 8 != 0 {
            config.security.label = "fuzz".into();
        }
        let keyring = if mode & 4 != 0 { keyring() } else { Keyring::default() };
        let node = Node::new(config.clone(), [mode; 32], Time::ZERO).expect("a good configuration");
        let mut drive = Drive {
            node,
            now: Time::ZERO,
            sealing: (config, keyring),
            dialled: BTreeSet::new(),
            accepted: BTreeSet::new(),
            resolving: Vec::new(),
            persisting: Vec::new(),
            checking: Vec::new(),
            queries: Vec::new(),
            own_queries: Vec::new(),
            next: 0,
        };
        drive.drain();
        drive
    }

    fn step(&mut self, script: &mut Script<'_>) {
        match script.byte() % 16 {
            0 | 1 => self.wait(),
            2 => {
                self.now += script.span();
                self.give(Input::Timeout);
            }
            3 => {
                let (from, payload) = (script.address(), script.bytes());
                self.give(Input::Datagram { from, payload });
            }
            4 => {
                let (from, payload) = (script.address(), script.bytes());
                self.datagram(from, payload);
            }
            5 => self.rumour(script),
            6 => {
                self.accept(script.address());
            }
            7 | 8 => self.on_stream(script),
            9 => {
                let id = ResolveId(pick(&mut self.resolving, script).map_or(u64::MAX, |id| id.0));
                let count = script.byte() % 4;
                let addresses = (0..count).map(|_| script.address()).collect();
                let result = if count == 0 { Err("no such host".to_owned()) } else { Ok(addresses) };
                self.give(Input::Resolved { id, result });
            }
            10 => {
                let id = PersistId(pick(&mut self.persisting, script).map_or(u64::MAX, |id| id.0));
                let result = if script.byte() == 0 { Err("disk full".to_owned()) } else { Ok(()) };
                self.give(Input::Persisted { id, result });
            }
            11 => {
                let id = CheckId(pick(&mut self.checking, script).map_or(u64::MAX, |id| id.0));
                let status = Health::from_u8(script.byte() % 3).unwrap_or_default();
                let output = String::from_utf8_lossy(script.bytes()).into_owned();
                self.give(Input::CheckResult { id, status, output });
            }
            12 => match script.byte() {
                n if n & 0x82 == 2 => self.large(n, script),
                n if n & 0x80 == 0 => self.give(Input::Stalled(n & 1 == 1)),
                n if n & 0x40 == 0 => self.answer(n, script),
                _ => self.greet(script),
            },
            _ => {
                self.next += 1;
                let command = command(script, &mut self.queries);
                self.give(Input::Command { token: Token(self.next), command });
            }
        }
    }

    /// Advances to the node's next deadline.
    fn wait(&mut self) {
        if let Some(at) = self.node.poll_timeout() {
            self.now = at;
        }
        self.give(Input::Timeout);
    }

    /// A message that arrives as it would from a member: sealed and labelled.
    fn datagram(&mut self, from: SocketAddr, message: &[u8]) {
        let (config, keyring) = &self.sealing;
        let mut sealed = BytesMut::new();
        Closer::new().close(message, false, config, keyring, || [1; 12], &mut sealed);
        self.give(Input::Datagram { from, payload: &sealed });
    }

    /// A response to one of the node's queries, whose ID no fuzzer would guess.
    fn answer(&mut self, how: u8, script: &mut Script<'_>) {
        let Some(QueryId { ltime, id }) = self.own_queries.get(usize::from(script.byte()) % 4).copied()
        else {
            return;
        };
        let (from, at) = (script.name(), script.address());
        let flags = if how & 1 == 0 { 0 } else { QueryResponse::ACK };
        let mut encoded = vec![MessageType::User as u8];
        QueryResponse { ltime, id, from: &from, flags, payload: script.bytes() }.encode(&mut encoded);
        self.datagram(at, &encoded);
    }

    /// An offer of a large message, a request for it, or the message itself. No fuzzer would find its hash.
    fn large(&mut self, how: u8, script: &mut Script<'_>) {
        let (from, at) = (script.name(), script.address());
        let ltime = LamportTime(script.byte().into());
        let mut message = vec![MessageType::User as u8];
        UserEvent { ltime, name: "large", payload: script.bytes(), coalesce: false }.encode(&mut message);
        if how & 4 != 0 {
            let id = self.accept(at);
            let mut frame = Vec::new();
            frame::encode_user(&message[1..], &mut frame);
            return self.send_frame(id, &frame);
        }
        self.next += 1;
        let id = QueryId { ltime, id: self.next as u32 };
        let kind = if how & 1 == 0 { OFFER } else { REQUEST };
        self.datagram(at, &Serf::encode_large_query(kind, Offer::of(&message), id, at, &from));
    }

    /// A member with the node's records and a few more starts anti-entropy. No fuzzer would find its opening message.
    fn greet(&mut self, script: &mut Script<'_>) {
        let Some(registry) = &self.node.registry else { return };
        let mut table = registry.table.clone();
        for _ in 0..script.byte() % 4 {
            let (owner, id): (Text, Text) = (script.name().into(), script.name().into());
            let key = Key { node: owner.clone(), owner, kind: Kind::Service, id: id.clone() };
            let service = Service { name: id, ..Service::default() };
            let stamp = Stamp { generation: script.byte().into(), version: 1 };
            let record = Record::of(table.seed(), key, stamp, Body::Service(service));
            table.write(Update::Put(record), Time::MAX);
        }
        let Some(opening) = SyncSession::compare(&mut table, SHARED_KEY).take_opening() else { return };
        let id = self.accept(script.address());
        let mut message = Vec::new();
        frame::encode_registry(&opening, &mut message);
        self.send_frame(id, &message);
    }

    /// An alive, suspect or dead message.
    fn rumour(&mut self, script: &mut Script<'_>) {
        let (kind, node, from) = (script.byte(), script.name(), script.name());
        let at = script.address();
        let incarnation: Incarnation = match script.byte() {
            255 => Incarnation::MAX,
            n => n.into(),
        };
        let (node, accuser) = (node.as_str(), from.as_str());
        let versions = Versions::from_bytes([1, 5, 2, 2, 5, 5]);
        let message = match kind % 3 {
            0 => Message::Alive(Alive {
                node,
                addr: at.ip(),
                port: at.port(),
                meta: script.bytes(),
                incarnation,
                versions: (kind < 250).then_some(versions),
            }),
            1 => Message::Suspect(Suspect { incarnation, node, from: accuser }),
            _ => Message::Dead(Dead { incarnation, node, from: accuser }),
        };
        let mut encoded = Vec::new();
        message.encode(&mut encoded);
        self.datagram(at, &encoded);
    }

    fn on_stream(&mut self, script: &mut Script<'_>) {
        let what = script.byte();
        let open = if what & 1 == 0 { &self.accepted } else { &self.dialled };
        let nth = usize::from(what >> 4);
        let id =
            open.iter().nth(nth % open.len().max(1)).copied().unwrap_or(StreamId::accepted(u64::MAX >> 1));
        match what >> 1 & 7 {
            0 => self.give(Input::Stream { id, event: StreamEvent::Connected }),
            1 => self.end(id, StreamEvent::Closed),
            2 => self.end(id, StreamEvent::Refused("refused")),
            3 | 4 => self.give(Input::Stream { id, event: StreamEvent::Data(script.bytes()) }),
            _ => self.send_frame(id, script.bytes()),
        }
    }

    fn accept(&mut self, from: SocketAddr) -> StreamId {
        self.next += 1;
        let id = StreamId::accepted(self.next);
        self.accepted.insert(id);
        self.give(Input::Stream { id, event: StreamEvent::Accepted { from } });
        id
    }

    /// A good message, wrapped as members wrap it.
    fn send_frame(&mut self, id: StreamId, message: &[u8]) {
        let side = if id.is_accepted() { Side::Dialled } else { Side::Accepted };
        let (config, keyring) = &self.sealing;
        let mut sent = BytesMut::new();
        frame::close(message, side, config, keyring, || [2; 12], &mut sent);
        self.give(Input::Stream { id, event: StreamEvent::Data(&sent) });
    }

    fn end(&mut self, id: StreamId, event: StreamEvent<'_>) {
        self.accepted.remove(&id);
        self.dialled.remove(&id);
        self.give(Input::Stream { id, event });
    }

    /// Feeds an input, and drains the outputs.
    fn give(&mut self, input: Input<'_>) {
        match self.node.handle_input(self.now, input) {
            Ok(()) => self.drain(),
            Err(misuse) => panic!("the script keeps the contract, yet: {misuse}"),
        }
    }

    fn drain(&mut self) {
        let packet_max = self.sealing.0.packet.size;
        for count in 0.. {
            assert!(count < OUTPUTS_MAX, "{count} outputs of one input");
            let Some(output) = self.node.poll_output() else { return };
            match output {
                Output::Datagram { payload, .. } => {
                    assert!(!payload.is_empty() && payload.len() <= 65_507, "{} bytes", payload.len());
                    // An answer to a single member may be larger; gossip fits the packet.
                    assert!(payload.len() <= packet_max.max(2048), "a packet of {} bytes", payload.len());
                }
                Output::Stream { id, action: StreamAction::Connect { .. } } => {
                    assert!(!id.is_accepted() && self.dialled.insert(id), "{id:?} is dialled twice");
                }
                Output::Stream { id, action: StreamAction::Close } => {
                    self.accepted.remove(&id);
                    self.dialled.remove(&id);
                }
                Output::Resolve { id, .. } => self.resolving.push(id),
                Output::RunCheck { id, .. } => self.checking.push(id),
                Output::Persist(
                    Persist::Registry { id, .. } | Persist::Keyring { id, .. } | Persist::Events { id, .. },
                ) => {
                    self.persisting.push(id);
                }
                Output::Event(crate::Event::Query(query)) => self.queries.push(query.id),
                Output::Reply { result: Ok(Reply::QueryStarted { id, .. }), .. } => {
                    self.own_queries.insert(0, id);
                    self.own_queries.truncate(4);
                }
                _ => {}
            }
        }
    }

    /// Checks the invariants.
    fn check(&mut self) {
        assert!(self.node.poll_output().is_none(), "an output followed `None`");
        if let Some(at) = self.node.poll_timeout() {
            assert!(at > self.now, "it is {:?} and a deadline of {at:?} has passed", self.now);
        }
        let stats = self.node.stats();
        let members = self.node.members();
        assert!(members.get("fuzzed").is_some(), "it forgot itself");
        assert!(stats.members <= members.len(), "{} of {} members", stats.members, members.len());
        if let Some(holding) = self.node.holdings().find(ResourceUsage::is_over) {
            panic!("more than is allowed: {holding}");
        }
        assert!(stats.health_score <= 8, "health score {}", stats.health_score);
        if self.now > Time::ZERO {
            let earlier = Time::from_nanos(self.now.as_nanos() - 1);
            let misuse = self.node.handle_input(earlier, Input::Timeout);
            assert_eq!(misuse, Err(Misuse::TimeWentBack));
        }
    }
}
