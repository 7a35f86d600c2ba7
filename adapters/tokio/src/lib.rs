//! Runs a Tidings cluster member inside your program, on tokio.
//!
//! For a complete sharded service, see the `rate_limiter` example and its outline in the README.
//!
//! This member publishes a property, joins a cluster, and sends a request to the member that owns a key:
//!
//! ```no_run
#![doc = include_str!("../docs/quick-start/main.rs")]
//! ```
//!
//! Add this test to the same file. It runs two members in the turmoil simulator, where each seed replays exactly:
//!
//! ```no_run
#![doc = include_str!("../docs/quick-start/test.rs")]
//! ```
//!
//! With a clone of the repository next to your project, the dependencies are:
//!
//! ```toml
#![doc = include_str!("../docs/quick-start/dependencies.toml")]
//! ```
//!
//! # Overview
//!
//! [`spawn`] starts a node in its own task and returns a [`Handle`]. Use the handle to send commands, to
//! [subscribe](Handle::subscribe) to events, and to read the member list. You get the member list as an immutable
//! snapshot, called a [view](Handle::view), so reading it does not slow the node down.
//!
//! The `tidings-core` crate makes all protocol decisions. `tidings-tokio` provides the sockets and the timer, and
//! limits the memory that sockets, queues and slow subscribers can use.
//!
//! # Actors
//!
//! An [`Actor`](tidings_core::Actor) is a state machine that you write and that runs in the node's task. It can set
//! timers, send requests to other members and store data durably. You can test the actor, unchanged, against injected
//! faults in the `tidings-sim` simulator. The following program runs a distributed page hit counter:
//!
//! ```no_run
#![doc = include_str!("../docs/hits.rs")]
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let mut config = tidings_core::Config::lan("web-1", "0.0.0.0:7946".parse()?);
//!     config.tags.insert("app", "hits");
//!     let mut options = tidings_tokio::Options::default();
//!     options.actor_storage = Some("hits.log".into());
//!     let member = tidings_tokio::spawn_actor(config, options, Hits { size: 3, ..Hits::default() })?;
//!     member.seek(tidings_core::Seeds::new(["10.0.0.1", "10.0.0.2"], std::time::Duration::from_secs(1))).await?;
//!     member.synced().await?;
//!     println!("{:?}", member.call("/index".into()).await?);
//!     Ok(())
//! }
//! ```
//!
//! # Features
//!
//! - `rt` (default): enables [`spawn`], which uses tokio's runtime. Without this feature, the crate uses tokio only for
//!   its channels. You then implement the traits in the [`runtime`] module for your own runtime, and start a node with
//!   the [`node`] or [`actor()`] function.
//! - `tls`: enables `Tls`, which sends all traffic over mutual TLS on one TCP port.
//! - `tracing`: wraps each node's task in a `tracing` span, and reports cluster events, socket errors and an actor's log
//!   lines as `tracing` events.
//! - `turmoil`: enables the `turmoil` module, which runs nodes inside the turmoil simulator. Enable it only in your
//!   dev-dependencies, because turmoil turns on tokio's `test-util` feature.
//!
//! # Resource usage
//!
//! A node uses one task, plus one task for each open TCP connection. Each time the node wakes up, it reads up to 64
//! datagrams. This crate does not allocate memory when it reads a datagram. There is no periodic tick: the node has a
//! single timer, which is reset only when the node's next deadline changes. You can use any tokio runtime that has its
//! time and I/O drivers enabled, including a current-thread runtime.
//!
//! # Testing
//!
//! A node uses tokio's clock. If your test pauses the clock (`start_paused`), connect the nodes through the in-memory
//! network in [`memory`]. A paused clock skips ahead to the next timer without waiting for real sockets, so packets
//! sent over real sockets would arrive too late. To inject faults and try many random seeds, use the `turmoil`
//! feature for async code, or `tidings-sim` for an actor.
// `os::windows` makes two system calls for which there is no safe wrapper.
#![cfg_attr(not(windows), forbid(unsafe_code))]
#![deny(unsafe_code)]
#![deny(missing_docs)]
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]
// The documentation links to items of all features.
#![cfg_attr(not(feature = "rt"), allow(rustdoc::private_intra_doc_links))]

mod accept;
mod actor;
mod bind;
mod checks;
mod clock;
mod completion;
mod data_dir;
mod driver;
mod error;
mod events;
#[doc(hidden)]
pub mod files;
mod follow;
mod handle;
mod host;
pub mod memory;
mod metrics;
mod mutex;
#[cfg(feature = "rt")]
mod on_tokio;
mod options;
#[doc(hidden)]
#[allow(clippy::disallowed_methods, reason = "only real sockets use it")]
pub mod os;
mod persist;
mod requests;
mod resolve;
pub mod runtime;
mod spawn;
mod storage;
mod stream;
mod task;
#[cfg(feature = "tls")]
mod tls;
#[cfg(feature = "turmoil")]
pub mod turmoil;
mod udp;

pub use crate::actor::ActorHandle;
#[doc(hidden)]
pub use crate::bind::best_address;
pub use crate::checks::{CheckReply, CheckRequest};
pub use crate::error::{Error, SpawnError};
pub use crate::events::{Events, Notice, QueryItem, QueryStream};
#[doc(hidden)]
pub use crate::follow::{AddressFollower, AddressSelector};
pub use crate::handle::properties::{PropertyChange, PropertyWatch};
pub use crate::handle::{Handle, Joined};
pub use crate::metrics::SocketMetrics;
pub use crate::options::Options;
pub use crate::persist::{PersistReply, PersistRequest};
#[doc(hidden)]
pub use crate::requests::MemberChannel;
pub use crate::requests::{MemberAnswer, MemberReply, MemberRequest};
#[doc(hidden)]
pub use crate::resolve::{CustomLookup, PendingLookup};
pub use crate::spawn::{actor, node};
#[cfg(feature = "rt")]
pub use crate::spawn::{spawn, spawn_actor, spawn_with_events};
#[cfg(feature = "tls")]
pub use crate::tls::Tls;
pub use tidings_core as core;
/// Tokio's channels, for use with [`Options::persist`], [`Options::checks`] and [`Options::requests`]. They work on any
/// async runtime.
#[doc(no_inline)]
pub use tokio::sync::mpsc;

/// Runs the README's code as doctests.
#[cfg(all(doctest, feature = "tls", feature = "turmoil"))]
#[doc = include_str!("../README.md")]
struct ReadMe;
