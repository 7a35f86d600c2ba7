//! Keys and sessions on this machine.
//!
//! With a disk there are two copies of the store. Writes go to the `working` copy, and are answered once they are on disk;
//! readers see the `durable` copy, which is an earlier snapshot of it. A failed write rolls the working copy back. Without a
//! disk there is one copy.

mod pending;
#[cfg(test)]
mod tests;
mod writer;

use std::collections::HashMap;
use std::fs::File;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use nix::fcntl::Flock;
use tidings_agent_runtime::counters::family::Family;
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::task;
use tidings_agent_runtime::threads::bulk;
use tidings_agent_runtime::util::mutex::lock;
use tidings_core::Time;
use tidings_core::store::{Commit, Session, SessionId, Store};
use tidings_replica::{Room, Space, holds_many_locks, written_bytes};
use tokio::sync::{Notify, RwLock};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use self::pending::{CommitWait, NextWrite};
use super::disk::{Disk, LogError, OpenedLog};
use super::holders::Since;
use super::indexes::{DiskStats, Indexes, index_of, wait_until};
use super::quota::Quota;
use super::types::{ReadTarget, StoreError, WaitOptions, empty, first_index, offload};

/// Pause between attempts to expire sessions while writes fail.
const PAUSE: Duration = Duration::from_secs(1);
/// How long a request waits for the disk. Its commit stays queued.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(30);
/// The same for a large request, such as a restore.
const LARGE_COMMIT_TIMEOUT: Duration = Duration::from_secs(600);
/// Time for the last write when the store closes. It is longer only if the disk hangs.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

pub struct Local {
    shared: Arc<Shared>,
    pub(super) quota: Arc<Quota>,
    timer: JoinHandle<()>,
    /// `None` without a disk, or once closed.
    writer: Mutex<Option<JoinHandle<()>>>,
}

struct Shared {
    /// Zero on the store's clock.
    origin: Instant,
    /// Locked only briefly, and before `indexes`.
    state: Mutex<State>,
    indexes: Mutex<Indexes>,
    /// A large write runs against a clone of the working copy, and holds this lock exclusively. Other writes share it, and
    /// renewals do not need it.
    writing: Arc<RwLock<()>>,
    /// Wakes the timer: a session may expire earlier.
    sooner: Notify,
    /// Wakes the writer.
    work: Notify,
}

struct State {
    working: Store,
    /// The state on disk; `None` without a disk.
    durable: Option<Store>,
    /// The last renewal of each session, for a rollback that brings the session back.
    renewed: HashMap<SessionId, Time>,
    /// Indexes that were skipped at start-up or by `raise`.
    skipped: RangeInclusive<u64>,
    pending: NextWrite,
    disk: DiskStats,
    /// See [`Space::capacity`]. `None` without a disk, or if it cannot be measured.
    capacity: Option<u64>,
}

impl Local {
    pub fn in_memory() -> Local {
        Local::start(Instant::now(), empty(), None)
    }

    /// Opens a persistent store in a locked data directory.
    ///
    /// # Errors
    /// The log cannot be used.
    pub fn open(dir: &Path, lock: Arc<Flock<File>>, log: Log) -> Result<Local, LogError> {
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
        let state = State {
            working,
            durable,
            renewed: HashMap::new(),
            skipped: 0..=0,
            pending,
            disk,
            capacity: None,
        };
        let shared = Shared {
            origin,
            state: Mutex::new(state),
            indexes: Mutex::new(indexes),
            writing: Arc::default(),
            sooner: Notify::new(),
            work: Notify::new(),
        };
        let shared = Arc::new(shared);
        let timer = task::spawn(expire_sessions(Arc::clone(&shared)));
        Local { shared, quota: Arc::default(), timer, writer: Mutex::new(None) }
    }

    pub(super) fn read<T>(&self, read: impl FnOnce(&Store) -> T) -> T {
        read(self.shared.lock().visible())
    }

    /// Waits until a target has changed, or the deadline has passed.
    pub(super) async fn wait(&self, target: &ReadTarget, since: WaitOptions) {
        let changed = wait_until(&self.shared.indexes, target, || {
            let state = self.shared.lock();
            state.is_foreign_index(since.index) || index_of(state.visible(), target) > since.index
        });
        let _ = tokio::time::timeout_at(since.end, changed).await;
    }

