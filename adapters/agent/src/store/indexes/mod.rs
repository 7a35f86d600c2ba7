//! What the backends that keep a [`Store`] in memory derive from it, and how they read it.

mod holders;
mod watchers;

use std::sync::Arc;

use chrono::{DateTime, Utc};
use tidings_core::registry::catalog::Catalog;
use tidings_core::store::{Change, SessionId, Store};
use tokio::sync::Notify;

use self::holders::HolderIndex;
use self::watchers::Watchers;
use super::crash_grace::Liveness;
use super::holders::{Holders, Since};
use super::nodes::Nodes;
use super::types::{PAGE_BYTES, ReadResult, ReadTarget, page_size};
use crate::counters::family::{Family, Reading};
use crate::counters::histogram::Histogram;

/// Follows the copy of the store that readers see.
#[derive(Default)]
pub(super) struct Indexes {
    watchers: Watchers,
    /// Blocking queries that are waiting.
    waiting: usize,
    nodes: Nodes,
    holders: HolderIndex,
}

/// The size of a store's files, and the speed of their disk.
#[derive(Default)]
pub(super) struct DiskStats {
    pub(super) log_bytes: u64,
    pub(super) writes: Histogram,
}

impl Indexes {
    pub(super) fn of(store: &Store) -> Indexes {
        Indexes { nodes: Nodes::of(store), holders: HolderIndex::of(store), ..Indexes::default() }
    }

    /// Takes the sessions and locks of a store that was replaced. The blocking queries stay registered.
    pub(super) fn reset(&mut self, new: Indexes) {
        (self.nodes, self.holders) = (new.nodes, new.holders);
    }

    /// Takes changes that become visible, and wakes their watchers. `since` relates them to the current time.
    pub(super) fn follow(&mut self, changes: &[Change], since: fn(DateTime<Utc>) -> Since) {
        self.watchers.wake(changes);
        self.nodes.follow(changes);
        self.holders.follow(changes, since);
    }

    /// Registers a blocking query. The caller drops the result before it calls [`unwatch`](Self::unwatch).
    pub(super) fn watch(&mut self, target: &ReadTarget) -> Arc<Notify> {
        self.waiting += 1;
        self.watchers.watch(target)
    }

    pub(super) fn unwatch(&mut self, target: &ReadTarget) {
        self.waiting -= 1;
        self.watchers.leave(target);
    }

    /// The nodes that have sessions.
    pub(super) fn nodes(&self) -> Vec<String> {
        self.nodes.all().cloned().collect()
    }

    pub(super) fn has_sessions_on(&self, node: &str) -> bool {
        self.nodes.has_sessions_on(node)
    }

    /// A node's invalid sessions, each with the reason.
    pub(super) fn invalid_sessions(
        &self,
        catalog: &Catalog,
        node: &str,
        liveness: Liveness,
    ) -> Vec<(SessionId, String)> {
        self.nodes.invalid_sessions(catalog, node, liveness)
    }

    pub(super) fn holders(&self) -> Holders {
        self.holders.all()
    }

    pub(super) fn record_agent(&mut self, store: &Store, session: SessionId, agent: &str) {
        // Nothing would remove the entry of a session that has ended meanwhile.
        if store.session(session).is_some() {
            self.holders.record_agent(session, agent);
        }
    }

    pub(super) fn read(&self, store: &Store, target: &ReadTarget) -> ReadResult {
        let (mut entries, mut sessions) = (Vec::new(), Vec::new());
        match target {
            ReadTarget::Key(key) => entries.extend(store.get(key).cloned()),
            ReadTarget::Prefix(prefix) | ReadTarget::Names(prefix) => {
                entries.extend(store.with_prefix(prefix).cloned())
            }
            ReadTarget::Page { prefix, from } => {
                let (mut rest, mut size) =
                    (store.with_prefix(prefix).skip_while(|entry| entry.key < *from), 0);
                while size < PAGE_BYTES
                    && let Some(entry) = rest.next()
                {
                    size += page_size(entry);
                    entries.push(entry.clone());
                }
            }
            ReadTarget::Locks => {
                entries.extend(self.holders.keys().filter_map(|key| store.get(key)).cloned())
            }
            ReadTarget::Session(id) => sessions.extend(store.session(*id).cloned()),
            ReadTarget::Sessions => sessions.extend(store.sessions().cloned()),
        }
        ReadResult { index: index_of(store, target), entries, sessions }
    }

    /// Runs in time proportional to the number of keys and sessions.
    pub(super) fn metrics(&self, store: &Store, disk: &DiskStats) -> Vec<Family> {
        let bytes: usize = store.with_prefix(b"").map(|entry| entry.key.len() + entry.value.len()).sum();
        vec![
            Family::gauge(("store.keys", store.len() as u64)),
            Family::gauge(("store.sessions", store.sessions().count() as u64)),
            Family::gauge(("store.blocking_queries", self.waiting as u64)),
            Family::gauge(("store.data.bytes", bytes as u64)),
            Family::gauge(("store.size.bytes", store.size())),
            Family::gauge(("store.log.bytes", disk.log_bytes)),
            Family::single("store.disk_write.seconds", Reading::Histogram(disk.writes)),
        ]
    }
}

/// The index of the last change to a target.
pub(super) fn index_of(store: &Store, target: &ReadTarget) -> u64 {
    match target {
        ReadTarget::Key(key) => store.index_of(key),
        ReadTarget::Prefix(prefix) | ReadTarget::Names(prefix) | ReadTarget::Page { prefix, .. } => {
            store.prefix_index(prefix)
        }
        // The empty key never exists, so this is the index of the last change to any key.
        ReadTarget::Locks => store.index_of(b""),
        ReadTarget::Session(_) | ReadTarget::Sessions => store.sessions_index(),
    }
}

/// Calls a function that unregisters a blocking query, when the query finishes or is canceled.
pub(super) struct WatchGuard<F: Fn()>(pub(super) F);

impl<F: Fn()> Drop for WatchGuard<F> {
    fn drop(&mut self) {
        (self.0)();
    }
}
