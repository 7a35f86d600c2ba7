//! Finds the cached responses and the pending reads that a write affects, without a scan.

use std::collections::BTreeMap;

use bytes::Bytes;

/// The KV keys that a request reads or writes. Prefixes sort before single keys.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Keys {
    Prefix(Bytes),
    One(Bytes),
}

/// Values by the keys that they depend on, and a unique ID.
pub(super) struct KeyIndex<T>(BTreeMap<(Keys, u64), T>);

impl<T> Default for KeyIndex<T> {
    fn default() -> Self {
        KeyIndex(BTreeMap::new())
    }
}

impl<T> KeyIndex<T> {
    pub(super) fn insert(&mut self, at: (Keys, u64), value: T) {
        self.0.insert(at, value);
    }

    pub(super) fn remove(&mut self, at: &(Keys, u64)) {
        self.0.remove(at);
    }

    pub(super) fn contains(&self, at: &(Keys, u64)) -> bool {
        self.0.contains_key(at)
    }

    /// Removes and returns the values that depend on any of these keys.
    pub(super) fn take(&mut self, written: &Keys) -> Vec<T> {
        let (Keys::Prefix(key) | Keys::One(key)) = written;
        let is_written = |other: &Bytes| match written {
            Keys::Prefix(_) => other.starts_with(key),
            Keys::One(_) => other == key,
        };
        let mut taken = Vec::new();
        for first in [Keys::Prefix(key.clone()), Keys::One(key.clone())] {
            let from = (first, 0);
            while let Some((at @ (Keys::Prefix(other) | Keys::One(other), _), _)) =
                self.0.range(&from..).next()
                && is_written(other)
            {
                taken.extend(self.0.remove(&at.clone()));
            }
        }
        // Looking up each shorter prefix would take quadratic time for a long key.
        let mut rest = key.clone();
        while let Some((at @ (Keys::Prefix(prefix), _), _)) =
            self.0.range(..=(Keys::Prefix(rest.clone()), u64::MAX)).next_back()
        {
            if rest.starts_with(prefix) {
                taken.extend(self.0.remove(&at.clone()));
            } else {
                rest.truncate(rest.iter().zip(prefix).take_while(|(a, b)| a == b).count());
            }
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use quickcheck::quickcheck;

    use super::*;

    /// Short keys from a small alphabet, so that they often overlap.
    fn keys((is_prefix, letters): (bool, Vec<u8>)) -> Keys {
        let key = letters.iter().take(letters.len() % 5).map(|it| it % 3).collect();
        if is_prefix { Keys::Prefix(key) } else { Keys::One(key) }
    }

    fn overlap(one: &Keys, other: &Keys) -> bool {
        match (one, other) {
            (Keys::One(a), Keys::One(b)) => a == b,
            (Keys::Prefix(a), Keys::Prefix(b)) => a.starts_with(b) || b.starts_with(a),
            (Keys::Prefix(prefix), Keys::One(key)) | (Keys::One(key), Keys::Prefix(prefix)) => {
                key.starts_with(prefix)
            }
        }
    }

    quickcheck! {
        fn a_write_takes_exactly_the_overlapping_values(read: Vec<(bool, Vec<u8>)>, written: (bool, Vec<u8>)) -> bool {
            let (read, written) = (Vec::from_iter(read.into_iter().map(keys).zip(0..)), keys(written));
            let mut index = KeyIndex::default();
            read.iter().for_each(|at| index.insert(at.clone(), at.1));
            let taken = index.take(&written);
            read.iter().all(|at| {
                let is_affected = overlap(&at.0, &written);
                taken.contains(&at.1) == is_affected && index.contains(at) != is_affected
            })
        }
    }
}
