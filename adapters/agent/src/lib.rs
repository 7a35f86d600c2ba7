//! The Tidings agent and command-line tool. The agent provides cluster membership, user events, queries and service
//! discovery through the same interfaces as HashiCorp Serf and Consul.
//!
//! Most users run this crate as a program: try `tidings agent -dev`, then `tidings members`. To join a cluster from
//! Rust without an agent, use [`tidings-tokio`](tidings_tokio). To talk to a running agent, use
//! [`tidings-client`](tidings_client).
//!
//! You can also use this crate as a library, to embed a complete agent in a program or a test:
//!
//! ```no_run
//! use tidings::config::{Flags, resolve};
//! use tidings::log::{Level, Log};
//! use tidings::start::Agent;
//!
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! let flags = Flags::parse(["-dev", "-node=web-1"]).map_err(|error| format!("{error:?}"))?;
//! let mut config = resolve(&flags.read()?, &mut |notice| eprintln!("{notice}"))?;
//! config.load_files(&mut |line| eprintln!("{line}"))?;
//! let agent = Agent::start(&config, Log::new(Level::Info, None)).await?;
//! agent.control().user_event("deploy".into(), "v1.2".into(), false).await?;
//! agent.shutdown(false).await;
//! # Ok(())
//! # }
//! ```
//!
//! # Modules
//!
//! The public API consists of [`start`], [`config`], [`control`] and [`log`]. The other modules are internal and are
//! hidden from this documentation. The binary's entry point is `cli::run_process`. The table below lists the modules
//! roughly from the highest layer to the lowest. The test in `core/tests/layers.rs` defines and enforces the exact
//! layering.
//!
//! | Module | Purpose |
//! |---|---|
//! | `cli` | The command line, with one file per command, grouped by feature |
//! | `start` | Starts `tidings agent`, and implements its `-check-config` flag |
//! | `daemon` | Starts, reloads and stops the agent's components; also handles signals, event dispatch and telemetry |
//! | `rpc`, `consul`, `blued`, `joining`, `dns` | Respectively: Serf's RPC protocol, Consul's HTTP API, the REST API of Blued (another discovery agent), joining a cluster in the background, and DNS |
//! | `peers` | Routes the requests of other members |
//! | `ui` | Static files for the web UI |
//! | `lookup` | Looks up services, nodes and prepared queries for both the HTTP API and DNS |
//! | `operations` | Commands that are available over both RPC and HTTP, such as `leave` and `reload` |
//! | `event_hub`, `handlers`, `checks` | Event streams, event handlers, health checks |
//! | `control` | Sends commands to the agent's gossip node, and logs each command |
//! | `federation` | Routes requests to remote datacenters, and caches their responses |
//! | `persist` | Reads and writes the data directory, the membership snapshot and the keyring file |
//! | `config` | Turns files and flags into a validated configuration |
//! | `store` | KV keys, sessions and locks, stored on this host, on replicas or in etcd |
//! | `access` | ACL policies, tokens and authorization |
//! | `catalog` | Holds the current catalog of services and checks, and decodes registration requests |
//! | `web`, `tls`, `filter`, `log` | Generic HTTP code, certificates, filter expressions, logging |
//! | `util` | Helpers for files, sockets, text and durations |
//! | `os` | Everything that differs between Linux and macOS |
#![forbid(unsafe_code)]

#[cfg(not(unix))]
compile_error!(
    "the Tidings agent runs on Linux and macOS. On Windows, use WSL, or embed a member with the `tidings-tokio` crate"
);

mod access;
#[doc(hidden)]
pub mod blued;
#[doc(hidden)]
pub mod catalog;
#[doc(hidden)]
pub mod checks;
#[doc(hidden)]
pub mod cli;
pub mod config;
#[doc(hidden)]
pub mod consul;
pub mod control;
mod counters;
mod daemon;
#[doc(hidden)]
pub mod dns;
mod dns_status;
mod event_hub;
mod federation;
#[doc(hidden)]
pub mod filter;
#[doc(hidden)]
pub mod fuzz;
#[doc(hidden)]
pub mod handlers;
mod joining;
pub mod log;
mod lookup;
mod operations;
mod os;
mod peers;
mod persist;
mod released;
#[doc(hidden)]
pub mod rpc;
#[cfg(test)]
#[path = "../tests/simulation/mod.rs"]
mod simulation;
pub mod start;
#[doc(hidden)]
pub mod store;
#[doc(hidden)]
pub mod tls;
mod ui;
mod util;
#[doc(hidden)]
pub mod web;

#[expect(deprecated)]
pub use released::{agent, http, server};
#[doc(hidden)]
pub use util::child_process::restore_huge_pages_in_children;
#[doc(hidden)]
pub use util::{duration, errors, quote};

/// Runs the README's examples as doctests.
#[cfg(doctest)]
#[doc = include_str!("../../../README.md")]
struct ReadMe;
