//! Operations on keys, and their failures.

use alloc::string::String;

use bytes::Bytes;
use thiserror::Error;

use super::SessionId;

/// One step of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Writes a value. The result is the entry without its value.
    Put {
        /// The key.
        key: Bytes,
        /// The value.
        value: Bytes,
        /// The client's flags; they replace the previous ones.
        flags: u64,
        /// The precondition.
        condition: Condition,
    },
    /// Deletes a key. Succeeds even if the key does not exist.
    Delete {
        /// The key.
        key: Bytes,
        /// If set, the key's modify index must equal this.
        index: Option<u64>,
    },
    /// Deletes all keys with a prefix.
    DeleteTree {
        /// May be empty.
        prefix: Bytes,
    },
    /// Reads a key. Fails if the key does not exist.
    Get {
        /// The key.
        key: Bytes,
    },
    /// Reads all keys with a prefix; there may be none.
    GetTree {
        /// The prefix.
        prefix: Bytes,
    },
    /// Checks that the key's modify index equals `index`. The result is the entry without its value.
    CheckIndex {
        /// The key.
        key: Bytes,
        /// The expected modify index.
        index: u64,
    },
    /// Checks that `session` holds the key. The result is the entry without its value.
    CheckSession {
        /// The key.
        key: Bytes,
        /// The expected holder.
        session: SessionId,
    },
    /// Checks that the key does not exist.
    CheckNotExists {
        /// The key.
        key: Bytes,
    },
    /// A malformed operation with its error text, so that the client gets all failures at once.
    Invalid(String),
}

/// The precondition of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// No precondition. A session that holds the key keeps its lock, but the lock index is reset.
    Always,
    /// Check-and-set: the key's modify index must equal this. Zero means that the key must not exist.
    Index(u64),
    /// Acquires the lock: the key must be free, or held by this session.
    Lock(SessionId),
    /// Releases the lock: this session must hold the key.
    Unlock(SessionId),
}

impl Operation {
    /// Whether the operation may modify the store.
    #[must_use]
    pub const fn writes(&self) -> bool {
        matches!(self, Operation::Put { .. } | Operation::Delete { .. } | Operation::DeleteTree { .. })
    }
}

/// Why an operation, or the creation of a session, failed. The messages are Consul's.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Failure {
    /// The key has changed since.
    #[error("failed to set key {0:?}, index is stale")]
    SetStale(String),
    /// The key has changed since.
    #[error("failed to delete key {0:?}, index is stale")]
    DeleteStale(String),
    /// There is no such key.
    #[error("key {0:?} doesn't exist")]
    Missing(String),
    /// The key already exists.
    #[error("key {0:?} exists")]
    Exists(String),
    /// The key has changed since.
    #[error("failed index check for key {key:?}, current modify index {found} != {wanted}")]
    IndexDiffers {
        /// The key.
        key: String,
        /// The key's current modify index.
        found: u64,
        /// The expected index.
        wanted: u64,
    },
    /// There is no such key.
    #[error("failed to check index, key {0:?} doesn't exist")]
    IndexOfMissing(String),
    /// The key is free, or held by another session.
    #[error("failed session check for key {key:?}, current session \"{found}\" != \"{wanted}\"")]
    SessionDiffers {
        /// The key.
        key: String,
        /// The session that holds the key, or empty if none does.
        found: String,
        /// The expected session.
        wanted: SessionId,
    },
    /// There is no such key.
    #[error("failed to check session, key {0:?} doesn't exist")]
    SessionOfMissing(String),
    /// Another session holds the key.
    #[error("failed to lock key {0:?}, lock is already held")]
    Held(String),
    /// The key is in lock-delay: the session of its last holder ended recently.
    #[error("failed to lock key {0:?} due to lock delay")]
    LockDelay(String),
    /// This session does not hold the key.
    #[error("failed to unlock key {0:?}, lock isn't held, or is held by another session")]
    NotHeld(String),
    /// There is no such session.
    #[error("invalid session \"{0}\"")]
    InvalidSession(SessionId),
    /// The key is empty.
    #[error("Must provide key")]
    NoKey,
    /// The key and value together exceed the size limit.
    #[error("the key and value total {size} bytes; at most {max} are allowed")]
    TooLarge {
        /// Their combined size in bytes.
        size: usize,
        /// [`ENTRY_BYTES_MAX`](super::ENTRY_BYTES_MAX).
        max: usize,
    },
    /// A session with this ID exists.
    #[error("session {0} already exists")]
    SessionExists(SessionId),
    /// The session's strings together exceed the size limit.
    #[error("the session's name, node and checks total {size} bytes; at most {max} are allowed")]
    SessionTooLarge {
        /// Their combined size in bytes.
        size: usize,
        /// [`SESSION_BYTES_MAX`](super::SESSION_BYTES_MAX).
        max: usize,
    },
    /// The operation was malformed.
    #[error("{0}")]
    Invalid(String),
}

/// An operation that failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("operation {at}: {failure}")]
pub struct Failed {
    /// Its position in the transaction, from 0.
    pub at: usize,
    /// The reason.
    pub failure: Failure,
}
