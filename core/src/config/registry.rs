//! Settings of the registry.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use crate::registry::node::NodeInfo;
use crate::registry::service::Text;

/// Settings for the registry of services and health checks.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Registry {
    /// Whether to run the service registry and replicate it with other members that run it, default off. When on, the
    /// node advertises support in three extra bytes after its tags. When off, it sends no registry traffic.
    pub enabled: bool,
    /// A number that must increase each time the node restarts, default 0. Use the start time in milliseconds since the
    /// Unix epoch, so that TTL checks account for downtime. `tidings-tokio` replaces 0 with that time.
    pub generation: u64,
    /// The host's uptime in seconds when this node started, or `u32::MAX` (default) if unknown. The node uses it to
    /// detect a reboot. After a reboot, health checks restored from disk are critical until they run again, however
    /// short the downtime was.
    pub host_uptime_secs: u32,
    /// Persist each registration (as [`Persist::Registry`](crate::Persist::Registry)) before confirming it, default
    /// off. When off, registrations are lost when the process exits.
    pub durable: bool,
    /// The ID, metadata and other details to publish about this node in the catalog, default `None`.
    pub node: Option<Box<NodeInfo>>,
    /// Service IDs and names that ordinary registrations on this node may not use, default none. Only
    /// [`RegistryCommand::Announce`](crate::registry::command::RegistryCommand::Announce) can register them.
    pub reserved: Vec<Text>,
    /// Maximum number of records (nodes, service instances and checks) that this node stores for the whole cluster,
    /// default 1,048,576. Registrations made on this node are accepted even above the limit.
    pub records_max: usize,
    /// Maximum total size of the registry records in this node's memory, in bytes, default 512 MiB. Registrations made
    /// on this node are accepted even above the limit.
    pub records_bytes_max: usize,
    /// Maximum number of records registered on this agent, default 65,536.
    pub own_records_max: usize,
    /// Maximum number of tombstones (markers of deleted records), default 65,536; the oldest are evicted first.
    pub tombstones_max: usize,
    /// Lifetime of tombstones (markers of deleted records), default 72 h. After a longer partition, deleted records may
    /// briefly reappear.
    pub tombstone_for: Duration,
    /// Store only the status of checks, not their output, default off.
    pub discard_output: bool,
    /// Maximum delay before a health check's new output is gossiped if its status has not changed, default 5 min. An
    /// occasional change is sent immediately. If the output keeps changing, the delay grows up to this limit.
    pub output_interval: Duration,
}

impl Default for Registry {
    fn default() -> Self {
        Registry {
            enabled: false,
            generation: 0,
            host_uptime_secs: u32::MAX,
            durable: false,
            node: None,
            reserved: Vec::new(),
            records_max: 1 << 20,
            records_bytes_max: 512 << 20,
            own_records_max: 1 << 16,
            tombstones_max: 1 << 16,
            tombstone_for: Duration::from_secs(72 * 60 * 60),
            discard_output: false,
            output_interval: Duration::from_secs(5 * 60),
        }
    }
}
