//! Damaged files and invalid messages.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use quickcheck::quickcheck;
use tidings_core::store::{Condition, Operation, Store};
use tidings_core::{Time, log};

use crate::codec::put;
use crate::files::{Found, Unusable};
use crate::host::File;
use crate::journal::{self, Damage, Item, Journal, Lost, encode_batch};
use crate::machine::contents::Contents;
use crate::message::{Envelope, Request};
use crate::snapshot::{self, Identity, Progress};
use crate::status::StoreName;
use crate::types::{Entry, LogId, Membership, Piece, Proposal, SnapshotMeta, StoredMembership, Vote, log_id};
use crate::{RecoverError, Survivor, fuzz_files, fuzz_message};

pub(super) fn identity() -> Identity {
    Identity {
        store: StoreName { id: "new".into(), predecessors: vec!["old".into()] },
        replica: 1,
        node: "one".into(),
    }
}

fn examine(store: Option<&[u8]>, log: Option<&[u8]>) -> Result<Found, Unusable> {
    crate::files::examine(store, log, None)
}

fn commit(store: &mut Store, key: &'static str) -> Bytes {
    let put = Operation::Put { key: key.into(), value: "v".into(), flags: 0, condition: Condition::Always };
    let mut bytes = Vec::new();
    tidings_core::store::log::append(&mut bytes, &store.transact(Time::ZERO, &[put]).1.unwrap());
    bytes.into()
}

fn piece(position: u64, sequence: u64, is_last: bool, bytes: Bytes) -> Entry {
    let piece = Piece { epoch: 2, sequence, is_last, bytes };
    Entry { log_id: log_id(2, position), payload: EntryPayload::Normal(Proposal::Piece(piece)) }
}

/// A snapshot with the key `a`, and a log whose two last batches write `b` and the first half of `c`.
pub(super) fn files() -> (Vec<u8>, Vec<u8>) {
    let (mut store, position) = (Store::new(), Some(log_id(1, 1)));
    commit(&mut store, "a");
    let membership =
        Membership::new(vec![BTreeSet::from([1])], BTreeMap::from([(1, "one".to_owned())])).unwrap();
    let meta =
        SnapshotMeta { last_log_id: position, last_membership: StoredMembership::new(position, membership) };
    let body = snapshot::encode_body(&Progress { meta, ..Progress::default() }, &store, Time::ZERO);
    let takeover = Entry { log_id: log_id(2, 2), payload: EntryPayload::Normal(Proposal::Takeover) };
    let mut log = Journal {
        vote: Some(Vote::new_committed(2, 1)),
        purged: position,
        entries: [takeover].into(),
        ..Journal::default()
    }
    .encode(1);
    for entry in
        [piece(3, 0, true, commit(&mut store, "b")), piece(4, 1, false, commit(&mut store, "c").slice(..20))]
    {
        log.extend(encode_batch(1, log.len() as u64, &[Item::Entry(entry)]));
    }
    ([snapshot::encode_head(&identity()), body].concat(), log)
}

fn append(prev_log_id: Option<LogId>, entries: Vec<Entry>) -> Bytes {
    let request =
        AppendEntriesRequest { vote: Vote::new_committed(2, 1), prev_log_id, entries, leader_commit: None };
    Request::Append(request).encode(&Envelope { store: "new".into(), from: 1, to: 2, stamp: None })
}

/// The recorded bytes are also the seeds of the fuzz targets.
#[test]
fn the_formats_have_not_changed() {
    let corpus = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../fuzz/corpus");
    let ((store, log), message) = (files(), append(Some(log_id(2, 2)), vec![piece(3, 0, true, "x".into())]));
    for (name, bytes) in
        [("replica_files/seed", [store, log].concat()), ("replica_message/seed", message.to_vec())]
    {
        assert_eq!(std::fs::read(corpus.join(name)).unwrap(), bytes, "{name}");
    }
}

#[test]
fn a_damaged_vote_counts_as_lost_but_a_short_one_does_not() {
    let (_, mut log) = files();
    let largest = Item::Vote(Vote::new((1 << 62) - 1, u64::MAX));
    log.extend(encode_batch(1, log.len() as u64, &[largest]));
    assert_eq!(journal::read(&log[..log.len() - 1]).unwrap().journal.lost, Lost::Nothing);
    *log.last_mut().unwrap() ^= 1;
    assert_eq!(journal::read(&log).unwrap().journal.lost, Lost::Vote);
}

#[test]
fn only_damage_to_the_last_batch_passes_for_an_interrupted_write() {
    let (_, log) = files();
    let last_batch = log.windows(5).rposition(|window| window == b"batch").unwrap() - 15;
    for at in 0..log.len() {
        let mut damaged = log.clone();
        damaged[at] ^= 0x10;
        match journal::read(&damaged) {
            Ok(read) if at >= last_batch => {
                assert_eq!((read.damage, read.journal.entries.len()), (Some(Damage::LastBatch), 2));
                let rewritten = journal::read(&read.journal.encode(1)).unwrap();
                assert_eq!((rewritten.damage, rewritten.journal.lost), (None, Lost::Entries));
            }
            Ok(read) => assert_eq!(read.damage, Some(Damage::Synced), "byte {at}"),
            Err(_) => assert!(at < 32, "byte {at} is not in the header"),
        }
    }
}

