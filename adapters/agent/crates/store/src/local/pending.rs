//! Commits that wait for the disk, and the requests that wait for them.

use tidings_core::store::{Change, Commit, SessionId};
use tokio::sync::oneshot;

use crate::types::StoreError;

type CommitResult = Result<(), StoreError>;

/// Commits that go to the disk together.
#[derive(Default)]
pub(super) struct Batch {
    /// The size of the entries that are written.
    pub(super) bytes: u64,
    pub(super) commits: Vec<Commit>,
    waiting: Vec<oneshot::Sender<CommitResult>>,
}

impl Batch {
    pub(super) fn ended_sessions(&self) -> impl Iterator<Item = SessionId> {
        self.commits.iter().filter_map(|commit| match commit.changes.first() {
            Some(Change::End(id)) => Some(*id),
            _ => None,
        })
    }

    pub(super) fn notify_all(self, result: &CommitResult) {
        for waiting in self.waiting {
            // The request may have been cancelled.
            let _ = waiting.send(result.clone());
        }
    }
}

#[derive(Default)]
pub(super) struct NextWrite {
    next: Batch,
    /// Why the last write failed, if it did.
    failure: Option<String>,
    /// Further commits are refused.
    closed: bool,
}

impl NextWrite {
    pub(super) const fn check_open(&self) -> Result<(), StoreError> {
        if self.closed { Err(StoreError::NoLeader) } else { Ok(()) }
    }

    /// Adds a commit. Without one, the result only waits for earlier commits.
    pub(super) fn add(&mut self, bytes: u64, commit: Option<Commit>) -> CommitWait {
        let (sender, receiver) = oneshot::channel();
        self.next.bytes += bytes;
        self.next.commits.extend(commit);
        self.next.waiting.push(sender);
        CommitWait(Some(receiver))
    }

    pub(super) const fn bytes(&self) -> u64 {
        self.next.bytes
    }

    pub(super) fn take(&mut self) -> Batch {
        std::mem::take(&mut self.next)
    }

    pub(super) const fn close(&mut self) {
        self.closed = true;
    }

    /// Whether the queue is closed and drained.
    pub(super) const fn is_over(&self) -> bool {
        self.closed && self.next.waiting.is_empty()
    }

    pub(super) fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    /// Records why a write failed, if it did. Returns whether writes have just started or stopped failing.
    pub(super) fn note(&mut self, failure: Option<String>) -> bool {
        std::mem::replace(&mut self.failure, failure).is_some() != self.failure.is_some()
    }
}

/// Completes when a commit is durable; the default completes immediately.
#[derive(Default)]
pub(super) struct CommitWait(Option<oneshot::Receiver<CommitResult>>);

impl CommitWait {
    /// Waits for the disk.
    ///
    /// # Errors
    /// The write failed, or the store is closed.
    pub(super) async fn durable(self) -> CommitResult {
        match self.0 {
            Some(receiver) => receiver.await.unwrap_or(Err(StoreError::NoLeader)),
            None => Ok(()),
        }
    }
}
