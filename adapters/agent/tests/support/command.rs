//! Runs `tidings` and other programs in a clean environment.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use super::program::{PROGRAM, clean_environment};
use super::wait::TIMEOUT;
use super::{Host, Output, Process};

/// `tidings` with arguments that are separated by spaces. Add one that contains a space with [`Command::arg`].
pub(crate) fn tidings(line: &str) -> Command {
    Command::new(PROGRAM).line(line)
}

/// A shell script, in which `$TIDINGS` is the binary under test. Further arguments become `$1` and so on.
pub(crate) fn shell(script: &str) -> Command {
    Command::new("/bin/sh").args(["-c", script, "sh"]).env("TIDINGS", PROGRAM)
}

/// A command that can be run any number of times.
#[derive(Clone, Debug, PartialEq)]
#[must_use = "a command does nothing until it is run"]
pub(crate) struct Command {
    pub(crate) program: OsString,
    pub(crate) args: Vec<String>,
    /// Programs that run this one, such as `unshare --net`.
    wrappers: Vec<String>,
    env: BTreeMap<OsString, OsString>,
    dir: Option<PathBuf>,
    pub(super) stdin: Option<Vec<u8>>,
    pub(super) is_merged: bool,
    pub(super) timeout: Duration,
}

impl Command {
    pub(crate) fn new(program: impl AsRef<OsStr>) -> Command {
        Command {
            program: program.as_ref().to_owned(),
            args: Vec::new(),
            wrappers: Vec::new(),
            env: clean_environment().collect(),
            dir: None,
            stdin: None,
            is_merged: false,
            timeout: TIMEOUT,
        }
    }

    /// Adds arguments that are separated by spaces.
    pub(crate) fn line(self, line: &str) -> Command {
        self.args(line.split_whitespace())
    }

    pub(crate) fn arg(self, arg: impl AsRef<OsStr>) -> Command {
        self.args([arg])
    }

    pub(crate) fn args(mut self, args: impl IntoIterator<Item: AsRef<OsStr>>) -> Command {
        self.args.extend(args.into_iter().map(|arg| utf8(arg.as_ref())));
        self
    }

    pub(crate) fn env(self, name: impl AsRef<OsStr>, value: impl AsRef<OsStr>) -> Command {
        self.envs([(name, value)])
    }

    pub(crate) fn envs<K: AsRef<OsStr>, V: AsRef<OsStr>>(
        mut self,
        variables: impl IntoIterator<Item = (K, V)>,
    ) -> Command {
        self.env
            .extend(variables.into_iter().map(|(name, value)| (name.as_ref().into(), value.as_ref().into())));
        self
    }

    pub(crate) fn env_remove(mut self, name: &str) -> Command {
        self.env.remove(OsStr::new(name));
        self
    }

    /// Sets the working directory.
    pub(crate) fn dir(mut self, dir: impl AsRef<Path>) -> Command {
        self.dir = Some(dir.as_ref().to_owned());
        self
    }

    /// Sets the input. By default, stdin is `/dev/null`.
    pub(crate) fn stdin(mut self, input: impl AsRef<[u8]>) -> Command {
        self.stdin = Some(input.as_ref().to_vec());
        self
    }

    /// Sends stderr to stdout, so that their lines are in the order in which a terminal shows them.
    pub(crate) fn merged(mut self) -> Command {
        self.is_merged = true;
        self
    }

    /// Sets how long the test waits for the command to print something, or to exit.
    pub(crate) fn timeout(mut self, timeout: Duration) -> Command {
        self.timeout = timeout;
        self
    }

    /// Runs the command through another program, such as `["unshare", "--net"]`. The last wrapper is the outermost.
    pub(crate) fn under(mut self, wrapper: impl IntoIterator<Item: AsRef<OsStr>>) -> Command {
        self.wrappers.splice(..0, wrapper.into_iter().map(|word| utf8(word.as_ref())));
        self
    }

    /// Runs the command on a host, which may be a network namespace.
    pub(crate) fn on(self, host: &Host) -> Command {
        self.under(&host.prefix)
    }

    /// Starts the command in the background.
    #[track_caller]
    pub(crate) fn spawn(&self) -> Process {
        Process::start(self)
    }

    /// Runs the command until it exits.
    #[track_caller]
    pub(crate) fn run(&self) -> Output {
        self.spawn().end()
    }

    /// Runs the command without blocking the runtime, which an [in-process agent](super::InProcessAgent) needs.
    pub(crate) async fn run_async(&self) -> Output {
        self.spawn().end_async().await
    }

    /// Runs the command, and asserts that its exit status is 0.
    #[track_caller]
    pub(crate) fn succeeds(&self) -> Output {
        self.run().succeeds()
    }

    /// Runs the command, and asserts that it fails with this exit status.
    #[track_caller]
    pub(crate) fn fails_with(&self, status: i32) -> Output {
        self.run().fails_with(status)
    }

    /// Whether the program exists and exits with status 0.
    pub(crate) fn works(&self) -> bool {
        Process::try_start(self).is_ok_and(|process| process.end().is_success())
    }

    /// Calls `tidings::cli::run` instead of starting a process. That is faster, but relative paths start at the
    /// test's working directory, and the command has no stdin and no timeout.
    #[track_caller]
    pub(crate) fn run_in_process(&self) -> Output {
        let is_plain = self.program == PROGRAM && self.wrappers.is_empty() && self.stdin.is_none();
        assert!(is_plain && !self.is_merged && self.timeout == TIMEOUT, "`{self}` needs its own process");
        let args = Vec::from_iter(self.args.iter().map(OsString::from));
        let env = |name: &str| self.env.get(OsStr::new(name)).map(|value| utf8(value));
        let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
        let status = tidings::cli::run(&args, &env, &mut stdout, &mut stderr);
        Output::new(&self.to_string(), Some(status.into()), stdout, &stderr)
    }

    /// The standard library's command, for a test that sets up the streams or the process group itself.
    pub(crate) fn to_std(&self) -> std::process::Command {
        let mut words = self.words();
        let mut command = std::process::Command::new(words.next().expect("there is always a program"));
        command.args(words).env_clear().envs(&self.env).stdin(Stdio::null());
        if let Some(dir) = &self.dir {
            command.current_dir(dir);
        }
        command
    }

    fn words(&self) -> impl Iterator<Item = &OsStr> {
        let wrappers = self.wrappers.iter().map(OsStr::new);
        wrappers.chain([self.program.as_os_str()]).chain(self.args.iter().map(OsStr::new))
    }
}

impl fmt::Display for Command {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = self.words().map(|word| match word.to_string_lossy() {
            word if word == PROGRAM => "tidings".to_owned(),
            word if word.is_empty() || word.contains(char::is_whitespace) => format!("{word:?}"),
            word => word.into_owned(),
        });
        out.write_str(&Vec::from_iter(words).join(" "))
    }
}

fn utf8(text: &OsStr) -> String {
    text.to_str().expect("use `to_std` for an argument that is not UTF-8").to_owned()
}
