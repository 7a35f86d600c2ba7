//! Tracks when each lock was acquired, and which agent each session uses.
//!
//! This is kept in memory. After a restart, the next renewal tells the agent again, and the time is a lower bound.

use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;

use bytes::Bytes;
use chrono::{DateTime, Utc};
use tidings_agent_runtime::env;
use tidings_core::store::{Change, Entry, SessionId, Store};

use crate::holders::{Holder, Since};

/// Has at most one entry for each locked key and each session of the store.
#[derive(Default)]
pub(super) struct HolderIndex {
    locks: BTreeMap<Bytes, (SessionId, Since)>,
    agents: HashMap<SessionId, String>,
}

impl HolderIndex {
    pub(super) fn of(store: &Store) -> HolderIndex {
        let since = Since::Before(env::now());
        let locks = store.locked().filter_map(|entry| Some((entry.key.clone(), (entry.session?, since))));
        HolderIndex { locks: locks.collect(), agents: HashMap::new() }
    }

    pub(super) fn follow(&mut self, changes: &[Change], since: fn(DateTime<Utc>) -> Since) {
        for change in changes {
            match change {
                // A holder that rewrites its key has not acquired it again.
                Change::Put(Entry { key, session: Some(id), .. })
                    if self.locks.get(key).is_none_or(|(holder, _)| holder != id) =>
                {
                    self.locks.insert(key.clone(), (*id, since(env::now())));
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

    pub(super) fn remove_range(&mut self, keys: &RangeInclusive<Bytes>) {
        self.locks.retain(|key, _| !keys.contains(key));
    }

    pub(super) fn get(&self, key: &Bytes) -> Option<((SessionId, Bytes), Holder)> {
        let (id, since) = *self.locks.get(key)?;
        Some(((id, key.clone()), Holder { agent: self.agents.get(&id).cloned(), since }))
    }

    pub(super) fn record_agent(&mut self, session: SessionId, agent: &str) {
        agent.clone_into(self.agents.entry(session).or_default());
    }
}
