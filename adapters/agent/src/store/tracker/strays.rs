//! Finds the stores that agents ignore because the cluster uses another one
//! (`adapters/agent/docs/store.md#store-identity`).

use super::memory::{Cluster, Memory};
use crate::store::announce::Announcement;

impl Memory {
    /// Takes the stray stores of other agents out of `cluster`, and returns their hosts. A stray is a single store that only
    /// its own host has used, next to a running store that others use and that it is unrelated to.
    pub(super) fn take_strays(&self, cluster: &mut Cluster) -> Vec<String> {
        let hosts = self.strays(cluster);
        cluster.stores.retain(|it| !hosts.contains(&it.host));
        cluster.peers.retain(|(name, _)| hosts.iter().all(|host| **host != **name));
        hosts
    }

    fn strays(&self, cluster: &Cluster) -> Vec<String> {
        if cluster.stores.len() < 2 {
            return Vec::new();
        }
        let peers = cluster.peers.iter().map(|(name, memory)| (&**name, &**memory));
        let users = peers
            .chain([(&*cluster.me, self)])
            .filter_map(|(name, memory)| Some((name, memory.used.as_ref()?)));
        let is_established = |store: &Announcement| {
            users.clone().any(|(name, used)| name != store.host && store.continues(&used.id))
        };
        let Some(main) = cluster.stores.iter().find(|it| it.is_live() && is_established(it)) else {
            return Vec::new();
        };
        let is_related =
            |it: &Announcement| it.predecessors.iter().chain([&it.id]).any(|id| main.continues(id));
        let is_stray = |it: &&Announcement| {
            it.replicas.is_empty() && it.stopped.is_none() && !is_related(it) && !is_established(it)
        };
        let strays = cluster.stores.iter().filter(is_stray).filter(|it| it.host != cluster.me);
        strays.map(|it| it.host.clone()).collect()
    }
}
