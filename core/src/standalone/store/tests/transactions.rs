//! Responses to transactions recorded from Consul 1.8.7: the results with their indexes, or every failure with Consul's
//! own message.

use core::time::Duration;
use std::format;
use std::string::{String, ToString as _};
use std::vec;
use std::vec::Vec;

use super::{id, session};
use crate::interface::time::Time;
use crate::standalone::store::{Commit, Condition, Failed, Operation, Session, Store};

fn put(key: &'static str, value: &'static str, condition: Condition) -> Operation {
    Operation::Put { key: key.into(), value: value.into(), flags: 0, condition }
}

fn set(key: &'static str, value: &'static str) -> Operation {
    put(key, value, Condition::Always)
}

fn cas(key: &'static str, value: &'static str, index: u64) -> Operation {
    put(key, value, Condition::Index(index))
}

fn lock(key: &'static str, value: &'static str, session: u8) -> Operation {
    put(key, value, Condition::Lock(id(session)))
}

fn unlock(key: &'static str, value: &'static str, session: u8) -> Operation {
    put(key, value, Condition::Unlock(id(session)))
}

fn delete(key: &'static str, index: Option<u64>) -> Operation {
    Operation::Delete { key: key.into(), index }
}

fn get(key: &'static str) -> Operation {
    Operation::Get { key: key.into() }
}

fn tree(prefix: &'static str) -> Operation {
    Operation::GetTree { prefix: prefix.into() }
}

fn free(key: &'static str) -> Operation {
    Operation::CheckNotExists { key: key.into() }
}

fn index(key: &'static str, index: u64) -> Operation {
    Operation::CheckIndex { key: key.into(), index }
}

fn held(key: &'static str, session: u8) -> Operation {
    Operation::CheckSession { key: key.into(), session: id(session) }
}

/// Key, value, LockIndex, number of the session or 0, CreateIndex, ModifyIndex.
type Result = (&'static str, &'static str, u64, u8, u64, u64);
/// The position of an operation, and why it failed.
type Error = (usize, &'static str);

/// A recorded case: its name, its commit index if it changes something, the operations, and the response.
type Line<'a> = (&'a str, u64, Vec<Operation>, core::result::Result<&'a [Result], &'a [Error]>);

/// Runs the transactions in order.
fn follow(store: &mut Store, lines: Vec<Line<'_>>) {
    for (name, index, operations, expected) in lines {
        store.apply(Time::ZERO, Commit { index: index - 1, changes: vec![] });
        let before = store.to_commit(Time::ZERO);
        let (outcome, commit) = store.transact(Time::ZERO, &operations);
        match (outcome, expected) {
            (Ok(found), Ok(expected)) => {
                let found: Vec<_> = found
                    .iter()
                    .map(|it| {
                        let holder = it.session.map_or(0, |session| session.to_bytes()[0]);
                        let (key, value) = (&it.key[..], &it.value[..]);
                        (key, value, it.lock_index, holder, it.create_index, it.modify_index)
                    })
                    .collect();
                let expected: Vec<_> = expected
                    .iter()
                    .map(|(key, value, lock, holder, create, modify)| {
                        (key.as_bytes(), value.as_bytes(), *lock, *holder, *create, *modify)
                    })
                    .collect();
                assert_eq!(found, expected, "{name}");
            }
            (Err(failed), Err(expected)) => {
                let words = |Failed { at, failure }: &Failed| (*at, failure.to_string());
                let found: Vec<(usize, String)> = failed.iter().map(words).collect();
                let expected: Vec<_> = expected.iter().map(|(at, what)| (*at, named(what))).collect();
                assert_eq!(found, expected, "{name}");
                assert_eq!(
                    (commit, store.to_commit(Time::ZERO)),
                    (None, before),
                    "{name} has left something"
                );
            }
            (outcome, _) => panic!("{name}: {outcome:?}"),
        }
    }
}

/// Replaces the numbers of the two sessions with their IDs.
fn named(words: &str) -> String {
    [1, 2, 9].into_iter().fold(words.into(), |words: String, number| {
        words.replace(&format!("\"{number}\""), &format!("\"{}\"", id(number)))
    })
}

