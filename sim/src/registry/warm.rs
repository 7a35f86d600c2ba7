//! Warm starts: clusters that begin with their services already registered and known to all members.

use tidings_core::registry::RegistryView;

use super::registration::Registration;
use crate::harness::cluster::Cluster;
use crate::net::HostId;
use crate::rider::Rider;

impl<R: Rider> Cluster<R> {
    /// Preloads every running host's registrations at all members. `what` returns the registrations for a host ID.
    /// Nothing is gossiped, and all members share the records' memory. TTLs start now.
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
