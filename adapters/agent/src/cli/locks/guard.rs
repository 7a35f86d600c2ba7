//! A watchdog process that kills a command if this process dies or stalls.
//!
//! The guard is this same program, so it works in images without a shell. It reads deadlines from its standard input;
//! end of input means that its parent has died.

use std::ffi::OsString;
use std::io::{self, BufRead as _, PipeWriter, Read as _, Write as _};
use std::path::Path;
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use nix::sys::signal::{
    SIGHUP, SIGINT, SIGKILL, SIGQUIT, SIGTERM, SIGTSTP, SIGTTIN, SIGTTOU, SIGUSR1, SIGUSR2, kill,
};
use nix::time::{ClockId, clock_gettime};
use nix::unistd::Pid;
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::Instant;

use super::gate;

/// The running program, even if an upgrade has replaced its file.
pub(crate) const OWN_PROGRAM: &str = "/proc/self/exe";
/// The internal subcommand that starts a guard.
const WORD: &str = "guard-of-a-command";
/// Timers stop while the machine is suspended, but locks still expire, so the clock is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Whether the process's own arguments reach [`dispatch`]. They do not in a program that runs commands as a library.
static IS_DISPATCHED: AtomicBool = AtomicBool::new(false);

/// Kills a command with its process group.
#[derive(Debug)]
pub(crate) struct Guard {
    // Dropped first, which kills the guard: if it saw the end of its input, it would end the command.
    process: Child,
    input: PipeWriter,
}

impl Guard {
    /// Whether this program can be started as a guard and as a [gate].
    pub(crate) fn is_available() -> bool {
        IS_DISPATCHED.load(Ordering::Relaxed) && Path::new(OWN_PROGRAM).exists()
    }

    /// Starts one for a process group or, if the command has none of its own, for one process. Returns once signals to
    /// the group no longer end it.
    pub(crate) fn start(id: Pid, is_group: bool, deadline: Option<Instant>) -> io::Result<Guard> {
        let mut command = Command::new(OWN_PROGRAM);
        // Joining the group prevents reuse of its ID while the guard runs.
        let (target, group) = if is_group { (-id.as_raw(), id.as_raw()) } else { (id.as_raw(), 0) };
        command.args([WORD, &target.to_string()]).process_group(group).kill_on_drop(true);
        let ((stdin, input), (mut ready, stdout)) = (io::pipe()?, io::pipe()?);
        let process = command.stdin(stdin).stdout(stdout).stderr(Stdio::null()).spawn()?;
        drop(command);
        let mut guard = Guard { process, input };
        if let Some(deadline) = deadline {
            guard.end_by(deadline);
        }
        ready
            .read_exact(&mut [0])
            .map_err(|_| io::Error::other("the watchdog process for the command failed to start"))?;
        Ok(guard)
    }

    pub(crate) fn id(&self) -> Option<u32> {
        self.process.id()
    }

    /// Sets the time at which the command is killed. A later call extends it.
    pub(crate) fn end_by(&mut self, deadline: Instant) {
        // In this order: a pause between the two readings must not postpone the deadline.
        let (now, left) = (now(), deadline.saturating_duration_since(Instant::now()));
        // Nothing can be done if the guard has exited.
        let _ = writeln!(self.input, "{}", (now + left).as_nanos());
    }

    /// Ends the guard, not the command.
    pub(crate) async fn stop(mut self) {
        let _ = self.process.kill().await;
    }
}

/// Time since boot, including suspension.
fn now() -> Duration {
    clock_gettime(ClockId::CLOCK_BOOTTIME).map(Duration::from).unwrap_or_default()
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
    writeln!(io::stdout())?;
    let mut deadline = Duration::MAX;
    while now() < deadline {
        match deadlines.recv_timeout(POLL_INTERVAL.min(deadline.saturating_sub(now()))) {
            Ok(next) => deadline = next,
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break,
        }
    }
    Ok(kill(Pid::from_raw(target), SIGKILL)?)
}
