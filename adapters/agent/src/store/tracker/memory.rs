//! What an agent remembers about the cluster's store, and the rules that decide whether an announced store is that one.
//!
//! The catalog alone cannot tell: it forgets a failed host after a day, and everything when the whole cluster restarts.
//! So each agent remembers the store that it has used, and publishes that memory. The memories of others protect agents
//! that have none, above all a store host that has lost its disk. They also carry removals to agents that were down.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidings_core::Status;

use crate::store::announce::Announcement;

/// Removals that an agent remembers. An agent that was down for more of them needs a `force-leave`.
const REMOVALS_MAX: usize = 8;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Memory {
    pub(super) used: Option<UsedStore>,
    /// Oldest first.
    removed: Vec<Removal>,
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
    Several(Vec<String>),
}

impl Memory {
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
            _ => return Decision::Several(running.iter().flat_map(|it| it.hosts()).cloned().collect()),
        };
        let Some(store) = store else {
            let used = self.used.as_ref().or_else(|| most_common(cluster.votes(&removed).map(|it| it.1)));
            return used.map_or(Decision::NoStore, |used| Decision::Missing(used.host.clone()));
        };
        // An agent that was restarted without its own store has given that store up.
        let own = self.used.as_ref().filter(|used| used.host != cluster.me || store.host == cluster.me);
        let previous = match own {
            Some(used) if !store.continues(&used.id) => Some(used),
            Some(_) if store.host != cluster.me => None,
            // A host's memory of its own store proves nothing: it may have started alone, on an empty disk.
            _ => cluster.outvoted_by(store, &removed),
        };
        match previous.map(|used| used.host.clone()) {
            Some(previous_host) if store.is_live() => Decision::Replaced { by: store, previous_host },
            Some(previous_host) => Decision::Missing(previous_host),
            None => {
                if store.is_live() {
                    let after_removal = removed.get(&store.id).map_or(1, |last| last.saturating_add(1));
                    let term = self.last_term(cluster, &store.id).max(after_removal);
                    let Announcement { id, host, predecessors, .. } = store.clone();
                    self.used = Some(UsedStore { id, host, term, predecessors });
                }
                Decision::Use(store)
            }
        }
    }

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

    /// Whether this agent hosts a store, but the cluster uses another one that is announced too.
    pub(super) fn hosts_extra_store(&self, cluster: &Cluster) -> bool {
        let Some(own) = cluster.stores.iter().find(|it| it.host == cluster.me) else { return false };
        let other = self.used.as_ref().filter(|used| !own.continues(&used.id));
        let used = other.or_else(|| cluster.outvoted_by(own, &self.removals(cluster)));
        used.is_some_and(|used| cluster.stores.iter().any(|it| it.id == used.id))
    }

    /// Removes every store that this agent or a peer remembers on `host`, unless a live agent serves it, or it has
    /// other replicas. Returns whether there was one.
    pub(super) fn remove_stores_on(&mut self, host: &str, cluster: &Cluster) -> bool {
        let removed = self.removals(cluster);
        let remembered = cluster.votes(&removed).map(|it| it.1).chain(&self.used);
        let lives_on = |store: &Announcement| store.is_live() || store.replicas.iter().any(|it| it != host);
        let is_served = |id: &str| cluster.stores.iter().any(|it| it.continues(id) && lives_on(it));
        // A memory may still name a replica that was removed a moment ago.
        let is_on_host = |used: &UsedStore| {
            used.host == host || cluster.stores.iter().any(|it| it.id == used.id && it.replicas == [host])
        };
        let mut ids: Vec<String> =
            remembered.filter(|it| is_on_host(it) && !is_served(&it.id)).map(|it| it.id.clone()).collect();
        ids.sort();
        ids.dedup();
        for id in &ids {
            self.remove(id, cluster);
        }
        !ids.is_empty()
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
        if others.len() > same.len() { most_common(others.into_iter()) } else { None }
    }
}

fn most_common<'a>(votes: impl Iterator<Item = &'a UsedStore>) -> Option<&'a UsedStore> {
    let mut counts = BTreeMap::new();
    for used in votes {
        counts.entry((&used.id, &used.host)).or_insert((0_usize, used)).0 += 1;
    }
    counts.into_values().max_by_key(|(count, _)| *count).map(|(_, used)| used)
}

impl Announcement {
    /// Whether the host is running, as far as this agent knows.
    pub(super) fn is_live(&self) -> bool {
        self.status == Status::Alive && self.stopped.is_none()
    }
}

