//! The time of the last backup.
//!
//! The agent that serves a backup keeps the time in a property. Properties survive restarts and reach every member, so
//! the time is known even while the store is down. It also means that a backup never writes to the store.

use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::util::unix_time;
use tidings_tokio::Handle;

/// Its value is a Unix time in seconds.
const PROPERTY: &str = "tidings.backup";
/// Seconds by which another member's clock may be ahead.
const CLOCK_ERROR_MAX: u64 = 3600;

/// Records that this agent has just served a backup.
pub(crate) async fn record(node: &Handle, log: &Log) {
    if let Err(error) = node.set_property(PROPERTY, unix_time::now().as_secs().to_string()).await {
        log.warn("store", format_args!("Failed to record the time of the backup for the metrics: {error}"));
    }
}

/// The Unix times in seconds that members have recorded, each by its own clock.
pub(super) fn times(node: &Handle) -> Vec<u64> {
    let (members, registry) = (node.view(), node.registry());
    members.iter().filter_map(|member| registry.property(member.name(), PROPERTY)?.parse().ok()).collect()
}

/// The Unix time in seconds of the latest backup. A time in the future is ignored, because it would hide that backups
/// have stopped.
pub(crate) fn time(node: &Handle) -> Option<u64> {
    let latest = unix_time::now().as_secs() + CLOCK_ERROR_MAX;
    times(node).into_iter().filter(|time| *time <= latest).max()
}
