//! What an agent remembers about the cluster's store, and the rules that decide whether an announced store is that one.
//!
//! The catalog alone cannot tell: it forgets a failed host after a day, and everything when the whole cluster restarts.
//! So each agent remembers the store that it has used, and publishes that memory. The memories of others protect agents
//! that have none, above all a store host that has lost its disk. They also carry removals to agents that were down.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::dev::DevMemory;
use crate::announce::Announcement;
use crate::statement::Statements;

/// Removals that an agent remembers. An agent that was down for more of them needs a `force-leave`.
const REMOVALS_MAX: usize = 8;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Memory {
    pub(super) used: Option<UsedStore>,
    /// Oldest first.
    removed: Vec<Removal>,
    /// The number of KV keys in this agent's own store. It is set only while the agent sees several stores and rejects
    /// all requests, so writes cause no gossip.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) keys: Option<u64>,
    #[serde(skip_serializing_if = "DevMemory::is_empty")]
    pub(super) dev: DevMemory,
    /// This agent is a server that requires TLS, and another member uses its store. Every update sets it again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_confirmed: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct UsedStore {
    pub(super) id: String,
    pub(super) host: String,
    /// Grows each time the store returns after a removal, so that the old removal no longer applies to it.
    term: u64,
    /// They are removed with it. Otherwise, a member that was down during a recovery would bring one of them back.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    predecessors: Vec<String>,
    /// Set if the host got its name in a rename.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    renamed: Option<Renamed>,
}

/// Tells a data directory from its copies that were made before its last rename.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Renamed {
    node_id: String,
    count: u64,
}

impl Renamed {
    fn new(node_id: String, count: u64) -> Option<Renamed> {
        (count > 0).then_some(Renamed { node_id, count })
    }
}

