//! Keys and sessions in etcd, shared by all agents that use it.
//!
//! Transactions are optimistic: the agent reads the records that a request names, applies the rules of
//! [`tidings_core::store`], and commits if none of them has changed; otherwise it retries. Indexes are etcd's revisions,
//! and TTLs are its leases.
//!
//! | file | purpose |
//! |---|---|
//! | `records` | key layout and record formats |
//! | `read_set`, `transact`, `key_locks` | transactions on keys |
//! | `read` | reads and blocking queries |
//! | `sessions`, `cleanup` | sessions, and the release of their keys |
//! | `leases`, `handover` | keeps the locks of a lease session held if etcd revokes its lease early |
//! | `heartbeat`, `session_cache` | this agent's heartbeat; the watch on sessions and nodes |
//! | `checks` | invalidates sessions whose checks fail |
//! | `holders` | which agent acquired each lock, and when |
//! | `backup` | reads all keys, and restores them |
//! | `health` | whether etcd is reachable and has space |

mod backup;
mod checks;
mod cleanup;
mod error;
mod handover;
mod health;
mod heartbeat;
mod holders;
mod key_locks;
mod leases;
mod read;
mod read_set;
mod records;
mod session_cache;
mod sessions;
mod transact;

use std::sync::Arc;
use std::time::Duration;

use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::task::{self, BoxFuture};
use tidings_core::store::{Operation, Outcome, Session, SessionId};
use tidings_net::etcd::{Client, ConnectionEvent, EtcdError};
pub use tidings_net::etcd::{EtcdConfig, EtcdSettings};
use tokio::task::JoinHandle;
use tokio::time::timeout;

pub use self::health::EtcdHealth;
use self::key_locks::KeyLocks;
use self::leases::Leases;
use self::records::KeyLayout;
use self::session_cache::SessionCache;
use super::types::{ReadResult, ReadTarget, StoreError, WaitOptions};

/// Time-out for destroying this node's sessions at a leave.
const LEAVE_TIME: Duration = Duration::from_secs(3);

pub struct Etcd {
    backend: Backend,
    heartbeat: JoinHandle<()>,
}

/// State shared by requests and background tasks.
#[derive(Clone)]
struct Backend {
    client: Client,
    log: Log,
    /// The node of this agent.
    node: Arc<str>,
    layout: KeyLayout,
    cache: Arc<SessionCache>,
    key_locks: Arc<KeyLocks>,
    leases: Arc<Leases>,
}

impl Etcd {
    /// Connects to etcd in the background, and logs the outcome.
    pub fn start(config: EtcdConfig, node: String, log: Log) -> Etcd {
        let layout = KeyLayout::new(config.prefix());
        // Only jitter depends on it.
        let client_log = log.clone();
        let client = Client::new(config, move |event| match event {
            ConnectionEvent::Found { version, endpoint } => {
                client_log.info("store", format_args!("Connected to etcd {version} at {endpoint}"));
            }
            ConnectionEvent::Away(error) => {
                client_log.error("store", format_args!("Keys and sessions are unavailable: {error}"));
            }
        });
        let backend = Backend {
            client,
            log,
            node: node.into(),
            layout,
            cache: Arc::default(),
            key_locks: Arc::default(),
            leases: Arc::new(Leases::new()),
        };
        let heartbeat = task::spawn(heartbeat::run(backend.clone()));
        Etcd { backend, heartbeat }
    }

    /// Reads, or blocks with `since`. With `stale`, an etcd member without a leader may answer.
    ///
    /// # Errors
    /// The read failed.
    pub fn read(
        &self,
        target: ReadTarget,
        since: Option<WaitOptions>,
        stale: bool,
    ) -> BoxFuture<'_, Result<ReadResult, StoreError>> {
        Box::pin(async move { Ok(self.backend.read(&target, since, stale).await?) })
    }

    /// Applies all operations or none. A `Get` at one of the `or_empty` positions does not fail for a missing key.
    ///
    /// # Errors
    /// Only [`StoreError::Unknown`] may have changed something.
    pub fn transact<'a>(
        &'a self,
        operations: Vec<Operation>,
        or_empty: &'a [usize],
    ) -> BoxFuture<'a, Result<Outcome, StoreError>> {
        Box::pin(async move { Ok(self.backend.transact(&operations, or_empty).await?) })
    }

    /// The revision that etcd has reached.
    ///
    /// # Errors
    /// The read failed.
    pub fn index(&self) -> BoxFuture<'_, Result<u64, StoreError>> {
        Box::pin(async move { Ok(self.backend.revision().await?.unsigned_abs()) })
    }

    /// Creates a session, whose ID must be new.
    ///
    /// # Errors
    /// The session may exist anyway, but no client knows its ID.
    pub fn begin(&self, session: Session) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move { Ok(self.backend.begin(&session).await?) })
    }

    /// Restarts a session's TTL. `None`: there is no such session.
    ///
    /// # Errors
    /// The session may have been renewed anyway.
    pub fn renew(&self, id: SessionId) -> BoxFuture<'_, Result<Option<Session>, StoreError>> {
        Box::pin(async move { Ok(self.backend.renew(id).await?) })
    }

    /// Destroys a session, and releases or deletes its keys.
    ///
    /// # Errors
    /// The session may have been destroyed anyway.
    pub fn end(&self, id: SessionId) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move { Ok(self.backend.end(id).await?) })
    }

    /// Destroys this node's sessions after a leave.
    ///
    /// # Errors
    /// Some sessions may remain until they expire.
    pub fn leave(&self) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            self.heartbeat.abort();
            let ended = timeout(LEAVE_TIME, self.backend.end_all_of(&self.backend.node)).await;
            Ok(ended.unwrap_or(Err(EtcdError::Away("the request timed out".to_owned())))?)
        })
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        self.heartbeat.abort();
    }
}
