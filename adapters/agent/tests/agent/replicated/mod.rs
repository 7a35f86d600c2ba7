//! The replicated store with real processes, commands and released files. `tests/simulation` covers the rest.

mod membership;
mod operations;
mod startup;
mod stored;

use std::path::Path;
use std::process::Command;

use crate::support::replicated::TIDINGS;
use crate::support::{Host, Process, until};

/// Starts an agent that must fail, and returns what it printed.
fn failed_start(dir: &Path, flags: &str) -> String {
    let mut command = Command::new(TIDINGS);
    command.args(["agent", &format!("-bind={}", Host::own().addr(7946)), "-rpc-addr=127.0.0.1:0"]);
    let mut process = Process::spawn_with_stderr(command.args(flags.split(' ')).current_dir(dir));
    until("the agent has exited", || !process.is_running());
    let (status, output) = process.end();
    assert_eq!(status, Some(1), "{flags}: {output}");
    output
}
