//! Runs a Tidings cluster member on async-std, smol or any other executor, using the `async-io` reactor.
//!
//! [`spawn`] starts a node on async-std's thread pool. It works like `spawn` in `tidings-tokio`, with the same
//! [`Handle`] and [`Events`] types and the same resource limits. To use another executor, call [`node`], which returns
//! a future that runs the node:
//!
//! ```
//! use tidings_async_std::{Options, node};
//! use tidings_core::{Config, Status};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! smol::block_on(async {
//!     let (a, _, task) = node(Config::local("a", "127.0.0.1:0".parse()?), Options::default())?;
//!     smol::spawn(task).detach();
//!     let (b, _, task) = node(Config::local("b", "127.0.0.1:0".parse()?), Options::default())?;
//!     smol::spawn(task).detach();
//!
//!     let joined = b.join(vec![a.local_addr().to_string()], false).await?;
//!     assert_eq!(joined.contacted, 1);
//!     assert_eq!(b.view().get("a").map(|member| member.status()), Some(Status::Alive));
//!
//!     b.leave_and_shutdown().await?;
//!     a.shutdown().await?;
//!     Ok(())
//! })
//! # }
//! ```
//!
//! To run an [`Actor`] in the node's task, use [`spawn_actor`] instead of [`spawn`], or [`actor`] instead of [`node`].
//!
//! # Features
//!
//! - `async-std` (default): enables [`spawn`] and the other functions that use async-std's thread pool. The [`node`]
//!   function works without this feature.
//! - `tracing`: wraps each node's task in a `tracing` span, and reports cluster events and socket errors as `tracing`
//!   events.
//!
//! # Resource usage
//!
//! A node and all of its TCP connections run in a single task, so the node spawns no further tasks on your executor.
//! DNS lookups and writes to an actor's storage run on the thread pool of the `blocking` crate.
#![forbid(unsafe_code)]
#![deny(missing_docs)]
// The documentation links to items of all features.
#![cfg_attr(not(feature = "async-std"), allow(rustdoc::broken_intra_doc_links))]

mod on_async_io;

use std::future::Future;

pub use tidings_core as core;
pub use tidings_tokio::{
    ActorHandle, CheckReply, CheckRequest, Error, Events, Handle, Joined, MemberAnswer, MemberReply,
    MemberRequest, Notice, Options, PersistReply, PersistRequest, PropertyChange, PropertyWatch, QueryItem,
    QueryStream, SocketMetrics, SpawnError, mpsc,
};

use tidings_core::{Actor, Config};

use crate::on_async_io::Tasks;

/// Starts a node in a new task on async-std's thread pool, and returns a handle to the node.
///
/// The node listens for UDP and TCP on the same port. If [`Config::advertise`] has port 0 or an unspecified IP address
/// such as `0.0.0.0`, the node fills in that part from the address it bound. A node that listens on all interfaces
/// picks one of the host's addresses. [`Handle::config`] shows the result.
///
/// # Errors
/// See [`SpawnError`]; nothing is left running.
#[cfg(feature = "async-std")]
pub fn spawn(config: Config, options: Options) -> Result<Handle, SpawnError> {
    Ok(spawn_with_events(config, options)?.0)
}

/// Like [`spawn`], but also returns a subscription that starts with the node's first event.
///
/// Keep the handle for as long as the node should run. The subscription alone does not keep the node running.
///
/// # Errors
/// The same errors as [`spawn`].
#[cfg(feature = "async-std")]
pub fn spawn_with_events(config: Config, options: Options) -> Result<(Handle, Events), SpawnError> {
    let (handle, events, task) = node(config, options)?;
    async_std::task::spawn(task);
    Ok((handle, events))
}

/// Creates a node that can run on any executor.
///
/// Returns the node's handle, a subscription that starts with its first event, and a future that you must spawn or poll
/// to run the node. Dropping the future stops the node.
///
/// After the node stops, the future keeps running until its TCP connections are flushed, for at most the configured
/// `stream.timeout`.
///
/// # Errors
/// See [`SpawnError`].
pub fn node(
    config: Config,
    options: Options,
) -> Result<(Handle, Events, impl Future<Output = ()> + Send + 'static), SpawnError> {
    let tasks = Tasks::new();
    let (handle, events, task) = tidings_tokio::node(config, options, tasks.runtime())?;
    Ok((handle, events, tasks.run(task)))
}

/// Like [`spawn`], but also runs `actor` in the node's task.
///
/// This function enables `registry` and `requests` in the configuration, and loads [`Options::actor_storage`] before it
/// returns.
///
/// # Errors
/// The same errors as [`spawn`], plus [`SpawnError::Storage`] and [`SpawnError::TwoResponders`].
#[cfg(feature = "async-std")]
pub fn spawn_actor<A: Actor>(
    config: Config,
    options: Options,
    actor: A,
) -> Result<ActorHandle<A>, SpawnError> {
    let (handle, _, task) = self::actor(config, options, actor)?;
    async_std::task::spawn(task);
    Ok(handle)
}

/// Like [`node`], but also runs `actor` in the node's task.
///
/// This function enables `registry` and `requests` in the configuration, and loads [`Options::actor_storage`] before it
/// returns.
///
/// # Errors
/// The same errors as [`node`], plus [`SpawnError::Storage`] and [`SpawnError::TwoResponders`].
pub fn actor<A: Actor>(
    config: Config,
    options: Options,
    actor: A,
) -> Result<(ActorHandle<A>, Events, impl Future<Output = ()> + Send + 'static), SpawnError> {
    let tasks = Tasks::new();
    let (handle, events, task) = tidings_tokio::actor(config, options, tasks.runtime(), actor)?;
    Ok((handle, events, tasks.run(task)))
}

/// Runs the README's code as doctests.
#[cfg(all(doctest, feature = "async-std"))]
#[doc = include_str!("../README.md")]
struct ReadMe;
