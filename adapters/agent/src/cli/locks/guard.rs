//! A watchdog process that kills a command if this process dies or stalls.
//!
//! The guard is this same program, so it works in images without a shell. It reads deadlines from its standard input;
//! end of input means that its parent has died. A program that runs commands as a library cannot be started as a guard, so
//! it gets a shell script instead.

use std::ffi::OsString;
use std::io::{self, BufRead as _, PipeReader, PipeWriter, Read as _, Write as _};
use std::path::Path;
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use nix::sys::signal::{
    SIGHUP, SIGINT, SIGKILL, SIGQUIT, SIGTERM, SIGTSTP, SIGTTIN, SIGTTOU, SIGUSR1, SIGUSR2, kill,
};
use nix::unistd::Pid;
use tidings_agent_runtime::os;
use tidings_agent_runtime::util::child_process::ProcessGroup;
use tidings_agent_runtime::util::errors::reason;
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::Instant;

use super::gate;

/// The internal subcommand that starts a guard.
const WORD: &str = "guard-of-a-command";
/// Timers stop while the machine is suspended, but locks still expire, so the clock is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The guard as a shell script. It reads its target, and then each deadline as a number of seconds from now.
const SCRIPT: &str = r#"
trap '' HUP INT QUIT TERM USR1 USR2
sleep 0 && echo && read -r target || exit
while read -r seconds; do
  [ -z "$!" ] || kill -s KILL "$!"
  { sleep "$seconds"; kill -s KILL -- "$target"; } &
done
[ -z "$!" ] || kill -s KILL "$!"
kill -s KILL -- "$target"
"#;

/// Whether the process's own arguments reach [`dispatch`]. They do not in a program that runs commands as a library.
static IS_DISPATCHED: AtomicBool = AtomicBool::new(false);

/// Kills a command with its process group.
#[derive(Debug)]
pub(crate) struct Guard {
    // Dropped first, which kills the guard: if it saw the end of its input, it would end the command.
    process: Child,
    /// The shell script and its timers, if the guard is a script.
    script: Option<ProcessGroup>,
    input: PipeWriter,
}

impl Guard {
    /// Whether this program can be started as a guard and as a [gate].
    pub(crate) fn is_built_in() -> bool {
        IS_DISPATCHED.load(Ordering::Relaxed)
    }

    /// Starts the shell script. The caller must start the command next, and call [`watch`](Self::watch).
    pub(crate) fn start_script() -> io::Result<Guard> {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", SCRIPT]).process_group(0);
        let (mut guard, ready) = Guard::spawn(command)?;
        guard.script = Some(ProcessGroup::of(&guard.process));
        wait_until_ready(ready).map(|()| guard)
    }

    /// Tells the shell script which process or process group to kill.
    pub(crate) fn watch(&mut self, id: Pid, is_group: bool) {
        let _ = writeln!(self.input, "{}", if is_group { -id.as_raw() } else { id.as_raw() });
    }

    /// Starts one for a process group or, if the command has none of its own, for one process. Returns once signals to
    /// the group no longer end it.
    pub(crate) fn start(
        program: &Path,
        id: Pid,
        is_group: bool,
        deadline: Option<Instant>,
    ) -> io::Result<Guard> {
        let mut command = Command::new(program);
        // Joining the group prevents reuse of its ID while the guard runs.
        let (target, group) = if is_group { (-id.as_raw(), id.as_raw()) } else { (id.as_raw(), 0) };
        command.args([WORD, &target.to_string()]).process_group(group);
        let (mut guard, ready) = Guard::spawn(command)?;
        if let Some(deadline) = deadline {
            guard.end_by(deadline);
        }
        wait_until_ready(ready).map(|()| guard)
    }

    /// Also returns the guard's standard output.
    fn spawn(mut command: Command) -> io::Result<(Guard, PipeReader)> {
        let ((stdin, input), (ready, stdout)) = (io::pipe()?, io::pipe()?);
        let process = command.stdin(stdin).stdout(stdout).stderr(Stdio::null()).kill_on_drop(true).spawn()?;
        Ok((Guard { process, script: None, input }, ready))
    }

    pub(crate) fn id(&self) -> Option<u32> {
        self.process.id()
    }

