//! Faults of the links between hosts.

use std::net::IpAddr;
use std::time::Duration;

use super::{World, millis};

impl World {
    /// The links between these hosts and all others.
    fn links_of(&self, hosts: &[usize]) -> Vec<(IpAddr, IpAddr)> {
        let others = self.all().into_iter().filter(|it| !hosts.contains(it));
        others
            .flat_map(|other| hosts.iter().map(move |host| (self.hosts[*host].ip, self.hosts[other].ip)))
            .collect()
    }

    /// Drops all packets between these hosts and the others. Turmoil never retransmits, so a connection that has lost a
    /// packet stays silent even after the partition.
    pub(crate) fn isolate(&self, hosts: &[usize]) {
        self.links_of(hosts).into_iter().for_each(|(a, b)| self.sim.partition(a, b));
    }

    /// Drops the packets in one direction.
    pub(crate) fn cut(&self, from: usize, to: usize) {
        self.sim.partition_oneway(self.hosts[from].ip, self.hosts[to].ip);
    }

    /// Holds back all packets of a host, and delivers them late when the network heals.
    pub(crate) fn stall(&self, host: usize) {
        self.links_of(&[host]).into_iter().for_each(|(a, b)| self.sim.hold(a, b));
    }

    /// Sets the round-trip time between a host and all others.
    pub(crate) fn set_round_trip(&self, host: usize, time: Duration) {
        self.links_of(&[host]).into_iter().for_each(|(a, b)| self.sim.set_link_latency(a, b, time / 2));
    }

    pub(crate) fn heal(&self) {
        for (a, b) in self.all().into_iter().flat_map(|host| self.links_of(&[host])) {
            // This also ends partitions.
            self.sim.release(a, b);
            self.sim.set_link_latency(a, b, Duration::ZERO);
            self.sim.set_link_max_message_latency(a, b, millis(8));
        }
    }
}
