//! `store.log` in format 2: a replica's snapshot, in the framing of [`tidings_core::log`].
//!
//! | key | MessagePack value |
//! |---|---|
//! | `store` | 2, the format version |
//! | `replica` | \[store ID, predecessors, replica ID, node name\] |
//! | `position` | \[log ID, log ID of the membership, membership, epoch, sequence number, skipped ranges of indexes\] |
//! | `indexes` | \[0, 0, 0, timeline, log ID of the last change of the voters\]. Optional |
//! | those of format 1 | the contents of the store, as commits |
//! | `end` | nil, which distinguishes it from the end of a session |
//!
//! Versions up to 0.4.0 reject a record that they do not know, but ignore further elements in a record of format 1. They
//! read the first `indexes` as a change without an effect.

use std::ops::RangeInclusive;

use tidings_core::log::{self, Entry};
use tidings_core::store::{self, Store};
use tidings_core::{Malformed, Time};

use crate::codec::{
    decode, put, read_array, read_counter, read_list, read_log_id, read_membership, read_name, require,
    write_log_id, write_membership,
};
use crate::evidence::history::Timeline;
use crate::evidence::report::Voters;
use crate::status::StoreName;
use crate::types::{LogId, SnapshotMeta, StoredMembership};

pub(crate) const FORMAT: u64 = 2;
/// A store names at most this many predecessors.
pub(crate) const PREDECESSORS_MAX: usize = 4;
/// Only this many of the latest skipped ranges are kept.
pub(crate) const SKIPPED_MAX: usize = 16;
/// The records up to `replica` fit into this many bytes.
const HEAD_BYTES_MAX: usize = 8 << 10;

const STORE: &[u8] = b"store";
const REPLICA: &[u8] = b"replica";
const POSITION: &[u8] = b"position";
const INDEXES: &[u8] = b"indexes";
/// How the `indexes` record with the timeline starts: an array of five, and three zeros.
const TIMELINE_START: [u8; 4] = [0x95, 0, 0, 0];
const END: Entry<'static> = Entry::Put { key: b"end", value: &[0xc0] };

/// Whose files these are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) store: StoreName,
    pub(crate) replica: u64,
    pub(crate) node: String,
}

/// How far the log has been applied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) meta: SnapshotMeta,
    /// The position of the last takeover.
    pub(crate) epoch: u64,
    /// The sequence number of the next piece.
    pub(crate) sequence: u64,
    /// Indexes that no commit of this store has had.
    pub(crate) skipped: Vec<RangeInclusive<u64>>,
    pub(crate) timeline: Timeline,
    /// See [`Voters::since`].
    pub(crate) voters_since: Option<LogId>,
}

impl Progress {
    pub(crate) fn voters(&self) -> Voters {
        Voters { membership: self.meta.last_membership.membership().clone(), since: self.voters_since }
    }
}

pub(crate) struct Snapshot {
    pub(crate) identity: Identity,
    pub(crate) progress: Progress,
    pub(crate) store: Store,
}

/// The part of the file that differs between replicas.
pub(crate) fn encode_head(Identity { store, replica, node }: &Identity) -> Vec<u8> {
    let mut out = log::HEADER.to_vec();
    put(&mut out, STORE, |w| _ = w.uint(FORMAT));
    put(&mut out, REPLICA, |w| {
        w.array(4).str(&store.id).array(store.predecessors.len());
        store.predecessors.iter().for_each(|id| _ = w.str(id));
        w.uint(*replica).str(node);
    });
    out
}

