//! Tracks when each lock was acquired, and which agent each session uses.
//!
//! This is kept in memory. After a restart, the next renewal tells the agent again, and the time is a lower bound.

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use chrono::Utc;
use tidings_core::store::{Change, Commit, Entry, SessionId, Store};

use super::Local;
use crate::store::holders::{Holder, Holders, Since};

/// Has at most one entry for each locked key and each session of the store.
pub(super) struct HolderIndex {
    locks: BTreeMap<Bytes, (SessionId, Since)>,
    agents: HashMap<SessionId, String>,
}

impl HolderIndex {
    pub(super) fn of(store: &Store) -> HolderIndex {
        let since = Since::Before(Utc::now());
        let locks =
            store.with_prefix(b"").filter_map(|entry| Some((entry.key.clone(), (entry.session?, since))));
        HolderIndex { locks: locks.collect(), agents: HashMap::new() }
    }

    /// The locked keys, in byte order.
    pub(super) fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.locks.keys()
    }

    pub(super) fn follow(&mut self, commit: &Commit) {
        for change in &commit.changes {
            match change {
                // A holder that rewrites its key has not acquired it again.
                Change::Put(Entry { key, session: Some(id), .. })
                    if self.locks.get(key).is_none_or(|(holder, _)| holder != id) =>
                {
                    self.locks.insert(key.clone(), (*id, Since::At(Utc::now())));
                }
                Change::Put(Entry { key, session: None, .. }) | Change::Delete { key, .. } => {
                    self.locks.remove(key);
                }
                Change::End(id) => {
                    self.agents.remove(id);
                }
                _ => {}
            }
        }
    }
}

impl Local {
    pub(in crate::store) fn holders(&self) -> Holders {
        let HolderIndex { locks, agents } = &self.shared.lock().holders;
        let holder = |id, since| Holder { agent: agents.get(id).cloned(), since };
        locks.iter().map(|(key, (id, since))| ((*id, key.clone()), holder(id, *since))).collect()
    }

    pub(in crate::store) fn record_agent(&self, session: SessionId, agent: &str) {
        let mut state = self.shared.lock();
        // Nothing would remove the entry of a session that has ended meanwhile.
        if state.visible().session(session).is_some() {
            agent.clone_into(state.holders.agents.entry(session).or_default());
        }
    }
}
