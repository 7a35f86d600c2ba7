//! Cluster membership as a pure state machine: SWIM with Lifeguard, and the events and queries of
//! Serf, wire-compatible with both.
//!
//! A [`Node`] is one member of a cluster. It makes every decision of the protocol (probing, suspicion, gossip,
//! push/pull, events, queries, keys) and does no I/O: no clock, socket, thread, environment or global. The caller
//! passes in each [`Input`] with the current time, and executes each [`Output`].
//!
//! # Driving a node
//!
//! 1. Pass each input to [`Node::handle_input`], with a time that never decreases.
//! 2. Call [`Node::poll_output`] until it returns `None`, and execute the outputs.
//! 3. Pass [`Input::Timeout`] no later than [`Node::poll_timeout`].
//!
//! Several inputs before one drain are legal, draining is always legal, and superfluous time-outs
//! are harmless. The same configuration, seed and inputs give the same outputs, byte for byte.
//!
//! # Two nodes, by hand
//!
//! No runtime, no sockets: the loop below is the whole network. One node joins the other; both
//! then know two members.
//!
//! ```
//! use core::net::SocketAddr;
//! use core::time::Duration;
//! use std::collections::VecDeque;
//!
//! use tidings_core::{
//!     Command, Config, Input, Node, Output, Reply, StreamAction, StreamEvent, StreamId, Time, Token,
//! };
//!
//! let addrs: [SocketAddr; 2] = ["10.0.0.1:7946".parse()?, "10.0.0.2:7946".parse()?];
//! let mut now = Time::ZERO;
//! let mut nodes = [
//!     Node::new(Config::lan("a", addrs[0]), [1; 32], now)?,
//!     Node::new(Config::lan("b", addrs[1]), [2; 32], now)?,
//! ];
//!
//! // "b" joins through "a". The reply will carry the token.
//! let command = Command::Join { addresses: vec!["10.0.0.1".into()], replay: false };
//! nodes[1].handle_input(now, Input::Command { token: Token(7), command })?;
//!
//! // Streams are a pair of numbers here: the dialler's and the one we accepted it under.
//! let mut streams: Vec<[(usize, StreamId); 2]> = Vec::new();
//! let mut joined = None;
//! while now < Time::ZERO + Duration::from_secs(5) {
//!     // Drain each node, and pass its output to the other at once.
//!     for me in 0..2 {
//!         while let Some(output) = nodes[me].poll_output() {
//!             match output {
//!                 Output::Datagram { to, payload } => {
//!                     if let Some(peer) = addrs.iter().position(|addr| *addr == to) {
//!                         nodes[peer].handle_input(now, Input::Datagram { from: addrs[me], payload: &payload })?;
//!                     }
//!                 }
//!                 Output::Stream { id, action: StreamAction::Connect { to } } => {
//!                     let peer = addrs.iter().position(|addr| *addr == to).expect("a known address");
//!                     let accepted = StreamId::accepted(streams.len() as u64);
//!                     streams.push([(me, id), (peer, accepted)]);
//!                     let event = StreamEvent::Accepted { from: addrs[me] };
//!                     nodes[peer].handle_input(now, Input::Stream { id: accepted, event })?;
//!                     nodes[me].handle_input(now, Input::Stream { id, event: StreamEvent::Connected })?;
//!                 }
//!                 Output::Stream { id, action } => {
//!                     let pair = streams.iter().find(|pair| pair.contains(&(me, id))).expect("a known stream");
//!                     let (peer, id) = if pair[0] == (me, id) { pair[1] } else { pair[0] };
//!                     let event = match &action {
//!                         StreamAction::Send(bytes) => StreamEvent::Data(bytes),
//!                         _ => StreamEvent::Closed,
//!                     };
//!                     nodes[peer].handle_input(now, Input::Stream { id, event })?;
//!                 }
//!                 Output::Reply { token: Token(7), result } => joined = Some(result?),
//!                 _ => {} // events, for an application that listens
//!             }
//!         }
//!     }
//!     // Then time passes, up to the next deadline of either node.
//!     now = nodes.iter().filter_map(Node::poll_timeout).min().expect("a node always has a deadline");
//!     for node in &mut nodes {
//!         node.handle_input(now, Input::Timeout)?;
//!     }
//! }
//!
//! assert_eq!(joined, Some(Reply::Joined { contacted: 1, failures: vec![] }));
//! for node in &nodes {
//!     let view = node.view();
//!     assert_eq!(view.len(), 2);
//!     assert!(view.get("a").is_some() && view.get("b").is_some());
//! }
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! [`embedding`] has complete programs (an event loop, a fixed tick, a simulator), and explains when to use a driver
//! instead.
//!
//! # A service on every member
//!
//! An [`Actor`] is your own state machine beside the node, with timers, requests to other members and durable storage.
//! The same type runs in `tidings-sim`, under partitions and power losses, and in production on `tidings-tokio`.
//!
//! ```
#![doc = include_str!("../examples/actors/hits.rs")]
//! # fn main() {}
//! ```
//!
//! # Layers and data flow
//!
//! ```text
//!  scripts, programs          your program            your tests
//!       | RPC, HTTP, DNS           |                       |
//!  +----v------------+             |                  +----v---------------+
//!  | agent           |             |                  | sim                |
//!  | files, handlers |             |                  | virtual time and   |
//!  | checks, disk    |             |                  | network, faults    |
//!  +----+------------+             |                  +----+---------------+
//!       | commands, events         |                       |
//!  +----v--------------------------v---------------+       |
//!  | adapters: tokio, async-std, or your own loop  |       |
//!  | sockets, one timer, the task that owns a node |       |
//!  +----+-------------------------------^----------+       |
//!       | Input: datagram, stream,      | Output: datagram, | the same
//!       | command, time-out, ...        | stream, event ... | two ways
//!  +----v-------------------------------+------------------v----+
//!  |  Node: one queue of outputs, one deadline, one generator   |
//!  |  +------------------------------------------------------+  |
//!  |  |  registry  services, checks, their spread and index  |  |
//!  |  +------------------------------------------------------+  |
//!  |  |  serf      intents, events, queries, tags, snapshots |  |
//!  |  +------------------------------------------------------+  |
//!  |  |  swim      probing, suspicion, gossip, push/pull     |  |
//!  |  +------------------------------------------------------+  |
//!  |  |  wire      messages, packets, streams, encryption    |  |
//!  |  +------------------------------------------------------+  |
//!  |    view: the members, a persistent trie, O(1) to copy      |
//!  +------------------------------------------------------------+
//! ```
//!
//! A received datagram moves up, starting in `datagram.rs`: `wire` decrypts and decodes it, or it is refused and
//! counted; `swim` merges its claims about members; `serf` deduplicates intents, events and queries; `registry` merges
//! records. Decisions move down into the output queue: updates for other members wait in `swim` for room in a packet,
//! and the application receives [`Event`]s.
//!
//! Each layer imports only those below it, which `core/tests/layers.rs` enforces. The interface types ([`Command`],
//! [`Input`], [`Output`], [`Event`], [`Trace`], [`Config`], [`View`]) import data types of all layers, such as
//! [`Member`], but no logic. Readers get a [`View`]: immutable, copied in O(1), and shared by the nodes of one process
//! that agree ([`Node::handle_input_with`]).
//!
//! # Resource limits
//!
//! Everything that a peer can grow is bounded: members, intents, events, queries, streams and their buffers, forwarded
//! pings, queues. Invalid input is refused and counted; see [`Refusal`] and [`Metrics`].
//!
//! # Features
//!
//! - `std` (default): the checksum of packets uses the processor's own instructions where there are some.
//!   Without it (`default-features = false`) this crate needs `alloc` alone, and does the same.
//! - `testing`: the bodies of fuzz targets, and the names of deliberate bugs and rare branches, which builds
//!   with debug assertions have then; see [`testing`].
//!
//! # Compatibility
//!
//! A program written against a released version keeps working with every later one: replaced items are deprecated, not
//! removed. The structs of [`config`] may gain fields: start from a preset such as [`Config::lan`] and set what
//! differs.
//!
//! Modules that are hidden from this documentation serve the other Tidings crates. What a release has documented in
//! them keeps working; new programs should not build on them.
#![no_std]
#![forbid(unsafe_code)]
#![deny(missing_docs)]

