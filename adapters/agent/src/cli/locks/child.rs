//! The child process that runs under a lock, as a service or as a leader, with its process group.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, IsTerminal as _};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::Duration;

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use tidings_agent_command::signals;
use tidings_agent_command::terminal::Terminal;
use tidings_agent_runtime::os;
use tidings_agent_runtime::util::child_process::with_original_huge_pages;
use tidings_agent_runtime::util::errors::not_started;
use tidings_agent_runtime::util::quote::EscapedText;
use tokio::process::{Child as Process, Command};
use tokio::time::{Instant, sleep, timeout_at};

use super::gate::Gate;
use super::guard::{Guard, not_guarded};

/// The shell's exit statuses for a command that is missing, or not executable.
const NOT_FOUND: u8 = 127;
const NOT_RUN: u8 = 126;
/// Polling interval while a process group exits.
const PAUSE: Duration = Duration::from_millis(20);

/// A running command.
#[derive(Debug)]
pub(crate) struct Child {
    process: Process,
    id: Pid,
    /// The child leads its own process group.
    is_group_leader: bool,
    /// Kills the child if this process dies, so that it never outlives its lock, leadership or registration.
    guard: Option<Guard>,
}

impl Child {
    /// Starts a command. `stdin`: it reads our standard input; otherwise it has an empty one. `deadline`: as for
    /// [`end_by`](Self::end_by), in force before the command runs.
    ///
    /// # Errors
    /// The process or its guard cannot be spawned. The command has then not run.
    pub(crate) fn start(
        words: &[OsString],
        env: &[(&str, &str)],
        stdin: bool,
        deadline: Option<Instant>,
    ) -> io::Result<Child> {
        // Only the foreground process group, which is ours, may read from a terminal.
        let is_group_leader = !(stdin && io::stdin().is_terminal());
        let input: OwnedFd =
            if stdin { io::stdin().as_fd().try_clone_to_owned()? } else { File::open("/dev/null")?.into() };
        if !Guard::is_built_in() {
            let mut guard = Guard::start_script().map_err(not_guarded)?;
            let mut command = Command::new(&words[0]);
            command.args(&words[1..]).stdin(input);
            let mut child = Child::spawn(command, env, is_group_leader)?;
            guard.watch(child.id, is_group_leader);
            deadline.into_iter().for_each(|deadline| guard.end_by(deadline));
            child.guard = Some(guard);
            return Ok(child);
        }
        let guarded = || {
            let program = os::own_program()?;
            let (gate, command) = Gate::new(&program, words)?;
            let mut child = Child::spawn(command, env, is_group_leader)?;
            child.guard = Some(Guard::start(&program, child.id, is_group_leader, deadline)?);
            Ok((gate, child))
        };
        let (gate, child) = guarded().map_err(not_guarded)?;
        gate.open(input.as_fd())?;
        Ok(child)
    }

    fn spawn(mut command: Command, env: &[(&str, &str)], is_group_leader: bool) -> io::Result<Child> {
        if is_group_leader {
            command.process_group(0);
        }
        let process = with_original_huge_pages(|| command.envs(env.iter().copied()).spawn())?;
        let id = process.id().and_then(|id| i32::try_from(id).ok()).map(Pid::from_raw);
        let id =
            id.ok_or_else(|| io::Error::other("started the command, but could not get its process ID"))?;
        Ok(Child { process, id, is_group_leader, guard: None })
    }

    /// Starts a command whose exit status becomes ours.
    ///
    /// # Errors
    /// The exit status, after printing why the command did not start.
    pub(crate) fn exec(
        words: &[OsString],
        env: &[(&str, &str)],
        terminal: &mut Terminal<'_>,
    ) -> Result<Child, u8> {
        Child::start(words, env, false, None).map_err(|error| report_not_started(words, &error, terminal))
    }

    /// Sets the time at which the guard kills the child, even if this process stalls. A later call extends it.
    pub(crate) fn end_by(&mut self, deadline: Instant) {
        if let Some(guard) = &mut self.guard {
            guard.end_by(deadline);
        }
    }

    /// Suspends the child and this process, as Ctrl-Z does. On resume, continues the child if `may_go_on` allows.
    pub(crate) fn pause(&self, may_go_on: impl FnOnce() -> bool) {
        self.signal(Signal::SIGTSTP);
        signals::pause();
        if may_go_on() {
            self.signal(Signal::SIGCONT);
        }
    }

    /// Waits for the child to exit. Cancel safe.
    pub(crate) async fn wait(&mut self) -> io::Result<ExitStatus> {
        self.process.wait().await
    }

    /// Forwards a signal: keyboard signals to the process group, as a terminal does, others to the child only.
    pub(crate) fn pass(&self, signal: Signal) {
        if matches!(signal, Signal::SIGINT | Signal::SIGQUIT) {
            self.signal(signal);
        } else if self.process.id().is_some() {
            let _ = kill(self.id, signal);
        }
    }

    /// Sends SIGTERM to the child's group, and SIGKILL at the deadline.
    pub(crate) async fn stop(&mut self, deadline: Instant) {
        if Instant::now() < deadline {
            self.signal(Signal::SIGTERM);
            // A stopped process handles the signal only once it continues.
            self.signal(Signal::SIGCONT);
            let _ = timeout_at(deadline, self.process.wait()).await;
        }
        while self.is_running() && Instant::now() < deadline {
            sleep(PAUSE).await;
        }
        if self.is_running() {
            self.signal(Signal::SIGKILL);
            let _ = self.process.wait().await;
        }
        if let Some(guard) = self.guard.take() {
            guard.stop().await;
        }
    }

    /// Signals the remaining processes, if any.
    fn signal(&self, signal: Signal) {
        let _ = if self.is_group_leader {
            killpg(self.id, signal)
        } else if self.process.id().is_some() {
            kill(self.id, signal)
        } else {
            Ok(())
        };
    }

    fn is_running(&self) -> bool {
        let guard = self.guard.as_ref().and_then(Guard::id);
        if self.is_group_leader { has_living(self.id, guard) } else { self.process.id().is_some() }
    }
}

/// Prints why a command did not start, and returns the exit status that a shell would give.
pub(crate) fn report_not_started(words: &[OsString], error: &io::Error, terminal: &mut Terminal<'_>) -> u8 {
    let (name, why) = (words[0].to_string_lossy(), not_started(words[0].as_ref(), error));
    let _ = writeln!(terminal.stderr, "Error: cannot run '{}': {why}", EscapedText(&name));
    if error.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { NOT_RUN }
}

/// Whether a process of the group other than the guard is alive. A zombie stays in the group until its parent reaps it, which
/// the first processes of some containers never do.
fn has_living(group: Pid, guard: Option<u32>) -> bool {
    if killpg(group, None::<Signal>).is_err() {
        return false;
    }
    os::group_members(group).is_none_or(|members| members.into_iter().any(|id| Some(id) != guard))
}

/// Converts the child's exit status as a shell does.
pub(crate) fn status(ended: &io::Result<ExitStatus>) -> u8 {
    let Ok(ended) = ended else { return 1 };
    match (ended.code(), ended.signal()) {
        (Some(code), _) => u8::try_from(code).unwrap_or(1),
        (None, signal) => signal.map_or(1, signals::status),
    }
}
