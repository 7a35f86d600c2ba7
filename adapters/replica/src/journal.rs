//! `replica.log`: a replica's vote and log entries, in the framing of [`tidings_core::log`].
//!
//! The first record has the key `replica`, and holds the format version and the replica's ID. Each further record is a
//! batch, which is synced before the next one is written. Its key is `batch`, followed by the replica's ID and the
//! record's own offset, as eight big-endian bytes each. Such a key behind some damage proves that the damaged part had
//! been synced, and so is not an interrupted write.
//!
//! The value of a batch is a sequence of MessagePack values, in which a kind precedes each item:
//!
//! | kind | item |
//! |---|---|
//! | 0 | a vote |
//! | 1 | an entry |
//! | 2 | the position from which entries are removed |
//! | 3 | the log ID up to which entries are in the snapshot |
//!
//! The three highest positions of kind 2 remove nothing. They record what the replica has [`Lost`], in a way that version
//! 0.3.0 can still read. In the same way, a position of 2^61 + P records that the entries up to P are committed.

use std::collections::VecDeque;

use tidings_core::Malformed;
use tidings_core::log::{self, Defect};
use tidings_core::wire::msgpack::Reader;

use crate::codec::{
    decode, encode, put, read_counter, read_entry, read_log_id, read_vote, require, write_entry,
    write_log_id, write_vote,
};
use crate::types::{BATCH_BYTES_MAX, Entry, LogId, Vote, entry_size, next_position};

pub(crate) const FORMAT: u64 = 1;
const REPLICA: &[u8] = b"replica";
const BATCH: &[u8] = b"batch";
/// Bytes of a record before its key.
const KEY_OFFSET: usize = 15;
/// Maximum bytes of a record that holds only a vote.
const VOTE_RECORD_BYTES_MAX: usize = KEY_OFFSET + BATCH.len() + 16 + 21;
/// Added to the position of an [`Item::Committed`].
const COMMITTED: u64 = 1 << 61;

/// What a replica may have acknowledged and then lost, because the last batch of its log was damaged or it may be a clone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Lost {
    #[default]
    Nothing,
    Entries,
    /// Entries or a vote.
    Vote,
}

impl Lost {
    const fn position(self) -> u64 {
        (1 << 62) - 1 - self as u64
    }
}

/// A change to a [`Journal`].
#[derive(Clone, Debug)]
pub(crate) enum Item {
    Vote(Vote),
    Entry(Entry),
    Truncate(u64),
    Purge(LogId),
    Lost(Lost),
    Committed(u64),
}

impl Item {
    pub(crate) fn size(&self) -> usize {
        if let Item::Entry(entry) = self { entry_size(entry) } else { 32 }
    }
}

/// The contents of the file.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Journal {
    pub(crate) vote: Option<Vote>,
    pub(crate) purged: Option<LogId>,
    pub(crate) entries: VecDeque<Entry>,
    pub(crate) lost: Lost,
    /// The entries up to this position are known to be committed. The file lags a little behind.
    pub(crate) committed: u64,
}

/// What [`read`] has found.
pub(crate) struct Replayed {
    pub(crate) replica: u64,
    /// Everything before the first damage.
    pub(crate) journal: Journal,
    pub(crate) damage: Option<Damage>,
    /// Bytes before the damage.
    pub(crate) intact_len: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Damage {
    /// The last batch is cut short, so it was never synced.
    Torn,
    /// The last batch has its full length. Its write was interrupted, or it was synced and has been damaged since.
    LastBatch,
    /// A batch that had been synced is affected.
    Synced,
}

impl Journal {
    pub(crate) fn last(&self) -> Option<LogId> {
        self.entries.back().map(|entry| entry.log_id).or(self.purged)
    }

    /// The number of entries before a position.
    pub(crate) fn count_before(&self, position: u64) -> usize {
        self.entries.partition_point(|entry| entry.log_id.index < position)
    }

    pub(crate) fn apply(&mut self, item: Item) {
        match item {
            Item::Lost(lost) => self.lost = lost,
            Item::Vote(vote) => self.vote = Some(vote),
            Item::Entry(entry) => self.entries.push_back(entry),
            Item::Committed(position) => self.committed = position.min(self.last().map_or(0, |id| id.index)),
            Item::Truncate(position) => {
                self.entries.truncate(self.count_before(position));
                self.committed = self.committed.min(position.saturating_sub(1));
            }
            Item::Purge(id) => {
                self.entries.drain(..self.count_before(id.index + 1));
                self.purged = Some(id);
            }
        }
    }