#[cfg(test)]
mod tests {
    use chrono::DateTime;

    use super::*;

    fn live(id: &str, host: &str) -> Announcement {
        let (id, host, predecessors, replicas) = (id.into(), host.into(), Vec::new(), Vec::new());
        Announcement { id, host, status: Status::Alive, stopped: None, stays: true, predecessors, replicas }
    }

    fn stopped(id: &str, host: &str) -> Announcement {
        Announcement { status: Status::Failed, stopped: Some(DateTime::UNIX_EPOCH), ..live(id, host) }
    }

    fn using(id: &str, host: &str) -> Memory {
        Memory {
            used: Some(UsedStore { id: id.into(), host: host.into(), term: 1, predecessors: Vec::new() }),
            removed: Vec::new(),
        }
    }

    fn cluster(stores: &[Announcement], peers: &[(&str, &Memory)]) -> Cluster {
        let peers = peers.iter().map(|(name, memory)| ((*name).into(), Arc::new((*memory).clone())));
        Cluster { me: "me".into(), stores: stores.to_vec(), peers: peers.collect() }
    }

    fn decide(memory: &mut Memory, stores: &[Announcement], peers: &[(&str, &Memory)]) -> String {
        match memory.decide(&cluster(stores, peers)) {
            Decision::NoStore => "none".into(),
            Decision::Use(store) => format!("use {}", store.host),
            Decision::Missing(host) => format!("missing {host}"),
            Decision::Replaced { by, previous_host } => format!("{} replaced {previous_host}", by.host),
            Decision::Several(hosts) => hosts.join(" and "),
        }
    }

