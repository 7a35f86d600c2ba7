//! The entries by key, their lock holders, and the indexes for blocking queries.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::borrow::Borrow;
use core::cmp::Ordering;

use bytes::Bytes;

use super::{Entry, SessionId, Store, is_below};
use crate::collections::btree::{Map, Set};

/// Maximum number of tombstones, which make a prefix's index increase on a delete. Above the limit, the older half is
/// dropped. Every prefix then reports at least the newest dropped index, so a blocking query with an older index wakes
/// spuriously.
const DELETES_MAX: usize = 16 << 10;
/// Longer keys get no tombstone, which bounds the memory of tombstones.
const DELETED_KEY_BYTES_MAX: usize = 1 << 10;

#[derive(Clone, Debug, Default)]
pub(super) struct Keys {
    /// Each with its modify index.
    entries: Map<ByKey, u64>,
    /// The sum of the entries' stored sizes.
    pub(super) bytes: u64,
    pub(super) replaced_bytes: u64,
    /// Which keys a session holds.
    held: Set<(SessionId, Bytes)>,
    /// Tombstones: the index of the commit that deleted each key.
    deletes: Map<Bytes, u64>,
    /// Index of the last commit that changed a key.
    pub(super) index: u64,
    /// Index of the newest tombstone that was dropped.
    pub(super) forgotten: u64,
}

impl Keys {
    pub(super) fn get(&self, key: &[u8]) -> Option<&Entry> {
        self.entries.get_key_value(key).map(|(entry, _)| &*entry.0)
    }

