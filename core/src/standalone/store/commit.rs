//! Commits: the changes of a request, to be persisted and sent to blocking queries.

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use super::{Entry, Session, SessionId};

/// Changes that are applied together or not at all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The previous commit's index plus one.
    pub index: u64,
    /// Each key is written or deleted at most once.
    pub changes: Vec<Change>,
}

/// The new state of a record. Applying a change is idempotent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// An entry was written.
    Put(Entry),
    /// A key was deleted.
    Delete {
        /// The key.
        key: Bytes,
        /// Index of the commit that deleted it.
        index: u64,
    },
    /// A session was created.
    Begin(Session),
    /// A session was destroyed or invalidated.
    End(SessionId),
    /// A lock-delay begins.
    Delay {
        /// The key that cannot be locked.
        key: Bytes,
        /// Length of the delay, counted from the commit.
        time: Duration,
    },
    /// Indexes that cannot be derived from the records. Appears only in a full dump, never in a request's commit.
    Indexes {
        /// Index of the last commit that changed a key.
        keys: u64,
        /// Index of the last commit that created or ended a session.
        sessions: u64,
        /// Index of the newest tombstone that was dropped.
        forgotten: u64,
    },
}
