//! Finds the stores that agents ignore because the cluster uses another one
//! (`adapters/agent/docs/store.md#store-identity`).

use tidings_replica::Lineage;

use super::memory::{Cluster, Memory};
use crate::announce::Announcement;

/// A store that only its own host has used, or that is in memory, next to a store that others use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stray {
    pub host: String,
    pub kind: StrayKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StrayKind {
    /// A single store that shares no history with the cluster's store.
    Unrelated,
    /// A copy of the cluster's store from before it was replicated. The copy may have converted itself again.
    OldCopy,
    /// The store of a `-dev` agent, which had data before it met the persistent store.
    InMemory,
}

impl Memory {
    /// Takes the stray stores of other agents out of `cluster`, and returns them.
    pub(super) fn take_strays(&self, cluster: &mut Cluster) -> Vec<Stray> {
        let strays = self.strays(cluster);
        let is_stray = |host: &str| strays.iter().any(|it| it.host == host);
        cluster.stores.retain(|it| !is_stray(&it.host));
        cluster.peers.retain(|(name, _)| !is_stray(name));
        strays
    }

    fn strays(&self, cluster: &Cluster) -> Vec<Stray> {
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
        // An agent that remembers only a predecessor cannot tell two of its successors apart.
        let is_used_itself = |store: &Announcement| {
            users.clone().any(|(name, used)| name != store.host && used.id == store.id)
        };
        let in_use = |is_live: bool| {
            let stores = || cluster.stores.iter().filter(move |it| it.is_live() == is_live);
            stores().find(|it| is_used_itself(it)).or_else(|| stores().find(|it| is_established(it)))
        };
        let Some(main) = in_use(true).or_else(|| in_use(false)) else { return Vec::new() };
        let kind = |store: &Announcement| {
            let is_single = store.replicas.is_empty();
            // After a recovery, the old replicas may still have a quorum, so neither store is ignored.
            match Lineage::of((&store.id, &store.predecessors), (&main.id, &main.predecessors)) {
                Lineage::Unrelated => {
                    return (is_single && !is_established(store)).then_some(StrayKind::Unrelated);
                }
                Lineage::Same | Lineage::Successor => return None,
                Lineage::Predecessor if !is_single => return None,
                Lineage::Predecessor | Lineage::Sibling => {}
            }
            let is_old_copy = !main.replicas.is_empty() && store.hosts().len() == 1;
            (is_old_copy && is_used_itself(main) && !is_used_itself(store)).then_some(StrayKind::OldCopy)
        };
        let running = cluster.stores.iter().filter(|it| it.stopped.is_none() && it.host != cluster.me);
        // In an outage, a live store may have been restored from a backup, so the operator must choose.
        let candidates = running.filter(|it| main.is_live() || !it.is_live());
        candidates.filter_map(|it| Some(Stray { kind: kind(it)?, host: it.host.clone() })).collect()
    }
}
