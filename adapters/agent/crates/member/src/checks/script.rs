//! Script checks: the result is a program's exit status and the tail of its output.

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use nix::sys::signal::Signal;
use tidings_agent_runtime::util::child_process;
use tidings_agent_runtime::util::errors::{not_started, reason};
use tidings_agent_runtime::util::output::OutputTail;
use tidings_core::registry::check::Health;
use tokio::net::unix::pipe;
use tokio::process::Command;

use super::outcome::Outcome;

/// The output as a check shows it.
fn text(output: &OutputTail) -> String {
    let text = String::from_utf8_lossy(&output.bytes);
    if output.is_cut() {
        format!("Captured {} of {} bytes\n...\n{text}", output.bytes.len(), output.total)
    } else {
        text.into_owned()
    }
}

pub(super) async fn probe(args: &[String], timeout: Duration, output_max: usize) -> Outcome {
    let Some(program) = args.first() else {
        return Outcome::critical("the script check has no command to run");
    };
    let attempt = || tokio::time::timeout(timeout, run(program, &args[1..], output_max));
    let mut result = attempt().await;
    // Some supervisors signal all processes of the agent when they stop it. That says nothing about the service.
    if matches!(&result, Ok(Ok((status, _))) if was_told_to_stop(*status)) {
        result = attempt().await;
    }
    match result {
        Ok(Ok((status, output))) => exited(status.code(), &output),
        Ok(Err(error)) if program.contains('/') => {
            Outcome::critical(format!("fork/exec {program}: {}", not_started(program.as_ref(), &error)))
        }
        Ok(Err(error)) if error.kind() == io::ErrorKind::NotFound => {
            Outcome::critical(format!("exec: {program:?}: executable file not found in $PATH"))
        }
        Ok(Err(error)) => Outcome::critical(format!("exec: {program:?}: {}", reason(&error))),
        Err(_) => timed_out(timeout),
    }
}

pub(super) fn exited(code: Option<i32>, output: &OutputTail) -> Outcome {
    let health = match code {
        Some(0) => Health::Passing,
        Some(1) => Health::Warning,
        _ => Health::Critical,
    };
    Outcome::new(health, text(output))
}

pub(super) fn timed_out(timeout: Duration) -> Outcome {
    Outcome::critical(format!(
        "Timed out ({}) running check",
        tidings_agent_runtime::util::duration::format(timeout)
    ))
}

fn was_told_to_stop(status: ExitStatus) -> bool {
    matches!(status.signal().map(Signal::try_from), Some(Ok(Signal::SIGTERM | Signal::SIGINT)))
}

/// Runs a program until it exits, without waiting for its background processes.
async fn run(program: &str, args: &[String], output_max: usize) -> io::Result<(ExitStatus, OutputTail)> {
    // One pipe for both streams keeps what is written to them in order.
    let (reader, writer) = io::pipe()?;
    let (mut child, _awaited) = {
        let mut command = Command::new(program);
        command.args(args).stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer);
        child_process::spawn(command.process_group(0).kill_on_drop(true))?
    };
    let _group = child_process::ProcessGroup::of(&child);
    let reader = pipe::Receiver::from_owned_fd(reader.into())?;
    let (mut output, mut chunk) = (OutputTail::new(output_max), [0; 4096]);
    let status = loop {
        tokio::select! {
            status = child.wait() => break status?,
            ready = reader.readable() => {
                ready?;
                match reader.try_read(&mut chunk) {
                    Ok(0) => break child.wait().await?,
                    Ok(n) => output.push(&chunk[..n]),
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                    Err(error) => return Err(error),
                }
            }
        }
    };
    // Its last output is still in the pipe. A process that inherited the other end may write for ever.
    for _ in 0..16 {
        let Ok(n @ 1..) = reader.try_read(&mut chunk) else { break };
        output.push(&chunk[..n]);
    }
    Ok((status, output))
}

#[cfg(test)]
mod tests {
    use tidings_test_support::process::wait_for_exit;

    use super::*;

    const LONG: Duration = Duration::from_secs(30);

    async fn shell(script: &str, timeout: Duration) -> Outcome {
        probe(&["sh".into(), "-c".into(), script.into()], timeout, 4096).await
    }

    #[tokio::test]
    async fn the_exit_status_determines_the_health() {
        for (script, status, output) in [
            ("echo fine; exit 0", Health::Passing, "fine\n"),
            ("echo hm; exit 1", Health::Warning, "hm\n"),
            ("echo bad >&2; exit 2", Health::Critical, "bad\n"),
            ("exit 255", Health::Critical, ""),
            ("kill -9 $$", Health::Critical, ""),
        ] {
            assert_eq!(shell(script, LONG).await, Outcome::new(status, output), "{script}");
        }
    }

    #[tokio::test]
    async fn only_the_end_of_a_long_output_is_kept() {
        let outcome = shell("head -c 9000 /dev/zero | tr '\\0' z; echo END", LONG).await;
        let expected = format!("Captured 4096 of 9004 bytes\n...\n{}END\n", "z".repeat(4092));
        assert_eq!(outcome, Outcome::new(Health::Passing, expected));
    }

    #[tokio::test]
    async fn a_program_that_takes_too_long_ends_with_all_it_started() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("pid");
        let script = format!("sleep 1000 & echo $! > {}; wait", path.display());
        let outcome = shell(&script, Duration::from_secs(2)).await;
        assert_eq!(outcome, Outcome::critical("Timed out (2s) running check"));
        wait_for_exit(std::fs::read_to_string(&path).unwrap().trim().parse().unwrap());
    }

    #[tokio::test]
    async fn what_cannot_be_run_is_named() {
        let none = |program: &str| [program.to_owned()];
        let outcome = probe(&none("/nonexistent"), LONG, 10).await;
        assert_eq!(outcome, Outcome::critical("fork/exec /nonexistent: no such file or directory"));
        let outcome = probe(&none("no-such-program"), LONG, 10).await;
        let expected = "exec: \"no-such-program\": executable file not found in $PATH";
        assert_eq!(outcome, Outcome::critical(expected));
        assert_eq!(probe(&[], LONG, 10).await.status, Health::Critical);
    }
}
