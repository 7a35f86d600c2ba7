//! Keys and sessions on this machine.
//!
//! With a disk there are two copies of the store. Requests are decided by the one that is `ahead`, and answered when
//! what they changed is on disk; readers see the other one, which has nothing but that. If the disk refuses a write,
//! the first becomes like the second again. Without a disk there is one.

mod pending;
mod waiting;
mod writer;

use std::fs::File;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use nix::fcntl::Flock;
use tidings_core::Time;
use tidings_core::registry::catalog::Catalog;
use tidings_core::store::{Commit, Operation, Outcome, Session, SessionId, Store};
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use self::pending::{CommitWait, NextWrite};
use self::waiting::Watchers;
use super::disk::{Disk, LogError, Opened};
use super::nodes::Nodes;
use super::{PAGE_BYTES, ReadResult, ReadTarget, StoreError, WaitOptions, empty, first_index, page_size};
use crate::log::Log;

/// Time between attempts to end sessions while the disk refuses writes.
const PAUSE: Duration = Duration::from_secs(1);

/// The store of this machine.
pub(crate) struct Local {
    shared: Arc<Shared>,
    timer: JoinHandle<()>,
    /// With a disk. Taken by who waits for its end.
    writer: Mutex<Option<JoinHandle<()>>>,
}

struct Shared {
    /// Zero on the store's clock.
    origin: Instant,
    state: Mutex<State>,
    /// A session may end earlier than the timer knows.
    sooner: Notify,
    /// Something is to be written.
    work: Notify,
}

struct State {
    working: Store,
    /// What is on disk; `None`: nothing ever is.
    durable: Option<Store>,
    /// Indexes that no change has got, below others.
    skipped: RangeInclusive<u64>,
    /// What is on its way there.
    pending: NextWrite,
    waiting: Watchers,
    nodes: Nodes,
}

impl Local {
    /// An empty one in memory.
    pub(crate) fn in_memory() -> Local {
        Local::start(Instant::now(), empty(), None)
    }

    /// One that outlives the process, in a directory that is this agent's while the lock lives. Also returns what is
    /// to be told about its log.
    ///
    /// # Errors
    /// The log cannot be used.
    pub(crate) fn open(dir: &Path, lock: Arc<Flock<File>>, log: Log) -> Result<Local, LogError> {
        let Opened { disk, mut store, news } = Disk::open(dir, lock, Time::ZERO)?;
        if let Some((level, message)) = news {
            log.write(level, "store", format_args!("{message}"));
        }
        // It may be an old copy of another one, whose clients know later indexes.
        let (last, first) = (store.index(), first_index());
        store.apply(Time::ZERO, Commit { index: first, changes: Vec::new() });
        let mut local = Local::start(Instant::now(), store.clone(), Some(store));
        local.shared.lock().skipped = last + 1..=first;
        let writer = tokio::spawn(writer::run(Arc::clone(&local.shared), disk, log));
        local.writer = Mutex::new(Some(writer));
        Ok(local)
    }

    fn start(origin: Instant, ahead: Store, kept: Option<Store>) -> Local {
        let (nodes, pending, waiting) = (Nodes::of(&ahead), NextWrite::default(), Watchers::default());
        // Nobody waits for an index above 0.
        let state = State { working: ahead, durable: kept, skipped: 0..=0, pending, waiting, nodes };
        let shared = Shared { origin, state: Mutex::new(state), sooner: Notify::new(), work: Notify::new() };
        let shared = Arc::new(shared);
        let timer = tokio::spawn(end_in_time(Arc::clone(&shared)));
        Local { shared, timer, writer: Mutex::new(None) }
    }

    pub(super) async fn read(
        &self,
        what: ReadTarget,
        since: Option<WaitOptions>,
    ) -> Result<ReadResult, StoreError> {
        let Some(since) = since else { return Ok(self.shared.lock().read(&what)) };
        loop {
            let (listener, changed) = {
                let mut state = self.shared.lock();
                let is_over = since.end <= Instant::now() || state.is_from_elsewhere(since.index);
                if is_over || state.index(&what) > since.index {
                    return Ok(state.read(&what));
                }
                let bell = state.waiting.watch(&what);
                // It hears from now on, not from when it is asked first.
                (Listener { shared: &self.shared, what: &what }, bell.notified_owned())
            };
            let _ = tokio::time::timeout_at(since.end, changed).await;
            drop(listener);
        }
    }

    pub(super) async fn transact(&self, operations: Vec<Operation>) -> Result<Outcome, StoreError> {
        let (outcome, ticket) = {
            let mut state = self.shared.lock();
            let (outcome, commit) = state.working.transact(self.shared.now(), &operations);
            (outcome, self.shared.settle(&mut state, commit))
        };
        ticket.kept().await?;
        Ok(outcome)
    }

    /// Goes on from this index, if it has not reached it. Returns the one that it has reached.
    pub(super) async fn raise(&self, index: u64) -> Result<u64, StoreError> {
        let (last, ticket) = {
            let mut state = self.shared.lock();
            let last = state.working.index();
            if index <= last {
                return Ok(last);
            }
            let commit = Commit { index, changes: Vec::new() };
            state.working.apply(self.shared.now(), commit.clone());
            (last, self.shared.settle(&mut state, Some(commit)))
        };
        ticket.kept().await?;
        self.shared.lock().skipped = last + 1..=index;
        Ok(index)
    }

