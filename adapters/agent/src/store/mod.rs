//! The backends of the key-value store: this host, or etcd. Both apply the rules of `tidings_core::store`. A new backend is
//! a variant of `StoreBackend`. The stores for registrations and elections are in `tidings_client::discovery::store`.
//!
//! | file | purpose |
//! |---|---|
//! | `local` | the backend in memory or on this host's disk |
//! | `disk` | its log |
//! | `etcd` | the etcd backend |
//! | `holders` | which host holds each lock, and since when |
//! | `backup` | backups of any backend, and their file |
//! | `session_invalidation`, `nodes` | invalidates sessions whose checks or nodes fail |
//! | `announce`, `tracker` | find the agent that hosts the store, and remember which store the cluster uses |
//! | `forward` | forwards requests to that agent |

pub(crate) mod announce;
pub(crate) mod backup;
pub(crate) mod disk;
pub(crate) mod etcd;
pub(crate) mod forward;
pub(crate) mod holders;
pub(crate) mod local;
mod nodes;
pub(crate) mod session_invalidation;
pub(crate) mod tracker;

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use thiserror::Error;
use tidings_core::Time;
use tidings_core::store::{Change, Commit, Entry, Failure, Operation, Outcome, Session, SessionId, Store};
use tokio::time::Instant;

pub use self::disk::LogError;
use self::etcd::Etcd;
pub use self::etcd::{EtcdConfig, EtcdSettings};
use self::local::Local;
use crate::log::Log;

/// The largest index that a store can be raised to. It leaves as many indexes again that clients with floating-point
/// numbers read exactly.
pub(crate) const INDEX_MAX: u64 = 1 << 52;

/// Size at which a page of entries is full, as [`page_size`] counts. It holds several of the largest entries.
pub(crate) const PAGE_BYTES: usize = 16 << 20;

/// Bytes that an entry counts in a page: its key, its value, and about what its other fields take in JSON.
pub(crate) fn page_size(entry: &Entry) -> usize {
    entry.key.len() + entry.value.len() + 128
}

/// A store's first index: the Unix time in milliseconds, as in the catalog. Indexes are fencing tokens, and must never
/// decrease. This one exceeds those of a lost or restored predecessor, unless that averaged over 1000 changes a second.
pub(crate) fn first_index() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or(INDEX_MAX).clamp(1, INDEX_MAX)
}

/// An empty store. A client that finds nothing blocks on the first index.
fn empty() -> Store {
    let (mut store, index) = (Store::new(), first_index());
    let changes = vec![Change::Indexes { keys: index, sessions: index, forgotten: 0 }];
    store.apply(Time::ZERO, Commit { index, changes });
    store
}

/// A shared handle to an agent's store. The default has no store.
#[derive(Clone, Default)]
pub struct StoreHandle(pub(crate) Option<Arc<StoreBackend>>);

#[doc(hidden)]
pub use self::StoreHandle as Handle;

pub(crate) enum StoreBackend {
    Local(Local),
    Etcd(Etcd),
}

/// The subject of a read or a blocking query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ReadTarget {
    /// The entry of this key.
    Key(Bytes),
    /// All entries with this prefix.
    Prefix(Bytes),
    /// Only the keys with this prefix.
    Names(Bytes),
    /// The entries below a prefix from a key on, until they have [`PAGE_BYTES`] or more.
    Page {
        prefix: Bytes,
        from: Bytes,
    },
    Session(SessionId),
    Sessions,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReadResult {
    /// The index for the next blocking query.
    pub(crate) index: u64,
    /// Sorted by key; empty for a read of sessions.
    pub(crate) entries: Vec<Entry>,
    /// Empty for a read of keys.
    pub(crate) sessions: Vec<Session>,
}

/// The parameters of a blocking query.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WaitOptions {
    /// The index that the client has seen.
    pub(crate) index: u64,
    /// The deadline, at which the query returns even without a change.
    pub(crate) end: Instant,
}

