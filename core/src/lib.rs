//! Cluster membership, failure detection, user events and queries, implemented as a state machine that does no I/O
//! (sans-I/O). The protocol is SWIM with the Lifeguard extensions, and is wire-compatible with HashiCorp Serf.
//!
//! A [`Node`] represents one member of a cluster. It makes every protocol decision: probing, suspicion, gossip,
//! push/pull state sync, events, queries and gossip key management. It never touches a clock, socket, thread,
//! environment variable or global variable. Instead, the surrounding code, called a *driver*, passes each [`Input`] to
//! the node and acts on each [`Output`].
//!
//! Most programs should use an existing driver, either `tidings-tokio` or `tidings-async-std`. The [`embedding`] module
//! helps you decide whether to write your own. That module also shows complete drivers for an event loop, a loop that
//! runs at a fixed rate, and a simulator.
//!
//! # Driving a node
//!
//! 1. Pass each input to [`Node::handle_input`], along with the current time. The time must never go backward.
//! 2. Call [`Node::poll_output`] until it returns `None`, and act on each output.
//! 3. Pass [`Input::Timeout`] to the node no later than the deadline that [`Node::poll_timeout`] returns.
//!
//! You can pass several inputs before draining the outputs, and you can drain the outputs at any time. It is harmless
//! to pass [`Input::Timeout`] more often than required. Given the same configuration, random seed and inputs, a node
//! produces the same outputs, byte for byte.
//!
//! # Example: two nodes in memory
//!
//! This example needs no runtime or sockets, because its loop acts as the network. One node joins the other, after
//! which both nodes list two members.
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
//! // "b" joins through "a". The reply to this command will carry the same token.
//! let command = Command::Join { addresses: vec!["10.0.0.1".into()], replay: false };
//! nodes[1].handle_input(now, Input::Command { token: Token(7), command })?;
//!
//! // Each stream has two ends, stored as (node, stream ID): the connecting end and the accepting end.
//! let mut streams: Vec<[(usize, StreamId); 2]> = Vec::new();
//! let mut joined = None;
//! while now < Time::ZERO + Duration::from_secs(5) {
//!     // Drain each node's outputs, and deliver them to the other node immediately.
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
//!                 _ => {} // an application would handle events here
//!             }
//!         }
//!     }
//!     // Advance the time to the earliest deadline of either node.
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
//! # A service on every member
//!
//! To build a distributed service on top of membership, implement [`Actor`]. An actor is a state machine that runs
//! alongside the node. It can set timers, send requests to other members and store data durably. You can test an actor
//! against network partitions and power failures in the `tidings-sim` simulator, then run the same code in production
//! on `tidings-tokio`.
//!
//! This actor counts page hits. Each page is assigned to one member, which stores the page's count on disk.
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
//!       | Input: datagram, stream,      | Output: datagram, | Input and
//!       | command, timeout, ...         | stream, event ... | Output
//!  +----v-------------------------------+------------------v----+
//!  |  Node: one output queue, one deadline, one RNG             |
//!  |  +------------------------------------------------------+  |
//!  |  |  registry  service catalog, checks, replication      |  |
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
//! An incoming datagram moves up through the layers, starting in `datagram.rs`:
//!
//! 1. `wire` decrypts and decodes the datagram. Invalid datagrams are rejected and counted.
//! 2. `swim` merges updates about members.
//! 3. `serf` drops duplicates of user events, queries and *intents* (announcements that a member is joining or
//!    leaving).
//! 4. `registry` merges service catalog records.
//!
//! Whatever the layers do in response ends up in the node's output queue. Updates for other members first wait in
//! `swim` until an outgoing packet has room for them. Notifications for the application are output as [`Event`]s.
//!
//! Each layer imports only from the layers below it. The test in `core/tests/layers.rs` enforces this rule. The
//! interface types ([`Command`], [`Input`], [`Output`], [`Event`], [`Trace`], [`Config`] and [`View`]) may import data
//! types such as [`Member`] from any layer, but must not import a layer's logic.
//!
//! Applications read the member list through a [`View`], an immutable snapshot that is cloned in O(1) time. Nodes in
//! the same process can share identical views to save memory; see [`Node::handle_input_with`].
//!
//! # Resource limits
//!
//! A peer cannot make a node use unbounded memory. The node limits its memory use for members, intents, events,
//! queries, streams, stream buffers, queues, and pings that it sends on behalf of other members. Invalid input is
//! rejected and counted; see [`Refusal`] and [`Metrics`].
//!
//! # Features
//!
//! - `std` (default): computes packet checksums with dedicated CPU instructions where available. With
//!   `default-features = false`, the crate requires only `alloc` and otherwise behaves the same.
//! - `testing`: exposes the fuzz targets. It also exposes the names of deliberate bugs that a test can turn on, and of
//!   rare code paths that a test can make more frequent. The hooks for these bugs and code paths exist only in builds
//!   with debug assertions. See [`testing`].
//!
//! # Compatibility
//!
//! A program written for one release keeps working with every later release. Superseded items are deprecated rather
//! than removed. The structs in [`config`] may gain fields, so start from a preset such as [`Config::lan`] and change
//! the fields that you need.
//!
//! Modules hidden from this documentation exist for the other Tidings crates, and new programs should not use them. If
//! an item in a hidden module was documented in an earlier release, that item continues to work.
#![no_std]
#![forbid(unsafe_code)]
#![deny(missing_docs)]
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

extern crate alloc;
#[cfg(test)]
extern crate std;

#[macro_use]
#[path = "testing/marks.rs"]
mod marks;

pub mod actor;
mod cluster;
mod collections;
pub mod config;
mod context;
pub mod embedding;
mod gossip;
mod interface;
#[doc(hidden)]
pub mod log;
mod members;
mod node;
pub mod registry;
mod released;
#[doc(hidden)]
pub mod requests;
mod rng;
pub mod serf;
mod standalone;
pub mod swim;
pub mod testing;
mod transport;
#[doc(hidden)]
pub mod wire;

pub use crate::actor::Actor;
#[doc(inline)]
pub use crate::collections::trie::Trie;
pub use crate::config::Config;
pub use crate::interface::command::{
    Command, CommandError, Encryption, EventReceipts, JoinFailure, KeyCommand, KeyReport, QueryParams,
    RemovalReport, Reply, Seeds, Token,
};
pub use crate::interface::error::{ConfigError, Malformed, Misuse, Refusal, Refused};
pub use crate::interface::event::{
    Answer, AnswerKind, Event, MemberEvent, MemberEventKind, Query, QueryId, SeedsTried, UserEvent,
};
pub use crate::interface::evidence::{Evidence, HostNetwork};
pub use crate::interface::holdings::ResourceUsage;
pub use crate::interface::input::{CheckId, Input, PersistId, ResolveId, StreamEvent, StreamId};
pub use crate::interface::lamport::{LamportClock, LamportTime};
pub use crate::interface::metrics::{Metrics, Stats};
pub use crate::interface::output::{Output, Persist, StreamAction};
pub use crate::interface::time::Time;
pub use crate::interface::trace::{Cause, Decision, ProbeResult, Trace};
pub use crate::interface::view::View;
pub use crate::members::member::{Identity, Incarnation, Member, State, Status, Versions};
pub use crate::members::tags::Tags;
pub use crate::node::Node;
pub use crate::released::root::*;
#[doc(inline)]
pub use crate::requests::{RequestCommand, RequestError, RequestEvent};
pub use crate::serf::coordinates::coordinate::Coordinate;
pub use crate::serf::restart::restore::Restored;
pub use crate::testing::ViewPool;

/// Runs the README's code as a doc test.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct ReadMe;
