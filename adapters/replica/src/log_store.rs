//! The library's log storage. Entries are read from memory, and one task writes them to `replica.log` in order.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};

use crate::evidence::history::{History, Timeline};
use crate::host::{File, Host, bug, lock, offload};
use crate::journal::{Item, Journal, Lost, encode_batch};
use crate::links::Samples;
use crate::types::{
    BATCH_BYTES_MAX, Entry, LogId, Types, Vote, entry_size, next_position, nonce_of, term_of,
};

/// A disk that takes longer for one batch counts as failed.
const SYNC_TIMEOUT: Duration = Duration::from_secs(10);
/// The commit position is saved with the next entries, or else after the log has been idle for this long.
const COMMIT_SAVE_DELAY: Duration = Duration::from_secs(1);
/// A leader's first marker is among this many entries at the start of its term.
const MARKER_DISTANCE_MAX: usize = 4;

/// Clones share the log.
#[derive(Clone)]
pub(crate) struct LogStore {
    journal: Arc<Mutex<Journal>>,
    /// The library and the leader's window bound this queue.
    jobs: mpsc::UnboundedSender<Job>,
    file_len: Arc<AtomicU64>,
    syncs: Arc<Mutex<Samples>>,
    /// Until then, the election in which this replica has last voted may still be running.
    election_end: Arc<Mutex<Instant>>,
    /// The commit position that was last written, and when entries were last appended.
    saved_commit: Arc<Mutex<(u64, Instant)>>,
}

enum Job {
    Write(Item),
    /// Writes a batch with only this item, which therefore never lengthens the batch of a vote.
    WriteAlone(Item),
    /// Replaces the file with the first journal. The second has the purged entries, for another thread to free.
    Rewrite(Box<[Journal; 2]>),
    /// Called when all earlier jobs are durable.
    Done(Done),
}

enum Done {
    Library(IOFlushed<Types>),
    Caller(oneshot::Sender<()>),
}

impl Done {
    fn notify(self) {
        match self {
            Done::Library(callback) => callback.io_completed(Ok(())),
            Done::Caller(sender) => _ = sender.send(()),
        }
    }
}

pub(crate) struct Writer {
    host: Arc<dyn Host>,
    replica: u64,
    jobs: mpsc::UnboundedReceiver<Job>,
    file_len: Arc<AtomicU64>,
    syncs: Arc<Mutex<Samples>>,
}

impl LogStore {
    /// The writer starts by rewriting the file, because data that could be read is not necessarily on disk. With
    /// `reused_len`, the caller has already done so.
    pub(crate) fn new(
        host: Arc<dyn Host>,
        replica: u64,
        journal: Journal,
        reused_len: Option<u64>,
    ) -> (LogStore, Writer) {
        let ((sender, jobs), syncs) = (mpsc::unbounded_channel(), Arc::default());
        let file_len = Arc::new(AtomicU64::new(reused_len.unwrap_or(0)));
        let writer =
            Writer { host, replica, jobs, file_len: Arc::clone(&file_len), syncs: Arc::clone(&syncs) };
        let saved_commit = Arc::new(Mutex::new((journal.committed, Instant::now())));
        let (journal, election_end) = (Arc::new(Mutex::new(journal)), Arc::new(Mutex::new(Instant::now())));
        let store = LogStore { journal, jobs: sender, file_len, syncs, election_end, saved_commit };
        if reused_len.is_none() {
            store.queue(Job::Rewrite(Box::new([lock(&store.journal).clone(), Journal::default()])));
        }
        (store, writer)
    }

    fn queue(&self, job: Job) {
        // A writer that has stopped also stops the replica.
        let _ = self.jobs.send(job);
    }

    fn write(&self, item: Item) {
        lock(&self.journal).apply(item.clone());
        self.queue(Job::Write(item));
    }

    /// Waits until all earlier changes are durable.
    pub(crate) async fn sync(&self) -> io::Result<()> {
        let (sender, receiver) = oneshot::channel();
        self.queue(Job::Done(Done::Caller(sender)));
        receiver.await.map_err(|_| io::Error::other("the log is closed"))
    }

    pub(crate) fn last(&self) -> Option<LogId> {
        lock(&self.journal).last()
    }

    pub(crate) fn vote(&self) -> Option<Vote> {
        lock(&self.journal).vote
    }

    /// Whether the last election needs more time. On slow disks, saving the votes takes longer than the election timeout.
    pub(crate) fn is_election_running(&self) -> bool {
        Instant::now() < *lock(&self.election_end)
    }

