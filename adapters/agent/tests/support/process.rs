//! A child process whose output is collected, and which is killed when the test ends.

use std::fmt::Debug;
use std::io::{self, Read, Write as _};
use std::process::{Child, Stdio};
use std::str::FromStr;
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::transcript::tail;
use super::wait::{poll_within, poll_within_async};
use super::{Command, Output};

/// The end of an agent's banner. The agent serves clients once it has printed this.
pub(super) const BANNER_END: &str = "Log data will now stream";

/// A running program and its output so far.
#[must_use = "dropping a process kills it"]
pub(crate) struct Process {
    child: Child,
    command: String,
    timeout: Duration,
    stdout: Stream,
    stderr: Option<Stream>,
}

impl Process {
    #[track_caller]
    pub(super) fn start(command: &Command) -> Process {
        match Process::try_start(command) {
            Ok(process) => process,
            Err(error) => panic!("cannot start `{command}`: {error}"),
        }
    }

    pub(super) fn try_start(command: &Command) -> io::Result<Process> {
        let (stdout, writer) = io::pipe()?;
        let stderr = if command.is_merged { writer.try_clone()?.into() } else { Stdio::piped() };
        let stdin = if command.stdin.is_some() { Stdio::piped() } else { Stdio::null() };
        let mut child = command.to_std().stdin(stdin).stdout(writer).stderr(stderr).spawn()?;
        if let (Some(mut pipe), Some(input)) = (child.stdin.take(), command.stdin.clone()) {
            // A command may exit without reading all of its input.
            thread::spawn(move || pipe.write_all(&input));
        }
        let (stdout, stderr) = (Stream::collect(stdout), child.stderr.take().map(Stream::collect));
        Ok(Process { child, command: command.to_string(), timeout: command.timeout, stdout, stderr })
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Its stdout so far. That includes stderr if the command is [merged](Command::merged).
    pub(crate) fn printed(&self) -> String {
        self.stdout.text()
    }

    /// Its stderr so far.
    pub(crate) fn stderr(&self) -> String {
        self.stderr.as_ref().map(Stream::text).unwrap_or_default()
    }

    /// Waits until it has [printed](Self::printed) a text this many times. Fails at once if its output ends before that.
    #[track_caller]
    pub(crate) fn wait_for(&self, text: &str, times: usize) {
        let is_found = poll_within(self.timeout, || {
            let has_ended = self.stdout.has_ended();
            match self.printed().matches(text).count() {
                count if count >= times => Ok(true),
                _ if has_ended => Ok(false),
                count => Err(format!("`{}` has printed {text:?} {count} of {times} times", self.command)),
            }
        });
        assert!(is_found, "`{}` ended before it printed {text:?} {times} times", self.command);
    }

    /// Waits for an agent's banner, and returns the value after a label such as `HTTP addr`.
    #[track_caller]
    pub(crate) fn shown<T: FromStr<Err: Debug>>(&self, label: &str) -> T {
        self.wait_for(BANNER_END, 1);
        let printed = self.printed();
        let Some(value) = banner_value(&printed, label) else { panic!("no {label} in:\n{printed}") };
        value.parse().unwrap()
    }

    /// Sends it a signal, such as `TERM`.
    pub(crate) fn signal(&self, name: &str) {
        let id = Pid::from_raw(self.child.id().try_into().unwrap());
        kill(id, Signal::from_str(&format!("SIG{name}")).unwrap()).unwrap();
    }

    pub(crate) fn is_running(&mut self) -> bool {
        self.child.try_wait().unwrap().is_none()
    }

    /// Waits until it has exited and its output has ended.
    #[track_caller]
    pub(crate) fn end(mut self) -> Output {
        poll_within(self.timeout, || self.output())
    }

    /// [`end`](Self::end) for async tests.
    pub(crate) async fn end_async(mut self) -> Output {
        poll_within_async(self.timeout, async || self.output()).await
    }

    /// Sends it a signal, and waits for its [end](Self::end).
    #[track_caller]
    pub(crate) fn stop(mut self, signal: &str) -> Output {
        if self.is_running() {
            self.signal(signal);
        }
        self.end()
    }

    fn output(&mut self) -> Result<Output, String> {
        let Some(status) = self.child.try_wait().unwrap() else {
            return Err(format!("`{}` is still running", self.command));
        };
        if !self.stdout.has_ended() || self.stderr.as_ref().is_some_and(|it| !it.has_ended()) {
            return Err(format!("`{}` has exited, but a child process keeps its output open", self.command));
        }
        let stderr = self.stderr.as_ref().map(Stream::bytes).unwrap_or_default();
        Ok(Output::new(&self.command, status.code(), self.stdout.bytes(), &stderr))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if thread::panicking() {
            eprintln!("---- {} ----\n{}{}", self.command, tail(&self.printed()), tail(&self.stderr()));
        }
    }
}

/// The value after a label in an agent's banner.
pub(super) fn banner_value<'a>(printed: &'a str, label: &str) -> Option<&'a str> {
    let (_, rest) = printed.split_once(&format!(" {label}: '"))?;
    Some(rest.split_once('\'')?.0)
}

/// The bytes that a thread has read from a pipe.
struct Stream {
    bytes: Arc<Mutex<Vec<u8>>>,
    reader: JoinHandle<()>,
}

impl Stream {
    fn collect(mut pipe: impl Read + Send + 'static) -> Stream {
        let bytes = Arc::new(Mutex::new(Vec::new()));
        let collected = Arc::clone(&bytes);
        let reader = thread::spawn(move || {
            let mut chunk = [0; 4096];
            while let Ok(len @ 1..) = pipe.read(&mut chunk) {
                collected.lock().unwrap().extend_from_slice(&chunk[..len]);
            }
        });
        Stream { bytes, reader }
    }

    fn bytes(&self) -> Vec<u8> {
        self.bytes.lock().unwrap().clone()
    }

    fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes.lock().unwrap()).into_owned()
    }

    fn has_ended(&self) -> bool {
        self.reader.is_finished()
    }
}