#[test]
fn a_snapshot_with_any_damage_is_not_used() {
    let (store, log) = files();
    assert!(matches!(examine(Some(&store), Some(&log)), Ok(Found::Replica(_))));
    for at in 0..store.len() {
        let mut flipped = store.clone();
        flipped[at] ^= 0x10;
        for damaged in [&flipped[..], &store[..at]] {
            assert!(
                matches!(examine(Some(damaged), Some(&log)), Ok(Found::Damaged(_)) | Err(_)),
                "byte {at}"
            );
        }
    }
}

#[test]
fn files_of_another_replica_or_version_are_not_used() {
    let (store, log) = files();
    assert!(matches!(examine(Some(&store), Some(&Journal::default().encode(2))), Ok(Found::Damaged(_))));
    let ahead = Journal { purged: Some(log_id(2, 9)), ..Journal::default() }.encode(1);
    assert!(matches!(examine(Some(&store), Some(&ahead)), Ok(Found::Damaged(_))));
    let newer = |key: &[u8]| {
        let mut file = log::HEADER.to_vec();
        put(&mut file, key, |w| _ = w.uint(3));
        file
    };
    assert_eq!(examine(Some(&newer(b"store")), Some(&log)).err(), Some(Unusable::NewerFormat(File::Store)));
    assert_eq!(examine(Some(&store), Some(&newer(b"replica"))).err(), Some(Unusable::NewerFormat(File::Log)));
    let fault = tidings_core::store::log::read(&store, Time::ZERO).fault.unwrap();
    assert_eq!(fault.defect, log::Defect::Version(2), "a single store leaves the file alone");
}

#[test]
fn recovery_applies_complete_commits_and_reports_a_missing_log() {
    let (store, log) = files();
    for (log, keys, is_log_incomplete) in [(&log[..], &["a", "b"][..], false), (&[], &["a"], true)] {
        let survivor = Survivor::read(&store, log).unwrap();
        assert_eq!(
            (survivor.is_log_incomplete, survivor.predecessors.join(" ")),
            (is_log_incomplete, "new old".into())
        );
        let file = survivor.recover(5_000_000).file;
        let read = tidings_core::store::log::read(&file, Time::ZERO);
        assert!(read.store.with_prefix(b"").map(|entry| &entry.key).eq(keys));
        assert_eq!((read.store.index(), read.fault), (5_000_000, None));
        assert_eq!(Survivor::read(&file, log).err(), Some(RecoverError::NotAReplica));
    }
}

#[test]
fn a_replica_stops_at_an_unknown_record_or_a_repeated_position() {
    let (mut contents, mut unknown) = (Contents::default(), Vec::new());
    put(&mut unknown, b"later", |w| _ = w.array(0));
    let batch = [unknown.into(), commit(&mut Store::new(), "a")];
    assert!(contents.apply_batch(&batch, Time::ZERO).is_err() && contents.store().is_empty());
    assert!(contents.accept(piece(3, 0, true, Bytes::new()), Default::default()).is_ok());
    assert!(contents.accept(piece(3, 0, true, Bytes::new()), Default::default()).is_err());
}

#[test]
fn a_request_that_the_library_would_trust_wrongly_is_rejected() {
    let (entry, before) = (|position| piece(position, 0, true, Bytes::new()), Some(log_id(2, 2)));
    assert!(Request::decode(&append(before, vec![entry(3), entry(4)])).is_ok());
    let large = |position| piece(position, 0, true, vec![0; 256 << 10].into());
    for (what, message) in [
        ("a hole", append(before, vec![entry(3), entry(5)])),
        ("a falling term", append(before, vec![Entry { log_id: log_id(1, 3), ..entry(3) }])),
        ("a term above the leader's", append(before, vec![Entry { log_id: log_id(3, 3), ..entry(3) }])),
        (
            "no voters",
            append(
                before,
                vec![Entry { payload: EntryPayload::Membership(Membership::default()), ..entry(3) }],
            ),
        ),
        ("more than 1 MiB", append(before, (3..7).map(large).collect())),
        ("trailing bytes", [&append(before, Vec::new())[..], &[0]].concat().into()),
        ("another version", [&[3], &append(before, Vec::new())[1..]].concat().into()),
    ] {
        assert!(Request::decode(&message).is_err(), "{what}");
    }
}

quickcheck! {
    fn changed_bytes_cause_no_panic(changes: Vec<(usize, u8)>) -> bool {
        let (store, log) = files();
        let mut inputs = [[store, log].concat(), append(Some(log_id(2, 2)), vec![piece(3, 0, true, "x".into())]).to_vec()];
        for (at, byte) in changes.into_iter().take(3) {
            inputs.iter_mut().for_each(|input| {
                let len = input.len();
                input[at % len] = byte;
            });
            fuzz_files(&inputs[0]);
            fuzz_message(&inputs[1]);
        }
        true
    }
}
