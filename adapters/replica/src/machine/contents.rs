//! Turns log entries into changes of the store.

use std::io;

use bytes::Bytes;
use openraft::EntryPayload;
use tidings_core::store::log::Run;
use tidings_core::store::{self, Change, Commit, Store};
use tidings_core::{Malformed, Time, log};

use crate::host::Host;
use crate::snapshot::{Progress, SKIPPED_MAX};
use crate::types::{Entry, LogId, Proposal, StoredMembership, nonce_of};

/// Changes that are reported to the host at a time, so that it never holds its locks for long.
const CHANGES_PER_REPORT: usize = 1024;

/// The store as far as the log has been applied.
#[derive(Clone, Default)]
pub struct Contents {
    pub(crate) store: Store,
    pub(crate) progress: Progress,
    /// The pieces of a batch whose last piece has not arrived yet.
    pub(crate) incomplete: Vec<Bytes>,
    /// The latest entry that has deleted a range, which version 0.5.0 cannot apply.
    pub(crate) last_range: Option<LogId>,
}

/// What an entry means for the store.
pub(crate) enum Effect {
    None,
    /// The piece belongs to an earlier epoch, or follows a hole.
    Skipped,
    /// These pieces form a complete batch.
    Batch(Vec<Bytes>),
    /// A checksum is due.
    Marker,
}

/// The checks of a piece that a deliberate bug disables.
#[derive(Clone, Copy, Default)]
pub(crate) struct Unchecked {
    pub(crate) epoch: bool,
    pub(crate) sequence: bool,
}

impl Contents {
    pub(crate) const fn new(store: Store, progress: Progress) -> Contents {
        Contents { store, progress, incomplete: Vec::new(), last_range: None }
    }

    #[must_use]
    pub const fn store(&self) -> &Store {
        &self.store
    }

    /// Whether a commit has skipped this index, so that a client must have it from another store.
    #[must_use]
    pub fn has_skipped(&self, index: u64) -> bool {
        self.progress.skipped.iter().any(|range| range.contains(&index))
    }

    /// Takes the next entry. The caller passes a complete batch to [`apply_batch`](Self::apply_batch).
    ///
    /// # Errors
    /// The entry does not come after the previous one.
    pub(crate) fn accept(&mut self, entry: Entry, unchecked: Unchecked) -> io::Result<Effect> {
        let (progress, id) = (&mut self.progress, entry.log_id);
        if progress.meta.last_log_id.is_some_and(|last| last.index >= id.index) {
            return Err(io::Error::other(format!("log entry {} is out of order", id.index)));
        }
        progress.meta.last_log_id = Some(id);
        progress.timeline.record(&id, nonce_of(&entry));
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Membership(it) => {
                let mut voters = progress.voters();
                voters.advance(id, &it);
                progress.voters_since = voters.since;
                progress.meta.last_membership = StoredMembership::new(Some(id), it);
            }
            EntryPayload::Normal(Proposal::Marker { .. }) => return Ok(Effect::Marker),
            EntryPayload::Normal(Proposal::Takeover) => {
                (progress.epoch, progress.sequence) = (id.index, 0);
                self.incomplete.clear();
            }
            EntryPayload::Normal(Proposal::Piece(piece)) => {
                let is_next = (piece.epoch == progress.epoch || unchecked.epoch)
                    && (piece.sequence == progress.sequence || unchecked.sequence);
                if !is_next {
                    return Ok(Effect::Skipped);
                }
                progress.sequence += 1;
                self.incomplete.push(piece.bytes);
                if piece.is_last {
                    return Ok(Effect::Batch(std::mem::take(&mut self.incomplete)));
                }
            }
        }
        Ok(Effect::None)
    }

    /// Returns the changes, for [`report`].
    ///
    /// # Errors
    /// The batch cannot be decoded. Nothing has changed.
    pub(crate) fn apply_batch(&mut self, pieces: &[Bytes], now: Time) -> io::Result<Vec<Run>> {
        let commits = decode_batch(pieces).map_err(|error| {
            io::Error::other(format!(
                "cannot decode a commit, which a newer version may have written: {error}"
            ))
        })?;
        for (index, runs) in &commits {
            self.raise(index - u64::from(!runs.is_empty() && *index > 0));
            let commit = |changes: &[Change]| Commit { index: *index, changes: changes.to_vec() };
            self.store.apply(now, commit(&[]));
            for run in runs {
                match run {
                    Run::Deletes { index, keys } => self.store.apply_deletes(*index, keys),
                    Run::Range(keys) => {
                        self.store.apply_range(*index, keys);
                        self.last_range = self.progress.meta.last_log_id;
                    }
                    Run::Others(all) => {
                        all.chunks(CHANGES_PER_REPORT).for_each(|it| self.store.apply(now, commit(it)))
                    }
                }
            }
        }
        Ok(commits.into_iter().flat_map(|(_, runs)| runs).collect())
    }

    /// Skips all indexes up to this one.
    pub(crate) fn raise(&mut self, index: u64) {
        if index > self.store.index() {
            let skipped = &mut self.progress.skipped;
            skipped.push(self.store.index() + 1..=index);
            skipped.drain(..skipped.len().saturating_sub(SKIPPED_MAX));
            self.store.apply(Time::ZERO, Commit { index, changes: Vec::new() });
        }
    }
}

fn decode_batch(pieces: &[Bytes]) -> Result<Vec<(u64, Vec<Run>)>, Malformed> {
    let mut bytes = Vec::with_capacity(log::HEADER.len() + pieces.iter().map(Bytes::len).sum::<usize>());
    log::start(&mut bytes);
    pieces.iter().for_each(|piece| bytes.extend_from_slice(piece));
    store::log::decode_runs(&bytes.into())
}

/// The position of the last batch among these entries that deletes a range, or that may do so and has lost its start.
pub(crate) fn find_last_range(entries: Vec<Entry>) -> Option<u64> {
    let (mut pieces, mut last) = (Vec::new(), None);
    for entry in entries {
        match entry.payload {
            EntryPayload::Normal(Proposal::Takeover) => pieces.clear(),
            EntryPayload::Normal(Proposal::Piece(piece)) => {
                pieces.push(piece.bytes);
                if piece.is_last {
                    let is_free_of_ranges = decode_batch(&std::mem::take(&mut pieces)).is_ok_and(|commits| {
                        !commits.iter().flat_map(|(_, runs)| runs).any(|run| matches!(run, Run::Range(_)))
                    });
                    last = if is_free_of_ranges { last } else { Some(entry.log_id.index) };
                }
            }
            _ => {}
        }
    }
    last
}

/// Passes changes to the host, a few at a time.
pub(super) fn report(run: Run, host: &dyn Host, is_recent: bool) {
    let receive = |changes: &[Change]| host.on_changes(changes, is_recent);
    match run {
        Run::Range(keys) => host.on_emptied(&keys),
        Run::Others(changes) => changes.chunks(CHANGES_PER_REPORT).for_each(receive),
        Run::Deletes { index, keys } => {
            let mut changes = keys.into_iter().map(|key| Change::Delete { key, index });
            while changes.len() > 0 {
                receive(&Vec::from_iter(changes.by_ref().take(CHANGES_PER_REPORT)));
            }
        }
    }
}