/// A failed request. Clients get the message with status 500.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(crate) enum StoreError {
    /// The store is unavailable. Consul's clients recognise this message, and retry.
    #[error("No cluster leader")]
    NoLeader,
    /// The session is too large, or its ID exists. Nothing has changed.
    #[error(transparent)]
    Refused(Failure),
    /// Several agents host a store, and none is authoritative.
    #[error(
        "several agents have a store: {0}. Run `tidings leave` on those whose keys are not needed, or `tidings \
         force-leave` if they have failed"
    )]
    MultipleStores(String),
    /// The store host is unavailable, or has rejected the request. Nothing has changed.
    #[error("No cluster leader: {0}")]
    NotTaken(String),
    /// The request cannot be forwarded without passing by the rules, or exposing a token. Nothing has changed.
    #[error("{0}")]
    Unprotected(String),
    /// The disk write failed. Nothing has changed.
    #[error("the store cannot be written, and nothing has changed: {0}")]
    Disk(String),
    /// The request exceeds the size limit (status 413). Nothing has changed.
    #[error("{0}")]
    TooLarge(String),
    /// There are too many blocking queries (status 429).
    #[error("{0}")]
    Busy(String),
    /// etcd refused the request, or contention was too high. Nothing has changed.
    #[error("{0}")]
    Etcd(String),
    /// The write may or may not have been committed.
    #[error("it is not known whether this was stored; read it again: {0}")]
    Unknown(String),
}

impl StoreBackend {
    /// Reads. With `since` it blocks until the index is higher or the deadline passes. With `stale` any replica may answer.
    ///
    /// # Errors
    /// The store is unavailable.
    pub(crate) async fn read(
        &self,
        target: ReadTarget,
        since: Option<WaitOptions>,
        stale: bool,
    ) -> Result<ReadResult, StoreError> {
        match self {
            StoreBackend::Local(it) => it.read(target, since).await,
            StoreBackend::Etcd(it) => it.read(target, since, stale).await,
        }
    }

    /// Applies all operations or none. The changes are committed when this returns.
    ///
    /// # Errors
    /// The store is unavailable or read-only.
    pub(crate) async fn transact(&self, operations: Vec<Operation>) -> Result<Outcome, StoreError> {
        match self {
            StoreBackend::Local(it) => it.transact(operations).await,
            StoreBackend::Etcd(it) => it.transact(operations).await,
        }
    }

    /// Gives all later changes an index above this one, at most [`INDEX_MAX`]. Returns the store's index, which may be
    /// lower with etcd, since etcd assigns its own.
    ///
    /// # Errors
    /// The store is unavailable or read-only.
    pub(crate) async fn raise(&self, index: u64) -> Result<u64, StoreError> {
        match self {
            StoreBackend::Local(it) => it.raise(index).await,
            StoreBackend::Etcd(it) => it.index().await,
        }
    }

    /// Creates a session. Its node and checks must exist, and its ID must be new.
    ///
    /// # Errors
    /// The store is unavailable or read-only.
    pub(crate) async fn create_session(&self, session: Session) -> Result<(), StoreError> {
        match self {
            StoreBackend::Local(it) => it.begin(session).await,
            StoreBackend::Etcd(it) => it.begin(session).await,
        }
    }

    /// Restarts a session's TTL. `None`: there is no such session.
    ///
    /// # Errors
    /// The store is unavailable.
    pub(crate) async fn renew(&self, id: SessionId) -> Result<Option<Session>, StoreError> {
        match self {
            StoreBackend::Local(it) => it.renew(id).await,
            StoreBackend::Etcd(it) => it.renew(id).await,
        }
    }

    /// Destroys a session if it exists, and releases or deletes its keys.
    ///
    /// # Errors
    /// The store is unavailable or read-only.
    pub(crate) async fn destroy_session(&self, id: SessionId) -> Result<(), StoreError> {
        match self {
            StoreBackend::Local(it) => it.end(id).await,
            StoreBackend::Etcd(it) => it.end(id).await,
        }
    }

    /// Why the last write to this host's disk failed, if it did.
    pub(crate) fn write_error(&self) -> Option<String> {
        match self {
            StoreBackend::Local(it) => it.write_error(),
            StoreBackend::Etcd(_) => None,
        }
    }

    /// Closes the store. Its local files can be reopened when this returns.
    pub(crate) async fn close(&self) {
        if let StoreBackend::Local(it) = self {
            it.close().await;
        }
    }

    /// Destroys this node's sessions after a leave. A local store needs nothing, because it stops with the agent.
    pub(crate) async fn leave(&self, log: &Log) {
        if let StoreBackend::Etcd(it) = self
            && let Err(error) = it.leave().await
        {
            log.warn("store", format_args!("Sessions of this node remain until they expire: {error}"));
        }
    }
}
