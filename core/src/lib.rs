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
//! To make a node do something, pass a [`Command`] in [`Input::Command`]. Its result comes back as an [`Output::Reply`] with the
//! same [`Token`]. Take the node's seed from the operating system at every start, because encryption nonces are derived from it.
//! Test your driver with the `tidings-conformance` crate.
//!
//! The examples below run two nodes, `A` ("a") and `B` ("b"), on a small in-memory driver called `net`. Its `command` method
//! passes a command to one node and lets half a second go by. It collects the outputs that are meant for the application.
//!
//! # Join a cluster and list its members
//!
//! [`Command::Seek`] keeps trying its seed addresses, so members can start in any order. Each change arrives as an
//! [`Event::Members`], and [`Node::view`] returns the current list as an immutable [`View`], in O(1) time.
//!
//! ```
#![doc = include_str!("../docs/pair.doctest")]
//! # let mut net = Pair::new();
//! use tidings_core::{Seeds, Status};
//!
//! net.command(B, Command::Seek(Seeds::new(["10.0.0.1:7946"], Duration::from_secs(30))));
//! assert_eq!(net.nodes[A].view().get("b").unwrap().status(), Status::Alive);
//!
//! // Leave before you exit, and wait for the reply. Otherwise, the others consider this member failed.
//! net.command(B, Command::Leave);
//! net.run(Duration::from_secs(5));
//! assert_eq!(net.nodes[A].view().get("b").unwrap().status(), Status::Left);
//! ```
//!
//! # Broadcast an event
//!
//! A user event is gossiped to every member, including its sender. Use it for announcements. For state that a new member must
//! learn too, use a property.
//!
//! ```
#![doc = include_str!("../docs/pair.doctest")]
//! # let mut net = Pair::joined();
//! net.command(A, Command::UserEvent { name: "deploy".into(), payload: "v2".into(), coalesce: false });
//! assert!(net.events(B).any(|event| matches!(event, Event::User(it) if it.payload == "v2")));
//! ```
//!
//! # Query all members
//!
//! Each member may respond to a query once, before its deadline. The sender gets an [`Event::Answer`] for each response, and
//! finally [`AnswerKind::Done`]. [`QueryParams`] can select members by name or tag.
//!
//! ```
#![doc = include_str!("../docs/pair.doctest")]
//! # let mut net = Pair::joined();
//! use tidings_core::{AnswerKind, QueryParams};
//!
//! net.command(A, Command::Query(QueryParams { name: "load".into(), ..QueryParams::default() }.into()));
//! let id = net.events(B).find_map(|event| match event {
//!     Event::Query(query) => Some(query.id),
//!     _ => None,
//! });
//! net.command(B, Command::Respond { id: id.unwrap(), payload: "0.7".into() });
//!
//! let response = AnswerKind::Response { from: "b".into(), payload: "0.7".into() };
//! assert!(net.events(A).any(|event| matches!(event, Event::Answer(it) if it.kind == response)));
//! ```
//!
//! # Publish a property
//!
//! A property is a key and value that one member writes, and that all members read from their own memory. Each change arrives
//! as an [`Event::Property`]. Properties and services require [`registry.enabled`](config::Registry::enabled). After a start,
//! wait for [`Event::Synced`] before you rely on either.
//!
//! ```
#![doc = include_str!("../docs/pair.doctest")]
//! # let mut net = Pair::joined();
//! net.command(A, Command::SetProperty { key: "shard".into(), value: Some("7".into()) });
//! assert_eq!(net.nodes[B].property("a", "shard"), Some("7"));
//! ```
//!
//! # Register a service with a TTL, and watch the catalog
//!
//! A TTL check turns critical unless your program reports its status in time. To look up services, keep a
//! [`Catalog`](registry::catalog::Catalog), which indexes the node's records.
//!
//! **No event announces a change in the catalog.** Instead, call [`Catalog::update`](registry::catalog::Catalog::update) each
//! time you have drained the node's outputs, even if there were none. It returns what has changed, and its cost depends only
//! on those changes. It also takes the member list, because the instances of a failed member are critical.
//!
//! ```
#![doc = include_str!("../docs/pair.doctest")]
//! # let mut net = Pair::joined();
//! use tidings_core::registry::check::{CheckSpec, Health, Probe};
//! use tidings_core::registry::{catalog::Catalog, command::RegistryCommand, service::Service};
//!
//! let probe = Probe::Ttl(Duration::from_secs(10));
//! let checks = vec![CheckSpec { id: "alive".into(), name: "alive".into(), probe, ..CheckSpec::default() }];
//! let service = Service { name: "web".into(), port: 8080, ..Service::default() };
//! let register = RegistryCommand::Register { id: "web-1".into(), service, checks, replace_checks: false };
//! net.command(A, Command::Registry(register.into()));
//!
//! // Repeat this every few seconds.
//! let report = RegistryCommand::Report { check: "alive".into(), status: Health::Passing, output: String::new() };
//! net.command(A, Command::Registry(report.into()));
//!
//! let mut catalog = Catalog::new(1);
//! let mut changed_health = |node: &Node| {
//!     let changes = catalog.update(node.members(), node.registry().records());
//!     changes.services.contains("web").then(|| Vec::from_iter(catalog.service("web").map(|it| it.health())))
//! };
//! assert_eq!(changed_health(&net.nodes[B]), Some(vec![Health::Passing]));
//! assert_eq!(changed_health(&net.nodes[B]), None);
//! net.run(Duration::from_secs(11));
//! assert_eq!(changed_health(&net.nodes[B]), Some(vec![Health::Critical]));
//! ```
//!
//! # Send a request to one member
//!
//! A request goes over TCP, and requires [`requests.enabled`](config::Requests::enabled) on both members. Its response arrives
//! in parts. Confirm each part with [`RequestCommand::Read`], until you get [`RequestEvent::Answered`] or
//! [`RequestEvent::Failed`].
//!
//! ```
#![doc = include_str!("../docs/pair.doctest")]
//! # let mut net = Pair::joined();
//! use tidings_core::{RequestCommand, RequestEvent};
//!
//! let timeout = Duration::from_secs(5);
//! net.command(A, Command::Request(RequestCommand::Send { member: "b".into(), body: "hello".into(), timeout }));
//! for output in std::mem::take(&mut net.outputs[B]) {
//!     if let Output::Request { id, news: RequestEvent::Asked { body, .. } } = output {
//!         net.command(B, Command::Request(RequestCommand::Answer { id, body: body.to_ascii_uppercase().into() }));
//!     }
//! }
//! let mut response = Vec::new();
//! for output in std::mem::take(&mut net.outputs[A]) {
//!     if let Output::Request { id, news: RequestEvent::Part(part) } = output {
//!         response.extend(part);
//!         net.command(A, Command::Request(RequestCommand::Read(id)));
//!     }
//! }
//! assert_eq!(response, b"HELLO");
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
