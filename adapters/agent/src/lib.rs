//! The Tidings agent and its command line: membership, events, queries and service discovery, through the interfaces of
//! HashiCorp Serf and Consul.
//!
//! This crate is mainly a program (`tidings agent -dev`, then `tidings members`). To be a member without an agent, use
//! [`tidings-tokio`](tidings_tokio); to call a running agent, use [`tidings-client`](tidings_client). As a library it
//! embeds an agent in a program or a test:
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
//! The API is [`start`], [`config`], [`control`] and [`log`]. The other modules are internals, hidden from the
//! documentation. The program calls `cli::run_process`. Each module uses those below it:
//!
//! | module | purpose |
//! |---|---|
//! | `cli` | the command line, one file per command, grouped by feature |
//! | `start` | `tidings agent`, from its flags to a running agent; `-check-config` |
//! | `daemon` | the running agent: builds, reloads and closes the parts below; signals, event dispatch, telemetry |
//! | `rpc`, `consul`, `blued`, `joining`, `dns` | Serf's RPC, Consul's HTTP API, Blued's REST API; background joins; DNS |
//! | `ui` | the web UI's static files |
//! | `lookup` | services, nodes and prepared queries, for both HTTP and DNS |
//! | `operations` | commands that RPC and HTTP share, including leave and reload |
//! | `event_hub`, `handlers`, `checks` | event streams, event handlers, health probes |
//! | `control` | commands to the node, with their log lines |
//! | `federation` | routes to remote datacenters, and the cache of their responses |
//! | `persist` | the data directory, the snapshot and the keyring file |
//! | `config` | turns files and flags into a validated configuration |
//! | `store` | keys, sessions and locks, on this host or in etcd |
//! | `access` | ACL rules, tokens and authorization |
//! | `catalog` | the live catalog of services and checks; decoding of registrations |
//! | `web`, `tls`, `filter`, `log` | generic HTTP, certificates, filter expressions, logging |
//! | `util` | small utilities: files, sockets, text, durations |
//!
//! # Where to look
//!
//! | task | file |
//! |---|---|
//! | follow a health check | the core schedules it; `checks/mod.rs` runs the probe, with one file per kind |
//! | follow a user event or a query to its handler | `daemon/event_dispatch.rs`, then `handlers/` |
//! | add a setting | a row in `config/settings/mod.rs` |
//! | add an HTTP endpoint | a row in `consul/routes.rs`, and its handler |
//! | add a command for both RPC and HTTP | a row in `operations/mod.rs` |
//! | add a metric | its value in `consul/agent/metrics.rs` or `counters/mod.rs`, and a row in `counters/table.rs` |
//! | add a command to the command line | a row in `cli/mod.rs` |
//! | add a store backend | a variant of `StoreBackend` in `store/mod.rs`, selected in `daemon/parts.rs` |
//! | add a server | a `Bound` with `build` and `serve` as in `dns/server.rs`, called in `daemon/parts.rs` |
#![forbid(unsafe_code)]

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
mod persist;
mod released;
#[doc(hidden)]
pub mod rpc;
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
pub use util::{duration, errors, quote};

/// Runs the README's examples as doctests.
#[cfg(doctest)]
#[doc = include_str!("../../../README.md")]
struct ReadMe;
