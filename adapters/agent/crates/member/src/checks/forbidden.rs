//! Restored script checks that the current configuration no longer allows.

use std::sync::Arc;

use tidings_agent_config::AgentConfig;
use tidings_core::registry::check::CheckSpec;
use tidings_core::registry::command::RegistryCommand;

use super::is_script;
use crate::control::Control;

/// The restored script checks that must not run. The node may already have queued their probes.
pub(super) async fn find(control: &Control, config: &AgentConfig) -> Vec<Arc<CheckSpec>> {
    if config.registry.allowed.scripts {
        return Vec::new();
    }
    let checks = control.node().inspect(|node| node.checks().map(|it| it.spec.clone()).collect::<Vec<_>>());
    let defined = &config.live.defined.checks;
    let mut forbidden = checks.await.unwrap_or_default();
    forbidden.retain(|spec| {
        let same = defined.get(&spec.id).is_some_and(|defined| defined.probe == spec.probe);
        !same && is_script(spec)
    });
    forbidden
}

/// Deregisters the script checks that must not run. Call this after applying the configuration files, which may replace
/// such a check or remove its instance. Otherwise, the instance would look healthy in between.
pub async fn remove_forbidden(control: &Control, config: &AgentConfig) {
    for spec in find(control, config).await {
        let id = &spec.id;
        control.log().warn(
            "agent",
            format_args!("removing script check '{id}' because 'enable_script_checks' is now disabled"),
        );
        if let Err(error) = control.node().register(RegistryCommand::DeregisterCheck(id.clone())).await {
            control.log().error(
                "agent",
                format_args!("failed to deregister check '{id}', so it may reappear: {error}"),
            );
        }
    }
}