    pub(crate) fn sync_time(&self) -> Duration {
        lock(&self.syncs).median()
    }

    /// Records what this replica may have acknowledged, but may not have in its log.
    pub(crate) async fn mark_lost(&self, lost: Lost) -> io::Result<()> {
        lock(&self.journal).apply(Item::Lost(lost));
        self.queue(Job::WriteAlone(Item::Lost(lost)));
        self.sync().await
    }

    /// The commit position, if it has advanced since it was last taken.
    fn take_unsaved_commit(&self) -> Option<Item> {
        let committed = lock(&self.journal).committed;
        let saved = std::mem::replace(&mut *lock(&self.saved_commit), (committed, Instant::now())).0;
        (saved < committed).then_some(Item::Committed(committed))
    }

    /// Without the commit position, a restarted replica could not tell lost writes from those that were never committed.
    pub(crate) fn save_commit_if_idle(&self) {
        if lock(&self.saved_commit).1.elapsed() >= COMMIT_SAVE_DELAY {
            self.take_unsaved_commit().into_iter().for_each(|item| self.queue(Job::WriteAlone(item)));
        }
    }

    /// Extends the timeline of the entries up to `applied` to the whole log. Runs in logarithmic time for each term.
    pub(crate) fn history(&self, mut timeline: Timeline, applied: Option<LogId>) -> History {
        let (journal, mut applied) = (lock(&self.journal), applied.map_or(0, |id| id.index));
        // The log is purged before a snapshot has been installed.
        if let Some(purged) = journal.purged.filter(|id| id.index > applied) {
            (timeline, applied) = (Timeline::default(), purged.index);
            timeline.record(&purged, None);
        }
        let mut at = journal.count_before(applied + 1);
        while let Some(first) = journal.entries.get(at) {
            let end =
                journal.entries.partition_point(|entry| term_of(&entry.log_id) <= term_of(&first.log_id));
            let nonce = journal.entries.range(at..end).take(MARKER_DISTANCE_MAX).find_map(nonce_of);
            timeline.record(&first.log_id, nonce);
            at = end;
        }
        let last = journal.last().map_or(0, |id| id.index).max(applied);
        History { timeline, committed: journal.committed.max(applied), last }
    }

    /// An upper bound of the file's length after a purge up to this position.
    pub(crate) fn bytes_after(&self, position: u64) -> u64 {
        let journal = lock(&self.journal);
        journal
            .entries
            .range(journal.count_before(position + 1)..)
            .map(|entry| entry_size(entry) as u64)
            .sum()
    }

    pub(crate) fn file_len(&self) -> u64 {
        self.file_len.load(Ordering::Relaxed)
    }

    /// The position up to which entries can be purged after a snapshot. The last `keep_bytes` before the snapshot remain,
    /// so that a follower that is slightly behind does not need the snapshot.
    pub(crate) fn purge_point(&self, snapshot: &LogId, keep_bytes: usize) -> Option<u64> {
        let (journal, mut kept) = (lock(&self.journal), 0);
        let mut covered = journal.entries.range(..journal.count_before(snapshot.index + 1));
        let last_purged = covered.rfind(|entry| {
            kept += entry_size(entry);
            kept > keep_bytes
        });
        last_purged.map(|entry| entry.log_id.index)
    }

    pub(crate) fn entries(&self, start: u64, end: u64, bytes_max: usize) -> Vec<Entry> {
        let (journal, mut bytes) = (lock(&self.journal), 0_usize);
        let wanted = journal.entries.range(journal.count_before(start)..).take_while(|entry| {
            bytes = bytes.saturating_add(entry_size(entry));
            entry.log_id.index < end && bytes <= bytes_max
        });
        wanted.cloned().collect()
    }
}

impl Writer {
    /// Writes until the disk fails, and returns that error. Jobs that arrive during one write share the next.
    pub(crate) async fn run(mut self) -> io::Error {
        let mut next = None;
        loop {
            if next.is_none() {
                next = self.jobs.recv().await;
            }
            let result = match next.take() {
                None => return io::Error::other("the log is closed"),
                Some(Job::Rewrite(journals)) => self.rewrite(journals).await,
                Some(first) => self.write_batch(first).await.map(|rest| next = rest),
            };
            if let Err(error) = result {
                return error;
            }
        }
    }

