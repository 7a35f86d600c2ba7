//! Runs the command of a watch once.

use std::ffi::OsString;
use std::io;
use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tidings_agent_command::signals::Signals;
use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::child_process;
use tidings_agent_runtime::util::errors::not_started;
use tidings_agent_runtime::util::quote::EscapedText;
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::cli::locks::child;

/// Time between SIGTERM and SIGKILL for the command.
const GRACE: Duration = Duration::from_secs(5);

pub(super) enum Run {
    Exited(u8),
    /// The reason has been printed. The status is the one that a shell would report.
    NotStarted(u8),
    Interrupted,
}

/// `command` must not be empty.
pub(super) async fn run(
    command: &[OsString],
    (variable, value): (&str, &str),
    input: Vec<u8>,
    signals: &mut Signals,
    terminal: &mut Terminal<'_>,
) -> Result<Run, Failure> {
    // Unlike a command under a lock it has no guard: what it leaves running, such as a reloaded server, is to stay.
    let mut launcher = Command::new(&command[0]);
    launcher.args(&command[1..]).env(variable, value).stdin(Stdio::piped()).process_group(0);
    let mut process = match child_process::with_original_huge_pages(|| launcher.spawn()) {
        Ok(process) => process,
        Err(error) => {
            let (program, why) = (command[0].to_string_lossy(), not_started(command[0].as_ref(), &error));
            writeln!(terminal.stderr, "Error: cannot run '{}': {why}", EscapedText(&program))?;
            return Ok(Run::NotStarted(if error.kind() == io::ErrorKind::NotFound { 127 } else { 126 }));
        }
    };
    // A separate task, since the command need not read its input.
    let stdin = process.stdin.take();
    let writer = task::spawn(async move { stdin?.write_all(&input).await.ok() });
    let run = tokio::select! {
        ended = process.wait() => Run::Exited(child::status(&ended)),
        _ = signals.wait() => {
            stop(process).await;
            Run::Interrupted
        }
    };
    writer.abort();
    Ok(run)
}

/// Ends a command with its process group.
async fn stop(mut process: Child) {
    let Some(group) = process.id().and_then(|id| i32::try_from(id).ok()).map(Pid::from_raw) else { return };
    let _ = killpg(group, Signal::SIGTERM);
    if timeout(GRACE, process.wait()).await.is_err() {
        let _ = killpg(group, Signal::SIGKILL);
    }
}
