//! `version`: the version, the agent protocols spoken, and the commit.

use std::ffi::OsString;

use tidings_agent_command::terminal::Terminal;
use tidings_agent_daemon::agent::COMMIT;
pub(crate) use tidings_agent_runtime::version::VERSION;

pub(crate) fn usage() -> String {
    "Usage: tidings version\n\n  Prints the Tidings version, the supported agent protocol versions, and the\n  \
     build commit.\n"
        .to_owned()
}

/// Any words are ignored. The first line differs from Serf's, which has the bare version.
pub(crate) fn run(_: &[OsString], terminal: &mut Terminal<'_>) -> u8 {
    let commit = if COMMIT.is_empty() { "unknown" } else { COMMIT };
    let version = format!("tidings {VERSION}\nAgent Protocol: 5 (Understands back to: 2)\nCommit: {commit}");
    u8::from(terminal.line(version).is_err())
}
