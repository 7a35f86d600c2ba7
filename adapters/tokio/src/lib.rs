//! Tidings on tokio: drives the pure core with sockets and timers.
//!
//! [`spawn`] starts a node in a task of its own and gives back a [`Handle`]: commands go in, the
//! members are read as an immutable [view](Handle::view) that costs the node nothing, events come
//! by [subscription](Handle::subscribe). All decisions are the core's; this crate moves bytes,
//! keeps one timer, and bounds what sockets, queues and slow readers may hold.
//!
//! ```
//! use tidings_core::{Config, Status};
//! use tidings_tokio::{Options, spawn};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let a = spawn(Config::local("a", "127.0.0.1:0".parse()?), Options::default())?;
//! let b = spawn(Config::local("b", "127.0.0.1:0".parse()?), Options::default())?;
//!
//! let joined = b.join(vec![a.local_addr().to_string()], false).await?;
//! assert_eq!(joined.contacted, 1);
//! assert_eq!(b.view().get("a").map(|member| member.status()), Some(Status::Alive));
//!
//! b.leave_and_shutdown().await?;
//! a.shutdown().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Actors
//! An [`Actor`](tidings_core::Actor) is a state machine of your own that runs in the node's task, with timers, requests to other
//! members and durable storage. `tidings-sim` runs the same type under faults.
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
//!     member.join(vec!["10.0.0.1".into()], false).await?; // any member
//!     println!("{:?}", member.call("/index".into()).await?);
//!     Ok(())
//! }
//! ```
//!
//! # Features
//! - `rt` (default): [`spawn`] on tokio's own runtime. Without it there are [`node`] and [`actor()`], for any
//!   [`runtime`]; of tokio only the channels are then built.
//! - `tracing`: a span around each node's task; events and socket errors as `tracing` events.
//!
//! # What it costs
//! One task for a node, one more for each open stream. A wake-up takes up to 64 datagrams, none of
//! which allocates here; the timer is touched only when the deadline moves, and nothing ticks on its
//! own. Any runtime with time and I/O will do, a current-thread one too.
//!
//! # In tests
//! A node uses tokio's clock. If that is paused (`start_paused`), put the nodes on a network in [`memory`]: a paused clock does
//! not wait for real sockets, so their packets would arrive too late. For faults and many seeds there is `tidings-sim`.
#![forbid(unsafe_code)]
#![deny(missing_docs)]
// The documentation links to items of all features.
#![cfg_attr(not(feature = "rt"), allow(rustdoc::private_intra_doc_links))]

mod accept;
mod actor;
mod bind;
mod checks;
mod clock;
mod completion;
mod driver;
mod error;
mod events;
#[doc(hidden)]
pub mod files;
mod handle;
mod host;
pub mod memory;
mod metrics;
#[cfg(feature = "rt")]
mod on_tokio;
mod options;
mod persist;
mod requests;
mod resolve;
pub mod runtime;
mod spawn;
mod storage;
mod stream;
mod task;
mod udp;

pub use crate::actor::ActorHandle;
pub use crate::checks::{CheckReply, CheckRequest};
pub use crate::error::{Error, SpawnError};
pub use crate::events::{Events, Notice, QueryItem, QueryStream};
pub use crate::handle::{Handle, Joined};
pub use crate::metrics::SocketMetrics;
pub use crate::options::Options;
pub use crate::persist::{PersistReply, PersistRequest};
pub use crate::requests::{MemberAnswer, MemberReply, MemberRequest};
pub use crate::spawn::{actor, node};
#[cfg(feature = "rt")]
pub use crate::spawn::{spawn, spawn_actor, spawn_with_events};
pub use tidings_core as core;
/// The channels of [`Options::persist`], [`Options::checks`] and [`Options::requests`]: they need no runtime.
#[doc(no_inline)]
pub use tokio::sync::mpsc;

/// Runs the README's code as doctests.
#[cfg(all(doctest, feature = "rt"))]
#[doc = include_str!("../README.md")]
struct ReadMe;
