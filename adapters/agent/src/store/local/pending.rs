//! What is to be written, and who waits for it.

use tidings_core::store::{Commit, log};
use tokio::sync::oneshot;

use crate::store::StoreError;

type CommitResult = Result<(), StoreError>;

/// Commits that go to the disk together.
#[derive(Default)]
pub(super) struct Batch {
    pub(super) bytes: Vec<u8>,
    pub(super) commits: Vec<Commit>,
    waiting: Vec<oneshot::Sender<CommitResult>>,
}

impl Batch {
    /// Tells all who wait what came of it.
    pub(super) fn notify_all(self, kept: &CommitResult) {
        for waiting in self.waiting {
            // Whoever has given up need not know.
            let _ = waiting.send(kept.clone());
        }
    }
}

/// What the next write takes.
#[derive(Default)]
pub(super) struct NextWrite {
    next: Batch,
    /// The last write failed.
    failing: bool,
    /// Nothing more is taken.
    closed: bool,
}

impl NextWrite {
    /// Adds a commit, or only somebody who waits for those before.
    pub(super) fn add(&mut self, commit: Option<Commit>) -> CommitWait {
        let (sender, receiver) = oneshot::channel();
        if self.closed {
            // Without its sender it tells so.
            return CommitWait(Some(receiver));
        }
        if let Some(commit) = commit {
            log::append(&mut self.next.bytes, &commit);
            self.next.commits.push(commit);
        }
        self.next.waiting.push(sender);
        CommitWait(Some(receiver))
    }

    pub(super) fn take(&mut self) -> Batch {
        std::mem::take(&mut self.next)
    }

    /// Takes nothing more.
    pub(super) const fn close(&mut self) {
        self.closed = true;
    }

    /// Whether nothing more will come.
    pub(super) const fn is_over(&self) -> bool {
        self.closed && self.next.waiting.is_empty()
    }

    pub(super) const fn is_failing(&self) -> bool {
        self.failing
    }

    /// Notes how a write went. Returns whether it went otherwise than the one before.
    pub(super) fn note(&mut self, failing: bool) -> bool {
        std::mem::replace(&mut self.failing, failing) != failing
    }
}

/// For who waits until something is on disk; nothing if there is nothing to wait for.
#[derive(Default)]
pub(super) struct CommitWait(Option<oneshot::Receiver<CommitResult>>);

impl CommitWait {
    /// Waits.
    ///
    /// # Errors
    /// It could not be written, or the store has ended.
    pub(super) async fn kept(self) -> CommitResult {
        match self.0 {
            Some(receiver) => receiver.await.unwrap_or(Err(StoreError::NoLeader)),
            None => Ok(()),
        }
    }
}
