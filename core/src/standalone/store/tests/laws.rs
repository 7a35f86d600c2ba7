//! Property tests over arbitrary requests, and comparison with the model.

use std::collections::BTreeMap;
use std::vec::Vec;

use bytes::Bytes;
use quickcheck_macros::quickcheck;

use super::id;
use super::model::Model;
use super::steps::{KEYS, SESSIONS, Step, aim};
use crate::interface::time::Time;
use crate::standalone::store::{Commit, Entry, Operation, SessionId, Store};

/// A store, the model, and a replica that only applies the store's commits.
#[derive(Default)]
struct Three {
    now: Time,
    store: Store,
    model: Model,
    copy: Store,
}

impl Three {
    fn commit(&mut self, commit: Option<Commit>) {
        let Some(commit) = commit else { return };
        assert_eq!(commit.index, self.copy.index() + 1, "an index was left out");
        self.copy.apply(self.now, commit);
    }

    fn step(&mut self, step: Step) {
        let now = self.now;
        match step {
            Step::Transact(mut operations) => {
                aim(&self.store, &mut operations);
                let (outcome, commit) = self.store.transact(now, &operations);
                assert_eq!(outcome, self.model.transact(now, &operations), "{operations:?}");
                self.commit(commit);
            }
            Step::Begin(session) if self.store.session(session.id).is_none() => {
                self.model.begin(now, session.clone());
                let commit = self.store.create_session(now, session).expect("it is new");
                self.commit(Some(commit));
            }
            Step::Begin(session) => assert!(self.store.create_session(now, session).is_err()),
            Step::Renew(number) => {
                self.model.renew(now, id(number));
                self.store.renew_session(now, id(number));
            }
            Step::End(number) => {
                self.model.end(now, id(number));
                let commit = self.store.destroy_session(now, id(number));
                self.commit(commit);
            }
            Step::Pass(time) => {
                self.now += time;
                self.model.pass(self.now);
                while let Some(commit) = self.store.expire(self.now) {
                    self.commit(Some(commit));
                }
            }
        }
    }
}

#[quickcheck]
fn the_store_is_the_model(steps: Vec<Step>) {
    let mut three = Three::default();
    for step in steps {
        three.step(step);
        let Three { store, model, .. } = &three;
        assert_eq!((store.index(), store.sessions_index()), (model.index, model.sessions_index));
        assert!(store.sessions().eq(&model.sessions()));
        for key in KEYS.map(str::as_bytes) {
            assert_eq!(store.get(key), model.entry(key).as_ref());
            assert_eq!(store.index_of(key), model.index_of(key), "of {key:?}");
            assert!(store.with_prefix(key).eq(&model.below(key)));
            assert_eq!(store.prefix_index(key), model.index_below(key), "below {key:?}");
        }
    }
}

#[quickcheck]
fn commits_make_the_same_store(steps: Vec<Step>) {
    let mut three = Three::default();
    for step in steps {
        three.step(step);
        let dump = three.store.to_commit(three.now);
        assert_eq!(three.copy.to_commit(three.now), dump, "commit by commit");
        let mut copy = Store::new();
        copy.apply(three.now, dump.clone());
        assert_eq!(copy.to_commit(three.now), dump, "at once");
    }
}

/// A snapshot of the entries by key, for comparing before and after a step.
fn entries(store: &Store) -> BTreeMap<Bytes, Entry> {
    store.with_prefix(b"").map(|entry| (entry.key.clone(), entry.clone())).collect()
}

#[quickcheck]
fn a_blocking_query_sees_each_change(steps: Vec<Step>) {
    let mut three = Three::default();
    for step in steps {
        let before = three.store.clone();
        three.step(step);
        let after = &three.store;
        assert!(after.index() >= before.index() && after.sessions_index() >= before.sessions_index());
        let same = before.sessions().eq(after.sessions());
        assert_eq!(after.sessions_index() == before.sessions_index(), same, "sessions");
        for key in KEYS.map(str::as_bytes) {
            let (old, new) = (before.index_of(key), after.index_of(key));
            assert!(new > old || new == old && before.get(key) == after.get(key), "{key:?}: {old}, {new}");
            let (old, new) = (before.prefix_index(key), after.prefix_index(key));
            let same = before.with_prefix(key).eq(after.with_prefix(key));
            assert!(new > old || new == old && same, "below {key:?}: {old}, {new}");
        }
    }
}

