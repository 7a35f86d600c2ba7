//! Client libraries for service discovery, and for the RPC protocol of Tidings and Serf agents.
//!
//! * The `discovery` module registers and watches services, balances load and elects leaders. It works with Tidings,
//!   Consul, etcd and ZooKeeper, and requires the `discovery` feature, which is on by default.
//! * [`Client`] is an async RPC client for tokio, with one method per command. It connects over TCP or a Unix socket.
//! * The [`protocol`] module encodes and decodes RPC requests and responses without doing any I/O. The agent's RPC
//!   server uses the same module.
//!
//! This example lists the cluster's members and sends a user event over RPC:
//!
//! ```no_run
//! use tidings_client::{Client, protocol::Event};
//!
//! # async fn example() -> Result<(), tidings_client::Error> {
//! let client = Client::connect("127.0.0.1:7373", None).await?;
//! for member in client.members().await? {
//!     println!("{} at {} is {}", member.name, member.gossip_addr(), member.status);
//! }
//! client.user_event(Event { name: "deploy".into(), payload: "v2".into(), coalesce: true }).await?;
//! # Ok(())
//! # }
//! ```
#![forbid(unsafe_code)]
#![deny(missing_docs)]
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod client;
#[expect(clippy::disallowed_methods, reason = "it needs a real agent")]
mod connection;
#[cfg(feature = "discovery")]
#[doc(hidden)]
pub mod consul;
mod dial;
#[cfg(feature = "discovery")]
pub mod discovery;
mod error;
#[doc(hidden)]
pub mod fuzz;
mod pending;
pub mod protocol;
mod subscription;

pub use client::{Client, Limits};
pub use dial::socket_path;
pub use error::{DialError, Error};
pub use subscription::Subscription;

/// Runs the README's code as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct ReadMe;