extern crate alloc;
#[cfg(test)]
extern crate std;

#[macro_use]
#[path = "testing/marks.rs"]
mod marks;

pub mod actor;
mod command;
pub mod config;
mod context;
mod datagram;
mod deferred;
mod error;
mod event;
mod evidence;
mod exchange;
mod hash;
mod holdings;
mod input;
mod lamport;
mod metrics;
mod node;
mod output;
mod rng;
mod state_cache;
mod time;
mod timers;
mod trace;
mod trouble_log;

#[doc(hidden)]
pub mod diagnosis;
#[doc(hidden)]
pub mod discovery;
pub mod embedding;
#[doc(hidden)]
pub mod federation;
#[doc(hidden)]
pub mod log;
pub mod registry;
#[doc(hidden)]
pub mod requests;
pub mod serf;
#[doc(hidden)]
pub mod store;
pub mod swim;
pub mod testing;
#[doc(hidden)]
pub mod trie;
pub mod view;
#[doc(hidden)]
pub mod wire;

pub use crate::actor::Actor;
#[doc(hidden)]
#[allow(deprecated)]
pub use crate::command::HeardReport;
pub use crate::command::{
    Command, CommandError, Encryption, EventReceipts, JoinFailure, KeyCommand, KeyReport, QueryParams,
    RemovalReport, Reply, Seeds, Token,
};
pub use crate::config::Config;
pub use crate::error::{ConfigError, Malformed, Misuse, Refusal, Refused};
pub use crate::event::{
    Answer, AnswerKind, Event, MemberEvent, MemberEventKind, Query, QueryId, SeedsTried, UserEvent,
};
pub use crate::evidence::HostNetwork;
#[doc(hidden)]
#[allow(deprecated)]
pub use crate::holdings::Holding;
pub use crate::holdings::ResourceUsage;
pub use crate::input::{CheckId, Input, PersistId, ResolveId, StreamEvent, StreamId};
pub use crate::lamport::{LamportClock, LamportTime};
pub use crate::metrics::{Metrics, Stats};
pub use crate::node::Node;
pub use crate::output::{Output, Persist, StreamAction};
#[doc(inline)]
pub use crate::requests::RequestError;
pub use crate::serf::coordinates::coordinate::Coordinate;
pub use crate::serf::restart::restore::Restored;
pub use crate::swim::table::member::{Identity, Incarnation, Member, State, Status, Versions};
pub use crate::swim::table::tags::Tags;
pub use crate::testing::ViewPool;
pub use crate::time::Time;
pub use crate::trace::{Cause, Decision, ProbeResult, Trace};
pub use crate::view::View;

/// Runs the README's code as a doc test.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct ReadMe;
