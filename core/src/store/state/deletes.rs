//! Deletes many keys at once.
//!
//! A commit lists every deleted key, because that is the only form that earlier versions can read.

use alloc::vec::{IntoIter, Vec};

use bytes::Bytes;

use crate::store::{Change, Commit, Store};

impl Store {
    /// Applies consecutive [`Change::Delete`]s with this index.
    #[doc(hidden)]
    pub fn apply_deletes(&mut self, index: u64, keys: &[Bytes]) {
        self.keys.remove_all(keys);
        self.keys.deleted(keys.iter(), keys.len(), index);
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
