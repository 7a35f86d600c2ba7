//! Checksums, and the formats that carry the evidence for them.

use std::time::Duration;

use bytes::Bytes;
use quickcheck::quickcheck;
use tidings_core::Time;
use tidings_core::store::{Behavior, Change, Commit, Condition, Entry, Operation, Session, SessionId, Store};

use super::formats::{files, identity};
use crate::evidence::history::tests::history;
use crate::evidence::notes::{NOTED_MAX, Name, Notes, Origin};
use crate::evidence::report::Report;
use crate::files::{Found, examine};
use crate::journal::{self, Item, encode_batch};
use crate::machine::checksums::checksum;
use crate::machine::contents::Contents;
use crate::message::{Envelope, Request, Response, Stamp};
use crate::snapshot::{self, Progress};
use crate::types::{SnapshotMeta, log_id};
use crate::{fuzz_files, fuzz_message};

fn contents(store: Store) -> Contents {
    let meta = SnapshotMeta { last_log_id: Some(log_id(2, 3)), ..SnapshotMeta::default() };
    Contents::new(
        store,
        Progress { meta, timeline: history(&[1, 2, 2], 0, 3, 0).timeline, ..Progress::default() },
    )
}

fn value_of(store: &Store) -> u64 {
    checksum(&contents(store.clone())).unwrap().value
}

/// Makes one change to the store. The two bytes select its kind and its target.
fn step(store: &mut Store, now: Time, (what, which): (u8, u8)) -> Option<Commit> {
    let (key, id) = (Bytes::from(vec![b'a' + which % 8]), SessionId::from_bytes([which % 3; 16]));
    let put = |key, condition| Operation::Put {
        key,
        value: vec![what; 200 * usize::from(which)].into(),
        flags: 0,
        condition,
    };
    let time = Duration::from_secs(u64::from(which % 4));
    let operation = match what % 6 {
        0 | 1 => put(key, Condition::Always),
        2 => put(key, Condition::Lock(id)),
        3 => Operation::Delete { key, index: None },
        4 => {
            return store
                .create_session(now, Session { lock_delay: time, ttl: time, ..Session::new(id) })
                .ok();
        }
        _ => return store.destroy_session(now, id),
    };
    store.transact(now, &[operation]).1
}

quickcheck! {
    /// A false alarm would set a healthy replica's files aside.
    fn a_checksum_depends_on_neither_clocks_nor_snapshots(steps: Vec<(u8, u8)>, snapshot_at: usize) -> bool {
        let (mut leader, mut follower) = (Store::new(), Store::new());
        for (at, it) in steps.iter().enumerate() {
            let [early, late] = [1, 7].map(|speed| Time::ZERO + Duration::from_millis(speed * 300 * at as u64));
            step(&mut leader, early, *it).into_iter().for_each(|commit| follower.apply(late, commit));
            if at == snapshot_at % steps.len() {
                let before = contents(follower);
                let body = snapshot::encode_body(&before.progress, &before.store, late);
                let read = snapshot::read(&[snapshot::encode_head(&identity()), body].concat(), Time::ZERO).unwrap();
                assert_eq!(read.progress, before.progress);
                follower = read.store;
            }
        }
        value_of(&leader) == value_of(&follower)
    }
}

fn store_with(change: impl Fn(&mut Entry, &mut Session)) -> Store {
    let mut session = Session {
        name: "name".into(),
        create_index: 1,
        modify_index: 1,
        ..Session::new(SessionId::from_bytes([1; 16]))
    };
    let (key, value) = ("key".into(), vec![7; 20_000].into());
    let mut entry = Entry {
        key,
        value,
        flags: 1,
        lock_index: 1,
        session: Some(session.id),
        create_index: 2,
        modify_index: 3,
    };
    change(&mut entry, &mut session);
    let mut store = Store::new();
    store.apply(Time::ZERO, Commit { index: 9, changes: vec![Change::Begin(session), Change::Put(entry)] });
    store
}

#[test]
fn every_replicated_field_changes_the_checksum() {
    let changes: [fn(&mut Entry, &mut Session); 18] = [
        |_, _| {},
        |entry, _| entry.key = "kez".into(),
        |entry, _| entry.value = [&entry.value[1..], &[8]].concat().into(),
        |entry, _| entry.flags = 2,
        |entry, _| entry.lock_index = 2,
        |entry, _| entry.session = None,
        |entry, _| entry.create_index = 1,
        |entry, _| entry.modify_index = 4,
        |_, session| session.id = SessionId::from_bytes([2; 16]),
        |_, session| session.name.clear(),
        |_, session| session.node = std::mem::take(&mut session.name),
        |_, session| session.lock_delay = Duration::from_secs(1),
        |_, session| session.ttl = Duration::from_secs(1),
        |_, session| session.ttl_text = "1s".into(),
        |_, session| session.behavior = Behavior::Delete,
        |_, session| session.node_checks = vec!["check".into()],
        |_, session| session.service_checks = vec!["check".into()],
        |_, session| session.create_index = 2,
    ];
    let values: std::collections::BTreeSet<u64> =
        changes.iter().map(|change| value_of(&store_with(change))).collect();
    assert_eq!(values.len(), changes.len());
}

