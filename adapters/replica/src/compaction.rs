//! Keeps a replica's files within its disk: takes snapshots, purges the log, and holds writes back meanwhile.

use std::convert::Infallible;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use openraft_rt::watch::WatchReceiver as _;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use crate::host::Level;
use crate::machine::contents::find_last_range;
use crate::member::Member;
use crate::space::{Size, Space};
use crate::types::LogId;

/// Pause after a snapshot could not be written.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct Compaction {
    wanted: Notify,
    finished: Notify,
    is_running: AtomicBool,
}

impl Member {
    pub(crate) fn space(&self) -> Space {
        let (snapshot, log) = (self.machine.file_len() as u64, self.log.file_len());
        Space { capacity: self.shared.capacity(), snapshot, log, data: self.machine.size() }
    }

    /// # Errors
    /// A snapshot of this size does not fit on the disk.
    pub(crate) fn check_room(&self, bytes: u64) -> io::Result<()> {
        match self.space().free() {
            free if free < bytes => Err(io::Error::other(format!(
                "its disk has {} free, but the store's data takes {}",
                Size(free),
                Size(bytes)
            ))),
            _ => Ok(()),
        }
    }

    /// Reads the snapshot for a follower. If it is damaged, the next compaction replaces it.
    pub(crate) async fn read_snapshot(&self) -> io::Result<Bytes> {
        if !self.machine.is_damaged() {
            match self.machine.read_file().await {
                Ok(file) => return Ok(file),
                Err(error) => {
                    let next = "and will be written again from memory. Check this host's disk";
                    self.shared.log(Level::Error, format_args!("store.log is damaged ({error}), {next}"));
                }
            }
        }
        Err(io::Error::other("the leader's store.log is damaged"))
    }

    fn needs_snapshot(&self) -> bool {
        let is_urgent =
            self.machine.is_damaged() || self.machine.contents().last_range > self.machine.saved_position();
        let outdated = if is_urgent { u64::MAX } else { self.machine.outdated_bytes() };
        self.space().is_compaction_due(outdated, self.shared.settings.compact_bytes as u64)
    }

    /// Waits for one compaction, if one is running or due.
    pub(crate) async fn make_room(&self) {
        if self.compaction.is_running.load(Ordering::Relaxed) || self.needs_snapshot() {
            let (finished, mut metrics) = (self.compaction.finished.notified(), self.raft.server_metrics());
            self.compaction.wanted.notify_one();
            tokio::select! {
                biased;
                () = finished => {}
                // The replica has stopped.
                _ = metrics.wait_until(|_| false) => {}
            }
        }
    }

    pub(crate) async fn compact(&self) -> Infallible {
        let (mut purged_for, mut retry_at) = (None, Instant::now());
        loop {
            tokio::select! {
                biased;
                () = self.compaction.wanted.notified() => {}
                () = sleep(self.shared.settings.heartbeat * 2) => {}
            }
            self.compaction.is_running.store(true, Ordering::Relaxed);
            if self.needs_snapshot()
                && Instant::now() >= retry_at
                && let Err(error) = self.machine.take_snapshot().await
            {
                self.shared
                    .log(Level::Warn, format_args!("Log compaction failed, and will be retried: {error}"));
                retry_at = Instant::now() + RETRY_PAUSE;
            }
            if let Some(snapshot) = self.machine.saved_position().filter(|it| Some(*it) != purged_for) {
                purged_for = self.purge(snapshot, purged_for.is_none()).await.map(|()| snapshot);
            }
            self.compaction.is_running.store(false, Ordering::Relaxed);
            self.compaction.finished.notify_waiters();
        }
    }

    /// Removes the entries that a snapshot covers. `None`: that must be tried again.
    async fn purge(&self, snapshot: LogId, is_first: bool) -> Option<()> {
        let (settings, mut metrics) = (&self.shared.settings, self.raft.metrics());
        self.raft.trigger().snapshot().await.ok()?;
        timeout(settings.heartbeat, metrics.wait_until(|it| it.snapshot >= Some(snapshot)))
            .await
            .ok()?
            .ok()?;
        let kept = (settings.compact_bytes as u64 / 4).min(self.space().log_max() / 8);
        // A follower that is behind may come back with version 0.5.0, and then needs the snapshot.
        let range = self.machine.contents().last_range.filter(|id| *id <= snapshot).map(|id| id.index);
        let mut position = self.log.purge_point(&snapshot, kept as usize).max(range);
        if is_first {
            // The last run may have ended between a snapshot and its purge, and this run never applies those entries.
            let rest = self.log.entries(position.map_or(0, |it| it + 1), snapshot.index + 1, usize::MAX);
            position = position.max(find_last_range(rest));
        }
        let Some(position) = position else { return Some(()) };
        self.check_room(self.log.bytes_after(position)).ok()?;
        self.raft.trigger().purge_log(position).await.ok()?;
        // The library postpones the purge while it is sending these entries.
        let _ = timeout(
            settings.heartbeat,
            metrics.wait_until(|it| it.purged.is_some_and(|id| id.index >= position)),
        )
        .await;
        self.log.sync().await.ok()
    }
}
