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

/// Runs `systemctl` for the unit, and returns its output.
pub(super) async fn systemctl(words: &[&str]) -> Result<String, Failure> {
    let mut command = Command::new("systemctl");
    command.args(words).arg("tidings.service").stdin(Stdio::null()).kill_on_drop(true);
    let why = match timeout(TIME_MAX, command.output()).await {
        Ok(Ok(output)) if output.status.success() => {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        Ok(Ok(output)) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Ok(Err(error)) => reason(&error),
        Err(_) => format!("it did not finish within {} s", TIME_MAX.as_secs()),
    };
    Err(error(format_args!("`systemctl {} tidings` failed: {why}", words.join(" "))))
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
