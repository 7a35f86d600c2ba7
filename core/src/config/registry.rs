//! Settings of the registry.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use crate::registry::node::NodeInfo;
use crate::registry::service::Text;

/// Services and checks.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Registry {
    /// Replicate a registry with the members that also have one, default off. Without it a node sends exactly what a
    /// Serf agent does, as recorded traffic and simulation digests verify. With it, three bytes after the tags announce
    /// the registry.
    pub enabled: bool,
    /// Number of this run, greater than that of any earlier run; default 0. Use the wall-clock start time in
    /// milliseconds, as `tidings-tokio` does instead of 0: then TTL checks count the agent's downtime.
    pub generation: u64,
    /// Seconds for which the host had been running when this node started. The default, `u32::MAX`, stands for unknown. If
    /// the host has rebooted since the last run, restored checks are critical until they are probed, however short the
    /// downtime was.
    pub host_uptime_secs: u32,
    /// Persist each registration (as [`Persist::Registry`](crate::Persist::Registry)) before confirming it, default
    /// off: registrations end with the process.
    pub durable: bool,
    /// This agent's node record.
    pub node: Option<Box<NodeInfo>>,
    /// IDs and names of instances, default none, that only
    /// [`Announce`](crate::registry::command::RegistryCommand::Announce) registers here.
    pub reserved: Vec<Text>,
    /// Maximum number of records, default 1,048,576; local registrations may exceed it.
    pub records_max: usize,
    /// Maximum bytes of records in memory, default 512 MiB; local registrations may exceed it.
    pub records_bytes_max: usize,
    /// Records registered at this agent at most, default 65,536.
    pub own_records_max: usize,
    /// Maximum number of tombstones, default 65,536; the oldest are evicted first.
    pub tombstones_max: usize,
    /// Lifetime of tombstones, default 72 h. After a longer partition, deleted records may briefly reappear.
    pub tombstone_for: Duration,
    /// Store only the status of checks, not their output, default off.
    pub discard_output: bool,
    /// Longest delay before a change of only a check's output is gossiped, default 5 min. It applies only to output
    /// that changes constantly.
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
