//! Warm starts: clusters that begin with their services already registered and known to all members.

use tidings_core::registry::RegistryView;

use super::registration::Registration;
use crate::harness::cluster::Cluster;
use crate::net::HostId;
use crate::rider::Rider;

impl<R: Rider> Cluster<R> {
    /// Registers service instances and makes them known to all running hosts instantly, without gossip, so that a test
    /// can start with a full catalog. `what` returns the instances to register on a given host. The hosts share one
    /// copy of the data in memory. The timers of TTL checks start now.
    ///
    /// Call this on a cluster that has just been started with [`Plan::registry`](crate::Plan::registry).
    ///
    /// # Panics
    /// If a host has no registry, or rejects a registration.
    pub fn have_registered(&mut self, mut what: impl FnMut(HostId) -> Vec<Registration>) -> &mut Self {
        self.action_log.beyond.insert("services that were registered before the run started");
        let living = self.living();
        let mut views = Vec::with_capacity(living.len());
        for &host in &living {
            let name = self.host(host).name().to_owned();
            let Some(node) = &mut self.world.host_mut(host).node else { continue };
            let commands = what(host).into_iter().map(|registration| registration.command());
            node.registered(commands).unwrap_or_else(|error| panic!("{name}: {error}"));
            views.push(node.registry());
        }
        let all = RegistryView::union(&views);
        drop(views);
        for &host in &living {
            if let Some(node) = &mut self.world.host_mut(host).node {
                node.knows(&all);
            }
            self.world.drain(host);
            self.world.rearm(host);
        }
        self
    }
}
