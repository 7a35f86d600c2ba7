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

pub use self::bundle::fuzz;

fn error(message: impl std::fmt::Display) -> Failure {
    Failure::because("Error", message)
}

/// Quotes a word for a POSIX shell, if it needs that.
fn shell_word(word: impl std::fmt::Display) -> String {
    let word = word.to_string();
    let is_plain = word.chars().all(|c| c.is_ascii_alphanumeric() || "/.,_-:".contains(c));
    if is_plain { word } else { format!("'{}'", word.replace('\'', r"'\''")) }
}
