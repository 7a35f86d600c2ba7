//! A cache of the sessions and nodes in etcd, fed by the watch, so that a failed check invalidates its sessions without a
//! scan.

use std::collections::BTreeSet;
use std::sync::Mutex;

use tidings_agent_runtime::util::mutex::lock;
use tidings_core::registry::catalog::Catalog;
use tidings_core::store::{Session, SessionId};
use tokio::sync::Notify;

use crate::crash_grace::Liveness;
use crate::nodes::Nodes;

/// Supports one waiting consumer.
#[derive(Default)]
pub(super) struct SessionCache {
    state: Mutex<State>,
    more: Notify,
}

#[derive(Default)]
struct State {
    /// The lease of this agent's node record, as the watch last reported it.
    own_lease: Option<i64>,
    sessions: Nodes,
    /// Nodes whose agents use etcd.
    nodes: BTreeSet<String>,
    /// Nodes with new sessions that are not validated yet.
    unchecked: BTreeSet<String>,
    /// Destroyed sessions whose clean-up failed.
    left_over: BTreeSet<SessionId>,
}

impl SessionCache {
    fn with<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        change(&mut lock(&self.state))
    }

    pub(super) fn replace(&self, sessions: &[Session], nodes: BTreeSet<String>) {
        self.with(|state| {
            state.sessions = Nodes::default();
            sessions.iter().for_each(|session| state.sessions.begin(session));
            state.unchecked.extend(state.sessions.all().cloned());
            state.nodes = nodes;
        });
        self.more.notify_one();
    }

    pub(super) fn begin(&self, session: Session) {
        if session.node.is_empty() {
            return;
        }
        self.with(|state| {
            state.sessions.begin(&session);
            state.unchecked.insert(session.node);
        });
        self.more.notify_one();
    }

    pub(super) fn end(&self, id: SessionId) {
        self.with(|state| state.sessions.end(id));
    }

    pub(super) fn node(&self, node: &str, lives: bool) {
        self.with(|state| if lives { state.nodes.insert(node.to_owned()) } else { state.nodes.remove(node) });
    }

    /// Records a failed clean-up.
    pub(super) fn leave_over(&self, id: SessionId) {
        self.with(|state| state.left_over.insert(id));
    }

    /// Replaces the set of failed clean-ups. Returns the new ones.
    pub(super) fn replace_left_over(&self, all: BTreeSet<SessionId>) -> BTreeSet<SessionId> {
        self.with(|state| {
            let new = &all - &state.left_over;
            state.left_over = all;
            new
        })
    }

    pub(super) fn has_left_over(&self) -> bool {
        self.with(|state| !state.left_over.is_empty())
    }

    /// Waits for nodes with new sessions.
    pub(super) async fn unchecked(&self) -> BTreeSet<String> {
        loop {
            let unchecked = self.with(|state| std::mem::take(&mut state.unchecked));
            if !unchecked.is_empty() {
                return unchecked;
            }
            self.more.notified().await;
        }
    }

    pub(super) fn own_lease(&self) -> Option<i64> {
        self.with(|state| state.own_lease)
    }

    pub(super) fn set_own_lease(&self, lease: i64) {
        self.with(|state| state.own_lease = Some(lease));
    }

    pub(super) fn has_node(&self, node: &str) -> bool {
        self.with(|state| state.nodes.contains(node))
    }

    /// A node's sessions that this agent must invalidate, with the reasons. It is responsible for its own node, and for
    /// nodes whose agents do not use etcd.
    pub(super) fn invalid_sessions(
        &self,
        catalog: &Catalog,
        own: &str,
        node: &str,
        liveness: Liveness,
    ) -> Vec<(SessionId, String)> {
        self.with(|state| {
            if node != own && state.nodes.contains(node) {
                return Vec::new();
            }
            state.sessions.invalid_sessions(catalog, node, liveness)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_agent_checks_its_own_node_and_nodes_without_etcd() {
        let session = |n: u8, node: &str| Session {
            id: SessionId::from_bytes([n; 16]),
            name: String::new(),
            node: node.to_owned(),
            lock_delay: std::time::Duration::ZERO,
            behavior: tidings_core::store::Behavior::Release,
            ttl: std::time::Duration::ZERO,
            ttl_text: String::new(),
            node_checks: Vec::new(),
            service_checks: Vec::new(),
            checks: Vec::new(),
            create_index: 1,
            modify_index: 1,
        };
        let cache = SessionCache::default();
        cache.replace(&[session(1, "a"), session(2, "b")], ["a".to_owned(), "b".to_owned()].into());
        cache.begin(session(3, "c"));
        assert_eq!(cache.unchecked().await, ["a", "b", "c"].map(str::to_owned).into());
        let count = |node: &str| cache.invalid_sessions(&Catalog::new(1), "a", node, Liveness::Lost).len();
        assert_eq!([count("a"), count("b"), count("c"), count("d")], [1, 0, 1, 0]);
        cache.end(SessionId::from_bytes([1; 16]));
        cache.node("b", false);
        assert_eq!([count("a"), count("b")], [0, 1]);
    }
}