    /// Runs a request, and returns its result once its commit is durable.
    pub(super) async fn write<T: Send + 'static>(
        &self,
        is_large: bool,
        request: impl FnOnce(&mut Store, Time, Room) -> (T, Option<Commit>) + Send + 'static,
    ) -> Result<T, StoreError> {
        let (result, wait) = self.shared.execute(is_large, request).await?;
        let limit = if is_large { LARGE_COMMIT_TIMEOUT } else { COMMIT_TIMEOUT };
        let hung = |_| StoreError::Unknown("the store host's disk is not responding".into());
        tokio::time::timeout(limit, wait.durable()).await.map_err(hung)?.map(|()| result)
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
        {
            let (mut state, now) = (self.shared.lock(), self.shared.now());
            if !state.working.is_overdue(now, id) {
                return Ok(state.renew(now, id));
            }
        }
        // A large write may be expiring the session right now.
        let _writing = self.shared.writing.read().await;
        Ok(self.shared.lock().renew(self.shared.now(), id))
    }

    pub(super) fn write_error(&self) -> Option<String> {
        self.shared.lock().pending.failure().map(str::to_owned)
    }

    pub(super) fn with_indexes<T>(&self, read: impl FnOnce(&Indexes) -> T) -> T {
        read(&lock(&self.shared.indexes))
    }

    pub(super) fn record_agent(&self, session: SessionId, agent: &str) {
        self.read(|store| lock(&self.shared.indexes).record_agent(store, session, agent));
    }

    pub(super) fn metrics(&self) -> Vec<Family> {
        let state = self.shared.lock();
        lock(&self.shared.indexes).metrics(state.visible(), &state.disk)
    }

    /// Flushes pending commits, refuses further ones, and releases the directory.
    pub(super) async fn close(&self) {
        let writer = self.writer.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(writer) = writer {
            self.shared.lock().pending.close();
            self.shared.work.notify_one();
            // The log is closed even if the task panicked. No client has been told that an unfinished write succeeded.
            let _ = tokio::time::timeout(CLOSE_TIMEOUT, writer).await;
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

    async fn execute<T: Send + 'static>(
        self: &Arc<Self>,
        is_large: bool,
        request: impl FnOnce(&mut Store, Time, Room) -> (T, Option<Commit>) + Send + 'static,
    ) -> Result<(T, CommitWait), StoreError> {
        if is_large {
            let (writing, shared, now) =
                (Arc::clone(&self.writing).write_owned().await, Arc::clone(self), self.now());
            return offload(move || {
                let _writing = writing;
                shared.execute_large(now, request)
            })
            .await?;
        }
        let _writing = self.writing.read().await;
        let mut state = self.lock();
        state.pending.check_open()?;
        let (expiry, room) = (state.working.next_expiry(), state.room());
        let (result, mut commit) = request(&mut state.working, self.now(), room);
        if state.working.next_expiry() != expiry {
            self.sooner.notify_one();
        }
        let wait = self.enqueue(&mut state, commit.as_ref().map_or(0, written_bytes), &mut commit);
        self.follow(commit);
        Ok((result, wait))
    }

    /// The request must not create a session.
    fn execute_large<T>(
        &self,
        now: Time,
        request: impl FnOnce(&mut Store, Time, Room) -> (T, Option<Commit>),
    ) -> Result<(T, CommitWait), StoreError> {
        let (mut store, room) = {
            let state = self.lock();
            (state.working.clone(), state.room())
        };
        let base = store.index();
        let (result, mut commit) = request(&mut store, now, room);
        let (bytes, mut state) = (commit.as_ref().map_or(0, written_bytes), self.lock());
        state.pending.check_open()?;
        // The request has seen commits that were rolled back in the meantime.
        if state.working.index() != base {
            return Err(StoreError::Disk(state.pending.failure().unwrap_or_default().to_owned()));
        }
        store.adopt_renewals(&state.working, &commit);
        std::mem::swap(&mut state.working, &mut store);
        let wait = self.enqueue(&mut state, bytes, &mut commit);
        drop(state);
        self.follow(commit);
        Ok((result, wait))
    }

    /// Takes a commit for the disk, if there is one. A request without changes also waits until the state that it read is
    /// durable.
    fn enqueue(&self, state: &mut State, bytes: u64, commit: &mut Option<Commit>) -> CommitWait {
        if state.visible().index() == state.working.index() {
            return CommitWait::default();
        }
        self.work.notify_one();
        state.pending.add(bytes, commit.take())
    }

    /// Updates the indexes for commits that have become visible.
    fn follow(&self, commits: impl IntoIterator<Item = Commit>) {
        for commit in commits {
            commit.changes.chunks(bulk::ITEMS).for_each(|some| lock(&self.indexes).follow(some, Since::At));
            lock(&self.indexes).finish_commit(commit.index);
        }
    }
}

async fn expire_sessions(shared: Arc<Shared>) {
    loop {
        // Expiries that were rolled back are retried after a pause.
        if shared.lock().pending.failure().is_some() {
            tokio::time::sleep(PAUSE).await;
        }
        let now = shared.now();
        let is_next_large = || {
            let working = &shared.lock().working;
            working.overdue(now).map(|id| holds_many_locks(working, id))
        };
        // No client waits for these commits. The count ends the loop if they are rolled back as fast as they are made.
        let count = shared.lock().working.session_count();
        for is_large in std::iter::from_fn(is_next_large).take(count) {
            if let Err(StoreError::NoLeader) =
                shared.execute(is_large, |store, now, _| ((), store.expire(now))).await
            {
                return;
            }
        }
        let next = shared.lock().working.next_expiry().map(|end| shared.origin + end.since(Time::ZERO));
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
    fn renew(&mut self, now: Time, id: SessionId) -> Option<Session> {
        let session = self.working.renew_session(now, id)?;
        if self.durable.is_some() {
            self.renewed.insert(id, now);
        }
        Some(session.clone())
    }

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