/// The rest of the file.
pub(crate) fn encode_body(progress: &Progress, store: &Store, now: Time) -> Vec<u8> {
    let Progress { meta, epoch, sequence, skipped, timeline, voters_since } = progress;
    // A buffer that grows is in memory twice while it is copied.
    let mut out = Vec::with_capacity(store.size() as usize + store.size() as usize / 8);
    put(&mut out, POSITION, |w| {
        write_log_id(w.array(6), meta.last_log_id.as_ref());
        write_log_id(w, meta.last_membership.log_id().as_ref());
        write_membership(w, meta.last_membership.membership());
        w.uint(*epoch).uint(*sequence).array(skipped.len());
        skipped.iter().for_each(|range| _ = w.array(2).uint(*range.start()).uint(*range.end()));
    });
    if !timeline.is_empty() {
        put(&mut out, INDEXES, |w| {
            timeline.write(w.array(5).uint(0).uint(0).uint(0));
            write_log_id(w, voters_since.as_ref());
        });
    }
    store::log::dump_commits(store, now).for_each(|commit| store::log::append(&mut out, &commit));
    log::append(&mut out, END).expect("it is short");
    out
}

fn head_entries(file: &[u8]) -> log::Entries<'_> {
    log::replay(&file[..file.len().min(HEAD_BYTES_MAX)]).entries()
}

fn value_of<'a>(entry: Option<Entry<'a>>, wanted: &[u8]) -> Result<&'a [u8], Malformed> {
    match entry {
        Some(Entry::Put { key, value }) if key == wanted => Ok(value),
        _ => Err(Malformed::Type),
    }
}

/// The format version of a `store.log`, if its first record is intact.
pub(crate) fn format_of(file: &[u8]) -> Option<u64> {
    decode(value_of(head_entries(file).next(), STORE).ok()?, |r| r.u64()).ok()
}

/// Whether a `store.log` that starts with these bytes belongs to a replica.
#[must_use]
pub fn is_replica_file(start: &[u8]) -> bool {
    format_of(start) == Some(FORMAT)
}

pub(crate) fn read_identity(file: &[u8]) -> Result<Identity, Malformed> {
    require(is_replica_file(file))?;
    decode(value_of(head_entries(file).nth(1), REPLICA)?, |r| {
        read_array(r, 4)?;
        let store = StoreName { id: read_name(r)?, predecessors: read_list(r, PREDECESSORS_MAX, read_name)? };
        Ok(Identity { store, replica: r.u64()?, node: read_name(r)? })
    })
}

/// # Errors
/// Any part of the file is damaged or missing.
pub(crate) fn read(file: &[u8], now: Time) -> Result<Snapshot, Malformed> {
    let (identity, replay) = (read_identity(file)?, log::replay(file));
    // A replica that receives the file replaces its head.
    require(replay.fault().is_none() && file.starts_with(&encode_head(&identity)))?;
    let mut entries = replay.entries().skip(2).peekable();
    let mut progress = decode(value_of(entries.next(), POSITION)?, |r| {
        read_array(r, 6)?;
        let last_log_id = read_log_id(r)?;
        let last_membership = StoredMembership::new(read_log_id(r)?, read_membership(r)?);
        let (epoch, sequence) = (read_counter(r)?, read_counter(r)?);
        let skipped = read_list(r, SKIPPED_MAX, |r| read_array(r, 2).and_then(|()| Ok(r.u64()?..=r.u64()?)))?;
        let (voters_since, meta) = (*last_membership.log_id(), SnapshotMeta { last_log_id, last_membership });
        Ok(Progress { meta, epoch, sequence, skipped, timeline: Timeline::default(), voters_since })
    })?;
    let extension = value_of(entries.peek().copied(), INDEXES).ok();
    if let Some(extension) = extension.and_then(|value| value.strip_prefix(&TIMELINE_START)) {
        (progress.timeline, progress.voters_since) =
            decode(extension, |r| Ok((Timeline::read(r)?, read_log_id(r)?)))?;
    }
    progress.meta.last_log_id.inspect(|id| progress.timeline.record(id, None));
    let (mut store, dump) = (Store::new(), std::iter::from_fn(|| entries.next_if(|entry| *entry != END)));
    store::log::for_each_commit(dump, |commit| store.apply(now, commit))?;
    require(entries.eq([END]))?;
    Ok(Snapshot { identity, progress, store })
}