    #[test]
    fn only_the_store_in_use_is_accepted() {
        let (fresh, old, new, mine) = (Memory::default(), using("1", "h"), using("2", "h"), using("2", "me"));
        let failed = Announcement { status: Status::Failed, ..live("1", "h") };
        type Case<'a> = (&'a str, &'a Memory, &'a [Announcement], &'a [(&'a str, &'a Memory)], &'a str);
        let cases: [Case<'_>; 15] = [
            ("no store", &fresh, &[], &[], "none"),
            ("first store", &fresh, &[live("1", "h")], &[], "use h"),
            ("reaped host", &old, &[], &[], "missing h"),
            ("reaped host, new agent", &fresh, &[], &[("a", &old)], "missing h"),
            ("empty disk", &old, &[live("2", "h")], &[("h", &new), ("a", &new)], "h replaced h"),
            ("empty disk, new agent", &fresh, &[live("2", "h")], &[("h", &new), ("a", &old)], "h replaced h"),
            ("own empty store, started alone", &mine, &[live("2", "me")], &[("a", &old)], "me replaced h"),
            ("own empty store, peers are down", &old, &[live("2", "me")], &[], "me replaced h"),
            ("one stranger", &mine, &[live("2", "me")], &[("a", &mine), ("b", &old)], "use me"),
            ("gave up its own store", &mine, &[live("1", "h")], &[("a", &old)], "use h"),
            ("moved", &old, &[stopped("1", "h"), live("1", "n")], &[], "use n"),
            ("copied from a host that may be running", &old, &[failed, live("1", "n")], &[], "h and n"),
            (
                "new store beside a stopped one",
                &old,
                &[stopped("1", "h"), live("2", "n")],
                &[],
                "n replaced h",
            ),
            ("second store was stopped", &old, &[live("1", "h"), stopped("2", "n")], &[], "use h"),
            ("only another store, stopped", &old, &[stopped("2", "n")], &[], "missing h"),
        ];
        for (name, memory, stores, peers, expected) in cases {
            assert_eq!(decide(&mut memory.clone(), stores, peers), expected, "{name}");
        }
    }

    #[test]
    fn a_converted_store_is_accepted_and_outlives_the_removal_of_a_replica() {
        let replicated = |status, hosts: &[&str]| Announcement {
            status,
            predecessors: vec!["1".into()],
            replicas: hosts.iter().map(|host| (*host).to_owned()).collect(),
            ..live("2", hosts[0])
        };
        let (mut memory, old) = (using("1", "h"), using("1", "h"));
        let running = replicated(Status::Alive, &["a", "h"]);
        assert_eq!(decide(&mut Memory::default(), std::slice::from_ref(&running), &[("p", &old)]), "use a");
        assert_eq!(decide(&mut memory, std::slice::from_ref(&running), &[]), "use a");
        assert_eq!(decide(&mut memory.clone(), &[running, live("1", "n")], &[]), "a and h and n");
        assert_eq!(
            decide(&mut memory.clone(), &[live("1", "h")], &[]),
            "h replaced a",
            "there is no way back"
        );
        assert!(!memory.remove_stores_on("a", &cluster(&[replicated(Status::Failed, &["a", "h"])], &[])));
        let last = [replicated(Status::Failed, &["h"])];
        assert_eq!(decide(&mut memory, &last, &[]), "use h");
        assert!(memory.remove_stores_on("h", &cluster(&last, &[])));
    }

    #[test]
    fn removing_each_lost_replica_makes_way_for_a_restored_store() {
        let mut memory = using("1", "a");
        for hosts in [&["a", "b", "c"][..], &["b", "c"], &["c"]] {
            let replicas = hosts.iter().map(|host| (*host).to_owned()).collect();
            let stores =
                [Announcement { status: Status::Failed, replicas, ..live("1", hosts[0]) }, live("2", "n")];
            assert_eq!(decide(&mut memory, &stores, &[]), format!("{} and n", hosts.join(" and ")));
            assert_eq!(memory.remove_stores_on(hosts[0], &cluster(&stores, &[])), hosts.len() == 1);
        }
        assert_eq!(decide(&mut memory, &[live("2", "n")], &[]), "use n");
    }

    #[test]
    fn a_removal_reaches_an_agent_that_was_down_but_not_a_store_that_has_returned() {
        let (mut remover, mut absent) = (using("1", "h"), using("1", "h"));
        assert!(!remover.remove_stores_on("h", &cluster(&[live("1", "h")], &[])), "it is being served");
        assert!(!remover.remove_stores_on("other", &cluster(&[], &[])));
        assert!(remover.remove_stores_on("h", &cluster(&[], &[])));
        assert_eq!(decide(&mut absent.clone(), &[live("2", "n")], &[("a", &remover)]), "use n");
        assert_eq!(decide(&mut absent, &[live("1", "h")], &[("a", &remover)]), "use h");
        assert_eq!(decide(&mut absent, &[], &[("a", &remover)]), "missing h");
    }

    #[test]
    fn an_agent_without_a_memory_can_remove_the_store_that_its_peers_remember() {
        let (mut fresh, mut old) = (Memory::default(), using("1", "h"));
        assert!(fresh.remove_stores_on("h", &cluster(&[], &[("a", &old)])));
        assert_eq!(decide(&mut old, &[], &[("b", &fresh)]), "none");
    }

    #[test]
    fn only_an_unrelated_store_without_other_users_is_a_stray() {
        let (old, own) = (using("1", "h"), using("2", "n"));
        let recovered = Announcement { predecessors: vec!["1".into()], ..live("2", "n") };
        let failed = |store| Announcement { status: Status::Failed, ..store };
        for (name, stores, other, is_stray) in [
            ("stray", [live("1", "h"), live("2", "n")], &old, true),
            ("stray that has exited", [live("1", "h"), failed(live("2", "n"))], &old, true),
            ("both are established", [live("1", "h"), live("2", "n")], &own, false),
            ("recovered", [live("1", "h"), recovered], &old, false),
            ("copied", [live("1", "h"), live("1", "n")], &old, false),
            ("restored after a loss", [failed(live("1", "h")), live("2", "n")], &old, false),
        ] {
            let strays = old.take_strays(&mut cluster(&stores, &[("n", &own), ("a", other)]));
            assert_eq!(strays, Vec::from_iter(is_stray.then_some("n")), "{name}");
        }
    }

    #[test]
    fn removing_a_recovered_store_also_removes_what_failed_members_remember() {
        let (mut memory, failed) = (using("1", "b"), using("1", "b"));
        let (peers, recovered) =
            ([("spare", &failed)], [Announcement { predecessors: vec!["1".into()], ..live("2", "a") }]);
        assert!(!memory.remove_stores_on("b", &cluster(&recovered, &peers)));
        assert_eq!(decide(&mut memory, &recovered, &peers), "use a");
        assert!(memory.remove_stores_on("a", &cluster(&[], &peers)));
        assert_eq!(decide(&mut memory, &[live("3", "n")], &peers), "use n");
    }

    #[test]
    fn removals_are_bounded() {
        let mut memory = Memory::default();
        (0..100).for_each(|id| memory.forget(id.to_string(), 1));
        assert_eq!((memory.removed.len(), &*memory.removed[REMOVALS_MAX - 1].id), (REMOVALS_MAX, "99"));
    }
}
