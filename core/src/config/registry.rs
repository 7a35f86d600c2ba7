//! Settings of the registry.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use crate::registry::node::NodeInfo;
use crate::registry::service::Text;

/// Settings for the service registry: a catalog of nodes, service instances and health checks that members replicate
/// among themselves.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Registry {
    /// Whether to run the service registry, default off. The registry is replicated among the members that enable it.
    /// These members recognize each other by a three-byte marker that each one gossips with its tags.
    pub enabled: bool,
    /// A number that distinguishes this run of the node from earlier runs, default 0. It should increase at each
    /// restart. If it does not, the node takes a higher one when it finds the records of its earlier run at a peer.
    ///
    /// Use the start time in milliseconds since the Unix epoch. The node can then work out how long it was down, and
    /// count that time against the TTLs of its health checks. `tidings-tokio` replaces 0 with the start time,
    /// and does so again if you start a node from a copy of that configuration.
    pub generation: u64,
    /// The generation that a driver has assigned, or 0.
    assigned_generation: u64,
    /// The host's uptime in seconds when this node started, or `u32::MAX` (default) if unknown. The node uses it to
    /// detect a reboot. After a reboot, health checks restored from disk are critical until they run again, however
    /// short the downtime was.
    pub host_uptime_secs: u32,
    /// Whether to save the services and checks registered on this node, so that they survive a restart, default off.
    /// When on, the node requests each write with [`Persist::Registry`](crate::Persist::Registry), and confirms the
    /// registration only after the write has finished.
    pub durable: bool,
    /// Keeps this node's registrations from other members until `RegistryCommand::Publish`.
    #[doc(hidden)]
    pub withholds: bool,
    /// The node ID, metadata and other details to publish in this node's own registry entry, default `None`.
    pub node: Option<Box<NodeInfo>>,
    /// Service IDs and names set aside for built-in services, such as a gateway, default none. On this node, only
    /// [`RegistryCommand::Announce`](crate::registry::command::RegistryCommand::Announce) can register a service that
    /// uses one of them.
    pub reserved: Vec<Text>,
    /// Maximum number of records (nodes, service instances and checks) that this node stores for the whole cluster,
    /// default 1,048,576. Registrations made on this node are accepted even above the limit.
    pub records_max: usize,
    /// Maximum total size of the registry records in this node's memory, in bytes, default 512 MiB. At the limit, the
    /// node drops check output, and then the instances of the largest owners. Registrations and properties of this node may
    /// take a quarter of the limit, however full the registry is.
    pub records_bytes_max: usize,
    /// Maximum number of records, such as service instances and health checks, that can be registered on this node,
    /// default 65,536. Records replicated from other members do not count.
    pub own_records_max: usize,
    /// Maximum number of tombstones (markers of deleted records), default 65,536; the oldest are evicted first.
    pub tombstones_max: usize,
    /// How long to keep tombstones (markers of deleted records), default 72 h, unless `tombstones_max` evicts them first.
    /// If a network partition lasts longer than that, deleted records may briefly reappear when it heals.
    pub tombstone_for: Duration,
    /// Whether to discard the text that health checks output and store only their status, default off.
    pub discard_output: bool,
    /// Maximum delay before gossiping a change to a health check's output text, default 5 min. An occasional change is
    /// sent immediately. If the text keeps changing, the delay grows up to this limit, to reduce traffic. A change to
    /// the check's status is never delayed.
    pub output_interval: Duration,
}

impl Registry {
    /// Sets the generation of one run. For drivers, which have a new one for each run.
    #[doc(hidden)]
    pub const fn assign_generation(&mut self, generation: u64) {
        (self.generation, self.assigned_generation) = (generation, generation);
    }

    /// Whether the generation comes from a driver, and not from the program.
    #[doc(hidden)]
    #[must_use]
    pub const fn has_assigned_generation(&self) -> bool {
        self.generation != 0 && self.generation == self.assigned_generation
    }
}

impl Default for Registry {
    fn default() -> Self {
        Registry {
            enabled: false,
            generation: 0,
            assigned_generation: 0,
            host_uptime_secs: u32::MAX,
            durable: false,
            withholds: false,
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
