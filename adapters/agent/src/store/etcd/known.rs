//! The sessions and nodes in etcd, as the guard sees them come and go: a check that fails is to end sessions at once,
//! without reading all of them.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use tidings_core::registry::catalog::Catalog;
use tidings_core::store::{Session, SessionId};
use tokio::sync::Notify;

use crate::store::nodes::Nodes;

/// For one reader.
#[derive(Default)]
pub(super) struct SessionCache {
    state: Mutex<State>,
    more: Notify,
}

#[derive(Default)]
struct State {
    sessions: Nodes,
    /// Nodes whose agents speak to etcd.
    nodes: BTreeSet<String>,
    /// Nodes that have got sessions which nobody has looked at yet.
    fresh: BTreeSet<String>,
    /// Sessions that are over, and could not be cleared up.
    left_over: BTreeSet<SessionId>,
}

impl SessionCache {
    fn with<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        change(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// All that there is.
    pub(super) fn replace(&self, sessions: &[Session], nodes: BTreeSet<String>) {
        self.with(|state| {
            state.sessions = Nodes::default();
            sessions.iter().for_each(|session| state.sessions.begin(session));
            state.fresh.extend(state.sessions.all().cloned());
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
            state.fresh.insert(session.node);
        });
        self.more.notify_one();
    }

    pub(super) fn end(&self, id: SessionId) {
        self.with(|state| state.sessions.end(id));
    }

    pub(super) fn node(&self, node: &str, lives: bool) {
        self.with(|state| if lives { state.nodes.insert(node.to_owned()) } else { state.nodes.remove(node) });
    }

    /// A session that is over could not be cleared up.
    pub(super) fn leave_over(&self, id: SessionId) {
        self.with(|state| state.left_over.insert(id));
    }

    /// All that could not be cleared up. Returns those of which that was not known.
    pub(super) fn replace_left_over(&self, all: BTreeSet<SessionId>) -> BTreeSet<SessionId> {
        self.with(|state| {
            let new = &all - &state.left_over;
            state.left_over = all;
            new
        })
    }

    /// Whether some session could not be cleared up.
    pub(super) fn has_left_over(&self) -> bool {
        self.with(|state| !state.left_over.is_empty())
    }

    /// Waits until nodes have got sessions.
    pub(super) async fn fresh(&self) -> BTreeSet<String> {
        loop {
            let fresh = self.with(|state| std::mem::take(&mut state.fresh));
            if !fresh.is_empty() {
                return fresh;
            }
            self.more.notified().await;
        }
    }

    /// The sessions of a node that this agent has to end, and why. It looks after its own, and those of nodes whose agents
    /// do not use etcd.
    pub(super) fn invalid_sessions(
        &self,
        catalog: &Catalog,
        own: &str,
        node: &str,
    ) -> Vec<(SessionId, String)> {
        self.with(|state| {
            if node != own && state.nodes.contains(node) {
                return Vec::new();
            }
            state.sessions.invalid_sessions(catalog, node)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_agent_looks_after_its_own_sessions_and_those_nobody_else_does() {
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
        let known = SessionCache::default();
        known.replace(&[session(1, "a"), session(2, "b")], ["a".to_owned(), "b".to_owned()].into());
        known.begin(session(3, "c"));
        assert_eq!(known.fresh().await, ["a", "b", "c"].map(str::to_owned).into());
        let count = |node: &str| known.invalid_sessions(&Catalog::new(1), "a", node).len();
        assert_eq!([count("a"), count("b"), count("c"), count("d")], [1, 0, 1, 0]);
        known.end(SessionId::from_bytes([1; 16]));
        known.node("b", false);
        assert_eq!([count("a"), count("b")], [0, 1]);
    }
}
