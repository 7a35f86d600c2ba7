//! The outcome of a step, and its progress.

use std::fmt::Display;
use std::time::{Duration, Instant};

use serde::Serialize;
use tidings_agent_command::format::Format;
use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_agent_runtime::util::quote::EscapedText;

/// Exit status of a step that ran to its end and found problems.
const HAS_PROBLEMS: u8 = 2;
/// Maximum number of names in an error.
const EXAMPLES_MAX: usize = 10;
/// Maximum number of examples within one line.
const INLINE_EXAMPLES_MAX: usize = 5;

#[derive(Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Report {
    /// What needs no action.
    pub(super) notes: Vec<String>,
    pub(super) problems: Vec<String>,
    pub(super) summary: String,
}

impl Report {
    /// Prints the report, and returns the exit status. `label` precedes each problem.
    pub(super) fn print(
        &self,
        label: &str,
        format: Format,
        terminal: &mut Terminal<'_>,
    ) -> Result<u8, Failure> {
        format.print(terminal, self, || {
            let notes = self.notes.iter().map(|note| format!("{}\n", EscapedText(note)));
            let problems = self.problems.iter().map(|problem| format!("{label}: {}\n", EscapedText(problem)));
            notes.chain(problems).collect::<String>() + &self.summary
        })?;
        Ok(if self.problems.is_empty() { 0 } else { HAS_PROBLEMS })
    }
}

/// The first few items, each on a new line.
pub(super) fn examples(items: &[impl Display]) -> String {
    let shown = items.iter().take(EXAMPLES_MAX).map(|item| format!("\n  {item}"));
    let rest = (items.len() > EXAMPLES_MAX).then(|| format!("\n  and {} more", items.len() - EXAMPLES_MAX));
    shown.chain(rest).collect()
}

/// The first few items, on one line.
pub(super) fn some_of(items: &[impl Display]) -> String {
    let shown = Vec::from_iter(items.iter().take(INLINE_EXAMPLES_MAX).map(ToString::to_string)).join(", ");
    match items.len().saturating_sub(INLINE_EXAMPLES_MAX) {
        0 => shown,
        more => format!("{shown}, and {more} more"),
    }
}

/// Prints a count on stderr once per second.
pub(super) struct Progress {
    activity: String,
    done: usize,
    total: usize,
    printed: Instant,
}

impl Progress {
    pub(super) fn new(activity: impl Into<String>, total: usize) -> Progress {
        Progress { activity: activity.into(), done: 0, total, printed: Instant::now() }
    }

    pub(super) fn advance(&mut self, count: usize, terminal: &mut Terminal<'_>) {
        self.done += count;
        if self.printed.elapsed() >= Duration::from_secs(1) {
            self.printed = Instant::now();
            let _ = writeln!(terminal.stderr, "{}: {} of {}", self.activity, self.done, self.total);
        }
    }
}
