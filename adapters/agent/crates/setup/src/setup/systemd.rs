//! Controls the packaged unit.

use std::process::Stdio;
use std::time::Duration;

use tidings_agent_command::terminal::Failure;
use tidings_agent_runtime::util::errors::reason;
use tokio::process::Command;
use tokio::time::timeout;

use crate::error;

/// A start waits for the network, for which systemd allows two minutes.
const TIME_MAX: Duration = Duration::from_secs(180);
/// Log lines that are searched for problems, and problems that are quoted.
const LINES_READ: &str = "--lines=100";
const LINES_QUOTED: usize = 3;

/// Runs one of systemd's programs, and returns its output or why it failed.
async fn run(program: &str, words: &[&str]) -> Result<String, String> {
    let mut command = Command::new(program);
    command.args(words).stdin(Stdio::null()).kill_on_drop(true);
    match timeout(TIME_MAX, command.output()).await {
        Ok(Ok(output)) if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        Ok(Ok(output)) => Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
        Ok(Err(error)) => Err(reason(&error)),
        Err(_) => Err(format!("it did not finish within {} s", TIME_MAX.as_secs())),
    }
}

/// Runs `systemctl` for the unit, and returns its output.
pub(super) async fn systemctl(words: &[&str]) -> Result<String, Failure> {
    let output = run("systemctl", &[words, &["tidings.service"]].concat()).await;
    output.map_err(|why| error(format_args!("`systemctl {} tidings` failed: {why}", words.join(" "))))
}

/// The latest warnings and errors in the agent's log, oldest first.
pub(super) async fn logged_problems() -> Vec<String> {
    let log = run("journalctl", &["--unit=tidings.service", LINES_READ, "--output=cat", "--no-pager"]).await;
    let log = log.unwrap_or_default();
    let is_problem = |line: &&str| ["[WARN]", "[ERR", "Error"].iter().any(|mark| line.contains(mark));
    let mut lines =
        Vec::from_iter(log.lines().rev().filter(is_problem).take(LINES_QUOTED).map(str::to_owned));
    lines.reverse();
    lines
}

#[derive(Clone, Copy)]
pub(super) struct Unit {
    pub(super) is_active: bool,
    pub(super) is_enabled: bool,
}

/// Checks that systemd can control the agent, and returns the state of its unit.
pub(super) async fn unit() -> Result<Unit, Failure> {
    let properties =
        systemctl(&["show", "--property=LoadState,ActiveState,UnitFileState"]).await.unwrap_or_default();
    let has = |property| properties.lines().any(|line| line == property);
    if !has("LoadState=loaded") {
        return Err(error(
            "systemd is not running, or tidings.service is missing or masked. Install the package, or pass -dir=DIR to set up \
             an agent without systemd",
        ));
    }
    let is_active = !has("ActiveState=inactive") && !has("ActiveState=failed");
    Ok(Unit { is_active, is_enabled: has("UnitFileState=enabled") })
}
