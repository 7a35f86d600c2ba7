//! Keys and sessions on this machine.
//!
//! With a disk there are two copies of the store. Writes go to the `working` copy, and are answered once they are on disk;
//! readers see the `durable` copy. A failed write rolls the working copy back. Without a disk there is one copy.

mod backup;
mod pending;
mod writer;

use std::fs::File;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use nix::fcntl::Flock;
use tidings_core::Time;
use tidings_core::store::{Commit, Session, SessionId, Store};
use tidings_replica::{Room, Space};
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use self::pending::{CommitWait, NextWrite};
use super::disk::{Disk, LogError, OpenedLog};
use super::holders::Since;
use super::indexes::{DiskStats, Indexes, WatchGuard, index_of};
use super::quota::{Admitted, Quota, split};
use super::types::{ReadResult, ReadTarget, StoreError, WaitOptions, empty, first_index};
use crate::counters::family::Family;
use crate::log::Log;
use crate::util::task;

/// Pause between attempts to expire sessions while writes fail.
const PAUSE: Duration = Duration::from_secs(1);

pub(crate) struct Local {
    shared: Arc<Shared>,
    pub(super) quota: Arc<Quota>,
    timer: JoinHandle<()>,
    /// `None` without a disk, or once closed.
    writer: Mutex<Option<JoinHandle<()>>>,
}

struct Shared {
    /// Zero on the store's clock.
    origin: Instant,
    state: Mutex<State>,
    /// Wakes the timer: a session may expire earlier.
    sooner: Notify,
    /// Wakes the writer.
    work: Notify,
}

struct State {
    working: Store,
    /// The state on disk; `None` without a disk.
    durable: Option<Store>,
    /// Indexes that were skipped at start-up or by `raise`.
    skipped: RangeInclusive<u64>,
    pending: NextWrite,
    indexes: Indexes,
    disk: DiskStats,
    /// See [`Space::capacity`]. `None` without a disk, or if it cannot be measured.
    capacity: Option<u64>,
}

impl Local {
    pub(crate) fn in_memory() -> Local {
        Local::start(Instant::now(), empty(), None)
    }

    /// Opens a persistent store in a locked data directory.
    ///
    /// # Errors
    /// The log cannot be used.
    pub(crate) fn open(dir: &Path, lock: Arc<Flock<File>>, log: Log) -> Result<Local, LogError> {
        let OpenedLog { disk, mut store, damage } = Disk::open(dir, lock, Time::ZERO)?;
        if let Some((level, message)) = damage {
            log.write(level, "store", format_args!("{message}"));
        }
        // The log may be a restored backup, whose clients have seen later indexes.
        let (last, first) = (store.index(), first_index());
        store.apply(Time::ZERO, Commit { index: first, changes: Vec::new() });
        let mut local = Local::start(Instant::now(), store.clone(), Some(store));
        local.shared.lock().skipped = last + 1..=first;
        local.shared.lock().capacity = disk.capacity();
        let writer = task::spawn(writer::run(Arc::clone(&local.shared), disk, log));
        local.writer = Mutex::new(Some(writer));
        Ok(local)
    }

    fn start(origin: Instant, working: Store, durable: Option<Store>) -> Local {
        let (indexes, pending, disk) = (Indexes::of(&working), NextWrite::default(), DiskStats::default());
        // No blocking query uses index 0.
        let state = State { working, durable, skipped: 0..=0, pending, indexes, disk, capacity: None };
        let shared = Shared { origin, state: Mutex::new(state), sooner: Notify::new(), work: Notify::new() };
        let shared = Arc::new(shared);
        let timer = task::spawn(expire_sessions(Arc::clone(&shared)));
        Local { shared, quota: Arc::default(), timer, writer: Mutex::new(None) }
    }

    pub(super) async fn read(
        &self,
        target: ReadTarget,
        since: Option<WaitOptions>,
    ) -> Result<ReadResult, StoreError> {
        if let Some(since) = since {
            self.wait(&target, since).await;
        }
        let state = self.shared.lock();
        Ok(state.indexes.read(state.visible(), &target))
    }

    /// Waits until a target has changed, or the deadline has passed.
    pub(super) async fn wait(&self, target: &ReadTarget, since: WaitOptions) {
        loop {
            let (guard, changed) = {
                let mut state = self.shared.lock();
                let is_over = since.end <= Instant::now() || state.is_foreign_index(since.index);
                if is_over || index_of(state.visible(), target) > since.index {
                    return;
                }
                let notifier = state.indexes.watch(target);
                // The future receives notifications from now on, not only once it is polled.
                (WatchGuard(|| self.shared.lock().indexes.unwatch(target)), notifier.notified_owned())
            };
            let _ = tokio::time::timeout_at(since.end, changed).await;
            drop(guard);
        }
    }

