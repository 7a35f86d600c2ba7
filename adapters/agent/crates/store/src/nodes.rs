//! An index of sessions by node and check.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use tidings_agent_catalog::SERF_HEALTH;
use tidings_core::registry::catalog::{Catalog, Node};
use tidings_core::registry::check::Health;
use tidings_core::store::{Change, Session, SessionId, Store};

use super::crash_grace::Liveness;

/// A check's status; `None`: the node has no such check.
pub(super) fn health(catalog: &Catalog, node: &Node, check: &str) -> Option<Health> {
    if check == SERF_HEALTH { node.membership() } else { Some(catalog.check(node, check)?.status) }
}

/// Follows a store, so that the cost of a changed check depends on the number of referenced checks, not of sessions.
#[derive(Default)]
pub(super) struct Nodes {
    on: BTreeMap<String, OnNode>,
    /// The node and the checks of each session.
    of: HashMap<SessionId, (String, Vec<String>)>,
    /// The [`Store::sessions_index`] that this index matches. `None` in the middle of a commit that changes sessions.
    sessions_index: Option<u64>,
}

#[derive(Default)]
struct OnNode {
    all: BTreeSet<SessionId>,
    by_check: BTreeMap<String, BTreeSet<SessionId>>,
}

impl Nodes {
    pub(super) fn of(store: &Store) -> Nodes {
        let mut nodes = Nodes::default();
        store.sessions().for_each(|session| nodes.begin(session));
        nodes.finish_commit(store.sessions_index());
        nodes
    }

    pub(super) fn follow(&mut self, changes: &[Change]) {
        for change in changes {
            match change {
                Change::Begin(session) => self.begin(session),
                Change::End(id) => self.end(*id),
                _ => {}
            }
        }
    }

    pub(super) fn begin(&mut self, session: &Session) {
        self.sessions_index = None;
        // A session without a node does not depend on the catalog.
        if session.node.is_empty() {
            return;
        }
        let checks: Vec<String> = session.all_checks().map(str::to_owned).collect();
        let on = self.on.entry(session.node.clone()).or_default();
        on.all.insert(session.id);
        for check in &checks {
            on.by_check.entry(check.clone()).or_default().insert(session.id);
        }
        self.of.insert(session.id, (session.node.clone(), checks));
    }

    pub(super) fn end(&mut self, id: SessionId) {
        self.sessions_index = None;
        let Some((node, checks)) = self.of.remove(&id) else { return };
        let Some(on) = self.on.get_mut(&node) else { return };
        on.all.remove(&id);
        for check in checks {
            if let Some(sessions) = on.by_check.get_mut(&check) {
                sessions.remove(&id);
                if sessions.is_empty() {
                    on.by_check.remove(&check);
                }
            }
        }
        if on.all.is_empty() {
            self.on.remove(&node);
        }
    }

    /// Records that all changes of a commit have been followed. `index` is used only if some of them concerned sessions.
    pub(super) fn finish_commit(&mut self, index: u64) {
        self.sessions_index.get_or_insert(index);
    }

    /// A node's sessions in the order of their IDs. `None`: they are more than `max`, or this index may differ from
    /// `store`, which it follows with a short delay.
    pub(super) fn sessions_on(&self, store: &Store, node: &str, max: usize) -> Option<Vec<Session>> {
        let is_current = self.sessions_index == Some(store.sessions_index());
        let ids = self.on.get(node).map(|on| &on.all);
        (is_current && ids.is_none_or(|ids| ids.len() <= max))
            .then(|| ids.into_iter().flatten().filter_map(|id| store.session(*id).cloned()).collect())
    }

    pub(super) fn has_sessions_on(&self, node: &str) -> bool {
        self.on.contains_key(node)
    }

    /// The nodes that have sessions.
    pub(super) fn all(&self) -> impl Iterator<Item = &String> {
        self.on.keys()
    }

