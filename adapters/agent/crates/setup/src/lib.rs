//! `tidings init` and `tidings setup`, which write the configuration of a secure cluster
//! (`adapters/agent/docs/bundles.md`).
//!
//! `init` keeps a cluster's secrets in one file, and derives a bundle for each kind of host from it. `setup` turns a
//! bundle into ordinary configuration files. The agent knows only the node metadata that `setup` writes.
//!
//! This crate is internal to the `tidings` agent, and has no stable API.
#![forbid(unsafe_code)]

mod address;
mod bundle;
mod damage;
mod document;
mod files;
mod history;
pub mod init;
pub mod setup;

use tidings_agent_command::terminal::Failure;
use tidings_agent_runtime::util::flag_syntax::shell_word;

pub use self::bundle::fuzz;

fn error(message: impl std::fmt::Display) -> Failure {
    Failure::because("Error", message)
}
