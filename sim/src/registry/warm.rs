//! Clusters whose services were registered long ago.

use tidings_core::registry::RegistryView;

use super::registration::Registration;
use crate::harness::cluster::Cluster;
use crate::net::HostId;
use crate::rider::Rider;

impl<R: Rider> Cluster<R> {
    /// Preloads the registrations of every running host, given its number, at all members. Nothing is
    /// gossiped, and all share the memory. TTLs start now.
    ///
    /// For a cluster that has just been started with [`Plan::registry`](crate::Plan::registry).
    ///
    /// # Panics
    /// If a host has no registry, or rejects a registration.
    pub fn have_registered(&mut self, mut what: impl FnMut(HostId) -> Vec<Registration>) -> &mut Self {
        self.action_log.beyond.insert("what was registered long ago");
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
