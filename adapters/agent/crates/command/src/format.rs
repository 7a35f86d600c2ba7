//! How a command writes its result: the flag `-format`.

use serde::Serialize;
use tidings_agent_runtime::util::quote::Quoted;

use super::terminal::{Failure, Terminal};
use super::{json, table};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Text,
    Json,
}

impl Format {
    /// The format with this name; Serf's commands look at it after they have the result.
    pub fn from_name(name: &str) -> Option<Format> {
        match name {
            "text" => Some(Format::Text),
            "json" => Some(Format::Json),
            _ => None,
        }
    }

    /// Like `from_name`, with the error text of Serf's `info` and `members`.
    pub fn parse(name: &str) -> Result<Format, Failure> {
        let unknown = || Failure::Line(format!("Encoding error: Invalid output format {}", Quoted(name)));
        Format::from_name(name).ok_or_else(unknown)
    }

    /// Prints a list as a table or JSON, and returns the exit status. An empty table prints nothing.
    pub fn list(
        self,
        terminal: &mut Terminal<'_>,
        value: &impl Serialize,
        headings: &str,
        rows: &[Vec<String>],
    ) -> Result<u8, Failure> {
        if self == Format::Text && rows.is_empty() {
            return Ok(0);
        }
        self.print(terminal, value, || table::sorted(headings, rows))
    }

    /// Writes a result, and gives the exit status.
    pub fn print(
        self,
        terminal: &mut Terminal<'_>,
        value: &impl Serialize,
        text: impl FnOnce() -> String,
    ) -> Result<u8, Failure> {
        match self {
            Format::Text => terminal.line(text())?,
            Format::Json => terminal.line(json::render(value))?,
        }
        Ok(0)
    }
}
