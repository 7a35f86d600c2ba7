//! The size and limit of each table of the membership layer.

use crate::cluster::Cluster;
use crate::config::Config;
use crate::gossip::random::Class;
use crate::gossip::rings::{MISSING_MAX, STORED_MAX};
use crate::interface::holdings::ResourceUsage;
use crate::swim::Swim;
use crate::swim::claims::address_conflict::CONFLICTS_MAX;
use crate::swim::detection::confirmation::QUEUED_MAX;
use crate::swim::detection::diagnostic_probe::WAITING_MAX;
use crate::swim::detection::firewall::FIREWALLED_MAX;
use crate::swim::detection::probe_state::FORWARDS_MAX;
use crate::swim::joining::join_table::JOINS_MAX;

impl Swim {
    pub(crate) fn holdings(&self, cluster: &Cluster, config: &Config) -> [ResourceUsage; 21] {
        let members = config.members.max;
        let queue = match config.queues.depth_min {
            0 => config.queues.depth_max,
            least => members.saturating_mul(2).max(least),
        };
        let (streams, accepted, buffered) = cluster.transport.streams.holdings();
        let (stored, missing) = cluster.gossip.rings.holdings();
        // A read is buffered completely before the total is checked.
        let buffers = config.stream.buffered_max.saturating_add(config.stream.message_max);
        [
            ResourceUsage::new("members", cluster.members.len(), members),
            ResourceUsage::new("departed members", cluster.members.all_departed().len(), members),
            ResourceUsage::new("suspicions", self.suspicions.len(), members),
            ResourceUsage::new(
                "members to verify",
                self.verifications.as_ref().map_or(0, |it| it.len()),
                members,
            ),
            ResourceUsage::new("suspects to confirm", self.probing.suspects.len(), QUEUED_MAX),
            ResourceUsage::new("firewalled members", self.firewalls.members().len(), FIREWALLED_MAX),
            ResourceUsage::new("member queue", cluster.gossip.waiting(Class::Member), members),
            ResourceUsage::new("intent queue", cluster.gossip.waiting(Class::Intent), queue),
            ResourceUsage::new("event queue", cluster.gossip.waiting(Class::Event), queue),
            ResourceUsage::new("query queue", cluster.gossip.waiting(Class::Query), queue),
            ResourceUsage::new(
                "registry queue",
                cluster.gossip.waiting(Class::Registry),
                config.queues.depth_max,
            ),
            ResourceUsage::new("recent updates", stored, STORED_MAX),
            ResourceUsage::new("updates that are missing", missing, MISSING_MAX),
            ResourceUsage::new("pings for others", self.probing.forwards(), FORWARDS_MAX),
            ResourceUsage::new(
                "queries that wait for a diagnostic probe",
                self.diagnostic_waiters(),
                WAITING_MAX,
            ),
            ResourceUsage::new("streams", streams, config.stream.open_max),
            ResourceUsage::new("accepted streams", accepted, config.push_pull.concurrent_max),
            ResourceUsage::new("bytes in streams", buffered, buffers),
            ResourceUsage::new("joins", self.joins.len(), JOINS_MAX),
            ResourceUsage::new("contested names", self.conflicts.len(), CONFLICTS_MAX),
            ResourceUsage::new(
                "members that encrypt already",
                cluster.transport.packets.encrypting(),
                members,
            ),
        ]
    }
}