    pub(super) async fn begin(&self, session: Session) -> Result<(), StoreError> {
        let ticket = {
            let mut state = self.shared.lock();
            let commit =
                state.working.create_session(self.shared.now(), session).map_err(StoreError::Refused)?;
            self.shared.settle(&mut state, Some(commit))
        };
        self.shared.sooner.notify_one();
        ticket.kept().await
    }

    pub(super) async fn renew(&self, id: SessionId) -> Result<Option<Session>, StoreError> {
        let now = self.shared.now();
        let state = &mut *self.shared.lock();
        let renewed = state.working.renew_session(now, id).cloned();
        if let (Some(_), Some(kept)) = (&renewed, &mut state.durable) {
            kept.renew_session(now, id);
        }
        Ok(renewed)
    }

    pub(super) async fn end(&self, id: SessionId) -> Result<(), StoreError> {
        let ticket = {
            let mut state = self.shared.lock();
            let commit = state.working.destroy_session(self.shared.now(), id);
            self.shared.settle(&mut state, commit)
        };
        ticket.kept().await
    }

    /// The nodes that have sessions.
    pub(super) fn nodes(&self) -> Vec<String> {
        self.shared.lock().nodes.all().cloned().collect()
    }

    /// The sessions of a node that must end, and why.
    pub(super) fn invalid_sessions(&self, catalog: &Catalog, node: &str) -> Vec<(SessionId, String)> {
        self.shared.lock().nodes.invalid_sessions(catalog, node)
    }

    /// Writes what has come, takes nothing more, and gives the directory free.
    pub(super) async fn close(&self) {
        let writer = self.writer.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(writer) = writer {
            self.shared.lock().pending.close();
            self.shared.work.notify_one();
            // It ends by a panic or by itself: in both cases the log is closed.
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

/// Somebody who waits, and may give up at any moment.
struct Listener<'a> {
    shared: &'a Shared,
    what: &'a ReadTarget,
}

impl Drop for Listener<'_> {
    fn drop(&mut self) {
        self.shared.lock().waiting.leave(self.what);
    }
}

impl Shared {
    fn now(&self) -> Time {
        Time::ZERO + self.origin.elapsed()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Has what a request changed written. Also who changed nothing must wait for what it has seen.
    fn settle(&self, state: &mut State, commit: Option<Commit>) -> CommitWait {
        let Some(kept) = &state.durable else {
            commit.iter().for_each(|commit| state.show(commit));
            return CommitWait::default();
        };
        if commit.is_none() && kept.index() == state.working.index() {
            return CommitWait::default();
        }
        self.work.notify_one();
        state.pending.add(commit)
    }
}

/// Ends sessions whose time is over.
async fn end_in_time(shared: Arc<Shared>) {
    loop {
        // Those that the disk would not let end are tried again.
        if shared.lock().pending.is_failing() {
            tokio::time::sleep(PAUSE).await;
        }
        let next = {
            let mut state = shared.lock();
            while let Some(commit) = state.working.expire(shared.now()) {
                // Nobody waits for it.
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
        tokio::select! {
            () = end => {}
            () = shared.sooner.notified() => {}
        }
    }
}

impl State {
    /// What readers may see.
    fn shown(&self) -> &Store {
        self.durable.as_ref().unwrap_or(&self.working)
    }

    /// Takes note of what readers see from now on.
    fn show(&mut self, commit: &Commit) {
        self.waiting.wake(commit);
        self.nodes.follow(commit);
    }

    /// Whether a client has this index from another store, or from a later state of one that was restored: what it knows
    /// is not what stands here.
    fn is_from_elsewhere(&self, index: u64) -> bool {
        index > self.shown().index() || self.skipped.contains(&index)
    }

    fn index(&self, what: &ReadTarget) -> u64 {
        match what {
            ReadTarget::Key(key) => self.shown().index_of(key),
            ReadTarget::Prefix(prefix) | ReadTarget::Names(prefix) | ReadTarget::Page { prefix, .. } => {
                self.shown().prefix_index(prefix)
            }
            ReadTarget::Session(_) | ReadTarget::Sessions => self.shown().sessions_index(),
        }
    }

    fn read(&self, what: &ReadTarget) -> ReadResult {
        let (store, mut entries, mut sessions) = (self.shown(), Vec::new(), Vec::new());
        match what {
            ReadTarget::Key(key) => entries.extend(store.get(key).cloned()),
            ReadTarget::Prefix(prefix) | ReadTarget::Names(prefix) => {
                entries.extend(store.with_prefix(prefix).cloned())
            }
            ReadTarget::Page { prefix, from } => {
                let (mut rest, mut size) =
                    (store.with_prefix(prefix).skip_while(|entry| entry.key < *from), 0);
                while size < PAGE_BYTES
                    && let Some(entry) = rest.next()
                {
                    size += page_size(entry);
                    entries.push(entry.clone());
                }
            }
            ReadTarget::Session(id) => sessions.extend(store.session(*id).cloned()),
            ReadTarget::Sessions => sessions.extend(store.sessions().cloned()),
        }
        ReadResult { index: self.index(what), entries, sessions }
    }
}
