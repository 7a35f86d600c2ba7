//! The reads, limits and errors that all store backends have in common.

use std::fmt;

use bytes::Bytes;
use http::StatusCode;
use thiserror::Error;
use tidings_agent_access::Denied;
use tidings_agent_catalog::RegistrationError;
use tidings_agent_runtime::env;
use tidings_agent_runtime::util::unix_time;
use tidings_agent_web::params::BlockingQuery;
use tidings_agent_web::response::{Body, Response};
use tidings_core::Time;
use tidings_core::store::{Change, Commit, Entry, Failure, Session, SessionId, Store};
use tokio::time::Instant;

/// What to do about an agent without a store, if other agents use etcd.
pub const ETCD_ADVICE: &str = "This cluster keeps its store in etcd, and every agent needs its own connection. \
    Copy the `store` setting from another agent, and restart";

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
pub fn first_index() -> u64 {
    unix_time::millis().clamp(1, INDEX_MAX)
}

/// An empty store. A client that finds nothing blocks on the first index.
pub(super) fn empty() -> Store {
    let (mut store, index) = (Store::new(), first_index());
    let changes = vec![Change::Indexes { keys: index, sessions: index, forgotten: 0 }];
    store.apply(Time::ZERO, Commit { index, changes });
    store
}

/// The subject of a read or a blocking query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadTarget {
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
    /// The locked keys. Only the key and the session of each entry are guaranteed to be set.
    Locks,
    Session(SessionId),
    Sessions,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadResult {
    /// The index for the next blocking query.
    pub index: u64,
    /// Sorted by key; empty for a read of sessions.
    pub entries: Vec<Entry>,
    /// Empty for a read of keys.
    pub(crate) sessions: Vec<Session>,
}

/// The parameters of a blocking query.
#[derive(Clone, Copy, Debug)]
pub struct WaitOptions {
    /// The index that the client has seen.
    pub index: u64,
    /// The deadline, at which the query returns even without a change.
    pub end: Instant,
}

impl WaitOptions {
    /// Starts the clock of a blocking query. `None` if it waits on a hash, which the store does not support.
    pub fn of(query: &BlockingQuery) -> Option<WaitOptions> {
        Some(WaitOptions { index: query.index()?, end: query.end() })
    }
}

/// A failed request. Clients get the message with status 500.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum StoreError {
    /// The store is unavailable. Consul's clients recognise this message, and retry.
    #[error("No cluster leader")]
    NoLeader,
    /// This agent does not serve the store at the moment. Nothing has changed. A client's request is retried, and a
    /// forwarded one is refused with this text.
    #[error("it is not the leader")]
    NotLeader,
    /// The cluster has no store (status 501, because a client would take 404 for a missing key).
    #[error(
        "KV, sessions, locks and transactions require a consistent store, and this agent has none{}",
        if *.others_use_etcd { format!(". {ETCD_ADVICE}") } else { ": start one agent in the cluster with -store".into() }
    )]
    NoStore { others_use_etcd: bool },
    /// The session is too large, or its ID exists. Nothing has changed.
    #[error(transparent)]
    Refused(Failure),
    /// Several agents host a store, and none is authoritative.
    #[error("multiple agents host a store: {0}")]
    MultipleStores(String),
    /// The store host is unavailable, or has rejected the request. Nothing has changed.
    #[error("No cluster leader: {0}")]
    NotTaken(String),
    /// The request cannot be forwarded without passing by the rules, or exposing a token. Nothing has changed.
    #[error("{0}")]
    Unprotected(String),
    /// The disk write failed. Nothing has changed.
    #[error("cannot write to the store, so nothing has changed: {0}")]
    Disk(String),
    /// The write does not fit the disk or the quota. Nothing has changed.
    #[error("the store is out of space: {0}")]
    Full(String),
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
    #[error("it is not known whether the write was committed: {0}. Read the data back to check")]
    Unknown(String),
}

impl From<StoreError> for Response {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::TooLarge(_) => Response::error(StatusCode::PAYLOAD_TOO_LARGE, error.to_string()),
            StoreError::Busy(_) => Response::error(StatusCode::TOO_MANY_REQUESTS, error.to_string()),
            StoreError::NotLeader => StoreError::NoLeader.into(),
            StoreError::NoStore { .. } => Response::error(StatusCode::NOT_IMPLEMENTED, error.to_string()),
            _ => Response::refused(error.to_string()),
        }
    }
}

/// Why a handler has ended early. An error of the store keeps its type, because it decides whether to retry.
#[derive(Debug)]
pub enum ApiError {
    Store(StoreError),
    Response(Response),
}

macro_rules! api_error_from {
    ($($source:ty => $variant:ident),*) => {$(
        impl From<$source> for ApiError {
            fn from(error: $source) -> Self {
                ApiError::$variant(error.into())
            }
        }
    )*};
}
api_error_from!(StoreError => Store, Response => Response, Denied => Response, RegistrationError => Response);

impl From<ApiError> for Response {
    fn from(error: ApiError) -> Self {
        match error {
            ApiError::Response(response) => response,
            ApiError::Store(error) => error.into(),
        }
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ApiError::Store(error) => error.fmt(f),
            ApiError::Response(Response { body: Body::Text(text), .. }) => f.write_str(text.trim_end()),
            ApiError::Response(response) => response.status.fmt(f),
        }
    }
}

/// Runs work that grows with the store on a thread of its own, which finishes it even if the caller is canceled.
///
/// # Errors
/// The agent is stopping.
pub(super) async fn offload<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, StoreError> {
    env::spawn_blocking(work).await.map_err(|error| StoreError::Unknown(error.to_string()))
}
