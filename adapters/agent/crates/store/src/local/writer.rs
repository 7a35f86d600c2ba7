//! The writer task. Commits that arrive during one write are grouped into the next.

use std::sync::Arc;
use std::time::Duration;

use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::threads::bulk;
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_runtime::{env, task};
use tidings_core::store::{self, Store};
use tidings_replica::Space;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::Shared;
use super::pending::Batch;
use crate::disk::{Compaction, Disk, GROWTH_MIN, LOG, WriteError};
use crate::types::StoreError;

/// Bytes that may be copied to a compacted log while writes are blocked.
const COPY_MAX: u64 = 1 << 20;
/// Time between two checks of the free space, and of whether the log is still there.
const RECHECK: Duration = Duration::from_secs(3);

type CompactionTask = JoinHandle<Result<Compaction, FileError>>;

/// Writes until the store is closed.
pub(super) async fn run(shared: Arc<Shared>, mut disk: Disk, log: Log) {
    let mut compacting: Option<CompactionTask> = None;
    // Set after a failed write: deletions free space only through compaction.
    let mut is_full = false;
    let (mut recheck_at, mut compacted_size) = (Instant::now() + RECHECK, space(&shared, &disk).data);
    loop {
        shared.lock().disk.log_bytes = disk.len();
        let mut is_outdated = false;
        let is_crowded = compacting.is_some() && space(&shared, &disk).is_crowded(0);
        task::select! {
            () = shared.work.notified(), if !is_crowded => {
                let Some((returned, is_written)) = write(&shared, disk, &log).await else { return };
                disk = returned;
                is_full |= !is_written;
                is_outdated = is_full && shared.lock().durable.as_ref().is_some_and(|it| disk.is_outdated(it));
            }
            Some(done) = async { Some(compacting.as_mut()?.await) } => {
                let Ok(done) = done else { return };
                let Some((returned, next)) = switch_log(disk, done).await else { return };
                disk = returned;
                is_full &= !matches!(next, Ok(None));
                if let Err(error) = &next {
                    log.warn("store", format_args!("Log compaction failed, so the log will keep growing: {error}"));
                }
                compacting = next.unwrap_or_default();
            }
            () = tokio::time::sleep_until(recheck_at) => {
                let log = log.clone();
                let task = env::spawn_blocking(move || {
                    // The next write reports a failure.
                    let _ = restore(&mut disk, &log);
                    (disk.capacity(), disk)
                });
                let Ok((capacity, returned)) = task.await else { return };
                shared.lock().capacity = capacity;
                (disk, recheck_at) = (returned, Instant::now() + RECHECK);
            }
        }
        if shared.lock().pending.is_over() {
            return;
        }
        let space = space(&shared, &disk);
        is_outdated |=
            space.is_compaction_due(space.log + compacted_size.saturating_sub(space.data), GROWTH_MIN);
        if compacting.is_none() && is_outdated {
            compacted_size = space.data;
            let compaction = disk.begin_compaction();
            // Only this task changes the durable copy, so it matches the log.
            let durable = shared.lock().durable.clone();
            let now = shared.now();
            compacting = durable.map(|durable| env::spawn_blocking(move || compaction.fill(&durable, now)));
        }
    }
}

fn space(shared: &Shared, disk: &Disk) -> Space {
    let state = shared.lock();
    disk.space(state.capacity.unwrap_or(Space::UNKNOWN), state.visible().size())
}

