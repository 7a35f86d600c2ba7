//! Programs that an earlier run was allowed to run as checks, and this one is not.

use std::sync::Arc;

use tidings_core::registry::check::CheckSpec;
use tidings_core::registry::command::RegistryCommand;

use super::is_script;
use crate::config::AgentConfig;
use crate::control::Control;

/// Removes the checks by scripts that are there from an earlier run, unless the configuration still allows
/// what clients register, or has a check of that ID in its files. Returns those that must not be run as they
/// are: the node may have asked for it already.
pub(super) async fn remove(control: &Control, config: &AgentConfig) -> Vec<Arc<CheckSpec>> {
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
    // What stands in files takes the place of the one that is there, and goes on as that fared.
    for id in forbidden.iter().map(|spec| &spec.id).filter(|id| !defined.contains_key(*id)) {
        control.log().warn(
            "agent",
            format_args!("check '{id}' is removed: it runs a program, and 'enable_script_checks' is off now"),
        );
        if let Err(error) = control.node().register(RegistryCommand::DeregisterCheck(id.clone())).await {
            control.log().error("agent", format_args!("check '{id}' may come back: {error}"));
        }
    }
    forbidden
}