/// If this fails, raise the version of the checksum. Otherwise replicas would differ during an upgrade.
#[test]
fn the_checksum_has_not_changed() {
    let found = checksum(&contents(store_with(|_, _| {}))).unwrap();
    assert_eq!((found.version, found.value), (1, 0x3600_d5f4));
}

fn notes() -> Notes {
    let origin = Origin { source: Some(2), confirmed_by: vec![2, 3] };
    Notes { origin, names: [(3, Name { node: "three".into(), generation: 1 })].into(), ..Notes::default() }
}

/// The recorded bytes are also seeds of the fuzz targets.
#[test]
fn the_formats_of_the_evidence_have_not_changed() {
    let (history, contents) =
        (history(&[1, 2, 2], 0, 2, 0), contents(store_with(|entry, _| entry.value.clear())));
    let stamp = Some(Stamp { generation: 1, receiver_generation: 0, history: history.clone() });
    let name = Name { node: "one".into(), generation: 1 };
    let claim = Request::Claim(name.clone()).encode(&Envelope { store: "new".into(), from: 1, to: 2, stamp });
    let checksums = checksum(&contents).into_iter().collect();
    let report =
        Report { history, checksums, origin: notes().origin, asker: Some(name), ..Report::default() };
    let body = snapshot::encode_body(&contents.progress, &contents.store, Time::ZERO);
    let corpus = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../fuzz/corpus");
    for (name, bytes) in [
        ("replica_message/claim", claim.to_vec()),
        ("replica_message/report", Response::Report(Box::new(report)).encode().to_vec()),
        ("replica_files/peers", [snapshot::encode_head(&identity()), body, notes().encode(1)].concat()),
    ] {
        assert_eq!(std::fs::read(corpus.join(name)).unwrap(), bytes, "{name}");
        for (at, bit) in (0..bytes.len()).flat_map(|at| [(at, 1), (at, 0x80)]) {
            let mut changed = bytes.clone();
            changed[at] ^= bit;
            fuzz_message(&changed);
            fuzz_files(&changed);
        }
    }
}

#[test]
fn damaged_notes_are_not_used_and_those_of_an_earlier_replica_are_ignored() {
    let ((store, log), file) = (files(), notes().encode(1));
    let loaded = |file: &[u8]| match examine(Some(&store), Some(&log), Some(file)) {
        Ok(Found::Replica(loaded)) => Some(loaded.notes),
        _ => None,
    };
    assert_eq!((loaded(&file), loaded(&notes().encode(2))), (Some(notes()), Some(Notes::default())));
    for at in 0..file.len() {
        let mut flipped = file.clone();
        flipped[at] ^= 0x10;
        assert_eq!((loaded(&flipped), loaded(&file[..at])), (None, None), "byte {at}");
    }
}

#[test]
fn notes_are_bounded_and_never_drop_the_name_of_a_member() {
    let mut notes = notes();
    for replica in 10..200 {
        notes.origin.confirm(replica);
        assert!(notes.set_name(replica, Name { node: "other".into(), generation: 1 }, |id| id == 3));
    }
    assert!(notes.names.len() <= NOTED_MAX && notes.names.contains_key(&3));
    assert_eq!(Notes::read(&notes.encode(1)), Ok((1, notes)));
}

#[test]
fn the_commit_position_survives_a_rewrite_and_never_exceeds_the_log() {
    for (items, committed) in [
        (vec![Item::Committed(3)], 3),
        (vec![Item::Committed(9)], 4),
        (vec![Item::Committed(4), Item::Truncate(4)], 3),
    ] {
        let (_, mut log) = files();
        log.extend(encode_batch(1, log.len() as u64, &items));
        let rewritten = journal::read(&journal::read(&log).unwrap().journal.encode(1)).unwrap();
        assert_eq!(rewritten.journal.committed, committed, "{items:?}");
    }
}

#[test]
fn unfinished_renames_follow_the_record_that_earlier_versions_read() {
    let name = |node: &str, generation| Name { node: node.into(), generation };
    let mut notes = notes();
    notes.begin_claim(&name("new", 1), "one", false);
    assert!([2, 3].into_iter().all(|replica| notes.accept_claim(replica, &name("other", 2), |_| true)));
    let (file, plain) = (notes.encode(1), Notes { renames: Default::default(), ..notes.clone() });
    assert!(file.starts_with(&plain.encode(1)));
    assert_eq!(Notes::read(&file), Ok((1, notes)));
    assert_eq!(Notes::read(&file[..file.len() - 1]), Ok((1, plain)));

    let withdraw = Request::Withdraw { claim: name("new", 1), before: name("one", 0) };
    let withdraw = withdraw.encode(&Envelope { store: "new".into(), from: 1, to: 2, stamp: None });
    let corpus = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../fuzz/corpus");
    for (name, bytes) in [("replica_files/renames", file), ("replica_message/withdraw", withdraw.to_vec())] {
        assert_eq!(std::fs::read(corpus.join(name)).unwrap(), bytes, "{name}");
        fuzz_message(&bytes);
        fuzz_files(&bytes);
    }
}