    /// Runs a request, and returns its result once its commit is durable.
    pub(super) async fn write<T>(
        &self,
        request: impl FnOnce(&mut Store, Time) -> (T, Option<Commit>),
    ) -> Result<T, StoreError> {
        let (result, wait) = {
            let mut state = self.shared.lock();
            let expiry = state.working.next_expiry();
            let (result, commit) = request(&mut state.working, self.shared.now());
            if state.working.next_expiry() != expiry {
                self.shared.sooner.notify_one();
            }
            (result, self.shared.settle(&mut state, commit))
        };
        wait.durable().await.map(|()| result)
    }

    /// As [`write`](Self::write), for a request that may need space.
    pub(super) async fn grow<T>(
        &self,
        request: impl FnOnce(&mut Store, Time, &Quota, Room) -> Admitted<T>,
    ) -> Result<T, StoreError> {
        let room = self.room();
        self.write(|store, now| split(request(store, now, &self.quota, room))).await?
    }

    pub(super) fn room(&self) -> Room {
        self.shared.lock().room()
    }

    pub(super) fn shortage(&self) -> Option<StoreError> {
        let state = self.shared.lock();
        self.quota.shortage(state.working.size(), state.room())
    }

    /// Records that a raise has skipped the indexes after `last`, if any.
    pub(super) fn on_raised(&self, last: u64, index: u64) {
        if last < index {
            self.shared.lock().skipped = last + 1..=index;
        }
    }

    pub(super) async fn renew(&self, id: SessionId) -> Result<Option<Session>, StoreError> {
        let now = self.shared.now();
        let state = &mut *self.shared.lock();
        let renewed = state.working.renew_session(now, id).cloned();
        if let (Some(_), Some(durable)) = (&renewed, &mut state.durable) {
            durable.renew_session(now, id);
        }
        Ok(renewed)
    }

    pub(super) fn write_error(&self) -> Option<String> {
        self.shared.lock().pending.failure().map(str::to_owned)
    }

    pub(super) fn with_indexes<T>(&self, read: impl FnOnce(&Indexes) -> T) -> T {
        read(&self.shared.lock().indexes)
    }

    pub(super) fn record_agent(&self, session: SessionId, agent: &str) {
        let State { working, durable, indexes, .. } = &mut *self.shared.lock();
        indexes.record_agent(durable.as_ref().unwrap_or(working), session, agent);
    }

    pub(super) fn metrics(&self) -> Vec<Family> {
        let state = self.shared.lock();
        state.indexes.metrics(state.visible(), &state.disk)
    }

    /// Flushes pending commits, refuses further ones, and releases the directory.
    pub(super) async fn close(&self) {
        let writer = self.writer.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(writer) = writer {
            self.shared.lock().pending.close();
            self.shared.work.notify_one();
            // The log is closed even if the task panicked.
            let _ = writer.await;
        }
    }
}

impl Drop for Local {
    fn drop(&mut self) {
        self.timer.abort();
        let writer = self.writer.lock().unwrap_or_else(PoisonError::into_inner).take();
        writer.iter().for_each(JoinHandle::abort);
    }
}

impl Shared {
    fn now(&self) -> Time {
        Time::ZERO + self.origin.elapsed()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues a commit for the disk. A request without changes also waits until the state that it read is durable.
    fn settle(&self, state: &mut State, commit: Option<Commit>) -> CommitWait {
        let Some(durable) = &state.durable else {
            commit.iter().for_each(|commit| state.indexes.follow(&commit.changes, Since::At));
            return CommitWait::default();
        };
        if commit.is_none() && durable.index() == state.working.index() {
            return CommitWait::default();
        }
        self.work.notify_one();
        state.pending.add(commit)
    }
}

async fn expire_sessions(shared: Arc<Shared>) {
    loop {
        // Expiries that were rolled back are retried after a pause.
        if shared.lock().pending.failure().is_some() {
            tokio::time::sleep(PAUSE).await;
        }
        let next = {
            let mut state = shared.lock();
            while let Some(commit) = state.working.expire(shared.now()) {
                // No client waits for this commit.
                drop(shared.settle(&mut state, Some(commit)));
            }
            state.working.next_expiry().map(|end| shared.origin + end.since(Time::ZERO))
        };
        let end = async {
            match next {
                Some(end) => tokio::time::sleep_until(end).await,
                None => std::future::pending().await,
            }
        };
        task::select! {
            () = end => {}
            () = shared.sooner.notified() => {}
        }
    }
}

impl State {
    fn room(&self) -> Room {
        self.capacity.map_or(Room::UNLIMITED, |capacity| Room {
            size_max: Space::size_max(capacity, 0),
            free: capacity.saturating_sub(self.disk.log_bytes + self.pending.bytes()),
        })
    }

    /// The copy that readers see.
    fn visible(&self) -> &Store {
        self.durable.as_ref().unwrap_or(&self.working)
    }

    /// Whether a client's index comes from another store, or from a state that was lost in a restore.
    fn is_foreign_index(&self, index: u64) -> bool {
        index > self.visible().index() || self.skipped.contains(&index)
    }
}