#[test]
fn keys() {
    let three = vec![set("tx/a", "1"), set("tx/b", "2"), set("tx/c/1", "3")];
    let own = vec![set("tx/a", "new"), get("tx/a"), delete("tx/a", None), tree("tx/")];
    let wrong = vec![set("tx/z", "x"), get("tx/n1"), cas("tx/b", "x", 1), free("tx/b"), get("tx/n2")];
    let store = &mut Store::new();
    follow(
        store,
        vec![
            (
                "all-set",
                159,
                three,
                Ok(&[
                    ("tx/a", "", 0, 0, 159, 159),
                    ("tx/b", "", 0, 0, 159, 159),
                    ("tx/c/1", "", 0, 0, 159, 159),
                ]),
            ),
            (
                "read-own",
                162,
                own,
                Ok(&[
                    ("tx/a", "", 0, 0, 159, 162),
                    ("tx/a", "new", 0, 0, 159, 162),
                    ("tx/b", "2", 0, 0, 159, 159),
                    ("tx/c/1", "3", 0, 0, 159, 159),
                ]),
            ),
            (
                "get-missing-after-delete",
                163,
                vec![delete("tx/b", None), get("tx/b")],
                Err(&[(1, "key \"tx/b\" doesn't exist")]),
            ),
            (
                "errors-all",
                164,
                wrong,
                Err(&[
                    (1, "key \"tx/n1\" doesn't exist"),
                    (2, "failed to set key \"tx/b\", index is stale"),
                    (3, "key \"tx/b\" exists"),
                    (4, "key \"tx/n2\" doesn't exist"),
                ]),
            ),
            ("cas", 167, vec![cas("tx/b", "3", 159)], Ok(&[("tx/b", "", 0, 0, 159, 167)])),
            (
                "cas-missing",
                169,
                vec![cas("tx/none", "3", 159)],
                Err(&[(0, "failed to set key \"tx/none\", index is stale")]),
            ),
            ("cas-0", 170, vec![cas("tx/new0", "3", 0)], Ok(&[("tx/new0", "", 0, 0, 170, 170)])),
            (
                "cas-0-exists",
                171,
                vec![cas("tx/new0", "3", 0)],
                Err(&[(0, "failed to set key \"tx/new0\", index is stale")]),
            ),
            ("check-index-2", 172, vec![index("tx/b", 167)], Ok(&[("tx/b", "", 0, 0, 159, 167)])),
            (
                "check-index-bad",
                172,
                vec![index("tx/b", 168)],
                Err(&[(0, "failed index check for key \"tx/b\", current modify index 167 != 168")]),
            ),
            (
                "check-index-missing",
                172,
                vec![index("tx/none", 1)],
                Err(&[(0, "failed to check index, key \"tx/none\" doesn't exist")]),
            ),
            ("check-not-exists", 172, vec![free("tx/none")], Ok(&[])),
            ("delete-missing", 172, vec![delete("tx/none", None)], Ok(&[])),
            (
                "delete-cas-bad",
                173,
                vec![delete("tx/b", Some(1))],
                Err(&[(0, "failed to delete key \"tx/b\", index is stale")]),
            ),
            ("delete-cas", 174, vec![delete("tx/b", Some(167))], Ok(&[])),
            ("delete-cas-missing", 175, vec![delete("tx/b", Some(167))], Ok(&[])),
            ("delete-tree", 176, vec![Operation::DeleteTree { prefix: "tx/c/".into() }], Ok(&[])),
            ("get-tree-empty", 177, vec![tree("tx/c/")], Ok(&[])),
            ("key-empty", 189, vec![set("", "x")], Err(&[(0, "Must provide key")])),
            ("key-slash", 189, vec![set("/lead//x", "x")], Ok(&[("/lead//x", "", 0, 0, 189, 189)])),
            ("ops-0", 190, vec![], Ok(&[])),
            (
                "verb-unknown",
                190,
                vec![Operation::Invalid("unknown KV verb \"frob\"".into())],
                Err(&[(0, "unknown KV verb \"frob\"")]),
            ),
        ],
    );
    let left: Vec<_> = store.with_prefix(b"").map(|it| it.key.clone()).collect();
    assert_eq!(left, ["/lead//x", "tx/new0"]);
}

