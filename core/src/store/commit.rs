//! Commits: the changes of a request, to be persisted and sent to blocking queries.

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use super::{Entry, Session, SessionId};

/// Changes that are applied together or not at all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    /// One above that of the commit before.
    pub index: u64,
    /// Each key appears at most once.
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
        /// From the moment of the commit.
        time: Duration,
    },
    /// Indexes that the records do not imply; part of a full dump, never of a request's commit.
    Indexes {
        /// Of the last commit that changed a key.
        keys: u64,
        /// Of the last that made or ended a session.
        sessions: u64,
        /// Of the newest tombstone that was dropped.
        forgotten: u64,
    },
}
