//! What the backends that keep a [`Store`] in memory derive from it.

mod holders;
mod watchers;

use std::ops::RangeInclusive;
use std::sync::Mutex;

use bytes::Bytes;
use chrono::{DateTime, Utc};
use tidings_agent_runtime::counters::family::{Family, Reading};
use tidings_agent_runtime::counters::histogram::Histogram;
use tidings_agent_runtime::util::mutex::lock;
use tidings_core::registry::catalog::Catalog;
use tidings_core::store::{Change, SessionId, Store};

use self::holders::HolderIndex;
use self::watchers::Watchers;
use super::crash_grace::Liveness;
use super::holders::{Holder, Since};
use super::nodes::Nodes;
use super::types::ReadTarget;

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

    /// Takes changes that have become visible, and wakes their watchers. `since` relates them to the current time.
    pub(super) fn follow(&mut self, changes: &[Change], since: fn(DateTime<Utc>) -> Since) {
        self.watchers.wake(changes);
        self.nodes.follow(changes);
        self.holders.follow(changes, since);
    }

    /// See [`Nodes::finish_commit`].
    pub(super) fn finish_commit(&mut self, index: u64) {
        self.nodes.finish_commit(index);
    }

    /// As [`follow`](Self::follow), after all keys in a range were deleted.
    pub(super) fn follow_emptied(&mut self, keys: &RangeInclusive<Bytes>) {
        self.watchers.wake_range(keys);
        self.holders.remove_range(keys);
    }

    /// The nodes that have sessions.
    pub(super) fn nodes(&self) -> Vec<String> {
        self.nodes.all().cloned().collect()
    }

    pub(super) const fn sessions_by_node(&self) -> &Nodes {
        &self.nodes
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

    pub(super) fn holder(&self, key: &Bytes) -> Option<((SessionId, Bytes), Holder)> {
        self.holders.get(key)
    }

    pub(super) fn record_agent(&mut self, store: &Store, session: SessionId, agent: &str) {
        // Nothing would remove the entry of a session that has ended meanwhile.
        if store.session(session).is_some() {
            self.holders.record_agent(session, agent);
        }
    }

    pub(super) fn metrics(&self, store: &Store, disk: &DiskStats) -> Vec<Family> {
        vec![
            Family::gauge(("store.keys", store.len() as u64)),
            Family::gauge(("store.sessions", store.session_count() as u64)),
            Family::gauge(("store.blocking_queries", self.waiting as u64)),
            Family::gauge(("store.data.bytes", store.data_bytes())),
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

/// Waits until `has_changed` holds. It is called again after each change of the target.
pub(super) async fn wait_until(
    indexes: &Mutex<Indexes>,
    target: &ReadTarget,
    has_changed: impl Fn() -> bool,
) {
    let _guard = WatchGuard(indexes, target);
    let notifier = {
        let mut indexes = lock(indexes);
        indexes.waiting += 1;
        indexes.watchers.watch(target)
    };
    loop {
        // Before the check, because another thread may commit in between.
        let changed = notifier.notified();
        if has_changed() {
            return;
        }
        changed.await;
    }
}

/// Unregisters a blocking query when it finishes or is canceled.
struct WatchGuard<'a>(&'a Mutex<Indexes>, &'a ReadTarget);

impl Drop for WatchGuard<'_> {
    fn drop(&mut self) {
        let mut indexes = lock(self.0);
        indexes.waiting -= 1;
        indexes.watchers.leave(self.1);
    }
}
