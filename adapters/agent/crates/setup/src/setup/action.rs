//! Decides what has to happen to the agent, so that it runs with the installed files.

use tidings_agent_command::terminal::Failure;

use super::agent::{is_running, live_peers};
use super::layout::Layout;
use super::plan::Plan;
use super::systemd::Unit;
use crate::error;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    /// Without systemd, the operator starts the agent.
    PrintCommand,
    Start,
    /// For a new keyring, which a running agent could overwrite. The text is the reason.
    StopAndStart(&'static str),
    /// Unlike a stop, a restart keeps the agent a member, with its services and sessions.
    Restart(&'static str),
    Reload,
    /// A reload drops the tags and tokens that were set at run time, so it needs a reason.
    ReloadIfChanged,
}

impl Action {
    /// `unit` is `None` without systemd.
    pub(super) async fn choose(
        plan: &Plan<'_>,
        layout: &Layout,
        unit: Option<Unit>,
    ) -> Result<Action, Failure> {
        let (is_active, is_running) = (unit.is_some_and(|it| it.is_active), is_running(layout)?);
        if !is_active && !is_running {
            return Ok(if unit.is_some() { Action::Start } else { Action::PrintCommand });
        }
        if !is_active && unit.is_some() {
            return Err(error(format_args!(
                "an agent that systemd did not start is using {}. Stop it first",
                layout.data.display()
            )));
        }
        let action = if let Some(keyring) = plan.new_keyring {
            match live_peers(layout).await? {
                0 => Action::StopAndStart(keyring.reason()),
                peers => return Err(keyring.refusal(peers)),
            }
        } else if plan.is_promotion {
            Action::Restart("it becomes a server")
        } else if is_active && plan.changes_address(layout) {
            Action::Restart("its address changes")
        } else if is_active && layout.restart_marker().exists() {
            Action::Restart("an earlier run was interrupted before its restart")
        } else if plan.changes_configuration(layout) {
            Action::Reload
        } else {
            Action::ReloadIfChanged
        };
        match action {
            Action::StopAndStart(reason) | Action::Restart(reason) if !is_active => Err(error(format_args!(
                "the agent must be restarted, because {reason}. Stop it, and run this command again"
            ))),
            action => Ok(action),
        }
    }
}
