//! The task that writes: all commits that have come while it was writing, at once.

use std::sync::Arc;

use tokio::task::{JoinHandle, spawn_blocking};

use super::Shared;
use super::pending::Batch;
use crate::errors::FileError;
use crate::log::Log;
use crate::store::StoreError;
use crate::store::disk::{Compaction, Disk, WriteError};

/// Bytes that may be copied to a fresh log while writers wait.
const COPY_MAX: u64 = 1 << 20;

type Rewriting = JoinHandle<Result<Compaction, FileError>>;

/// Writes until the store is closed.
pub(super) async fn run(shared: Arc<Shared>, mut disk: Disk, log: Log) {
    let mut rewriting: Option<Rewriting> = None;
    // Since a write failed: what was deleted meanwhile makes room only in a fresh log.
    let mut is_full = false;
    loop {
        let mut is_outdated = false;
        tokio::select! {
            () = shared.work.notified() => {
                let Some((returned, is_written)) = write(&shared, disk, &log).await else { return };
                disk = returned;
                is_full |= !is_written;
                is_outdated = is_full && shared.lock().durable.as_ref().is_some_and(|it| disk.is_outdated(it));
            }
            Some(done) = async { Some(rewriting.as_mut()?.await) } => {
                let Ok(done) = done else { return };
                let Some((returned, next)) = switch_log(disk, done).await else { return };
                disk = returned;
                is_full &= !matches!(next, Ok(None));
                if let Err(error) = &next {
                    log.warn("store", format_args!("The log is not written afresh, and grows on: {error}"));
                }
                rewriting = next.unwrap_or_default();
            }
        }
        if shared.lock().pending.is_over() {
            return;
        }
        if rewriting.is_none() && (is_outdated || disk.has_grown()) {
            let fresh = disk.begin_compaction();
            // Nobody else changes what is kept: it is just what the log holds.
            let kept = shared.lock().durable.clone();
            let now = shared.now();
            rewriting = kept.map(|kept| spawn_blocking(move || fresh.fill(kept.to_commit(now))));
        }
    }
}

/// Writes what has come so far; whether that succeeded. `None`: the runtime ends.
async fn write(shared: &Shared, mut disk: Disk, log: &Log) -> Option<(Disk, bool)> {
    let mut batch = shared.lock().pending.take();
    let bytes = std::mem::take(&mut batch.bytes);
    let written = if bytes.is_empty() {
        Ok(())
    } else {
        // A disk may be slow, and the agent must not wait for it.
        let task = spawn_blocking(move || {
            let written = disk.append(&bytes);
            (disk, written)
        });
        let written;
        (disk, written) = task.await.ok()?;
        written
    };
    let is_written = written.is_ok();
    match written {
        Ok(()) => keep(shared, batch, log),
        Err(lost) => roll_back(shared, batch, lost, log),
    }
    Some((disk, is_written))
}

/// Shows what is on disk now.
fn keep(shared: &Shared, mut batch: Batch, log: &Log) {
    let now = shared.now();
    let mut state = shared.lock();
    let commits = std::mem::take(&mut batch.commits);
    if !commits.is_empty() && state.pending.note(false) {
        log.info("store", format_args!("The store can be written again"));
    }
    let state = &mut *state;
    for commit in commits {
        state.show(&commit);
        if let Some(kept) = &mut state.durable {
            kept.apply(now, commit);
        }
    }
    batch.notify_all(&Ok(()));
}

/// Undoes what is not on disk, and what was built on it since.
fn roll_back(shared: &Shared, batch: Batch, lost: WriteError, log: &Log) {
    let mut state = shared.lock();
    let later = state.pending.take();
    let state = &mut *state;
    if let Some(kept) = &state.durable {
        let commits: Vec<_> = batch.commits.iter().chain(&later.commits).cloned().collect();
        state.working.roll_back(kept, &commits);
    }
    let (reason, error) = match lost {
        WriteError::Refused(reason) => (reason.clone(), StoreError::Disk(reason)),
        WriteError::Unknown(reason) => (reason.clone(), StoreError::Unknown(reason)),
    };
    if state.pending.note(true) {
        log.error(
            "store",
            format_args!("Keys and sessions cannot be written, requests that change them fail: {reason}"),
        );
    }
    batch.notify_all(&Err(error.clone()));
    later.notify_all(&Err(error));
    // Sessions whose time was over are there again.
    shared.sooner.notify_one();
}

/// Goes on in a fresh log that has everything; one that lacks much is first sent after it.
async fn switch_log(
    mut disk: Disk,
    done: Result<Compaction, FileError>,
) -> Option<(Disk, Result<Option<Rewriting>, FileError>)> {
    let fresh = match done {
        Ok(fresh) => fresh,
        Err(error) => return Some((disk, Err(error))),
    };
    let len = disk.len();
    if disk.unseen(&fresh) > COPY_MAX {
        return Some((disk, Ok(Some(spawn_blocking(move || fresh.follow(len))))));
    }
    let task = spawn_blocking(move || {
        let adopted = fresh.follow(len).and_then(|fresh| disk.switch_to(fresh));
        (disk, adopted.map(|()| None))
    });
    task.await.ok()
}