#[quickcheck]
fn locks_change_hands_by_the_rules(steps: Vec<Step>) {
    let mut three = Three::default();
    // The end of each lock-delay, as seen from outside.
    let mut delays: BTreeMap<Bytes, Time> = BTreeMap::new();
    for step in steps {
        // With several operations in a transaction, only the final state is visible.
        let single = !matches!(&step, Step::Transact(operations) if operations.len() > 1);
        let (before, sessions) = (entries(&three.store), three.store.clone());
        let is_write = matches!(step, Step::Transact(_));
        three.step(step);
        let (now, after) = (three.now, entries(&three.store));
        for (key, entry) in &after {
            let old = before.get(key);
            let (holder, locks) = old.map_or((None, 0), |old| (old.session, old.lock_index));
            let Some(session) = entry.session.filter(|session| holder != Some(*session)) else { continue };
            assert!(three.store.session(session).is_some(), "{key:?} was locked by a session that has ended");
            assert!(delays.get(key).is_none_or(|until| *until <= now), "{key:?} within the lock-delay");
            assert!(!single || holder.is_none(), "{key:?} was taken from its holder");
            assert!(!single || entry.lock_index == locks + 1, "{key:?} has {} locks", entry.lock_index);
        }
        for (key, old) in before.iter().filter(|_| !is_write) {
            let ended = old.session.and_then(|id| sessions.session(id));
            let ended = ended.filter(|session| three.store.session(session.id).is_none());
            if let Some(session) = ended {
                delays.insert(
                    key.clone(),
                    now + session.lock_delay.min(crate::standalone::store::LOCK_DELAY_MAX),
                );
            }
        }
        let held = |id: SessionId| after.values().filter(move |it| it.session == Some(id)).map(|it| &it.key);
        assert!(SESSIONS.map(id).into_iter().all(|id| held(id).eq(three.store.held_by(id))));
    }
}

#[quickcheck]
fn all_or_nothing(steps: Vec<Step>, mut operations: Vec<Operation>) {
    let mut three = Three::default();
    steps.into_iter().for_each(|step| three.step(step));
    let (now, mut store) = (three.now, three.store);
    aim(&store, &mut operations);
    operations.push(Operation::Invalid("nonsense".into()));
    let before = store.to_commit(now);
    let (outcome, commit) = store.transact(now, &operations);
    assert!(outcome.is_err() && commit.is_none());
    assert_eq!(store.to_commit(now), before);
    assert!(SESSIONS.map(id).into_iter().all(|id| {
        let held = |key: &Bytes| store.get(key).is_some_and(|entry| entry.session == Some(id));
        store.held_by(id).all(held)
    }));
}

fn done(store: &mut Store, operations: &[Operation]) {
    store.transact(Time::ZERO, operations).0.expect("nothing is in its way");
}

#[test]
fn forgotten_deletes_move_indexes_forward_alone() {
    let mut store = Store::new();
    let put = |key: Bytes| Operation::Put {
        key,
        value: Bytes::new(),
        flags: 0,
        condition: crate::standalone::store::Condition::Always,
    };
    let key = |number: u32| Bytes::copy_from_slice(&number.to_be_bytes());
    done(&mut store, &[put("kept/a".into()), put("kept/b".into()), put("gone/a".into())]);
    done(&mut store, &[Operation::Delete { key: "gone/a".into(), index: None }]);
    let mut last = [0; 3];
    for number in 0..40_000 {
        done(&mut store, &[put(key(number))]);
        done(&mut store, &[Operation::Delete { key: key(number), index: None }]);
        let now = [&b"kept/"[..], b"gone/", b"never/"].map(|prefix| store.prefix_index(prefix));
        assert!(last.iter().zip(now).all(|(last, now)| *last <= now && now <= store.index()));
        last = now;
    }
    let remembered = store.to_commit(Time::ZERO).changes.len();
    assert!(remembered < 20_000, "{remembered} records for two keys");
    let long = Bytes::from(std::vec![b'k'; 100_000]);
    done(&mut store, &[put(long.clone())]);
    done(&mut store, &[Operation::Delete { key: long, index: None }]);
    assert_eq!(store.prefix_index(b"kept/"), store.index());
    assert_eq!(store.to_commit(Time::ZERO).changes.len(), remembered);
}
