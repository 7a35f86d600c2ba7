//! Lets any agent tell whether a member has restarted or reloaded, so that `migrate verify` can discard older results.

use tidings_agent_member::control::Control;
use tidings_agent_runtime::util::unix_time;
use tidings_tokio::Handle;

/// The member property with the Unix time of the last reload, in milliseconds. This is a stored format.
const PROPERTY: &str = "tidings.reloaded";

/// Only agents in Consul mode announce their reloads, so that other clusters do not pay for the record.
pub async fn announce_reload(control: &Control) {
    if let Err(error) = control.node().set_property(PROPERTY, unix_time::millis().to_string()).await {
        control.log().warn("agent", format_args!("Failed to announce the reload to other agents: {error}"));
    }
}

/// Text that changes with each restart and announced reload. `None` if the member's records have not arrived.
pub(crate) fn of(node: &Handle, member: &str) -> Option<String> {
    let registry = node.registry();
    let generation = registry.generation(&node.view(), member)?;
    let reloaded = registry.property(member, PROPERTY).and_then(|time| time.parse::<u64>().ok());
    Some(format!("{generation}.{}", reloaded.unwrap_or(0)))
}
