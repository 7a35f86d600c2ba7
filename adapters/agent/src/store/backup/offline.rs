//! Restores a backup into the log of a store that is not running.

use bytes::Bytes;
use tidings_core::Time;
use tidings_core::store::{Commit, Store, log};

use super::{Backup, RestoreReport};
use crate::store::disk::PIECE;
use crate::store::types::{empty, first_index};

/// The complete log of `store` after the restore, by the same rules as in a running store. `version` becomes the version of
/// the prepared queries.
pub(crate) fn restored_log(store: Store, backup: Backup, version: Bytes) -> (Vec<u8>, RestoreReport) {
    let mut store = if store.index() == 0 { empty() } else { store };
    // Fencing tokens must exceed those of the store, of the backup, and of a lost store that ran on after the backup.
    let index = store.index().max(backup.index).max(first_index());
    store.apply(Time::ZERO, Commit { index, changes: Vec::new() });
    let (commit, report) = backup.commit(&store, version);
    if let Some(commit) = commit {
        store.apply(Time::ZERO, commit);
    }
    let (Commit { index, changes }, mut bytes) = (store.to_commit(Time::ZERO), Vec::new());
    log::start(&mut bytes, &Commit { index, changes: Vec::new() });
    for piece in changes.chunks(PIECE) {
        log::append(&mut bytes, &Commit { index, changes: piece.to_vec() });
    }
    (bytes, report)
}
