//! Recovery of the store's log after any damage.

use core::time::Duration;
use std::vec::Vec;

use bytes::Bytes;
use quickcheck_macros::quickcheck;

use super::steps::{Step, aim};
use super::{id, session};
use crate::interface::time::Time;
use crate::log::{Defect, Entry as Raw, Fault};
use crate::standalone::store::{Behavior, Change, Commit, Condition, Entry, Operation, Session, Store, log};

/// A log and, for each commit, the log's length and a dump of the store after it.
struct Written {
    bytes: Vec<u8>,
    states: Vec<(usize, Commit)>,
}

impl Written {
    fn start() -> (Written, Store) {
        let mut bytes = Vec::new();
        log::start(&mut bytes, &Store::new().to_commit(Time::ZERO));
        let states = [(bytes.len(), Store::new().to_commit(Time::ZERO))].into();
        (Written { bytes, states }, Store::new())
    }

    /// Appends a commit, and records the state that replaying it gives. All timers start at the time of the replay.
    fn commit(&mut self, reader: &mut Store, commit: Commit) {
        log::append(&mut self.bytes, &commit);
        reader.apply(Time::ZERO, commit);
        self.states.push((self.bytes.len(), reader.to_commit(Time::ZERO)));
    }

    fn of(steps: Vec<Step>) -> Written {
        let ((mut written, mut reader), mut store, mut now) = (Written::start(), Store::new(), Time::ZERO);
        for step in steps {
            let commit = match step {
                Step::Transact(mut operations) => {
                    aim(&store, &mut operations);
                    store.transact(now, &operations).1
                }
                Step::Begin(session) => store.create_session(now, session).ok(),
                Step::End(number) => store.destroy_session(now, id(number)),
                Step::Renew(_) => None,
                Step::Pass(time) => {
                    now += time;
                    store.expire(now)
                }
            };
            commit.into_iter().for_each(|commit| written.commit(&mut reader, commit));
        }
        written
    }

    /// Whether reading `bytes` recovers the last commit that ends by offset `damage`, and nothing of the next one.
    fn gives_back(&self, bytes: &[u8], damage: usize) -> bool {
        let read = log::read(bytes, Time::ZERO);
        let none = (0, Store::new().to_commit(Time::ZERO));
        let (len, dump) = self.states.iter().rfind(|(len, _)| *len <= damage).unwrap_or(&none);
        read.good_len == *len
            && read.store.to_commit(Time::ZERO) == *dump
            && read.fault.is_some() == (*len < bytes.len())
    }
}

/// One commit of each kind of change, with all fields in use.
fn all_kinds() -> Written {
    let (mut written, mut reader) = Written::start();
    let session = Session {
        name: "Ä".into(),
        behavior: Behavior::Delete,
        ttl: Duration::from_secs(10),
        ttl_text: "10s".into(),
        node_checks: ["serfHealth".into(), "disk".into()].into(),
        service_checks: ["db".into()].into(),
        checks: ["old".into()].into(),
        create_index: 1,
        modify_index: 1,
        ..session(7)
    };
    let entry = |key: &'static str, session, index| {
        Change::Put(Entry {
            key: key.into(),
            value: Bytes::from_static(&[0, 0xff]),
            flags: u64::MAX,
            lock_index: 3,
            session,
            create_index: 2,
            modify_index: index,
        })
    };
    let time = Duration::from_secs(15);
    for changes in [
        [Change::Begin(session)].into(),
        [entry("a", Some(id(7)), 2), entry("b", None, 2)].into(),
        [Change::Delete { key: "b".into(), index: 3 }].into(),
        [Change::End(id(7)), Change::Delay { key: "a".into(), time }, entry("a", None, 4)].into(),
    ] as [Vec<Change>; 4]
    {
        let index = reader.index() + 1;
        written.commit(&mut reader, Commit { index, changes });
    }
    written
}

#[test]
fn every_cut_gives_back_only_complete_commits() {
    let written = all_kinds();
    for at in 0..=written.bytes.len() {
        assert!(written.gives_back(&written.bytes[..at], at), "cut at {at}");
    }
}

#[test]
fn every_flipped_bit_ends_the_log_at_the_commit_before() {
    let written = all_kinds();
    for bit in 0..8 * written.bytes.len() {
        let mut bytes = written.bytes.clone();
        bytes[bit / 8] ^= 1 << (bit % 8);
        assert!(written.gives_back(&bytes, bit / 8), "bit {bit}");
    }
}

