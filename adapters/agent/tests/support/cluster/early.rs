//! Helpers of the `cluster::early` tests that both programs use.

use std::net::SocketAddr;
use std::process::Command;

use crate::support::Process;

/// Starts a command for an agent. Its stderr is kept with the rest.
pub(crate) fn command(http: SocketAddr, words: &[&str]) -> Process {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
    Process::spawn_with_stderr(command.args(words).env("TIDINGS_HTTP_ADDR", http.to_string()))
}