    /// The complete file.
    pub(crate) fn encode(&self, replica: u64) -> Vec<u8> {
        let mut out = log::HEADER.to_vec();
        put(&mut out, REPLICA, |w| _ = w.uint(FORMAT).uint(replica));
        let entries = self.entries.iter().cloned().map(Item::Entry);
        let mut items = self
            .vote
            .map(Item::Vote)
            .into_iter()
            .chain(self.purged.map(Item::Purge))
            .chain((self.lost != Lost::Nothing).then_some(Item::Lost(self.lost)))
            .chain(entries)
            .chain((self.committed > 0).then_some(Item::Committed(self.committed)))
            .peekable();
        while items.peek().is_some() {
            let mut room = BATCH_BYTES_MAX;
            let mut fits = |item: &Item| room.checked_sub(item.size()).inspect(|left| room = *left).is_some();
            let batch: Vec<Item> = std::iter::from_fn(|| items.next_if(&mut fits)).collect();
            out.extend(encode_batch(replica, out.len() as u64, &batch));
        }
        // Damage to the batches above must not pass for an interrupted write.
        out.extend(encode_batch(replica, out.len() as u64, &[]));
        out
    }
}

fn batch_key(replica: u64, offset: u64) -> Vec<u8> {
    [BATCH, &replica.to_be_bytes(), &offset.to_be_bytes()].concat()
}

/// The record to append at `offset`. The items must fit into [`BATCH_BYTES_MAX`].
pub(crate) fn encode_batch(replica: u64, offset: u64, items: &[Item]) -> Vec<u8> {
    let value = encode(|w| {
        for item in items {
            match item {
                Item::Vote(vote) => write_vote(w.uint(0), vote),
                Item::Entry(entry) => write_entry(w.uint(1), entry),
                Item::Truncate(position) => _ = w.uint(2).uint(*position),
                Item::Lost(lost) => _ = w.uint(2).uint(lost.position()),
                Item::Committed(position) => _ = w.uint(2).uint(COMMITTED + position.min(&(COMMITTED / 2))),
                Item::Purge(id) => write_log_id(w.uint(3), Some(id)),
            }
        }
    });
    let mut out = Vec::with_capacity(value.len() + 64);
    log::append(&mut out, log::Entry::Put { key: &batch_key(replica, offset), value: &value })
        .expect("a batch is smaller than a record");
    out
}

fn header(file: &[u8]) -> Option<&[u8]> {
    match log::replay(&file[..file.len().min(256)]).entries().next()? {
        log::Entry::Put { key: REPLICA, value } => Some(value),
        _ => None,
    }
}

/// The format version of a `replica.log`, if its first record is intact.
pub(crate) fn format_of(file: &[u8]) -> Option<u64> {
    Reader::new(header(file)?).u64().ok()
}

/// # Errors
/// The first record is damaged, so that the file belongs to no known replica.
pub(crate) fn read(file: &[u8]) -> Result<Replayed, Malformed> {
    let header = header(file).ok_or(Malformed::Type)?;
    let replica = decode(header, |r| require(r.u64()? == FORMAT).and_then(|()| r.u64()))?;
    let (replay, mut journal) = (log::replay(file), Journal::default());
    let mut offset = log::HEADER.len() + KEY_OFFSET + REPLICA.len() + header.len();
    for record in replay.entries().skip(1) {
        let is_valid = match record {
            log::Entry::Put { key, value } if key == batch_key(replica, offset as u64) => {
                offset += KEY_OFFSET + key.len() + value.len();
                apply_batch(&mut journal, value).is_ok()
            }
            _ => false,
        };
        if !is_valid {
            return Ok(Replayed { replica, journal, damage: Some(Damage::Synced), intact_len: offset });
        }
    }
    let starts_batch = |offset: usize| {
        let key = file.get(offset + KEY_OFFSET..).unwrap_or_default();
        key.starts_with(BATCH) && key.starts_with(&batch_key(replica, offset as u64))
    };
    let damage = replay.fault().map(|fault| {
        let is_synced = fault.defect == Defect::Form || (fault.at + 1..file.len()).any(starts_batch);
        match fault.defect {
            _ if is_synced => Damage::Synced,
            Defect::Torn => Damage::Torn,
            _ => Damage::LastBatch,
        }
    });
    if damage == Some(Damage::LastBatch) {
        let lost = if file.len() - offset <= VOTE_RECORD_BYTES_MAX { Lost::Vote } else { Lost::Entries };
        journal.lost = journal.lost.max(lost);
    }
    Ok(Replayed { replica, journal, damage, intact_len: offset })
}

fn apply_batch(journal: &mut Journal, batch: &[u8]) -> Result<(), Malformed> {
    let r = &mut Reader::new(batch);
    while !r.is_empty() {
        let item = match r.u64()? {
            0 => Item::Vote(read_vote(r)?),
            1 => {
                let (entry, last) = (read_entry(r)?, journal.last());
                require(entry.log_id.index == next_position(last.as_ref()) && Some(entry.log_id) > last)?;
                Item::Entry(entry)
            }
            2 => {
                let position = read_counter(r)?;
                let lost = [Lost::Nothing, Lost::Entries, Lost::Vote]
                    .into_iter()
                    .find(|it| it.position() == position);
                match (lost, position.checked_sub(COMMITTED)) {
                    (Some(lost), _) => Item::Lost(lost),
                    (None, Some(committed)) => Item::Committed(committed.min(COMMITTED / 2)),
                    (None, None) => Item::Truncate(position),
                }
            }
            3 => {
                require(journal.last().is_none())?;
                Item::Purge(read_log_id(r)?.ok_or(Malformed::Type)?)
            }
            _ => return Err(Malformed::Type),
        };
        journal.apply(item);
    }
    Ok(())
}
