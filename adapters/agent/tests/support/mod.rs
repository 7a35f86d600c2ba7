//! The test kit: one way to start an agent or a cluster, to run a command, to send a request and to wait.
//!
//! ```ignore
//! let agent = Agent::named("alone").store().start();
//! agent.command("kv get a").fails_with(2);
//! agent.put("/v1/kv/a", "1").send().ok();
//! assert_eq!(agent.command("kv get a").succeeds().stdout, "1\n");
//! ```
//!
//! When a test fails, the kit prints its last commands and requests, and the end of each agent's log.
#![allow(dead_code, unused_imports, reason = "each test program uses only a part of the kit")]

pub(crate) mod access;
mod agent;
mod builder;
mod cluster;
mod command;
pub(crate) mod etcd;
mod host;
mod http;
mod in_process;
pub(crate) mod needs;
mod output;
mod process;
mod program;
pub(crate) mod recordings;
mod response;
pub(crate) mod sandbox;
mod server;
mod transcript;

pub(crate) use tidings_test_support::loopback::{own_addr, own_ip, own_port};
pub(crate) use tidings_test_support::wait;

pub(crate) use self::agent::Agent;
pub(crate) use self::builder::AgentBuilder;
pub(crate) use self::cluster::{Cluster, ClusterBuilder};
pub(crate) use self::command::{Command, shell, tidings};
pub(crate) use self::host::Host;
pub(crate) use self::http::{Http, Request, Unanswered};
pub(crate) use self::in_process::InProcessAgent;
pub(crate) use self::needs::needs;
pub(crate) use self::output::{Output, assert_contains};
pub(crate) use self::process::Process;
pub(crate) use self::program::PROGRAM;
pub(crate) use self::response::Response;
pub(crate) use self::server::Server;
