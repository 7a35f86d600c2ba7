//! The `get-or-empty` verb of transactions, which the core's [`Operation`] does not have.
//!
//! A backend passes such a read as an [`Operation::Get`], along with its position. Whether the key will exist at that
//! position follows from the store and the preceding operations, so the transaction still runs only once, atomically.

use std::collections::BTreeMap;

use bytes::Bytes;
use tidings_core::Time;
use tidings_core::store::{Commit, Entry, Failure, Operation, Outcome, Store, is_below};

/// Like [`Store::transact`], except that a `Get` at one of the `or_empty` positions returns an empty entry for a missing
/// key instead of failing.
pub(super) fn transact(
    store: &mut Store,
    now: Time,
    operations: &[Operation],
    or_empty: &[usize],
) -> (Outcome, Option<Commit>) {
    let Some(&last) = or_empty.iter().max() else { return store.transact(now, operations) };
    let mut preview = Preview { store, written: BTreeMap::new(), deleted_trees: Vec::new() };
    let mut resolved = operations.to_vec();
    // Each missing key, with the position of its entry in the results.
    let mut missing = Vec::new();
    let mut result_count = 0;
    for (at, operation) in operations.iter().enumerate().take(last + 1) {
        if let Operation::Get { key } = operation
            && or_empty.contains(&at)
            && !preview.exists(key)
        {
            resolved[at] = Operation::CheckNotExists { key: key.clone() };
            missing.push((result_count, key.clone()));
        }
        result_count += preview.apply(operation);
    }
    let (mut outcome, commit) = store.transact(now, &resolved);
    match &mut outcome {
        Ok(results) => missing.into_iter().for_each(|(at, key)| results.insert(at, empty_entry(key))),
        // The preview is wrong after a write that failed. Only that write is to blame.
        Err(failed) => failed.retain(|failed| {
            !(or_empty.contains(&failed.at)
                && matches!(failed.failure, Failure::Missing(_) | Failure::Exists(_)))
        }),
    }
    (outcome, commit)
}

/// An entry that has only a key.
pub(super) const fn empty_entry(key: Bytes) -> Entry {
    Entry {
        key,
        value: Bytes::new(),
        flags: 0,
        lock_index: 0,
        session: None,
        create_index: 0,
        modify_index: 0,
    }
}

/// Which keys exist partway through a transaction, assuming that every operation succeeds.
struct Preview<'a> {
    store: &'a Store,
    /// Whether each key that was set or deleted exists now.
    written: BTreeMap<&'a [u8], bool>,
    deleted_trees: Vec<&'a [u8]>,
}

impl<'a> Preview<'a> {
    fn exists(&self, key: &[u8]) -> bool {
        self.written.get(key).copied().unwrap_or_else(|| {
            self.store.get(key).is_some() && !self.deleted_trees.iter().any(|prefix| is_below(key, prefix))
        })
    }

    /// Records an operation's effect, and returns the number of entries in its result.
    fn apply(&mut self, operation: &'a Operation) -> usize {
        match operation {
            Operation::Put { key, .. } => {
                self.written.insert(key, true);
                1
            }
            Operation::Delete { key, .. } => {
                self.written.insert(key, false);
                0
            }
            Operation::DeleteTree { prefix } => {
                self.written.retain(|key, _| !is_below(key, prefix));
                self.deleted_trees.push(prefix);
                0
            }
            Operation::GetTree { prefix } => {
                let stored = self.store.with_prefix(prefix).map(|entry| &entry.key[..]);
                let created = self.written.keys().copied().filter(|key| self.store.get(key).is_none());
                stored.chain(created).filter(|key| is_below(key, prefix) && self.exists(key)).count()
            }
            Operation::Get { .. } | Operation::CheckIndex { .. } | Operation::CheckSession { .. } => 1,
            Operation::CheckNotExists { .. } | Operation::Invalid(_) => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use quickcheck::quickcheck;
    use tidings_core::store::Condition;

    use super::*;

    fn operation((verb, key): (u8, u8)) -> Operation {
        let key = Bytes::from(["a", "ab", "abc", "b"][usize::from(key % 4)]);
        match verb % 6 {
            0 => Operation::Put { key, value: vec![verb].into(), flags: 0, condition: Condition::Always },
            1 => Operation::Delete { key, index: None },
            2 => Operation::DeleteTree { prefix: key },
            3 => Operation::GetTree { prefix: key },
            _ => Operation::Get { key },
        }
    }

    quickcheck! {
        fn a_transaction_returns_what_its_operations_return_one_by_one(keys: Vec<u8>, steps: Vec<(u8, u8)>) -> bool {
            let mut store = Store::new();
            let puts: Vec<Operation> = keys.into_iter().take(3).map(|key| operation((0, key))).collect();
            store.transact(Time::ZERO, &puts).0.unwrap();
            let operations: Vec<Operation> = steps.into_iter().map(operation).collect();
            let (mut model, mut expected, mut gets) = (store.clone(), Vec::new(), Vec::new());
            for (at, operation) in operations.iter().enumerate() {
                if let Operation::Get { key } = operation {
                    gets.push(at);
                    expected.push((key.clone(), model.get(key).map(|entry| entry.value.clone())));
                } else {
                    let entries = model.transact(Time::ZERO, std::slice::from_ref(operation)).0.unwrap();
                    expected.extend(entries.into_iter().map(|entry| (entry.key, Some(entry.value))));
                }
            }
            let results = transact(&mut store, Time::ZERO, &operations, &gets).0.unwrap();
            results.into_iter().map(|it| (it.key, (it.create_index > 0).then_some(it.value))).eq(expected)
        }
    }
}
