//! Output for a person at a terminal. Scripts never get it, because they redirect at least one stream.

use std::io::{self, IsTerminal as _};
use std::sync::OnceLock;

/// Whether to use color. Unset unless a person reads the output.
static HAS_COLOR: OnceLock<bool> = OnceLock::new();

/// The values are ANSI codes.
#[derive(Clone, Copy)]
pub enum Style {
    Bold = 1,
    Dim = 2,
    Red = 31,
    Green = 32,
    Yellow = 33,
}

/// Call this only if commands write to the streams of this process.
pub fn detect() {
    if io::stdout().is_terminal() && io::stderr().is_terminal() {
        let variable = |name| std::env::var_os(name).unwrap_or_default();
        HAS_COLOR.get_or_init(|| variable("NO_COLOR").is_empty() && variable("TERM") != "dumb");
    }
}

pub fn is_interactive() -> bool {
    HAS_COLOR.get().is_some()
}

impl Style {
    pub fn paint(self, text: &str) -> String {
        if HAS_COLOR.get() == Some(&true) {
            format!("\x1b[{}m{text}\x1b[0m", self as u8)
        } else {
            text.to_owned()
        }
    }

    pub(crate) fn of_status(status: &str) -> Style {
        match status {
            "alive" | "passing" | "up" | "local" | "leader" | "follower" => Style::Green,
            "leaving" | "warning" | "maintenance" | "learner" | "candidate" => Style::Yellow,
            "failed" | "critical" | "down" | "disputed" | "unreachable" => Style::Red,
            _ => Style::Dim,
        }
    }
}
