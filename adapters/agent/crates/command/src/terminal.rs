//! Where commands write, and how they fail.

use std::io::{self, Write};

use tidings_agent_runtime::util::quote::{EscapedText, Quoted};
use tidings_agent_runtime::util::text;
use tidings_client::discovery;

/// A command's output streams and environment.
pub struct Terminal<'a> {
    pub stdout: &'a mut dyn Write,
    pub stderr: &'a mut dyn Write,
    /// Looks a variable of the environment up.
    pub env: &'a dyn Fn(&str) -> Option<String>,
}

/// Why a command failed. Printed on stderr, or on stdout for Serf's commands.
#[derive(Debug)]
pub enum Failure {
    /// An error message.
    Line(String),
    /// An error message, and a hint that follows it on stderr.
    Hinted(String, &'static str),
    /// Not found, which has its own exit status.
    Nothing(String),
    /// A usage error: the usage, and the message if there is one.
    Usage(Option<&'static str>),
    /// Nothing more needs printing.
    Silent,
    /// The output is closed.
    Output,
}

impl Failure {
    pub fn because(prefix: &str, error: impl std::fmt::Display) -> Failure {
        Failure::Line(format!("{prefix}: {error}"))
    }
}

/// Adds context to an error.
pub trait Context<T> {
    /// An error ends the command: `WHAT: ERROR`.
    fn context(self, what: &str) -> Result<T, Failure>;
}

impl<T, E: std::fmt::Display> Context<T> for Result<T, E> {
    fn context(self, what: &str) -> Result<T, Failure> {
        self.map_err(|error| Failure::because(what, error))
    }
}

impl From<io::Error> for Failure {
    fn from(_: io::Error) -> Self {
        Failure::Output
    }
}

impl Terminal<'_> {
    /// Writes a line and flushes.
    pub fn line(&mut self, text: impl std::fmt::Display) -> Result<(), Failure> {
        writeln!(self.stdout, "{text}")?;
        Ok(self.stdout.flush()?)
    }

    /// Prints a warning on stderr, ignoring write errors.
    pub fn warn(&mut self, text: impl std::fmt::Display) {
        let _ = writeln!(
            self.stderr,
            "{} {}",
            crate::style::Style::Yellow.paint("Warning:"),
            without_control_characters(&text.to_string())
        );
    }

    /// Warns of positional arguments to a read-only command. Serf ignores them.
    pub fn warn_of_words(&mut self, words: &[String]) {
        if let Some(word) = words.first() {
            self.warn(format_args!("ignoring {}: this command takes no positional arguments", Quoted(word)));
        }
    }

    /// The first non-empty variable, trimmed, since it may come from a file.
    pub fn variable(&self, names: &[&str]) -> Option<String> {
        let values = names.iter().filter_map(|name| (self.env)(name));
        values.map(|value| text::trimmed(&value).to_owned()).find(|value| !value.is_empty())
    }
}

/// Escapes the control characters in a message, except for line breaks and tabs. Errors and warnings quote file names and
/// responses, which must not be able to control the terminal.
pub fn without_control_characters(message: &str) -> String {
    let escape = |c: char| match c {
        '\n' | '\t' => c.to_string(),
        _ => EscapedText(c.encode_utf8(&mut [0; 4])).to_string(),
    };
    message.chars().map(escape).collect()
}

/// Rejects positional arguments to a command that changes state.
///
/// # Errors
/// There is an argument, which would have no effect.
pub fn no_words(words: &[String]) -> Result<(), Failure> {
    match words.first() {
        Some(word) => Err(Failure::Line(format!("Error: Unexpected argument {}", Quoted(word)))),
        None => Ok(()),
    }
}

/// Fails with `message` and the usage if there is no positional argument.
pub fn require_words(words: &[String], message: &'static str) -> Result<(), Failure> {
    if words.is_empty() { Err(Failure::Usage(Some(message))) } else { Ok(()) }
}

impl From<discovery::Error> for Failure {
    fn from(error: discovery::Error) -> Failure {
        Failure::because("Error", EscapedText(&error.to_string()))
    }
}