/// Writes the pending batch, and returns whether that succeeded. `None`: the runtime is shutting down.
async fn write(shared: &Arc<Shared>, mut disk: Disk, log: &Log) -> Option<(Disk, bool)> {
    let (batch, store) = {
        let mut state = shared.lock();
        state.disk.log_bytes += state.pending.bytes();
        (state.pending.take(), state.working.clone())
    };
    if batch.commits.is_empty() {
        batch.notify_all(&Ok(()));
        return Some((disk, true));
    }
    let is_large = batch.commits.iter().map(|commit| commit.changes.len()).sum::<usize>() > bulk::ITEMS;
    // A disk may be slow, and the agent must not wait for it.
    let (disk_log, start) = (log.clone(), Instant::now());
    let task = env::spawn_blocking(move || {
        let mut bytes = Vec::new();
        batch.commits.iter().for_each(|commit| store::log::append(&mut bytes, commit));
        let written = restore(&mut disk, &disk_log).and_then(|()| disk.append(&bytes));
        (disk, batch, written)
    });
    let (disk, batch, written) = task.await.ok()?;
    shared.lock().disk.writes.record(start.elapsed());
    let (is_written, shared, log) = (written.is_ok(), Arc::clone(shared), log.clone());
    let finish = move || match written {
        Ok(()) => publish(&shared, batch, store, &log),
        Err(error) => roll_back(&shared, batch, error, &log),
    };
    if is_large || !is_written {
        env::spawn_blocking(finish).await.ok()?
    } else {
        finish()
    }
    Some((disk, is_written))
}

/// Writes the log again if it was removed. Blocks.
fn restore(disk: &mut Disk, log: &Log) -> Result<(), WriteError> {
    if disk.restore().map_err(|error| WriteError::Refused(error.to_string()))? {
        log.warn("store", format_args!("{LOG} was removed while in use and has been recreated"));
    }
    Ok(())
}

/// Makes a written batch visible to readers. `store` was the working copy when the batch was taken.
fn publish(shared: &Shared, mut batch: Batch, store: Store, log: &Log) {
    let mut state = shared.lock();
    if state.pending.note(None) {
        log.info("store", format_args!("The store is writable again"));
    }
    batch.ended_sessions().for_each(|id| _ = state.renewed.remove(&id));
    let _old = state.durable.replace(store);
    drop(state);
    shared.follow(std::mem::take(&mut batch.commits));
    batch.notify_all(&Ok(()));
}

/// Undoes a failed batch, and the commits that were built on it.
fn roll_back(shared: &Shared, batch: Batch, error: WriteError, log: &Log) {
    let mut state = shared.lock();
    let later = state.pending.take();
    let mut store = state.visible().clone();
    store.adopt_renewals(&state.working, batch.commits.iter().chain(&later.commits));
    for id in batch.ended_sessions().chain(later.ended_sessions()) {
        state.renewed.get(&id).and_then(|time| store.renew_session(*time, id));
    }
    std::mem::swap(&mut state.working, &mut store);
    let (reason, error) = match error {
        WriteError::Refused(reason) => (reason.clone(), StoreError::Disk(reason)),
        WriteError::Unknown(reason) => (reason.clone(), StoreError::Unknown(reason)),
    };
    if state.pending.note(Some(reason.clone())) {
        log.error("store", format_args!("The store is read-only because a write failed: {reason}"));
    }
    drop(state);
    batch.notify_all(&Err(error.clone()));
    later.notify_all(&Err(error));
    // The rollback may have restored expired sessions.
    shared.sooner.notify_one();
}

/// Switches to the compacted log. If that is far behind, returns a task that catches up first.
async fn switch_log(
    mut disk: Disk,
    done: Result<Compaction, FileError>,
) -> Option<(Disk, Result<Option<CompactionTask>, FileError>)> {
    let compaction = match done {
        Ok(compaction) => compaction,
        Err(error) => return Some((disk, Err(error))),
    };
    let len = disk.len();
    if disk.unseen(&compaction) > COPY_MAX {
        return Some((disk, Ok(Some(env::spawn_blocking(move || compaction.follow(len))))));
    }
    let task = env::spawn_blocking(move || {
        let adopted = compaction.follow(len).and_then(|compaction| disk.switch_to(compaction));
        (disk, adopted.map(|()| None))
    });
    task.await.ok()
}
