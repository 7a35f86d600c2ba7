//! A server, such as an agent or etcd, that a test stops and starts again.

use std::time::{Duration, Instant};

use super::transcript::tail;
use super::{Command, Host, Output, Process};

/// Runs the same command after each restart, and keeps the output of all runs.
pub(crate) struct Server {
    /// Changes take effect at the next start.
    pub(crate) command: Command,
    pub(crate) host: Host,
    /// Seconds to add to the uptime that the server sees. Only root may set this.
    pub(crate) uptime: Option<i64>,
    process: Option<Process>,
    started: Instant,
    /// The output of the runs that have ended.
    earlier: String,
}

impl Server {
    /// A server that is not running yet.
    pub(crate) fn new(host: Host, command: Command) -> Server {
        Server { command, host, uptime: None, process: None, started: Instant::now(), earlier: String::new() }
    }

    /// Starts the server without waiting until it is ready. A previous run is killed first.
    #[track_caller]
    pub(crate) fn spawn(&mut self) {
        self.earlier = self.log();
        self.process = None;
        self.started = Instant::now();
        let mut command = self.command.clone();
        if let Some(uptime) = self.uptime {
            let [monotonic, boot] = ["monotonic", "boottime"].map(|clock| format!("--{clock}={uptime}"));
            command = command.under(["unshare", "--time", &monotonic, &boot]);
        }
        self.process = Some(command.on(&self.host).spawn());
    }

    /// The current run.
    #[track_caller]
    pub(crate) fn process(&self) -> &Process {
        self.process.as_ref().expect("the server was not started, or was stopped")
    }

    /// Takes the current run, which is killed when it is dropped.
    #[track_caller]
    pub(crate) fn take_process(&mut self) -> Process {
        self.earlier = self.log();
        self.process.take().expect("the server was not started, or was stopped")
    }

    /// Whether it was started and not stopped since. It may have exited by itself.
    pub(crate) const fn is_started(&self) -> bool {
        self.process.is_some()
    }

    pub(crate) fn is_running(&mut self) -> bool {
        self.process.as_mut().is_some_and(Process::is_running)
    }

    /// The time since the last start.
    pub(crate) fn age(&self) -> Duration {
        self.started.elapsed()
    }

    /// The output of the current run.
    #[track_caller]
    pub(crate) fn printed(&self) -> String {
        self.process().printed()
    }

    /// The output of all runs.
    pub(crate) fn log(&self) -> String {
        format!("{}{}", self.earlier, self.process.as_ref().map(Process::printed).unwrap_or_default())
    }

    /// Waits until the current run has printed a text this many times.
    #[track_caller]
    pub(crate) fn wait_for(&self, text: &str, times: usize) {
        self.process().wait_for(text, times);
    }

    /// Sends a signal, such as `HUP`.
    #[track_caller]
    pub(crate) fn signal(&self, name: &str) {
        self.process().signal(name);
    }

    /// Waits until the current run has exited.
    #[track_caller]
    pub(crate) fn end(&mut self) -> Output {
        let output = self.process.take().expect("the server was not started, or was stopped").end();
        self.earlier += &output.stdout;
        output
    }

    /// Sends a signal and waits for the exit. Does nothing if the server is stopped.
    #[track_caller]
    pub(crate) fn stop(&mut self, signal: &str) {
        if let Some(process) = self.process.take() {
            self.earlier += &process.stop(signal).stdout;
        }
    }

    #[track_caller]
    pub(crate) fn kill(&mut self) {
        self.stop("KILL");
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // A running process prints its own output.
        if std::thread::panicking() && self.process.is_none() && !self.earlier.is_empty() {
            eprintln!("---- {} (stopped) ----\n{}", self.command, tail(&self.earlier));
        }
    }
}
