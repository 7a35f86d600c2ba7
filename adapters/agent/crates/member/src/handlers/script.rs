//! Runs one script to its end.

use std::io;
use std::path::Path;
use std::pin::pin;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tidings_agent_config::handlers::SHELL;
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::child_process::ChildGuard;
use tidings_agent_runtime::util::errors::not_started;
use tidings_agent_runtime::util::output::OutputTail;
use tidings_agent_runtime::util::{child_process, duration};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::unix::pipe;
use tokio::process::{Child, Command};
use tokio::sync::Semaphore;

use super::outcome::{NotStarted, Outcome};

/// Bytes read at a time.
const CHUNK: usize = 4096;
/// Bytes that a pipe holds.
const PIPE: usize = 64 << 10;
/// Limits the background processes whose output is drained; further ones get a closed pipe.
static BACKGROUND: Semaphore = Semaphore::const_new(256);

/// A script's input and limits.
pub(super) struct Task<'a> {
    pub(super) script: &'a str,
    pub(super) env: Vec<(String, String)>,
    pub(super) input: &'a [u8],
    /// Bytes retained from the end of the output.
    pub(super) output_max: usize,
    /// Time after which the script's process group is killed.
    pub(super) timeout: Option<Duration>,
}

/// Runs a script until its shell exits, without waiting for background processes.
pub(super) async fn run(mut task: Task<'_>) -> Outcome {
    let (script, timeout) = (task.script, task.timeout);
    let ran = async { finish(start(SHELL, &["-c".to_owned(), script.to_owned()], &mut task)?, &task).await };
    match ran.await {
        Ok((Some(status), output)) => {
            let failure = (!status.success()).then(|| match missing_interpreter(script, status) {
                Some(name) => format!("{}: interpreter {name:?} not found", status_text(status)),
                None => status_text(status),
            });
            Outcome { output, failure }
        }
        Ok((None, output)) => {
            let limit = duration::format(timeout.unwrap_or_default());
            Outcome {
                output,
                failure: Some(format!("timed out after {limit}; killed the script and its child processes")),
            }
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound && !Path::new(SHELL).exists() => {
            Outcome::failed(format!(
                "script handlers require {SHELL}, which was not found: add a shell to the image, or use an \
                 HTTP or socket handler"
            ))
        }
        Err(error) => Outcome::failed(tidings_agent_runtime::util::errors::reason(&error)),
    }
}

/// Runs a program without a shell and without a time limit.
pub(super) async fn run_program(
    program: &str,
    args: &[String],
    env: Vec<(String, String)>,
    input: &[u8],
) -> Result<Outcome, NotStarted> {
    let mut task = Task { script: program, env, input, output_max: CHUNK, timeout: None };
    let started = start(program, args, &mut task).map_err(|error| {
        NotStarted(format!("cannot run {program:?}: {}", not_started(program.as_ref(), &error)))
    })?;
    Ok(match finish(started, &task).await {
        Ok((status, output)) => {
            Outcome { output, failure: status.filter(|it| !it.success()).map(status_text) }
        }
        Err(error) => Outcome::failed(tidings_agent_runtime::util::errors::reason(&error)),
    })
}

/// The interpreter that the script's first word needs, if the shell failed because it is missing: shells report that as if
/// the script itself were. A carriage return is part of the name, as it is for the kernel.
fn missing_interpreter(script: &str, status: ExitStatus) -> Option<String> {
    let program = Path::new(script.split_whitespace().next()?);
    if !matches!(status.code(), Some(126 | 127)) || !program.is_file() {
        return None;
    }
    let mut start = [0; 256];
    let len = io::Read::read(&mut std::fs::File::open(program).ok()?, &mut start).ok()?;
    let text = String::from_utf8_lossy(&start[..len]);
    let name =
        text.strip_prefix("#!")?.split('\n').next()?.split([' ', '\t']).find(|word| !word.is_empty())?;
    (!Path::new(name).exists()).then(|| name.to_owned())
}

/// A running script, and the pipe with its output.
type Started = (Child, ChildGuard, OutputPipe);

fn start(program: &str, args: &[String], task: &mut Task<'_>) -> io::Result<Started> {
    // One pipe for both streams keeps what is written to them in order.
    let (reader, writer) = io::pipe()?;
    let reader = pipe::Receiver::from_owned_fd(reader.into())?;
    // The command holds our copies of the writing end; they close with it.
    let mut command = Command::new(program);
    command.args(args).envs(std::mem::take(&mut task.env));
    command.stdin(Stdio::piped()).stdout(writer.try_clone()?).stderr(writer);
    if task.timeout.is_some() {
        // Lets a timeout kill the script's children too.
        command.process_group(0);
    }
    let (child, awaited) = child_process::spawn(&mut command)?;
    Ok((child, awaited, OutputPipe(Some(reader))))
}

/// Returns the exit status (`None` on timeout) and the output.
async fn finish(started: Started, task: &Task<'_>) -> io::Result<(Option<ExitStatus>, OutputTail)> {
    let (mut child, _awaited, mut pipe) = started;
    let stdin = child.stdin.take();
    let mut feed = pin!(async {
        if let Some(mut stdin) = stdin {
            // A script that does not read its input is fine.
            let _ = stdin.write_all(task.input).await;
            let _ = stdin.shutdown().await;
        }
    });
    let group = child.id().and_then(|id| i32::try_from(id).ok()).map(Pid::from_raw);
    let mut time = pin!(tokio::time::sleep(task.timeout.unwrap_or_default()));
    let (mut is_fed, mut is_late) = (false, false);
    let mut output = OutputTail::new(task.output_max);
    let mut chunk = [0; CHUNK];
    let status = loop {
        task::select! {
            status = child.wait() => break status?,
            () = &mut time, if task.timeout.is_some() && !is_late => {
                is_late = true;
                // The ID cannot be reused before the child is waited for.
                let _ = group.map(|group| killpg(group, Signal::SIGKILL));
            }
            () = &mut feed, if !is_fed => is_fed = true,
            n = pipe.read(&mut chunk), if pipe.is_open() => output.push(&chunk[..n?]),
        }
    };
    // Its last output is still in the pipe, and perhaps more of what it left running.
    for _ in 0..PIPE / CHUNK {
        let Ok(n @ 1..) = pipe.try_read(&mut chunk) else { break };
        output.push(&chunk[..n]);
    }
    if pipe.is_open() {
        read_on(pipe);
    }
    Ok((Some(status).filter(|_| !is_late), output))
}

/// Drains the output of background processes, which a closed pipe would kill.
fn read_on(mut pipe: OutputPipe) {
    let Ok(permit) = BACKGROUND.try_acquire() else {
        pipe.0 = None;
        return;
    };
    task::spawn(async move {
        let _permit = permit;
        let mut chunk = [0; CHUNK];
        while let Ok(1..) = pipe.read(&mut chunk).await {}
    });
}

/// The reading end of a script's output; `None` once all writers have closed it.
///
/// If the agent exits before that, the script would die of SIGPIPE at its next write. So dropping an open pipe hands it to
/// a `cat` process, which discards the rest and exits with the script.
struct OutputPipe(Option<pipe::Receiver>);

impl OutputPipe {
    const fn is_open(&self) -> bool {
        self.0.is_some()
    }

    async fn read(&mut self, chunk: &mut [u8]) -> io::Result<usize> {
        let Some(reader) = &mut self.0 else { return Ok(0) };
        let len = reader.read(chunk).await?;
        self.0.take_if(|_| len == 0);
        Ok(len)
    }

    fn try_read(&mut self, chunk: &mut [u8]) -> io::Result<usize> {
        let Some(reader) = &self.0 else { return Ok(0) };
        let len = reader.try_read(chunk)?;
        self.0.take_if(|_| len == 0);
        Ok(len)
    }
}

impl Drop for OutputPipe {
    fn drop(&mut self) {
        let Some(Ok(reader)) = self.0.take().map(pipe::Receiver::into_blocking_fd) else { return };
        // The shell exits at once, so no zombie remains. It gives a background process no stdin, hence descriptor 3.
        let mut command = std::process::Command::new(SHELL);
        command
            .args(["-c", "exec 3<&0; cat <&3 &"])
            .stdin(reader)
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        // On failure the script only loses its output pipe.
        let _ = command.status();
    }
}

fn status_text(status: ExitStatus) -> String {
    use std::os::unix::process::ExitStatusExt as _;
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit status {code}"),
        (None, Some(signal)) => format!("signal: {signal}"),
        (None, None) => status.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn run_within(script: &str, input: &[u8], timeout: Option<Duration>) -> Outcome {
        run(Task {
            script,
            env: vec![("SERF_EVENT".into(), "user".into())],
            input,
            output_max: 8192,
            timeout,
        })
        .await
    }

    async fn run_here(script: &str, input: &[u8]) -> Outcome {
        run_within(script, input, None).await
    }

    #[tokio::test]
    async fn a_script_gets_its_input_and_environment_and_both_outputs_are_kept() {
        let outcome = run_here("echo $SERF_EVENT; cat; echo err >&2", b"payload\n").await;
        assert_eq!(String::from_utf8(outcome.output.bytes).unwrap(), "user\npayload\nerr\n");
    }

    #[tokio::test]
    async fn the_exit_status_of_a_failing_script_is_named() {
        let outcome = run_here("echo no; exit 3", b"").await;
        assert_eq!(
            (outcome.failure.as_deref(), &outcome.output.bytes[..]),
            (Some("exit status 3"), &b"no\n"[..])
        );
        assert_eq!(run_here("kill -9 $$", b"").await.failure.as_deref(), Some("signal: 9"));
    }

    #[tokio::test]
    async fn only_the_end_of_a_long_output_is_kept() {
        let output = run_here("head -c 20000 /dev/zero | tr '\\0' x; printf end", b"").await.output;
        assert_eq!((output.total, output.bytes.len()), (20_003, 8192));
        assert!(output.bytes.ends_with(b"xend"));
    }

    #[tokio::test]
    async fn a_script_that_does_not_read_a_large_input_does_no_harm() {
        let input = vec![b'x'; 1 << 20];
        assert_eq!(run_here("echo done", &input).await.output.bytes, b"done\n");
        assert_eq!(run_here("exec <&-; echo done", &input).await.output.bytes, b"done\n");
    }

    #[tokio::test]
    async fn a_script_whose_time_is_over_ends_with_all_that_it_started() {
        let dir = tempfile::tempdir().unwrap();
        let pid = dir.path().join("pid").display().to_string();
        // The script writes without end.
        let script = format!("yes & echo $! > {pid}; trap '' TERM; wait");
        let outcome = run_within(&script, b"", Some(Duration::from_secs(1))).await;
        assert_eq!(
            outcome.failure.as_deref(),
            Some("timed out after 1s; killed the script and its child processes")
        );
        assert!(outcome.output.total > 8192);
        tidings_test_support::process::wait_for_exit(
            std::fs::read_to_string(&pid).unwrap().trim().parse().unwrap(),
        );
    }

    #[tokio::test]
    async fn what_a_script_leaves_running_goes_on_and_is_not_waited_for() {
        let dir = tempfile::tempdir().unwrap();
        let (go, done) = (dir.path().join("go"), dir.path().join("done"));
        let (go, done) = (go.display(), done.display());
        let script =
            format!("echo a; {{ until [ -e {go} ]; do sleep 0.01; done; echo b; echo c > {done}; }} &");
        assert_eq!(run_here(&script, b"").await.output.bytes, b"a\n");
        std::fs::write(go.to_string(), "").unwrap();
        while std::fs::read_to_string(done.to_string()).unwrap_or_default() != "c\n" {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}
