//! Runs a shell command that prints seed addresses.

use std::io;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use thiserror::Error;
use tidings_agent_runtime::util::child_process::{self, ProcessGroup};
use tidings_agent_runtime::util::duration;
use tidings_agent_runtime::util::errors::reason;
use tidings_agent_runtime::util::output::OutputTail;
use tokio::io::AsyncReadExt as _;
use tokio::process::Command;

/// Leaves room for a cloud CLI that needs several seconds to start and to fetch its credentials.
pub(super) const TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum bytes of standard output.
const OUTPUT_MAX: usize = 64 << 10;
/// Bytes kept from the end of the error output.
const STDERR_MAX: usize = 1024;

#[derive(Debug, Error)]
pub(super) enum CommandFailure {
    #[error("cannot run the command with /bin/sh: {}", reason(.0))]
    Io(#[from] io::Error),
    #[error("the command failed ({0})")]
    Status(ExitStatus),
    #[error("the command did not finish within {}, and was killed", duration::format(*.0))]
    Timeout(Duration),
    #[error("the command printed more than {} KiB, and was killed; make it print only a few seeds", OUTPUT_MAX >> 10)]
    TooMuchOutput,
}

pub(super) struct Finished {
    pub(super) stdout: Result<String, CommandFailure>,
    pub(super) stderr: String,
}

/// Runs the command. Its whole process group is killed when it exits, exceeds a limit, or the future is dropped.
pub(super) async fn run(script: &str, timeout: Duration) -> Finished {
    let mut stderr = OutputTail::new(STDERR_MAX);
    let stdout = tokio::time::timeout(timeout, capture(script, &mut stderr)).await;
    Finished {
        stdout: stdout.unwrap_or(Err(CommandFailure::Timeout(timeout))),
        stderr: String::from_utf8_lossy(&stderr.bytes).trim().to_owned(),
    }
}

async fn capture(script: &str, errors: &mut OutputTail) -> Result<String, CommandFailure> {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", script]).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let (mut child, _awaited) = child_process::spawn(command.process_group(0).kill_on_drop(true))?;
    let group = ProcessGroup::of(&child);
    let (stdout, mut stderr) = child.stdout.take().zip(child.stderr.take()).expect("both are piped");
    let read_stdout = async {
        let mut output = Vec::new();
        stdout.take(OUTPUT_MAX as u64 + 1).read_to_end(&mut output).await?;
        if output.len() > OUTPUT_MAX { Err(CommandFailure::TooMuchOutput) } else { Ok(output) }
    };
    let read_stderr = async {
        let mut chunk = [0; 1024];
        while let read @ 1.. = stderr.read(&mut chunk).await? {
            errors.push(&chunk[..read]);
        }
        Ok(())
    };
    let exit = async {
        let status = child.wait().await?;
        // Background processes would keep the pipes open.
        drop(group);
        Ok(status)
    };
    let (output, (), status) = tokio::try_join!(read_stdout, read_stderr, exit)?;
    if status.success() {
        Ok(String::from_utf8_lossy(&output).into_owned())
    } else {
        Err(CommandFailure::Status(status))
    }
}

#[cfg(test)]
mod tests {
    use tidings_test_support::process::wait_for_exit;

    use super::*;

    #[tokio::test]
    async fn the_output_of_a_failed_command_is_not_used() {
        let finished = run("echo 10.0.0.1; echo no credentials >&2; exit 3", TIMEOUT).await;
        assert!(matches!(finished.stdout, Err(CommandFailure::Status(status)) if status.code() == Some(3)));
        assert_eq!(finished.stderr, "no credentials");
    }

    #[tokio::test]
    async fn output_is_limited() {
        let print = async |bytes: usize| run(&format!("yes | head -c {bytes}"), TIMEOUT).await.stdout;
        assert_eq!(print(OUTPUT_MAX).await.unwrap().len(), OUTPUT_MAX);
        assert!(matches!(print(OUTPUT_MAX + 1).await, Err(CommandFailure::TooMuchOutput)));
        assert!(matches!(run("yes", TIMEOUT).await.stdout, Err(CommandFailure::TooMuchOutput)));
        let noisy = run("yes | head -c 1000000 >&2; echo a", TIMEOUT).await;
        assert!(noisy.stdout.unwrap() == "a\n" && noisy.stderr.len() <= STDERR_MAX);
    }

    #[tokio::test]
    async fn no_process_outlives_the_command() {
        let exited = run("sleep 1000 & echo $!", TIMEOUT).await;
        wait_for_exit(exited.stdout.unwrap().trim().parse().unwrap());
        let hung = run("trap '' TERM; sleep 1000 & echo $! >&2; wait", Duration::from_secs(2)).await;
        assert_eq!(
            hung.stdout.unwrap_err().to_string(),
            "the command did not finish within 2s, and was killed"
        );
        wait_for_exit(hung.stderr.parse().unwrap());
    }
}