impl UsedStore {
    /// Whether `store` is an earlier copy of the data directory that has served this store since.
    fn outdates(&self, store: &Announcement) -> bool {
        let is_earlier =
            |it: &Renamed| it.node_id == store.node_id && store.renames.is_some_and(|n| n <= it.count);
        self.id == store.id && self.host != store.host && self.renamed.as_ref().is_some_and(is_earlier)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Removal {
    id: String,
    /// The last term that the removal applies to.
    term: u64,
}

/// What this agent knows about the cluster at one moment.
pub(super) struct Cluster {
    pub(super) me: String,
    /// Including this agent's own.
    pub(super) stores: Vec<Announcement>,
    /// The memories of the other members, by name.
    pub(super) peers: Vec<(Arc<str>, Arc<Memory>)>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Decision<'a> {
    NoStore,
    /// This is the cluster's store. Its host may be down.
    Use(&'a Announcement),
    /// The cluster's store was on this host, which no longer announces it.
    Missing(String),
    Replaced {
        by: &'a Announcement,
        previous_host: String,
    },
    /// The only store is an earlier copy of the one on `latest_host`.
    Outdated {
        copy: &'a Announcement,
        latest_host: String,
    },
    Several(Vec<&'a Announcement>),
}

impl Memory {
    /// Records that this agent starts as the host of a single store. Returns how often it has been renamed.
    pub(super) fn start_hosting(&mut self, id: &str, name: &str, node_id: &str) -> u64 {
        let Some(used) = self.used.as_mut().filter(|used| used.id == id) else { return 0 };
        let before = used.renamed.as_ref().filter(|it| it.node_id == node_id).map_or(0, |it| it.count);
        let count = before.saturating_add((used.host != name).into());
        (used.host, used.renamed) = (name.to_owned(), Renamed::new(node_id.to_owned(), count));
        count
    }

    /// Drops the memories of unverified members once the only announced store is in use, because they can then only be
    /// wrong. Until then they count, because they expose a host that has lost its disk. An agent without a memory takes a
    /// server's word. `verified` is `None` unless TLS is required.
    pub(super) fn drop_unverified(&mut self, cluster: &mut Cluster, verified: Option<&Statements>) {
        self.is_confirmed = false;
        let (Some(verified), [store]) = (verified, &cluster.stores[..]) else { return };
        let is_in_use = cluster.peers.iter().any(|(name, peer)| match (&self.used, &peer.used) {
            (Some(own), Some(used)) => own.id == store.id && used.id == own.id && used.renamed == own.renamed,
            (None, Some(used)) => used.id == store.id && peer.is_confirmed && verified.contains_key(&**name),
            (_, None) => false,
        });
        if is_in_use {
            self.is_confirmed = store.host == cluster.me || store.replicas.contains(&cluster.me);
            cluster.peers.retain(|(name, _)| verified.contains_key(&**name));
        } else if self.used.as_ref().is_some_and(|own| own.id == store.id) {
            // Otherwise, a forged removal that arrives before any true memory would erase this one for good.
            let removes = |removal: &Removal| removal.id == store.id;
            for (name, peer) in &mut cluster.peers {
                if !verified.contains_key(&**name) && peer.removed.iter().any(removes) {
                    Arc::make_mut(peer).removed.retain(|removal| !removes(removal));
                }
            }
        }
    }

    /// Decides which store to use, and remembers it.
    pub(super) fn decide<'a>(&mut self, cluster: &'a Cluster) -> Decision<'a> {
        let removed = self.removals(cluster);
        if let Some(UsedStore { id, term, .. }) = self.used.clone()
            && let Some(last) = removed.get(&id).filter(|last| **last >= term)
        {
            self.forget(id, *last);
        }
        // A replicated store stays in use while its replicas are removed one by one. Removing the last one removes it.
        if let Some(used) = &mut self.used
            && let Some(store) = cluster.stores.iter().find(|it| it.id == used.id && !it.replicas.is_empty())
        {
            used.host.clone_from(&store.host);
        }
        // A stopped host serves nothing, so it does not compete with the agent to which its store was moved.
        let running: Vec<&Announcement> = cluster.stores.iter().filter(|it| it.stopped.is_none()).collect();
        let store = match running[..] {
            [store] => Some(store),
            [] => {
                cluster.stores.iter().find(|it| self.used.as_ref().is_none_or(|used| it.continues(&used.id)))
            }
            _ => return Decision::Several(running),
        };
        let Some(store) = store else {
            let used = self.used.as_ref().or_else(|| most_common(cluster.votes(&removed).map(|it| it.1)));
            return used.map_or(Decision::NoStore, |used| Decision::Missing(used.host.clone()));
        };
        let later =
            cluster.votes(&removed).map(|it| it.1).chain(&self.used).filter(|used| used.outdates(store));
        if let Some(latest) = later.max_by_key(|used| used.renamed.as_ref().map(|it| it.count)) {
            return match store.is_live() {
                true => Decision::Outdated { copy: store, latest_host: latest.host.clone() },
                false => Decision::Missing(latest.host.clone()),
            };
        }
        // An agent that was restarted without its own store has given that store up.
        let own = self.used.as_ref().filter(|used| used.host != cluster.me || store.host == cluster.me);
        let previous = match own {
            Some(used) if !store.continues(&used.id) => Some(used),
            Some(used) if store.host != cluster.me && used.id == store.id => None,
            // A host's memory of its own store proves nothing: it may have started alone, on an empty disk. Nor
            // does the memory of a predecessor, which may have been converted twice.
            _ => cluster.outvoted_by(store, &removed),
        };
        match previous.map(|used| used.host.clone()) {
            Some(previous_host) if store.is_live() => Decision::Replaced { by: store, previous_host },
            Some(previous_host) => Decision::Missing(previous_host),
            None => {
                if store.is_live() {
                    let after_removal = removed.get(&store.id).map_or(1, |last| last.saturating_add(1));
                    let term = self.last_term(cluster, &store.id).max(after_removal);
                    let Announcement { id, host, predecessors, node_id, renames, .. } = store.clone();
                    let renamed = Renamed::new(node_id, renames.unwrap_or(0));
                    self.used = Some(UsedStore { id, host, term, predecessors, renamed });
                }
                Decision::Use(store)
            }
        }
    }

    /// Whether this agent hosts a store, but the cluster uses another one that is announced too.
    pub(super) fn hosts_extra_store(&self, cluster: &Cluster) -> bool {
        let Some(own) = cluster.stores.iter().find(|it| it.host == cluster.me) else { return false };
        let other = self.used.as_ref().filter(|used| !own.continues(&used.id));
        let used = other.or_else(|| cluster.outvoted_by(own, &self.removals(cluster)));
        used.is_some_and(|used| cluster.stores.iter().any(|it| it.id == used.id))
    }

    /// The peers that reject the store in use, each with the host of the lost store that it is waiting for.
    pub(super) fn waiting_for_lost_store(&self, cluster: &Cluster) -> Vec<(String, String)> {
        let removed = self.removals(cluster);
        let is_lost = |used: &UsedStore| !cluster.stores.iter().any(|it| it.continues(&used.id));
        let waiting = cluster.votes(&removed).filter(|(_, used)| is_lost(used));
        waiting.map(|(name, used)| (name.to_owned(), used.host.clone())).collect()
    }

    /// Removes every store that this agent or a peer remembers on `host`, unless a live agent serves it, or it has
    /// other replicas. Returns whether there was one.
    pub(super) fn remove_stores_on(&mut self, host: &str, cluster: &Cluster) -> bool {
        let removed = self.removals(cluster);
        let remembered = cluster.votes(&removed).map(|it| it.1).chain(&self.used);
        let lives_on = |store: &Announcement| store.is_live() || store.replicas.iter().any(|it| it != host);
        let is_served = |used: &UsedStore| {
            cluster.stores.iter().any(|it| it.continues(&used.id) && lives_on(it) && !used.outdates(it))
        };
        // A memory may still name a replica that was removed a moment ago.
        let is_on_host = |used: &UsedStore| {
            used.host == host || cluster.stores.iter().any(|it| it.id == used.id && it.replicas == [host])
        };
        let mut ids: Vec<String> =
            remembered.filter(|it| is_on_host(it) && !is_served(it)).map(|it| it.id.clone()).collect();
        ids.sort();
        ids.dedup();
        for id in &ids {
            self.remove(id, cluster);
        }
        !ids.is_empty()
    }

    /// Whether any agent has removed this store since it was last used.
    pub(super) fn is_removed(&self, id: &str, cluster: &Cluster) -> bool {
        self.removals(cluster).get(id).is_some_and(|last| *last >= self.last_term(cluster, id))
    }

    /// Removes the store that this agent has used, unless a replica of it remains.
    pub(super) fn remove_used(&mut self, cluster: &Cluster) {
        let remains =
            |id: &String| cluster.stores.iter().any(|it| it.continues(id) && !it.replicas.is_empty());
        if let Some(id) = self.used.as_ref().map(|used| used.id.clone()).filter(|id| !remains(id)) {
            self.remove(&id, cluster);
        }
    }

    /// Removes a store, and those of its predecessors that somebody remembers but nobody announces.
    fn remove(&mut self, id: &str, cluster: &Cluster) {
        let used =
            cluster.peers.iter().flat_map(|it| &it.1.used).chain(&self.used).filter(|used| used.id == id);
        let predecessors: BTreeSet<String> = used.flat_map(|used| used.predecessors.clone()).collect();
        for old in predecessors.into_iter().filter(|old| cluster.stores.iter().all(|it| it.id != *old)) {
            match self.last_term(cluster, &old) {
                0 => {}
                term => self.forget(old, term),
            }
        }
        self.forget(id.to_owned(), self.last_term(cluster, id));
    }

    fn forget(&mut self, id: String, term: u64) {
        self.used.take_if(|used| used.id == id);
        self.removed.retain(|removal| removal.id != id);
        self.removed.push(Removal { id, term });
        self.removed.drain(..self.removed.len().saturating_sub(REMOVALS_MAX));
    }

    /// The last removed term of each store, according to any agent.
    fn removals(&self, cluster: &Cluster) -> BTreeMap<String, u64> {
        let mut last = BTreeMap::new();
        for Removal { id, term } in cluster.peers.iter().flat_map(|it| &it.1.removed).chain(&self.removed) {
            if last.get(id).is_none_or(|known| known < term) {
                last.insert(id.clone(), *term);
            }
        }
        last
    }

    /// The highest term in which any agent has used this store, or 0.
    fn last_term(&self, cluster: &Cluster, id: &str) -> u64 {
        let used = cluster.peers.iter().flat_map(|it| &it.1.used).chain(&self.used);
        used.filter(|used| used.id == id).map(|used| used.term).max().unwrap_or(0)
    }
}

impl Cluster {
    /// The stores that peers remember and that were not removed, each with the peer's name.
    fn votes<'a>(
        &'a self,
        removed: &BTreeMap<String, u64>,
    ) -> impl Iterator<Item = (&'a str, &'a UsedStore)> {
        let used = self.peers.iter().filter_map(|(name, memory)| Some((&**name, memory.used.as_ref()?)));
        used.filter(|(_, used)| removed.get(&used.id).is_none_or(|last| *last < used.term))
    }

    /// The store that the peers remember instead of this one. It takes a majority, so that one agent with a data directory
    /// from another cluster cannot shut down a store that others use.
    fn outvoted_by(&self, store: &Announcement, removed: &BTreeMap<String, u64>) -> Option<&UsedStore> {
        let votes = self.votes(removed).filter(|(name, _)| *name != store.host).map(|it| it.1);
        let (same, others): (Vec<_>, Vec<_>) = votes.partition(|used| store.continues(&used.id));
        let rival = most_common(others.iter().copied())?;
        // The memory of a predecessor of both stores counts for neither.
        let supporters =
            same.iter().filter(|used| used.id == store.id || !rival.predecessors.contains(&used.id));
        (others.len() > supporters.count()).then_some(rival)
    }
}

fn most_common<'a>(votes: impl Iterator<Item = &'a UsedStore>) -> Option<&'a UsedStore> {
    let mut counts = BTreeMap::new();
    for used in votes {
        counts.entry((&used.id, &used.host)).or_insert((0_usize, used)).0 += 1;
    }
    counts.into_values().max_by_key(|(count, _)| *count).map(|(_, used)| used)
}

#[cfg(test)]
mod tests;