    /// Sets the time at which the command is killed. A later call extends it.
    pub(crate) fn end_by(&mut self, deadline: Instant) {
        // In this order: a pause between the two readings must not postpone the deadline.
        // Without a clock, the deadline is in the past, so the guard errs on the safe side.
        let (now, left) = (os::time_since_boot(), deadline.saturating_duration_since(Instant::now()));
        let deadline = now.map_or(Duration::ZERO, |now| now + left);
        // Nothing can be done if the guard has exited.
        let _ = match self.script {
            Some(_) => writeln!(self.input, "{:.3}", left.as_secs_f64()),
            None => writeln!(self.input, "{}", deadline.as_nanos()),
        };
    }

    /// Ends the guard, not the command.
    pub(crate) async fn stop(mut self) {
        drop(self.script.take());
        let _ = self.process.kill().await;
    }
}

fn wait_until_ready(mut output: PipeReader) -> io::Result<()> {
    output.read_exact(&mut [0]).map_err(|_| io::Error::other("it exited immediately"))
}

/// Explains that a command was not run because its guard did not start.
pub(crate) fn not_guarded(error: io::Error) -> io::Error {
    let why = reason(&error);
    io::Error::other(format!("cannot start the watchdog that stops the command if this process dies: {why}"))
}

/// Runs as a guard or a gate, if these arguments start the program as one.
pub(crate) fn dispatch(args: &[OsString]) -> Option<io::Result<()>> {
    IS_DISPATCHED.store(std::env::args_os().skip(1).eq(args.iter().cloned()), Ordering::Relaxed);
    match args {
        [word, target] if word == WORD => Some(run(target.to_str()?.parse().ok()?)),
        [word, program, args @ ..] if word == gate::WORD => Some(gate::run(program, args)),
        _ => None,
    }
}

/// Waits until the command has to be ended, and ends it.
fn run(target: i32) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let _context = runtime.enter();
    // Signals to the group, from a terminal for instance, are not meant for the guard.
    for name in [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGTSTP, SIGTTIN, SIGTTOU] {
        // The handler stays installed after the drop.
        drop(signal(SignalKind::from_raw(name as i32))?);
    }
    let (sender, deadlines) = mpsc::channel();
    std::thread::spawn(move || {
        for line in io::stdin().lock().lines().map_while(Result::ok) {
            let _ = line.parse().map(|nanos| sender.send(Duration::from_nanos(nanos)));
        }
    });
    // A guard that cannot read the clock must not report that it is ready.
    os::time_since_boot()?;
    writeln!(io::stdout())?;
    let mut deadline = Duration::MAX;
    while let Some(now) = os::time_since_boot().ok().filter(|now| *now < deadline) {
        match deadlines.recv_timeout(POLL_INTERVAL.min(deadline - now)) {
            Ok(next) => deadline = next,
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break,
        }
    }
    Ok(kill(Pid::from_raw(target), SIGKILL)?)
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;

    fn guarded_sleep() -> (Guard, Child) {
        let mut guard = Guard::start_script().unwrap();
        let child = Command::new("sleep").arg("100").process_group(0).kill_on_drop(true).spawn().unwrap();
        guard.watch(Pid::from_raw(child.id().unwrap().cast_signed()), true);
        (guard, child)
    }

    #[tokio::test]
    async fn the_script_kills_the_command_when_its_parent_is_gone() {
        let (Guard { process: _process, script: _script, input }, mut child) = guarded_sleep();
        drop(input);
        assert_eq!(child.wait().await.unwrap().signal(), Some(SIGKILL as i32));
    }

    #[tokio::test]
    async fn the_script_kills_the_command_at_the_last_deadline_unless_it_was_stopped() {
        let ((mut guard, mut child), (mut stopped, mut survivor)) = (guarded_sleep(), guarded_sleep());
        let start = Instant::now();
        guard.end_by(start + Duration::from_secs(2));
        guard.end_by(start + Duration::from_secs(3));
        stopped.end_by(start + Duration::from_secs(2));
        stopped.stop().await;
        assert_eq!(child.wait().await.unwrap().signal(), Some(SIGKILL as i32));
        assert!(start.elapsed() > Duration::from_millis(2990) && survivor.try_wait().unwrap().is_none());
    }
}
