//! Keeps the working copy from doubling a leader's memory.
//!
//! A write creates its records in the working copy, and the applied copy decodes them again from the log, as on a follower.
//! The working copy then frees its own records, and refers to the applied ones. Only equal records are replaced, so this
//! changes the contents of neither copy.

use bytes::Bytes;
use tidings_core::store::{Change, SessionId, Store};
use tokio::sync::mpsc;

use super::Leader;
use super::batch::Queued;
use crate::host::lock;

/// Applied batches whose records may wait to be shared. The next batch is proposed only when there is room.
pub(super) const BATCHES_MAX: usize = 16;
/// The size of the records that are shared before other tasks get a turn.
const BYTES_PER_TURN: u64 = 128 << 10;

/// A record that a batch has written, with its size.
pub(super) struct Written(Record, u64);

enum Record {
    Entry(Bytes),
    Session(SessionId),
}

pub(super) fn written_by(commits: &[Queued]) -> Vec<Written> {
    let changes = commits.iter().flat_map(|it| match it {
        Queued::Changes(commit) => &commit.changes[..],
        Queued::Range { .. } => &[],
    });
    let written = changes.filter_map(|change| match change {
        Change::Put(it) => {
            Some(Written(Record::Entry(it.key.clone()), Store::entry_size(&it.key, &it.value)))
        }
        Change::Begin(it) => Some(Written(Record::Session(it.id), Store::session_size(it))),
        _ => None,
    });
    written.collect()
}

impl Leader {
    /// Shares the records of batches that have been applied.
    pub(super) async fn share_records(&self, mut applied: mpsc::Receiver<Vec<Written>>) {
        let mut batches = Vec::new();
        while applied.recv_many(&mut batches, BATCHES_MAX).await > 0 {
            let mut written = batches.drain(..).flatten();
            while self.share_some(&mut written).await {
                tokio::task::yield_now().await;
            }
        }
    }

    /// Returns whether records may remain.
    async fn share_some(&self, written: &mut impl Iterator<Item = Written>) -> bool {
        // A large write would replace the working copy with a clone that still has the old records.
        let _writing = self.writing.read().await;
        let (contents, mut working, mut bytes) = (self.machine.contents(), lock(&self.working), 0);
        written.any(|Written(record, size)| {
            match record {
                Record::Entry(key) => working.share_entry(&contents.store, &key),
                Record::Session(id) => working.share_session(&contents.store, id),
            }
            bytes += size;
            bytes > BYTES_PER_TURN
        })
    }
}