    /// A node's invalid sessions, each once and with the reason.
    pub(super) fn invalid_sessions(
        &self,
        catalog: &Catalog,
        name: &str,
        liveness: Liveness,
    ) -> Vec<(SessionId, String)> {
        let Some(on) = self.on.get(name) else { return Vec::new() };
        let Some(node) = catalog.node(name) else {
            return on.all.iter().map(|id| (*id, format!("node {name} was deregistered"))).collect();
        };
        let mut invalid = BTreeMap::new();
        for (check, sessions) in &on.by_check {
            let state = match health(catalog, node, check) {
                // This agent has just met the member, and its records are still on their way.
                None if node.info().is_none() && node.membership() == Some(Health::Passing) => continue,
                None => "deregistered",
                Some(_) if check == SERF_HEALTH && liveness != Liveness::Lost => continue,
                Some(Health::Critical) => "critical",
                Some(_) => continue,
            };
            for id in sessions {
                invalid.entry(*id).or_insert_with(|| format!("check '{check}' is {state}"));
            }
        }
        invalid.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tidings_core::store::Behavior;
    use tidings_core::{Config, Node, Time};

    use super::*;

    #[test]
    fn sessions_are_listed_only_while_the_index_matches_the_store() {
        let (mut store, id) = (Store::new(), |n| SessionId::from_bytes([n; 16]));
        let begin = |store: &mut Store, n, node: &str| {
            store.create_session(Time::ZERO, Session { node: node.into(), ..Session::new(id(n)) }).unwrap()
        };
        let listed = |nodes: &Nodes, store: &Store| {
            nodes.sessions_on(store, "a", 2).map(|all| Vec::from_iter(all.iter().map(|it| it.id)))
        };
        for (n, node) in [(1, "a"), (2, "b"), (3, "")] {
            begin(&mut store, n, node);
        }
        let (mut nodes, before) = (Nodes::of(&store), store.clone());
        assert_eq!(listed(&nodes, &store), Some(vec![id(1)]));

        // The number of sessions stays the same.
        let (begun, ended) = (begin(&mut store, 4, "a"), store.destroy_session(Time::ZERO, id(3)).unwrap());
        for commit in [begun, ended] {
            assert_eq!(listed(&nodes, &store), None, "the index is behind");
            nodes.follow(&commit.changes);
            assert_eq!(listed(&nodes, &before), None, "the commit may have more changes");
            nodes.finish_commit(commit.index);
        }
        assert_eq!(listed(&nodes, &store), Some(vec![id(1), id(4)]));
        assert_eq!(listed(&nodes, &before), None, "the index is ahead");
        for (n, node, expected) in [(5, "b", Some(vec![id(1), id(4)])), (6, "a", None)] {
            let commit = begin(&mut store, n, node);
            nodes.follow(&commit.changes);
            nodes.finish_commit(commit.index);
            assert_eq!(listed(&nodes, &store), expected, "at most two are listed");
        }
    }

    #[test]
    fn a_check_counts_as_missing_once_the_records_of_its_node_have_arrived() {
        let mut nodes = Nodes::default();
        nodes.begin(&Session {
            id: SessionId::from_bytes([1; 16]),
            name: String::new(),
            node: "a".to_owned(),
            lock_delay: Duration::ZERO,
            behavior: Behavior::Release,
            ttl: Duration::ZERO,
            ttl_text: String::new(),
            node_checks: vec![SERF_HEALTH.to_owned(), "disk".to_owned()],
            service_checks: Vec::new(),
            checks: Vec::new(),
            create_index: 1,
            modify_index: 1,
        });
        let mut config = Config::lan("a", "127.0.0.1:7946".parse().unwrap());
        config.registry.enabled = true;
        let (node, mut catalog) = (Node::new(config, [1; 32], Time::ZERO).unwrap(), Catalog::new(1));
        for (records, ended) in [(Default::default(), 0), (node.registry(), 1)] {
            catalog.update(&node.view(), records.records());
            assert_eq!(nodes.invalid_sessions(&catalog, "a", Liveness::InGrace).len(), ended);
        }
    }
}
