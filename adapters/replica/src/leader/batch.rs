//! Encodes commits for the log.
//!
//! A very large delete is logged as a range, because replicating its keys would delay other writes for seconds. Version
//! 0.5.0 stops at such an entry. It is therefore used only if no replica or spare runs that version, and each replica
//! [compacts](crate::compaction) it away at once.

use std::ops::RangeInclusive;

use bytes::Bytes;
use tidings_core::store::{Commit, Store, log};

use super::Leader;
use super::sharing::{Written, written_by};
use crate::host::offload;
use crate::types::PIECE_BYTES_MAX;

/// A batch with more changes or bytes is encoded on another thread.
const INLINE_CHANGES_MAX: usize = 512;
const INLINE_BYTES_MAX: u64 = 256 << 10;

/// A commit that waits to be proposed.
pub(super) enum Queued {
    Changes(Commit),
    Range { index: u64, keys: RangeInclusive<Bytes> },
}

/// Commits that are proposed together.
pub(super) struct Batch {
    pub(super) bytes: Bytes,
    pub(super) piece_len: usize,
    pub(super) written: Vec<Written>,
}

impl Leader {
    /// `None` if the latest commit of `store` has to list its changes.
    pub(super) fn as_range(&self, store: &Store, commit: &Commit) -> Option<Queued> {
        if commit.changes.len() < self.range_keys_min || !self.all_read_ranges() {
            return None;
        }
        Some(Queued::Range { index: commit.index, keys: store.emptied_range(commit)? })
    }

    fn all_read_ranges(&self) -> bool {
        let (peers, contents) = (self.host.cluster().peers, self.machine.contents());
        let reads_ranges = |id: u64| {
            id == self.machine.identity().replica
                || peers.iter().any(|it| it.advert.replica == id && it.advert.can_read_ranges())
        };
        contents.progress.meta.last_membership.nodes().all(|(id, _)| reads_ranges(*id))
            && peers.iter().all(|it| !it.is_alive || it.advert.can_read_ranges())
    }

    /// `size` is that of the written entries.
    pub(super) async fn encode(&self, commits: Vec<Queued>, size: u64) -> Option<Batch> {
        let count = |it: &Queued| if let Queued::Changes(commit) = it { commit.changes.len() } else { 1 };
        let changes: usize = commits.iter().map(count).sum();
        let encode = move || {
            let (mut bytes, mut pieces_min) = (Vec::new(), 1);
            for commit in &commits {
                match commit {
                    Queued::Changes(commit) => log::append(&mut bytes, commit),
                    Queued::Range { index, keys } => {
                        log::append_range(&mut bytes, *index, keys);
                        // Replicas apply a batch of several pieces on another thread.
                        pieces_min = 2;
                    }
                }
            }
            bytes.shrink_to_fit();
            let piece_len = bytes.len().div_ceil(pieces_min).min(PIECE_BYTES_MAX);
            Batch { bytes: bytes.into(), piece_len, written: written_by(&commits) }
        };
        if changes > INLINE_CHANGES_MAX || size > INLINE_BYTES_MAX {
            offload(&*self.host, encode).await.ok()
        } else {
            Some(encode())
        }
    }
}
