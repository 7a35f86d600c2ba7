//! The result of a command, and assertions on it.

use std::fmt;

use serde_json::Value;

use super::transcript::{record, shorten, tail};

/// What a command printed, and how it exited.
#[derive(Clone)]
pub(crate) struct Output {
    /// The exit status, or `None` if a signal ended the command.
    pub(crate) status: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    /// The exact bytes of stdout, for output that is not text.
    pub(crate) stdout_bytes: Vec<u8>,
    command: String,
}

impl Output {
    pub(super) fn new(command: &str, status: Option<i32>, stdout: Vec<u8>, stderr: &[u8]) -> Output {
        let output = Output {
            status,
            stdout: String::from_utf8_lossy(&stdout).into_owned(),
            stderr: String::from_utf8(stderr.to_vec()).expect("stderr is UTF-8"),
            stdout_bytes: stdout,
            command: shorten(command),
        };
        record(output.to_string());
        output
    }

    pub(crate) fn is_success(&self) -> bool {
        self.status == Some(0)
    }

    /// The exit status. Fails if a signal ended the command.
    #[track_caller]
    pub(crate) fn code(&self) -> i32 {
        self.status.unwrap_or_else(|| panic!("a signal ended the command:\n{self}"))
    }

    /// Stdout, followed by stderr.
    pub(crate) fn text(&self) -> String {
        format!("{}{}", self.stdout, self.stderr)
    }

    /// The exit status, stdout and stderr, for comparing all three at once.
    #[track_caller]
    pub(crate) fn parts(&self) -> (i32, &str, &str) {
        (self.code(), str::from_utf8(&self.stdout_bytes).expect("stdout is UTF-8"), &self.stderr)
    }

    /// Parses stdout.
    #[track_caller]
    pub(crate) fn json(&self) -> Value {
        match serde_json::from_slice(&self.stdout_bytes) {
            Ok(value) => value,
            Err(error) => panic!("stdout is not JSON ({error}):\n{self}"),
        }
    }

    /// Asserts that the exit status is 0.
    #[track_caller]
    pub(crate) fn succeeds(self) -> Output {
        self.exits_with(0)
    }

    /// Asserts that the command failed with this exit status.
    #[track_caller]
    pub(crate) fn fails_with(self, status: i32) -> Output {
        assert_ne!(status, 0, "use `succeeds`");
        self.exits_with(status)
    }

    /// Asserts the exit status, for tables that mix successes and failures.
    #[track_caller]
    pub(crate) fn exits_with(self, status: i32) -> Output {
        assert!(self.status == Some(status), "expected exit status {status}:\n{self}");
        self
    }

    /// Asserts that stdout contains a text.
    #[track_caller]
    pub(crate) fn stdout_has(self, text: &str) -> Output {
        assert!(self.stdout.contains(text), "stdout does not contain {text:?}:\n{self}");
        self
    }

    /// Asserts that stderr contains a text.
    #[track_caller]
    pub(crate) fn stderr_has(self, text: &str) -> Output {
        assert!(self.stderr.contains(text), "stderr does not contain {text:?}:\n{self}");
        self
    }

    /// Asserts that nothing was written to stderr.
    #[track_caller]
    pub(crate) fn without_stderr(self) -> Output {
        assert!(self.stderr.is_empty(), "expected nothing on stderr:\n{self}");
        self
    }
}

impl fmt::Display for Output {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "$ {}\n{}", self.command, tail(&self.stdout))?;
        if !self.stderr.is_empty() {
            write!(out, "[stderr]\n{}", tail(&self.stderr))?;
        }
        match self.status {
            Some(status) => writeln!(out, "[exit status {status}]"),
            None => writeln!(out, "[ended by a signal]"),
        }
    }
}

impl fmt::Debug for Output {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, out)
    }
}

/// Asserts that a text contains each of these parts.
#[track_caller]
pub(crate) fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in:\n{text}");
    }
}
