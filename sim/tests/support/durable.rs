//! The store of an agent with a disk. One copy decides on requests, and what it changes is written to the log. Once that is on
//! disk, a second copy takes it in, which readers see, and the answers are sent.

use std::time::Duration;

use tidings_core::store::{Commit, Store, log};
use tidings_core::{Time, Token};
use tidings_sim::RiderOutput;

/// After the disk has refused a write, sessions are not ended for so long.
const PAUSE: Duration = Duration::from_secs(1);
/// Each of so many writes replaces the log by a shorter one.
const COMPACTION: u64 = 8;

/// What may be wrong with it on purpose, to prove that it is found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskMistake {
    /// Answers are sent before the disk has what they promise.
    AnswersEarly,
    /// What is torn stays in the log, and more is written behind it.
    KeepsTorn,
    /// Each change is a commit of its own.
    SplitsCommits,
    /// What the disk refuses stays in memory.
    KeepsRefused,
}

/// What goes to the disk at once, and the answers that wait for it.
struct Batch<A> {
    commits: Vec<(Time, Commit)>,
    answers: Vec<A>,
}

impl<A> Default for Batch<A> {
    fn default() -> Self {
        Batch { commits: Vec::new(), answers: Vec::new() }
    }
}

pub(crate) struct DurableStore<A> {
    mistake: Option<DiskMistake>,
    /// Decides on requests.
    pub(crate) ahead: Store,
    /// Has nothing but what is on disk.
    pub(crate) durable: Store,
    next: Batch<A>,
    writing: Option<Batch<A>>,
    writes: u64,
    /// Nothing may be written behind what the log holds: it is replaced, as soon as the disk has room.
    is_torn: bool,
    /// Sessions that the disk did not let end live on until then.
    pause: Time,
}

impl<A> DurableStore<A> {
    /// The store that this log holds.
    pub(crate) fn open(now: Time, bytes: &[u8], mistake: Option<DiskMistake>) -> Self {
        let log::LogContents { store, good_len, .. } = log::read(bytes, now);
        let keeps_torn = mistake == Some(DiskMistake::KeepsTorn);
        let is_torn = good_len == 0 || good_len < bytes.len() && !keeps_torn;
        DurableStore { is_torn, ..DurableStore::of(store, mistake) }
    }

    /// This store, of which nothing is on disk yet.
    pub(crate) fn of(store: Store, mistake: Option<DiskMistake>) -> Self {
        DurableStore {
            mistake,
            ahead: store.clone(),
            durable: store,
            next: Batch::default(),
            writing: None,
            writes: 0,
            is_torn: true,
            pause: Time::ZERO,
        }
    }

    fn has(&self, mistake: DiskMistake) -> bool {
        self.mistake == Some(mistake)
    }

    /// Has a change written. The answer is returned if it may be sent at once: one that changes nothing still waits for the
    /// changes that it has seen.
    pub(crate) fn settle(&mut self, now: Time, commit: Option<Commit>, answer: Option<A>) -> Option<A> {
        let waits = commit.is_some() || self.durable.index() != self.ahead.index();
        self.next.commits.extend(commit.map(|commit| (now, commit)));
        if !waits || self.has(DiskMistake::AnswersEarly) {
            return answer;
        }
        match &mut self.writing {
            // All that it has seen is on its way to the disk.
            Some(writing) if self.next.commits.is_empty() => writing.answers.extend(answer),
            _ => self.next.answers.extend(answer),
        }
        None
    }

    /// Ends one session whose time is over. To be called until there is none, each time before a request is served.
    pub(crate) fn expire(&mut self, now: Time) -> Option<Commit> {
        if now < self.pause { None } else { self.ahead.expire(now) }
    }

    /// When [`expire`](Self::expire) has something to do.
    pub(crate) fn next_end(&self) -> Option<Time> {
        self.ahead.next_expiry().map(|end| end.max(self.pause))
    }

    /// Writes what has come while the last write was under way; now and then with all that there is, as a new log.
    pub(crate) fn poll_write(&mut self, now: Time) -> Option<RiderOutput> {
        if self.writing.is_some() || self.next.commits.is_empty() {
            return None;
        }
        let batch = std::mem::take(&mut self.next);
        let replace = self.is_torn || self.writes % COMPACTION == COMPACTION - 1;
        let mut bytes = Vec::new();
        if replace {
            log::start(&mut bytes, &self.durable.to_commit(now));
        }
        for (_, commit) in &batch.commits {
            if self.has(DiskMistake::SplitsCommits) {
                for change in &commit.changes {
                    let changes = vec![change.clone()];
                    log::append(&mut bytes, &Commit { index: commit.index, changes });
                }
            } else {
                log::append(&mut bytes, commit);
            }
        }
        self.writing = Some(batch);
        self.writes += 1;
        Some(RiderOutput::Persist { token: Token(self.writes), bytes: bytes.into(), replace })
    }

    /// A write has ended. Returns the answers that waited for it; as an error if the disk has refused it, and nothing of
    /// what they report was done. `on_commit` sees each commit, with the store as it was before.
    pub(crate) fn on_persisted(
        &mut self,
        now: Time,
        is_written: bool,
        mut on_commit: impl FnMut(&Store, Time, &Commit),
    ) -> Result<Vec<A>, Vec<A>> {
        let Some(batch) = self.writing.take() else { return Ok(Vec::new()) };
        if !is_written && !self.has(DiskMistake::KeepsRefused) {
            self.pause = now + PAUSE;
            // What came since was built on it.
            let later = std::mem::take(&mut self.next);
            let commits: Vec<_> = batch.commits.into_iter().chain(later.commits).map(|it| it.1).collect();
            self.ahead.roll_back(&self.durable, &commits);
            return Err(batch.answers.into_iter().chain(later.answers).collect());
        }
        self.is_torn = false;
        for (at, commit) in batch.commits {
            on_commit(&self.durable, at, &commit);
            self.durable.apply(at, commit);
        }
        Ok(batch.answers)
    }
}