#[test]
fn locks() {
    let store = &mut Store::new();
    let short = |number| Session { lock_delay: Duration::from_secs(2), ..session(number) };
    for number in [1, 2] {
        store.create_session(Time::ZERO, short(number)).expect("it is new");
    }
    follow(
        store,
        vec![
            ("lock", 179, vec![lock("tx/l", "me", 1)], Ok(&[("tx/l", "", 1, 1, 179, 179)])),
            ("lock-again", 180, vec![lock("tx/l", "me2", 1)], Ok(&[("tx/l", "", 1, 1, 179, 180)])),
            (
                "lock-other",
                181,
                vec![lock("tx/l", "you", 2)],
                Err(&[(0, "failed to lock key \"tx/l\", lock is already held")]),
            ),
            ("lock-bad-session", 182, vec![lock("tx/l2", "me", 9)], Err(&[(0, "invalid session \"9\"")])),
            ("check-session", 183, vec![held("tx/l", 1)], Ok(&[("tx/l", "", 1, 1, 179, 180)])),
            (
                "check-session-bad",
                183,
                vec![held("tx/l", 2)],
                Err(&[(0, "failed session check for key \"tx/l\", current session \"1\" != \"2\"")]),
            ),
            (
                "check-session-missing",
                183,
                vec![held("tx/none", 2)],
                Err(&[(0, "failed to check session, key \"tx/none\" doesn't exist")]),
            ),
            (
                "unlock-other",
                184,
                vec![unlock("tx/l", "x", 2)],
                Err(&[(0, "failed to unlock key \"tx/l\", lock isn't held, or is held by another session")]),
            ),
            ("unlock", 185, vec![unlock("tx/l", "free", 1)], Ok(&[("tx/l", "", 1, 0, 179, 185)])),
            ("unlock-get", 186, vec![get("tx/l")], Ok(&[("tx/l", "free", 1, 0, 179, 185)])),
            ("lock-delay-1", 186, vec![lock("tx/l", "me", 1)], Ok(&[("tx/l", "", 2, 1, 179, 186)])),
        ],
    );
    store.destroy_session(Time::ZERO, id(1)).expect("it was there");
    follow(
        store,
        vec![
            (
                "lock-delay-2",
                188,
                vec![lock("tx/l", "me", 2)],
                Err(&[(0, "failed to lock key \"tx/l\" due to lock delay")]),
            ),
            (
                "fenced-write",
                188,
                vec![held("tx/l", 2), set("tx/data", "by the holder")],
                Err(&[(0, "failed session check for key \"tx/l\", current session \"\" != \"2\"")]),
            ),
        ],
    );
}

#[test]
fn a_transaction_hands_a_lock_over() {
    let store = &mut Store::new();
    for number in [1, 2] {
        store.create_session(Time::ZERO, session(number)).expect("it is new");
    }
    follow(
        store,
        vec![(
            "",
            3,
            vec![lock("l", "a", 1), unlock("l", "b", 1), lock("l", "c", 2)],
            Ok(&[("l", "", 1, 1, 3, 3), ("l", "", 1, 0, 3, 3), ("l", "", 2, 2, 3, 3)]),
        )],
    );
    assert_eq!((store.held_by(id(1)).count(), store.held_by(id(2)).count()), (0, 1));
}

#[test]
fn what_is_made_and_deleted_at_once_takes_an_index() {
    let mut store = Store::new();
    let (results, commit) = store.transact(Time::ZERO, &[set("k", "v"), delete("k", None)]);
    assert_eq!(results.map(|results| results[0].modify_index), Ok(1));
    assert!(commit.is_some(), "the next key would have the index that this client received");
    let (results, _) = store.transact(Time::ZERO, &[set("k", "v")]);
    assert_eq!(results.map(|results| results[0].modify_index), Ok(2));
}

#[test]
fn trees_include_reserved_keys_only_below_a_reserved_prefix() {
    const KEYS: [&str; 3] = ["\0other", "\0tidings/query/a", "web"];
    assert!(KEYS[1].as_bytes().starts_with(crate::standalone::store::RESERVED));
    let table: [(&str, &[&str]); 5] = [
        ("", &[KEYS[0], KEYS[2]]),
        ("\0", &[KEYS[0]]),
        ("\0tidings", &[]),
        ("\0tidings/", &[KEYS[1]]),
        ("\0tidings/query/", &[KEYS[1]]),
    ];
    for (prefix, below) in table {
        let mut store = Store::new();
        store.transact(Time::ZERO, &KEYS.map(|key| set(key, "v"))).0.unwrap();
        // Only a deletion may have an empty prefix.
        if !prefix.is_empty() {
            let found = store.transact(Time::ZERO, &[tree(prefix)]).0.unwrap();
            assert_eq!(found.into_iter().map(|entry| entry.key).collect::<Vec<_>>(), below, "{prefix:?}");
        }
        store.transact(Time::ZERO, &[Operation::DeleteTree { prefix: prefix.into() }]).0.unwrap();
        let is_deleted = |key: &&'static str| store.transact(Time::ZERO, &[get(key)]).0.is_err();
        assert_eq!(KEYS.into_iter().filter(is_deleted).collect::<Vec<_>>(), below, "{prefix:?}");
    }
}
