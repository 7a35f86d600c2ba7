//! Deletes of many keys.

use std::format;
use std::vec::Vec;

use bytes::Bytes;
use quickcheck_macros::quickcheck;

use super::{id, session};
use crate::interface::time::Time;
use crate::standalone::store::log::{self, Run};
use crate::standalone::store::{Change, Commit, Condition, Operation, Store};

fn key(number: u32) -> Bytes {
    format!("{number:05}").into()
}

/// Every seventh key is locked.
fn filled(count: u32) -> Store {
    let mut store = Store::new();
    store.create_session(Time::ZERO, session(1)).unwrap();
    for number in 0..count {
        let condition = if number % 7 == 0 { Condition::Lock(id(1)) } else { Condition::Always };
        let put = Operation::Put { key: key(number), value: "v".into(), flags: 0, condition };
        store.transact(Time::ZERO, &[put]).0.unwrap();
    }
    store
}

#[track_caller]
fn assert_same(a: &Store, b: &Store) {
    assert_eq!(a.to_commit(Time::ZERO), b.to_commit(Time::ZERO));
    assert_eq!((a.len(), a.size()), (b.len(), b.size()));
    assert!(a.held_by(id(1)).eq(b.held_by(id(1))));
}

fn replay_as_range(before: &Store, after: &Store, commit: &Commit) -> Option<Store> {
    let (mut store, mut bytes) = (before.clone(), Vec::new());
    crate::log::start(&mut bytes);
    log::append_range(&mut bytes, commit.index, &after.emptied_range(commit)?);
    let (index, runs) = log::decode_runs(&bytes.into()).unwrap().remove(0);
    let [Run::Range(keys)] = &runs[..] else { panic!("it is not a range") };
    store.apply(Time::ZERO, Commit { index, changes: Vec::new() });
    store.apply_range(index, keys);
    Some(store)
}

#[test]
fn a_transaction_counts_as_a_range_only_if_that_has_the_same_effect() {
    let operation = |n: u32| match n {
        0..4 => Operation::DeleteTree { prefix: format!("{n:04}").into() },
        4..8 => Operation::Delete { key: key(n + 4), index: None },
        _ => Operation::Put { key: key(n + 1), value: "new".into(), flags: 0, condition: Condition::Always },
    };
    let (before, mut ranges) = (filled(40), 0);
    for n in 0..1000 {
        let mut after = before.clone();
        let commit = after.transact(Time::ZERO, &[n % 10, n / 10 % 10, n / 100].map(operation)).1.unwrap();
        let Some(replayed) = replay_as_range(&before, &after, &commit) else { continue };
        assert!(replayed.entries_from(b"").eq(after.entries_from(b"")), "{commit:?}");
        assert!(replayed.size() == after.size() && replayed.held_by(id(1)).eq(after.held_by(id(1))));
        ranges += 1;
    }
    assert!(ranges > 50, "{ranges}");
}

/// The ranges can overlap, come in any order, and include missing keys.
#[quickcheck]
fn deleting_keys_together_equals_deleting_each(ranges: Vec<(u16, u8)>) {
    let range = |&(start, len): &(u16, u8)| (u32::from(start % 700)..).take(len.into());
    let changes = Vec::from_iter(
        ranges.iter().take(6).flat_map(range).map(|n| Change::Delete { key: key(n), index: 601 }),
    );
    let (mut each, mut together) = (filled(600), filled(600));
    changes.iter().for_each(|it| each.apply(Time::ZERO, Commit { index: 601, changes: [it.clone()].into() }));
    together.apply(Time::ZERO, Commit { index: 601, changes });
    assert_same(&each, &together);
}

#[test]
fn a_tree_with_too_many_keys_for_tombstones_is_deleted_the_same_way_everywhere() {
    let (before, tree) = (filled(20_000), Operation::DeleteTree { prefix: Bytes::new() });
    let [mut alone, mut with_check, mut failed, mut applied] = [(); 4].map(|()| before.clone());
    let commit = alone.transact(Time::ZERO, core::slice::from_ref(&tree)).1.unwrap();
    assert_eq!((commit.changes.len(), alone.len(), alone.prefix_index(b"1")), (20_000, 0, commit.index));

    let absent = Operation::CheckNotExists { key: key(1) };
    assert_eq!(with_check.transact(Time::ZERO, &[tree.clone(), absent]).1.as_ref(), Some(&commit));
    assert_same(&with_check, &alone);
    assert!(failed.transact(Time::ZERO, &[tree, Operation::Get { key: key(1) }]).0.is_err());
    assert_same(&failed, &before);
    assert_same(&replay_as_range(&before, &alone, &commit).unwrap(), &alone);
    applied.apply(Time::ZERO, commit);
    assert_same(&applied, &alone);
}

#[quickcheck]
fn runs_hold_the_changes_that_were_logged(kinds: Vec<u8>) {
    let change = |kind: &u8| match kind % 4 {
        0 => Change::End(id(*kind)),
        index => Change::Delete { key: key((*kind).into()), index: u64::from(index / 3) },
    };
    let (commit, mut bytes) = (Commit { index: 7, changes: kinds.iter().map(change).collect() }, Vec::new());
    crate::log::start(&mut bytes);
    log::append(&mut bytes, &commit);
    let bytes = Bytes::from(bytes);
    let (index, runs) = log::decode_runs(&bytes).unwrap().remove(0);
    let changes = runs.into_iter().flat_map(|run| match run {
        Run::Deletes { index, keys } => keys.into_iter().map(|key| Change::Delete { key, index }).collect(),
        Run::Range(_) => unreachable!(),
        Run::Others(changes) => changes,
    });
    assert_eq!(Commit { index, changes: changes.collect() }, commit);
    assert!(log::decode_runs(&bytes.slice(..bytes.len() - 1)).is_err());
}
