//! Where keys and sessions are kept: on this machine, or in etcd. The rules are `tidings_core::store`'s.
//!
//! | file | purpose |
//! |---|---|
//! | `local` | on this machine |
//! | `disk` | its log |
//! | `etcd` | in etcd |
//! | `ends`, `nodes` | ends sessions with their checks and nodes |
//! | `announce`, `elsewhere` | which agent has the store, and requests that it answers for another one |

pub(crate) mod announce;
pub(crate) mod disk;
pub(crate) mod etcd;
pub(crate) mod forward;
pub(crate) mod local;
mod nodes;
pub(crate) mod session_invalidation;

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

/// The largest index that a store can be told to go on from. Above it there are as many again that clients read exactly for
/// which all numbers are floating-point.
pub(crate) const INDEX_MAX: u64 = 1 << 52;

/// Size at which a page of entries is full, as [`page_size`] counts. It holds several of the largest entries.
pub(crate) const PAGE_BYTES: usize = 16 << 20;

/// Bytes that an entry counts in a page: its key, its value, and about what its other fields take in JSON.
pub(crate) fn page_size(entry: &Entry) -> usize {
    entry.key.len() + entry.value.len() + 128
}

/// Where the indexes of a store begin: at the time in milliseconds, as those of the catalog. So they go on from those of a
/// store that was lost, or from which this one was restored, unless it had more than a thousand changes a second all its
/// life. Fencing tokens are indexes, and must never shrink.
fn first_index() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or(INDEX_MAX).clamp(1, INDEX_MAX)
}

/// A store in which nothing has happened. A client that has found nothing waits for an index above the first one.
fn empty() -> Store {
    let (mut store, index) = (Store::new(), first_index());
    let changes = vec![Change::Indexes { keys: index, sessions: index, forgotten: 0 }];
    store.apply(Time::ZERO, Commit { index, changes });
    store
}

/// What an agent keeps of keys and sessions; by default nothing. Clones share it.
#[derive(Clone, Default)]
pub struct StoreHandle(pub(crate) Option<Arc<StoreBackend>>);

#[doc(hidden)]
pub use self::StoreHandle as Handle;

/// Where keys and sessions are kept.
pub(crate) enum StoreBackend {
    Local(Local),
    Etcd(Etcd),
}

/// What is read, and what a reader waits for a change of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ReadTarget {
    /// The entry of this key.
    Key(Bytes),
    /// All entries whose keys begin so.
    Prefix(Bytes),
    /// The same, of which only the keys are needed.
    Names(Bytes),
    /// The entries below a prefix from a key on, until they have [`PAGE_BYTES`] or more.
    Page { prefix: Bytes, from: Bytes },
    /// One session.
    Session(SessionId),
    /// All of them.
    Sessions,
}

/// What there is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReadResult {
    /// Who waits for a change of it waits for an index above this one.
    pub(crate) index: u64,
    /// In the order of their keys; none if sessions were asked for.
    pub(crate) entries: Vec<Entry>,
    /// None if keys were asked for.
    pub(crate) sessions: Vec<Session>,
}

/// What a reader knows already.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WaitOptions {
    /// The index it was told with that.
    pub(crate) index: u64,
    /// Then it is answered, whether something has changed or not.
    pub(crate) end: Instant,
}

