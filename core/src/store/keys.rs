//! The entries by key, their lock holders, and the indexes for blocking queries.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::ops::Bound::{Included, Unbounded};

use bytes::Bytes;

use super::{Entry, SessionId, Store};

/// Maximum number of tombstones, which make a prefix's index increase on a delete. Above the limit, the older half is
/// dropped. Every prefix then reports at least the newest dropped index, so a blocking query with an older index wakes
/// spuriously.
const DELETES_MAX: usize = 16 << 10;
/// Longer keys get no tombstone, which bounds the memory of tombstones.
const DELETED_KEY_BYTES_MAX: usize = 1 << 10;

#[derive(Clone, Debug, Default)]
pub(super) struct Keys {
    entries: BTreeMap<Bytes, Entry>,
    /// The sum of the entries' stored sizes.
    pub(super) bytes: u64,
    /// Which keys a session holds.
    held: BTreeSet<(SessionId, Bytes)>,
    /// Tombstones: the index of the commit that deleted each key.
    deletes: BTreeMap<Bytes, u64>,
    /// Index of the last commit that changed a key.
    pub(super) index: u64,
    /// Index of the newest tombstone that was dropped.
    pub(super) forgotten: u64,
}

impl Keys {
    pub(super) fn get(&self, key: &[u8]) -> Option<&Entry> {
        self.entries.get(key)
    }

    /// All entries with this prefix, in byte order.
    pub(super) fn with_prefix<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = &'a Entry> {
        let from = self.entries.range::<[u8], _>((Included(prefix), Unbounded));
        from.take_while(move |(key, _)| key.starts_with(prefix)).map(|(_, entry)| entry)
    }

    /// The index of the last change under a prefix. If there is none, the index of the last change to any key.
    pub(super) fn prefix_index(&self, prefix: &[u8]) -> u64 {
        let from = self.deletes.range::<[u8], _>((Included(prefix), Unbounded));
        let deletes = from.take_while(|(key, _)| key.starts_with(prefix)).map(|(_, index)| *index);
        let entries = self.with_prefix(prefix).map(|entry| entry.modify_index);
        deletes.chain(entries).max().map_or(self.index, |index| index.max(self.forgotten))
    }

    pub(super) fn held_by(&self, session: SessionId) -> impl Iterator<Item = &Bytes> {
        let from = self.held.range((Included((session, Bytes::new())), Unbounded));
        from.take_while(move |(holder, _)| *holder == session).map(|(_, key)| key)
    }

    /// Sets or removes the entry of a key, and returns the previous one.
    pub(super) fn replace(&mut self, key: &Bytes, entry: Option<Entry>) -> Option<Entry> {
        let holder = entry.as_ref().and_then(|entry| entry.session);
        let size = |entry: &Entry| Store::entry_size(&entry.key, &entry.value);
        self.bytes += entry.as_ref().map_or(0, size);
        let before = match entry {
            Some(entry) => self.entries.insert(key.clone(), entry),
            None => self.entries.remove(key),
        };
        self.bytes -= before.as_ref().map_or(0, size);
        let held = before.as_ref().and_then(|entry| entry.session);
        if held != holder {
            held.map(|session| self.held.remove(&(session, key.clone())));
            holder.map(|session| self.held.insert((session, key.clone())));
        }
        before
    }

    /// Records the index of a committed write.
    pub(super) fn written(&mut self, key: &Bytes, index: u64) {
        self.index = self.index.max(index);
        self.deletes.remove(key);
    }

    /// Records the index of a committed delete.
    pub(super) fn deleted(&mut self, key: &Bytes, index: u64) {
        self.index = self.index.max(index);
        if key.len() > DELETED_KEY_BYTES_MAX {
            self.forgotten = self.forgotten.max(index);
            return;
        }
        self.deletes.insert(key.clone(), index);
        if self.deletes.len() > DELETES_MAX {
            // If one commit made all these deletes, they share an index and are all dropped.
            let mut indexes: Vec<u64> = self.deletes.values().copied().collect();
            let (_, middle, _) = indexes.select_nth_unstable(DELETES_MAX / 2);
            let middle = *middle;
            self.forgotten = self.forgotten.max(middle);
            self.deletes.retain(|_, index| *index > middle);
        }
    }

    /// Restores a key to its state in `kept`.
    pub(super) fn roll_back(&mut self, kept: &Keys, key: &Bytes) {
        self.replace(key, kept.entries.get(key).cloned());
        match kept.deletes.get(key) {
            Some(index) => self.deletes.insert(key.clone(), *index),
            None => self.deletes.remove(key),
        };
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values()
    }

    pub(super) fn deletes(&self) -> impl Iterator<Item = (&Bytes, u64)> {
        self.deletes.iter().map(|(key, index)| (key, *index))
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }
}
