//! The agent and the command line of Tidings: membership, events, queries and services for hosts, spoken to as
//! HashiCorp's Serf and Consul are.
//!
//! It is a program first (`tidings agent -dev`, then `tidings members`). To be a member without an agent, take
//! [`tidings-tokio`](tidings_tokio), and to talk to one that runs, [`tidings-client`](tidings_client). This library
//! starts agents within a program, as tests do:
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
//! The program calls [`cli::run`]; everything it does is here. Each module uses those below it:
//!
//! | module | purpose |
//! |---|---|
//! | `cli` | the command line: finds a command, runs it |
//! | `start` | a running agent: takes the configuration, starts the parts below, stops them |
//! | `rpc`, `consul`, `blued`, `dns` | what clients talk to: Serf's RPC, Consul's API, apps by REST, names |
//! | `handlers`, `checks` | what the agent runs: scripts on events, probes of services |
//! | `operations` | what it can do beside what Serf's agents do, as JSON |
//! | `control` | the agent's operations on its node, with their log lines |
//! | `store` | keys, sessions and locks, on this machine or in etcd |
//! | `catalog` | the catalog that follows the node; registrations as they are written |
//! | `config` | files and flags in, a checked configuration out |
//! | `web`, `tls`, `filter`, `log` | HTTP as such, certificates, filter expressions, the log |
//! | `text`, `files`, `children`, `clients`, `socket` | what all use: text from outside, files that are rewritten, programs that are run, connections of clients |
#![forbid(unsafe_code)]

pub mod blued;
pub mod catalog;
pub mod checks;
mod child_process;
pub mod cli;
mod clients;
pub mod config;
pub mod consul;
pub mod control;
mod counters;
pub mod dns;
pub mod duration;
pub mod errors;
mod files;
pub mod filter;
#[doc(hidden)]
pub mod fuzz;
mod go;
pub mod handlers;
mod hostname;
mod listen;
pub mod log;
mod operations;
mod output;
pub mod quote;
mod released;
mod rng;
pub mod rpc;
mod socket;
pub mod start;
pub mod store;
mod text;
pub mod tls;
mod uuid;
pub mod web;

#[expect(deprecated)]
pub use released::{agent, http, server};

/// The code on the first page is tried with the tests.
#[cfg(doctest)]
#[doc = include_str!("../../../README.md")]
struct ReadMe;
