//! Behavior of keys, locks and sessions recorded from Consul 1.8.7. Each case has a request, its response, and the
//! resulting entry with the recorded indexes.

use core::time::Duration;
use std::format;
use std::string::{String, ToString as _};
use std::vec;
use std::vec::Vec;

use bytes::Bytes;

use super::{id, session};
use crate::interface::time::Time;
use crate::standalone::store::{Behavior, Commit, Condition, Entry, Failure, Operation, Session, Store};

#[derive(Clone, Copy, Debug)]
enum Request {
    Put(&'static str),
    Flags(u64, &'static str),
    Cas(u64, &'static str),
    Acquire(u8, &'static str),
    Release(u8, &'static str),
    Delete,
    DeleteCas(u64),
    /// Deletes all keys with this prefix.
    DeleteTree,
    /// The end of a session, for whatever reason.
    End(u8),
    /// Milliseconds pass.
    Wait(u64),
}
use Request::{Acquire, Cas, Delete, DeleteCas, DeleteTree, End, Flags, Put, Release, Wait};

/// LockIndex, the number of the session or 0, flags, value, CreateIndex, ModifyIndex.
type Left = Option<(u64, u8, u64, &'static str, u64, u64)>;

#[derive(Default)]
struct Recorded {
    store: Store,
    now: Time,
}

impl Recorded {
    fn with(sessions: &[Session]) -> Self {
        let mut it = Recorded::default();
        for session in sessions {
            it.store.create_session(it.now, session.clone()).expect("it is new");
        }
        it
    }

    /// Makes the next commit get this index. Consul also uses up an index for a request that changes nothing.
    fn next_index(&mut self, index: u64) {
        self.store.apply(self.now, Commit { index: index - 1, changes: vec![] });
    }

    fn request(&mut self, key: &'static str, request: Request) -> String {
        let key = Bytes::from(key);
        let put = |value: &'static str, flags, condition| Operation::Put {
            key: key.clone(),
            value: value.into(),
            flags,
            condition,
        };
        let operation = match request {
            Put(value) => put(value, 0, Condition::Always),
            Flags(flags, value) => put(value, flags, Condition::Always),
            Cas(index, value) => put(value, 0, Condition::Index(index)),
            Acquire(session, value) => put(value, 0, Condition::Lock(id(session))),
            Release(session, value) => put(value, 0, Condition::Unlock(id(session))),
            Delete => Operation::Delete { key, index: None },
            DeleteCas(index) => Operation::Delete { key, index: Some(index) },
            DeleteTree => Operation::DeleteTree { prefix: key },
            End(session) => {
                self.store.destroy_session(self.now, id(session));
                return "true".into();
            }
            Wait(millis) => {
                self.now += Duration::from_millis(millis);
                return "true".into();
            }
        };
        match self.store.transact(self.now, &[operation]).0 {
            Ok(_) => "true".into(),
            Err(failed) => match &failed[0].failure {
                failure @ Failure::InvalidSession(_) => failure.to_string(),
                _ => "false".into(),
            },
        }
    }

    fn follow(&mut self, lines: &[(&str, &'static str, Request, &str, Left)]) {
        for (name, key, request, answer, left) in lines {
            if let Some((.., modify_index)) = left {
                self.next_index(*modify_index);
            }
            assert_eq!(self.request(key, *request), *answer, "{name}");
            let entry = left.map(|(lock_index, holder, flags, value, create_index, modify_index)| Entry {
                key: (*key).into(),
                value: value.into(),
                flags,
                lock_index,
                session: (holder > 0).then(|| id(holder)),
                create_index,
                modify_index,
            });
            assert_eq!(self.store.get(key.as_bytes()), entry.as_ref(), "{name}");
        }
    }
}

#[test]
fn equal_writes_change_nothing() {
    Recorded::default().follow(&[
        ("eq-1", "eq", Put("same"), "true", Some((0, 0, 0, "same", 15, 15))),
        ("eq-2", "eq", Put("same"), "true", Some((0, 0, 0, "same", 15, 15))),
        ("eq-flags", "eq", Flags(1, "same"), "true", Some((0, 0, 1, "same", 15, 17))),
        ("eq-noflags", "eq", Put("same"), "true", Some((0, 0, 0, "same", 15, 18))),
        ("flags-max", "fl", Flags(u64::MAX, "v"), "true", Some((0, 0, u64::MAX, "v", 19, 19))),
    ]);
}

#[test]
fn writes_under_a_condition() {
    Recorded::default().follow(&[
        ("cas-0-new", "a/new", Cas(0, "n"), "true", Some((0, 0, 0, "n", 76, 76))),
        ("cas-0-exists", "a/new", Cas(0, "x"), "false", Some((0, 0, 0, "n", 76, 76))),
        ("cas-match", "a/new", Cas(76, "n2"), "true", Some((0, 0, 0, "n2", 76, 77))),
        ("cas-stale", "a/new", Cas(76, "n3"), "false", Some((0, 0, 0, "n2", 76, 77))),
        ("cas-gone", "c/none", Cas(68, "3"), "false", None),
        ("cas-equal", "a/new", Cas(77, "n2"), "true", Some((0, 0, 0, "n2", 76, 77))),
        ("delete-cas-0", "a/new", DeleteCas(0), "false", Some((0, 0, 0, "n2", 76, 77))),
        ("del-cas-old", "a/new", DeleteCas(76), "false", Some((0, 0, 0, "n2", 76, 77))),
        ("del-cas", "a/new", DeleteCas(77), "true", None),
        ("del-cas-gone", "a/new", DeleteCas(76), "true", None),
        ("delete-missing", "a/new", Delete, "true", None),
        ("cas-0-again", "a/new", Cas(0, "2"), "true", Some((0, 0, 0, "2", 79, 79))),
    ]);
}

#[test]
fn locks() {
    Recorded::with(&[session(1), session(2)]).follow(&[
        ("rel-acquire", "lk/r", Acquire(1, "one"), "true", Some((1, 1, 0, "one", 132, 132))),
        ("rel-reacquire", "lk/r", Acquire(1, "two"), "true", Some((1, 1, 0, "two", 132, 133))),
        ("rel-reacquire-equal", "lk/r", Acquire(1, "two"), "true", Some((1, 1, 0, "two", 132, 133))),
        ("rel-other-acquire", "lk/r", Acquire(2, "thief"), "false", Some((1, 1, 0, "two", 132, 133))),
        ("rel-other-release", "lk/r", Release(2, "thief"), "false", Some((1, 1, 0, "two", 132, 133))),
        ("rel-cas-by-any", "lk/r", Cas(133, "cas"), "true", Some((0, 1, 0, "cas", 132, 137))),
        ("rel-reacquire-after-put", "lk/r", Acquire(1, "two"), "true", Some((0, 1, 0, "two", 132, 138))),
        ("rel-release", "lk/r", Release(1, "bye"), "true", Some((0, 0, 0, "bye", 132, 139))),
        ("rel-free", "lk/r", Acquire(2, "next"), "true", Some((1, 2, 0, "next", 132, 140))),
        ("rel-release-again", "lk/r", Release(1, ""), "false", Some((1, 2, 0, "next", 132, 140))),
        ("rel-release-missing", "lk/none", Release(1, ""), "false", None),
        ("lk-delete-by-any", "lk/r", Delete, "true", None),
        ("lk-delete-reacquire", "lk/r", Acquire(1, "x"), "true", Some((1, 1, 0, "x", 144, 144))),
        ("lk-old-holder-destroy", "lk/r", End(2), "true", Some((1, 1, 0, "x", 144, 144))),
        ("put-over-lock", "lk/r", Put("plain"), "true", Some((0, 1, 0, "plain", 144, 146))),
        ("released", "lk/r", Release(1, "rel"), "true", Some((0, 0, 0, "rel", 144, 147))),
    ]);
}

#[test]
fn ends_of_sessions_free_their_keys_after_the_lock_delay() {
    let delay = |number, seconds| Session { lock_delay: Duration::from_secs(seconds), ..session(number) };
    let deletes = Session { behavior: Behavior::Delete, ..delay(3, 2) };
    let unknown = format!("invalid session \"{}\"", id(1));
    Recorded::with(&[delay(1, 2), session(2), deletes, delay(4, 90), delay(5, 0)]).follow(&[
        ("chk-acquire", "lk/chk", Acquire(1, "me"), "true", Some((1, 1, 0, "me", 113, 113))),
        ("chk-critical", "lk/chk", End(1), "true", Some((1, 0, 0, "me", 113, 116))),
        ("delay-refused", "lk/chk", Acquire(2, "you"), "false", Some((1, 0, 0, "me", 113, 116))),
        ("delay-before-session", "lk/chk", Acquire(1, "v"), "false", Some((1, 0, 0, "me", 113, 116))),
        ("still", "lk/chk", Wait(1999), "true", Some((1, 0, 0, "me", 113, 116))),
        ("delay-refused", "lk/chk", Acquire(2, "you"), "false", Some((1, 0, 0, "me", 113, 116))),
        ("over", "lk/chk", Wait(1), "true", Some((1, 0, 0, "me", 113, 116))),
        (
            "delay-before-session-2",
            "lk/chk",
            Acquire(1, "v"),
            unknown.as_str(),
            Some((1, 0, 0, "me", 113, 116)),
        ),
        ("release-dead-session", "lk/chk", Release(1, "v"), "false", Some((1, 0, 0, "me", 113, 116))),
        ("delay-over", "lk/chk", Acquire(2, "you"), "true", Some((2, 2, 0, "you", 113, 118))),
        ("beh-delete-acquire", "lk/eph", Acquire(3, "v"), "true", Some((1, 3, 0, "v", 127, 127))),
        ("beh-delete-destroy", "lk/eph", End(3), "true", None),
        ("beh-delete-delay", "lk/eph", Acquire(2, "v"), "false", None),
        ("beh-delete-plainput", "lk/eph", Put("free"), "true", Some((0, 0, 0, "free", 130, 130))),
        ("acquire-new-key", "lk/new", Acquire(5, "v"), "true", Some((1, 5, 0, "v", 2615, 2615))),
        ("destroy-no-delay", "lk/new", End(5), "true", Some((1, 0, 0, "v", 2615, 2616))),
        ("acquire-no-delay", "lk/new", Acquire(2, "w"), "true", Some((2, 2, 0, "w", 2615, 2617))),
        ("cap", "lk/cap", Acquire(4, "v"), "true", Some((1, 4, 0, "v", 2630, 2630))),
        ("cap-end", "lk/cap", End(4), "true", Some((1, 0, 0, "v", 2630, 2631))),
        ("cap-wait", "lk/cap", Wait(59_999), "true", Some((1, 0, 0, "v", 2630, 2631))),
        ("cap-refused", "lk/cap", Acquire(2, "v"), "false", Some((1, 0, 0, "v", 2630, 2631))),
        ("cap-over", "lk/cap", Wait(1), "true", Some((1, 0, 0, "v", 2630, 2631))),
        ("delay-cap", "lk/cap", Acquire(2, "v"), "true", Some((2, 2, 0, "v", 2630, 2632))),
    ]);
}

#[test]
fn all_keys_of_a_session_are_freed_at_one_index() {
    let mut it = Recorded::with(&[session(1)]);
    it.follow(&[
        ("many/a", "many/a", Acquire(1, "v"), "true", Some((1, 1, 0, "v", 2618, 2618))),
        ("many/b", "many/b", Acquire(1, "v"), "true", Some((1, 1, 0, "v", 2619, 2619))),
        ("many/c", "many/c", Acquire(1, "v"), "true", Some((1, 1, 0, "v", 2620, 2620))),
        ("destroy-many", "many/a", End(1), "true", Some((1, 0, 0, "v", 2618, 2621))),
    ]);
    let left: Vec<_> = it.store.with_prefix(b"many/").map(|it| (it.session, it.modify_index)).collect();
    assert_eq!(left, [(None, 2621); 3]);
}

#[test]
fn a_session_ends_after_twice_its_time() {
    let seconds = |seconds| Time::ZERO + Duration::from_secs(seconds);
    let mut store = Store::new();
    let ttl = Duration::from_secs(10);
    for number in [1, 2] {
        store.create_session(Time::ZERO, Session { ttl, ..session(number) }).expect("it is new");
    }
    store.create_session(Time::ZERO, session(3)).expect("it is new");
    assert_eq!(store.renew_session(seconds(3), id(2)).map(|it| it.id), Some(id(2)));
    assert_eq!(store.renew_session(seconds(3), id(3)).map(|it| it.id), Some(id(3)));
    assert_eq!(store.renew_session(seconds(3), id(4)), None);
    assert_eq!(store.next_expiry(), Some(seconds(20)));
    assert_eq!(store.expire(Time::from_nanos(19_999_999_999)), None);
    store.expire(seconds(20)).expect("one has come to its end");
    assert_eq!((store.session(id(1)), store.next_expiry()), (None, Some(seconds(23))));
    store.expire(seconds(1000)).expect("one has come to its end");
    assert_eq!((store.expire(seconds(1000)), store.next_expiry()), (None, None));
    assert_eq!(store.sessions().map(|it| it.id).collect::<Vec<_>>(), [id(3)]);
}

#[test]
fn what_readers_wait_for() {
    let mut it = Recorded::default();
    // Each row has an optional write with its index, then a key (or, with a star, a prefix) and its expected index.
    for (name, write, read, index) in [
        ("", Some((41, "ix/a", Put("x"))), "ix/a", 41),
        ("ix-key", Some((42, "ix/b", Put("x"))), "ix/a", 41),
        ("ix-prefix", None, "ix/*", 42),
        ("ix-missing", Some((43, "other", Put("1"))), "nothing", 43),
        ("ix-missing-prefix", None, "nothing/*", 43),
        ("ix-key-2", Some((44, "other", Put("2"))), "ix/a", 41),
        ("ix-missing-2", None, "nothing", 44),
        ("ix-prefix-del", Some((45, "ix/b", Delete)), "ix/*", 45),
        ("ix-del-get", None, "ix/b", 45),
        ("ix-prefix-del-2", Some((46, "other", Put("3"))), "ix/*", 45),
        ("ix-del-get-2", None, "ix/b", 46),
        ("ix-prefix-del-3", Some((47, "ix/never", Delete)), "ix/*", 45),
        ("ix-missing-3", None, "nothing", 46),
        ("ix-prefix-gone", Some((48, "ix/", DeleteTree)), "ix/*", 48),
        ("ix-prefix-gone-2", Some((49, "other", Put("4"))), "ix/*", 48),
        ("ix-create-again-get", Some((50, "ix/a", Put("new"))), "ix/a", 50),
        ("bl-nowake-equal", Some((51, "ix/a", Put("new"))), "ix/a", 50),
        ("bl-wake-delete", Some((57, "ix/a", Delete)), "ix/a", 57),
    ] {
        if let Some((index, key, request)) = write {
            it.next_index(index);
            assert_eq!(it.request(key, request), "true", "{name}");
        }
        let found = match read.strip_suffix('*') {
            Some(prefix) => it.store.prefix_index(prefix.as_bytes()),
            None => it.store.index_of(read.as_bytes()),
        };
        assert_eq!(found, index, "{name}");
    }
}

#[test]
fn the_session_index_grows_only_with_creation_and_destruction() {
    let mut it = Recorded::with(&[session(1)]);
    let mut before = it.store.sessions_index();
    let mut moves =
        |store: &Store| core::mem::replace(&mut before, store.sessions_index()) < store.sessions_index();
    it.request("k", Acquire(1, "v"));
    assert!(!moves(&it.store), "sess-block-other");
    it.store.create_session(it.now, session(2)).expect("it is new");
    assert!(moves(&it.store), "sess-block-create");
    it.store.renew_session(it.now, id(2));
    assert!(!moves(&it.store), "sess-block-renew");
    it.store.destroy_session(it.now, id(2));
    assert!(moves(&it.store), "sess-block-destroy");
    assert_eq!(it.store.destroy_session(it.now, id(2)), None, "destroy-unknown");
    assert!(!moves(&it.store), "destroy-unknown");
}

#[test]
fn what_no_log_could_hold_is_refused() {
    let mut store = Store::new();
    store.create_session(Time::ZERO, session(1)).expect("it is new");
    assert_eq!(store.create_session(Time::ZERO, session(1)), Err(Failure::SessionExists(id(1))));
    let checks = vec!["c".repeat(95); 6001];
    let large = Session { service_checks: checks, node: String::new(), ..session(2) };
    let refused = Failure::SessionTooLarge { size: 600_100, max: 600_000 };
    assert_eq!(store.create_session(Time::ZERO, large), Err(refused));
    let (key, condition) = (Bytes::from("k"), Condition::Always);
    for (len, allowed) in [(999_999, true), (1_000_000, false)] {
        let value = vec![0; len].into();
        let put = Operation::Put { key: key.clone(), value, flags: 0, condition };
        assert_eq!(store.transact(Time::ZERO, &[put]).0.is_ok(), allowed, "{len}");
    }
    assert_eq!(store.index(), 2);
}