/// Why a request cannot be carried out now. Shown as status 500, in these words.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(crate) enum StoreError {
    /// The store is out of reach. Clients know these words, and try again.
    #[error("No cluster leader")]
    NoLeader,
    /// The session is too large, or there is one of its name. Nothing has changed.
    #[error(transparent)]
    Refused(Failure),
    /// Each of them would answer otherwise, and nobody can say which is right.
    #[error(
        "several agents have a store: {0}. Stop those whose keys are not wanted with a leave (a failed one is removed \
         by force-leave), or start them without -store"
    )]
    MultipleStores(String),
    /// The agent that has the store did not take the request.
    #[error("No cluster leader: {0}")]
    NotTaken(String),
    /// It could not be written to disk. Nothing has changed.
    #[error("the store cannot be written, and nothing has changed: {0}")]
    Disk(String),
    /// It is more than the store takes at once. Nothing has changed. Shown as status 413.
    #[error("{0}")]
    TooLarge(String),
    /// Too many requests wait for changes. Shown as status 429.
    #[error("{0}")]
    Busy(String),
    /// etcd does not do it, or others were faster. Nothing has changed.
    #[error("{0}")]
    Etcd(String),
    /// It was written, and nobody knows whether it is there.
    #[error("it is not known whether this was stored; read it again: {0}")]
    Unknown(String),
}

impl StoreBackend {
    /// Reads; with `since`, once the index is above that one or its time is over. `stale`: what the nearest copy
    /// knows will do.
    ///
    /// # Errors
    /// The store is out of reach.
    pub(crate) async fn read(
        &self,
        what: ReadTarget,
        since: Option<WaitOptions>,
        stale: bool,
    ) -> Result<ReadResult, StoreError> {
        match self {
            StoreBackend::Local(it) => it.read(what, since).await,
            StoreBackend::Etcd(it) => it.read(what, since, stale).await,
        }
    }

    /// Carries out all operations or none. What has changed is kept when this returns.
    ///
    /// # Errors
    /// The store is out of reach, or cannot be written.
    pub(crate) async fn transact(&self, operations: Vec<Operation>) -> Result<Outcome, StoreError> {
        match self {
            StoreBackend::Local(it) => it.transact(operations).await,
            StoreBackend::Etcd(it) => it.transact(operations).await,
        }
    }

    /// Has all later changes get an index above this one, which is [`INDEX_MAX`] at most. Returns the index that the store
    /// has reached: etcd counts by itself, and may be below.
    ///
    /// # Errors
    /// The store is out of reach, or cannot be written.
    pub(crate) async fn raise(&self, index: u64) -> Result<u64, StoreError> {
        match self {
            StoreBackend::Local(it) => it.raise(index).await,
            StoreBackend::Etcd(it) => it.index().await,
        }
    }

    /// Makes a session, whose node and checks are there, and whose name is new.
    ///
    /// # Errors
    /// The store is out of reach, or cannot be written.
    pub(crate) async fn begin(&self, session: Session) -> Result<(), StoreError> {
        match self {
            StoreBackend::Local(it) => it.begin(session).await,
            StoreBackend::Etcd(it) => it.begin(session).await,
        }
    }

    /// Lets a session live for its time once more. `None`: there is no such session.
    ///
    /// # Errors
    /// The store is out of reach.
    pub(crate) async fn renew(&self, id: SessionId) -> Result<Option<Session>, StoreError> {
        match self {
            StoreBackend::Local(it) => it.renew(id).await,
            StoreBackend::Etcd(it) => it.renew(id).await,
        }
    }

    /// Ends a session, if there is such a one, and frees or deletes its keys.
    ///
    /// # Errors
    /// The store is out of reach, or cannot be written.
    pub(crate) async fn end(&self, id: SessionId) -> Result<(), StoreError> {
        match self {
            StoreBackend::Local(it) => it.end(id).await,
            StoreBackend::Etcd(it) => it.end(id).await,
        }
    }

    /// The agent ends. What it keeps on this machine can be opened again when this returns.
    pub(crate) async fn close(&self) {
        if let StoreBackend::Local(it) = self {
            it.close().await;
        }
    }

    /// This node leaves the cluster, and its sessions end. With a store on this machine nobody is left to notice.
    pub(crate) async fn leave(&self, log: &Log) {
        if let StoreBackend::Etcd(it) = self
            && let Err(error) = it.leave().await
        {
            log.warn(
                "store",
                format_args!("Sessions of this node live on until their time is over: {error}"),
            );
        }
    }
}
