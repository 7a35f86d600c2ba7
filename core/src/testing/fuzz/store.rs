//! The log of a store.

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use super::choice;
use crate::interface::time::Time;
use crate::log;
use crate::standalone::store::log as kept;
use crate::standalone::store::{Commit, Condition, Operation, SessionId, Store};

/// Keys of a log's entries; one that no version knows.
const KINDS: [&[u8]; 9] =
    [b"put", b"delete", b"begin", b"end", b"delay", b"indexes", b"commit", b"other", b"range"];

/// The log of keys and sessions. The first byte selects: a raw file; or the contents of entries, to get past the
/// checksums.
pub fn store_log(bytes: &[u8]) {
    let (mode, bytes) = choice(bytes);
    let log = if mode & 1 == 0 { bytes.to_vec() } else { entries(bytes) };
    let read = kept::read(&log, Time::ZERO);
    assert!(read.good_len <= log.len());
    assert!(
        read.fault.is_some() || read.good_len == log.len() || read.good_len == 0,
        "something is left out"
    );
    let dump = read.store.to_commit(Time::ZERO);
    assert_eq!(kept::read(&log[..read.good_len], Time::ZERO).store.to_commit(Time::ZERO), dump);
    let mut written = Vec::new();
    kept::start(&mut written, &dump);
    let again = kept::read(&written, Time::ZERO);
    assert_eq!((again.fault, again.good_len), (None, written.len()));
    assert_eq!(again.store.to_commit(Time::ZERO), dump, "what was read is written otherwise");
    live_on(read.store.clone());
    live_on(apply_as_replica(read.store, &log));
}

/// Applies the log's commits once more, with the decoder for a replica's batches.
fn apply_as_replica(mut store: Store, file: &[u8]) -> Store {
    let mut batch = Vec::new();
    log::start(&mut batch);
    log::replay(file)
        .entries()
        .skip(1)
        .for_each(|entry| log::append(&mut batch, entry).expect("it was read"));
    for (index, runs) in kept::decode_runs(&batch.into()).unwrap_or_default() {
        for run in runs {
            match run {
                kept::Run::Deletes { index, keys } => store.apply_deletes(index, &keys),
                kept::Run::Others(changes) => store.apply(Time::ZERO, Commit { index, changes }),
                kept::Run::Range(keys) => {
                    let others = store.entries_from(b"").filter(|it| !keys.contains(&it.key)).count();
                    store.apply_range(index, &keys);
                    assert_eq!(store.len(), others);
                }
            }
        }
    }
    store
}

/// A valid log: a byte for the kind of an entry, one for the length of its value, the value, and again.
fn entries(mut bytes: &[u8]) -> Vec<u8> {
    let mut log = Vec::new();
    kept::start(&mut log, &Store::new().to_commit(Time::ZERO));
    while let [kind, len, rest @ ..] = bytes {
        let (value, rest) = rest.split_at(usize::from(*len).min(rest.len()));
        let key = KINDS[usize::from(*kind) % KINDS.len()];
        log::append(&mut log, log::Entry::Put { key, value }).expect("far below the limits");
        bytes = rest;
    }
    log
}

/// Each key is written by each session, and all sessions end.
fn live_on(mut store: Store) {
    let keys: Vec<Bytes> =
        store.with_prefix(b"").map(|entry| entry.key.clone()).filter(|key| !key.is_empty()).collect();
    let sessions: Vec<SessionId> = store.sessions().map(|session| session.id).collect();
    let later = Time::ZERO + Duration::from_secs(3600);
    for session in sessions {
        for key in keys.iter().take(8) {
            let condition = Condition::Lock(session);
            let put = Operation::Put { key: key.clone(), value: Bytes::new(), flags: 0, condition };
            let before = store.index();
            let (outcome, commit) = store.transact(later, &[put]);
            assert!(outcome.is_ok() || commit.is_none());
            assert_eq!(store.index(), before + u64::from(commit.is_some()));
        }
        store.renew_session(later, session);
        store.destroy_session(later, session);
    }
    while store.expire(Time::MAX).is_some() {}
    assert_eq!((store.sessions().count(), store.next_expiry()), (0, None));
}