    /// All entries with this prefix, in byte order.
    pub(super) fn with_prefix<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = &'a Entry> {
        self.entries_from(prefix).take_while(move |entry| entry.key.starts_with(prefix))
    }

    /// The entries that an operation on this prefix includes.
    pub(super) fn below<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = &'a Arc<Entry>> {
        let entries = self.entries.iter_after(|entry| *entry.0.key < *prefix).map(|(entry, _)| &entry.0);
        entries.take_while(|entry| entry.key.starts_with(prefix)).filter(|entry| is_below(&entry.key, prefix))
    }

    pub(super) fn entries_from<'a>(&'a self, start: &[u8]) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.entries.iter_after(|entry| *entry.0.key < *start).map(|(entry, _)| &*entry.0)
    }

    pub(super) fn locked(&self) -> impl Iterator<Item = &Entry> {
        self.held.keys().filter_map(|(_, key)| self.get(key))
    }

    /// The index of the last change under a prefix. If there is none, the index of the last change to any key.
    pub(super) fn prefix_index(&self, prefix: &[u8]) -> u64 {
        let last = self.deletes.max_rank(prefix).max(self.entries.max_rank(prefix));
        last.map_or(self.index, |index| index.max(self.forgotten))
    }

    pub(super) fn held_by(&self, session: SessionId) -> impl Iterator<Item = &Bytes> {
        let from = self.held.keys_from((session, Bytes::new()));
        from.take_while(move |(holder, _)| *holder == session).map(|(_, key)| key)
    }

    /// Sets or removes the entry of a key, and returns the previous one.
    pub(super) fn replace(&mut self, key: &Bytes, entry: Option<Entry>) -> Option<Arc<Entry>> {
        self.replace_shared(key, entry.map(Arc::new))
    }

    /// As [`replace`](Self::replace), with an entry that other stores may also hold.
    pub(super) fn replace_shared(&mut self, key: &Bytes, entry: Option<Arc<Entry>>) -> Option<Arc<Entry>> {
        let holder = entry.as_ref().and_then(|entry| entry.session);
        let size = |entry: &Entry| Store::entry_size(&entry.key, &entry.value);
        self.bytes += entry.as_deref().map_or(0, size);
        let before = match entry.map(|entry| (entry.modify_index, entry)) {
            Some((index, entry)) => self.entries.insert(ByKey(entry), index),
            None => self.entries.remove(&key[..]),
        };
        let before = before.map(|(entry, _)| entry.0);
        let freed = before.as_deref().map_or(0, size);
        self.bytes -= freed;
        self.replaced_bytes += freed;
        let held = before.as_ref().and_then(|entry| entry.session);
        if held != holder {
            held.map(|session| self.held.remove(&(session, key.clone())));
            holder.map(|session| self.held.insert((session, key.clone()), ()));
        }
        before
    }

    /// Replaces the entry of a key with that of `other`, if they are equal.
    pub(super) fn share(&mut self, other: &Keys, key: &[u8]) {
        if let Some((shared, index)) = other.entries.get_key_value(key)
            && self.get(key) == Some(&shared.0)
        {
            self.entries.insert(shared.clone(), *index);
        }
    }

    /// Removes the entries of these keys. Keys that are also adjacent in the store are removed as one range.
    pub(super) fn remove_all(&mut self, mut keys: &[Bytes]) {
        while let [first, _, ..] = keys {
            let entries = self.entries.iter_after(|entry| entry.0.key < first).map(|(entry, _)| &*entry.0);
            let adjacent = entries.zip(keys).map_while(|(entry, key)| (entry.key == key).then_some(entry));
            let (count, freed) = release(&mut self.held, adjacent);
            self.bytes -= freed;
            self.replaced_bytes += freed;
            match &keys[..count] {
                [] => {}
                [only] => drop(self.entries.remove(&only[..])),
                [.., last] => self.entries.remove_range(&first[..], &last[..]),
            }
            keys = &keys[count.max(1)..];
        }
        keys.iter().for_each(|last| drop(self.replace(last, None)));
    }

    /// Removes the entries from `first` to `last`, and records that without tombstones.
    pub(super) fn delete_range(&mut self, first: &[u8], last: &[u8], index: u64) {
        let entries = self.entries.iter_after(|entry| *entry.0.key < *first).map(|(entry, _)| &*entry.0);
        let (_, freed) = release(&mut self.held, entries.take_while(|entry| *entry.key <= *last));
        self.bytes -= freed;
        self.replaced_bytes += freed;
        self.entries.remove_range(first, last);
        self.index = self.index.max(index);
        self.forget_until(index);
    }

    /// Records the index of a committed write.
    pub(super) fn written(&mut self, key: &Bytes, index: u64) {
        self.index = self.index.max(index);
        // Removing a missing key would copy its path.
        if self.deletes.get(key).is_some() {
            self.deletes.remove(key);
        }
    }

    /// Records the index of `count` consecutive deletes in a commit.
    pub(super) fn deleted<'a>(&mut self, keys: impl Iterator<Item = &'a Bytes>, count: usize, index: u64) {
        self.index = self.index.max(index);
        if count > DELETES_MAX {
            self.forget_until(index);
        } else {
            keys.for_each(|key| self.add_tombstone(key, index));
        }
    }

    fn add_tombstone(&mut self, key: &[u8], index: u64) {
        if key.len() > DELETED_KEY_BYTES_MAX {
            self.forgotten = self.forgotten.max(index);
            return;
        }
        // The key may be a slice of a much larger buffer.
        self.deletes.insert(Bytes::copy_from_slice(key), index);
        if self.deletes.len() > DELETES_MAX {
            // If one commit made all these deletes, they share an index and are all dropped.
            let mut indexes: Vec<u64> = self.deletes.values().copied().collect();
            let (_, middle, _) = indexes.select_nth_unstable(DELETES_MAX / 2);
            self.forget_until(*middle);
        }
    }

    /// Drops the tombstones up to this index.
    fn forget_until(&mut self, last: u64) {
        self.forgotten = self.forgotten.max(last);
        self.deletes.retain(|index| *index > last);
    }

    /// Restores a key to its state in `kept`.
    pub(super) fn roll_back(&mut self, kept: &Keys, key: &Bytes) {
        self.replace(key, kept.get(key).cloned());
        self.deletes.set(key.clone(), kept.deletes.get(key).copied());
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Entry> {
        self.entries.keys().map(|entry| &*entry.0)
    }

    pub(super) fn deletes(&self) -> impl Iterator<Item = (&Bytes, u64)> {
        self.deletes.iter().map(|(key, index)| (key, *index))
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }
}

/// Releases the locks on these entries. Returns their number and their total size.
fn release<'a>(held: &mut Set<(SessionId, Bytes)>, entries: impl Iterator<Item = &'a Entry>) -> (usize, u64) {
    entries.fold((0, 0), |(count, size), entry| {
        entry.session.map(|session| held.remove(&(session, entry.key.clone())));
        (count + 1, size + Store::entry_size(&entry.key, &entry.value))
    })
}

/// Orders entries by key. Snapshots share the entry, so copying a node of the map copies only pointers.
#[derive(Clone, Debug)]
struct ByKey(Arc<Entry>);

impl Borrow<[u8]> for ByKey {
    fn borrow(&self) -> &[u8] {
        &self.0.key
    }
}

impl PartialEq for ByKey {
    fn eq(&self, other: &Self) -> bool {
        self.0.key == other.0.key
    }
}

impl Eq for ByKey {}

impl PartialOrd for ByKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for ByKey {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.key.cmp(&other.0.key)
    }
}
