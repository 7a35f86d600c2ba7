//! Deletes many keys at once.
//!
//! A commit lists every deleted key, because that is the only form that earlier versions can read. Replicas can
//! exchange it as a range.

use alloc::vec::{IntoIter, Vec};
use core::ops::RangeInclusive;

use bytes::Bytes;

use crate::standalone::store::{Change, Commit, ENTRY_BYTES_MAX, Store};

impl Store {
    /// Applies consecutive [`Change::Delete`]s with this index.
    #[doc(hidden)]
    pub fn apply_deletes(&mut self, index: u64, keys: &[Bytes]) {
        self.keys.remove_all(keys);
        self.keys.deleted(keys.iter(), keys.len(), index);
    }

    /// The range of keys that the latest commit has emptied, if it has done nothing else.
    #[doc(hidden)]
    #[must_use]
    pub fn emptied_range(&self, Commit { changes, .. }: &Commit) -> Option<RangeInclusive<Bytes>> {
        let (first, last) = (deleted_key(changes.first()?)?, deleted_key(changes.last()?)?);
        // Any other change would sort before the first key.
        let is_range = changes.iter().map(deleted_key).is_sorted()
            && self.keys.entries_from(first).next().is_none_or(|next| next.key > last);
        (is_range && first.len() + last.len() <= ENTRY_BYTES_MAX).then(|| first.clone()..=last.clone())
    }

    /// Applies the changes of a commit that has [emptied a range](Self::emptied_range).
    #[doc(hidden)]
    pub fn apply_range(&mut self, index: u64, keys: &RangeInclusive<Bytes>) {
        self.keys.delete_range(keys.start(), keys.end(), index);
    }

    /// Removes the entries below a prefix, and commits that.
    pub(super) fn delete_tree(&mut self, prefix: &[u8]) -> Option<Commit> {
        let (keys, index) = (self.remove_tree(prefix), self.index + 1);
        (!keys.is_empty())
            .then(|| self.finish(keys.into_iter().map(|key| Change::Delete { key, index }).collect()))
    }

    /// Removes the entries below a prefix, and returns their keys in order.
    pub(super) fn remove_tree(&mut self, prefix: &[u8]) -> Vec<Bytes> {
        let keys: Vec<Bytes> = self.keys.below(prefix).map(|entry| entry.key.clone()).collect();
        self.keys.remove_all(&keys);
        keys
    }
}

pub(super) const fn deleted_key(change: &Change) -> Option<&Bytes> {
    if let Change::Delete { key, .. } = change { Some(key) } else { None }
}

/// Takes the deletes with this index from the front of `changes`. Returns `first`, followed by their keys.
pub(super) fn take_deletes(first: Bytes, index: u64, changes: &mut IntoIter<Change>) -> Vec<Bytes> {
    let mut keys = alloc::vec![first];
    while matches!(changes.as_slice(), [Change::Delete { index: next, .. }, ..] if *next == index)
        && let Some(Change::Delete { key, .. }) = changes.next()
    {
        keys.push(key);
    }
    keys
}