#[quickcheck]
fn what_was_committed_comes_back(steps: Vec<Step>, cut: usize, bit: usize) -> bool {
    let written = Written::of(steps);
    let (len, cut) = (written.bytes.len(), cut % (written.bytes.len() + 1));
    let mut damaged = written.bytes.clone();
    damaged[bit / 8 % len] ^= 1 << (bit % 8);
    written.gives_back(&written.bytes, len)
        && written.gives_back(&written.bytes[..cut], cut)
        && written.gives_back(&damaged, bit / 8 % len)
}

#[quickcheck]
fn a_log_goes_on_after_a_cut(steps: Vec<Step>, cut: usize) {
    let mut bytes = Written::of(steps).bytes;
    bytes.truncate(cut % (bytes.len() + 1));
    let mut read = log::read(&bytes, Time::ZERO);
    bytes.truncate(read.good_len);
    if bytes.is_empty() {
        log::start(&mut bytes, &read.store.to_commit(Time::ZERO));
    }
    let put = Operation::Put { key: "new".into(), value: "v".into(), flags: 0, condition: Condition::Always };
    let (_, commit) = read.store.transact(Time::ZERO, &[put]);
    log::append(&mut bytes, &commit.expect("something has changed"));
    let again = log::read(&bytes, Time::ZERO);
    assert_eq!((again.fault, again.store.to_commit(Time::ZERO)), (None, read.store.to_commit(Time::ZERO)));
}

#[test]
fn a_replayed_lock_ends_the_lock_delay() {
    let mut store = Store::new();
    let mut bytes = Vec::new();
    log::start(&mut bytes, &store.to_commit(Time::ZERO));
    let lock = |number| Operation::Put {
        key: "l".into(),
        value: Bytes::new(),
        flags: 0,
        condition: Condition::Lock(id(number)),
    };
    let later = Time::ZERO + Duration::from_secs(15);
    for commit in [
        store.create_session(Time::ZERO, session(1)).ok(),
        store.create_session(Time::ZERO, session(2)).ok(),
        store.transact(Time::ZERO, &[lock(1)]).1,
        store.destroy_session(Time::ZERO, id(1)),
        store.transact(later, &[lock(2)]).1,
    ] {
        log::append(&mut bytes, &commit.expect("something has changed"));
    }
    let mut store = log::read(&bytes, Time::ZERO).store;
    let (outcome, _) = store.transact(Time::ZERO, &[lock(2)]);
    assert_eq!(outcome.map(|results| results[0].lock_index), Ok(2), "the holder can write after a restart");
}

#[test]
fn logs_of_others_are_named_and_left_alone() {
    let mut registry = Vec::new();
    crate::log::start(&mut registry);
    crate::log::append(&mut registry, Raw::Put { key: b"service/web", value: b"x" }).expect("it is small");
    let mut later = Vec::new();
    crate::log::start(&mut later);
    crate::log::append(&mut later, Raw::Put { key: b"store", value: &[2] }).expect("it is small");
    for (bytes, defect) in [
        (registry, Defect::Foreign),
        (later, Defect::Version(2)),
        (b"-----BEGIN CERTIFICATE".to_vec(), Defect::Foreign),
    ] {
        let read = log::read(&bytes, Time::ZERO);
        assert_eq!((read.good_len, read.fault), (0, Some(Fault { at: 0, defect })));
    }
}

/// Logs in this format exist on users' disks, so every later version must be able to read what is written today.
#[test]
fn the_format_stays_as_it_is() {
    // Written by an independent implementation from the table in `log`.
    let expected = include_bytes!("../../../../tests/vectors/store-format-1.log");
    assert_eq!(all_kinds().bytes, expected);
}

#[test]
fn a_later_kind_of_change_is_passed_over_and_a_wrong_one_is_not() {
    for (key, value, good) in [
        (&b"watch"[..], &[0x91, 1][..], true),
        (b"clock", &[7], true),
        (b"put", &[0x91, 1], false),
        (b"end", &[0x91, 0xc4, 1, 0], false),
        (b"commit", &[0xcf, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff], false),
    ] {
        let (written, _) = Written::start();
        let mut bytes = written.bytes.clone();
        crate::log::append(&mut bytes, Raw::Put { key, value }).expect("it is small");
        log::append(&mut bytes, &Commit { index: 1, changes: Vec::new() });
        let read = log::read(&bytes, Time::ZERO);
        let fault = Fault { at: written.bytes.len(), defect: Defect::Form };
        assert_eq!((read.fault, read.store.index()), if good { (None, 1) } else { (Some(fault), 0) });
    }
}