    async fn rewrite(&self, journals: Box<[Journal; 2]>) -> io::Result<()> {
        let replica = self.replica;
        let bytes = offload(&*self.host, move || journals[0].encode(replica)).await?;
        let len = bytes.len() as u64;
        let replace = self.host.replace(File::Log, vec![bytes.into()]);
        if self.file_len.load(Ordering::Relaxed) == 0 {
            // The replica is still starting, so nobody depends on it. A restart would only repeat this write.
            replace.await?;
        } else {
            // This allows as much time as appending the same bytes would get, plus a sync of the directory.
            let syncs = u32::try_from(len.div_ceil(BATCH_BYTES_MAX as u64) + 1).unwrap_or(u32::MAX);
            sync_within(SYNC_TIMEOUT * syncs, replace).await?;
        }
        self.file_len.store(len, Ordering::Relaxed);
        Ok(())
    }

    /// Returns the first job that did not fit into the batch.
    async fn write_batch(&mut self, first: Job) -> io::Result<Option<Job>> {
        let (mut items, mut done, mut bytes, mut next) = (Vec::new(), Vec::new(), 0, Some(first));
        let rest = loop {
            match next {
                Some(Job::Write(item)) if bytes + item.size() <= BATCH_BYTES_MAX => {
                    bytes += item.size();
                    items.push(item);
                }
                Some(Job::WriteAlone(item)) if items.is_empty() => {
                    items.push(item);
                    break None;
                }
                Some(Job::Done(waiting)) => done.push(waiting),
                rest => break rest,
            }
            next = self.jobs.try_recv().ok();
        };
        if bug!(self.host, AcknowledgesBeforeSync) {
            done.drain(..).for_each(Done::notify);
        }
        if !items.is_empty() {
            let batch = encode_batch(self.replica, self.file_len.load(Ordering::Relaxed), &items);
            self.file_len.fetch_add(batch.len() as u64, Ordering::Relaxed);
            let started = Instant::now();
            sync_within(SYNC_TIMEOUT, self.host.append(batch.into())).await?;
            lock(&self.syncs).record(started.elapsed());
        }
        done.into_iter().for_each(Done::notify);
        Ok(rest)
    }
}

/// A write that times out may still finish. That is safe, because the [`Host`] runs later operations on the log after it.
async fn sync_within(limit: Duration, write: impl Future<Output = io::Result<()>>) -> io::Result<()> {
    timeout(limit, write).await.map_err(|_| {
        io::Error::other(format!("syncing {} took more than {} s", File::Log.name(), limit.as_secs()))
    })?
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + Send>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<Entry>> {
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(before) => before + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(last) => last.saturating_add(1),
            Bound::Excluded(end) => *end,
            Bound::Unbounded => u64::MAX,
        };
        Ok(self.entries(start, end, usize::MAX))
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        Ok(self.entries(start, end, BATCH_BYTES_MAX))
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.vote())
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = LogStore;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let journal = lock(&self.journal);
        Ok(LogState { last_purged_log_id: journal.purged, last_log_id: journal.last() })
    }

    async fn get_log_reader(&mut self) -> LogStore {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        // Only the term and the candidate must be durable. That the candidate has won can reach the disk later.
        if self.vote().is_some_and(|it| it.leader_id == vote.leader_id) {
            self.write(Item::Vote(*vote));
            return Ok(());
        }
        let started = Instant::now();
        // A vote gets a batch of its own, so that the length of a damaged batch tells whether it may have held one.
        self.sync().await?;
        self.write(Item::Vote(*vote));
        self.sync().await?;
        // The limit keeps a suspended process or a stalled disk from blocking elections for long afterward.
        *lock(&self.election_end) = Instant::now() + 2 * started.elapsed().min(2 * SYNC_TIMEOUT);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + Send,
    {
        entries.into_iter().for_each(|entry| self.write(Item::Entry(entry)));
        self.take_unsaved_commit().into_iter().for_each(|item| self.queue(Job::Write(item)));
        self.queue(Job::Done(Done::Library(callback)));
        Ok(())
    }

    // The library never reads it back, so a restarted replica applies nothing until a leader confirms it.
    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let journal = &mut *lock(&self.journal);
        journal.apply(Item::Committed(committed.map_or(0, |id| id.index).max(journal.committed)));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.write(Item::Truncate(next_position(last.as_ref())));
        self.sync().await
    }

    async fn purge(&mut self, last: LogId) -> io::Result<()> {
        let mut journal = lock(&self.journal);
        let before = journal.clone();
        journal.apply(Item::Purge(last));
        self.queue(Job::Rewrite(Box::new([journal.clone(), before])));
        Ok(())
    }
}
