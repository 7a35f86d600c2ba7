//! The `tidings` binary as a process.

use std::path::Path;
use std::process::{Command, Stdio};

use super::Process;

/// Starts the program in a directory.
pub(crate) fn start_tidings(dir: &Path, words: &[String]) -> Process {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
    Process::spawn(command.args(words).current_dir(dir).env("TZ", "UTC").stderr(Stdio::null()))
}

/// Starts the agent `alpha` on free ports, with these additional flags.
pub(crate) fn start_alpha(dir: &Path, flags: &[&str]) -> Process {
    let fixed = ["agent", "-node=alpha", "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0", "-profile=local"];
    let words: Vec<String> = fixed.iter().chain(flags).map(|word| (*word).to_owned()).collect();
    start_tidings(dir, &words)
}
