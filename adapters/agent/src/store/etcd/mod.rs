//! Keys and sessions in etcd, shared by all agents that speak to it.
//!
//! The rules are those of [`tidings_core::store`]: what a request names is read, the rules decide on that alone, and
//! etcd takes the outcome in one transaction if nothing that was read has changed; else it begins again. Indexes are
//! etcd's revisions, times are its leases.
//!
//! | file | purpose |
//! |---|---|
//! | `records` | where each record is, and what it holds |
//! | `gather`, `transact`, `turns` | operations on keys |
//! | `read` | reading, and waiting for changes |
//! | `sessions`, `clear` | sessions, and clearing up behind them |
//! | `guard`, `known` | the sign that this agent lives; seeing sessions and others come and go |
//! | `checks` | ends sessions with their checks |

mod checks;
mod cleanup;
mod error;
mod heartbeat;
mod known;
mod read;
mod read_set;
mod records;
mod sessions;
mod transact;
mod turns;

use std::sync::Arc;
use std::time::Duration;

use tidings_core::store::{Operation, Outcome, Session, SessionId};
use tidings_net::etcd::{Client, ConnectionEvent, EtcdError};
pub use tidings_net::etcd::{EtcdConfig, EtcdSettings};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use self::known::SessionCache;
use self::records::KeyLayout;
use self::turns::KeyLocks;
use super::{ReadResult, ReadTarget, StoreError, WaitOptions};
use crate::log::Log;
use crate::rng::SharedRng;

/// How long an agent that ends may take to end its sessions.
const LEAVE_TIME: Duration = Duration::from_secs(3);

/// The keeper whose records are in etcd.
pub(crate) struct Etcd {
    backend: Backend,
    guard: JoinHandle<()>,
}

/// What all parts of the keeper use.
#[derive(Clone)]
struct Backend {
    client: Client,
    log: Log,
    /// The node of this agent.
    node: Arc<str>,
    places: KeyLayout,
    dice: Arc<SharedRng>,
    known: Arc<SessionCache>,
    turns: Arc<KeyLocks>,
}

impl Etcd {
    /// Begins to speak to etcd as the agent of this node. Whether it answers turns out later, and is told in the log.
    pub(crate) fn start(config: EtcdConfig, node: String, log: Log) -> Etcd {
        let places = KeyLayout::new(config.prefix());
        // Only pauses depend on it.
        let dice = Arc::new(SharedRng::seeded().unwrap_or(SharedRng::new(1)));
        let told = log.clone();
        let client = Client::new(config, move |news| match news {
            ConnectionEvent::Found { version, endpoint } => {
                told.info("store", format_args!("etcd {version} at {endpoint} keeps the keys"));
            }
            ConnectionEvent::Away(error) => {
                told.error("store", format_args!("keys and sessions are out of reach: {error}"));
            }
        });
        let backend = Backend {
            client,
            log,
            node: node.into(),
            places,
            dice,
            known: Arc::default(),
            turns: Arc::default(),
        };
        let guard = tokio::spawn(heartbeat::run(backend.clone()));
        Etcd { backend, guard }
    }

    /// Reads. With `since` it waits until the index is above that one, or its time is over. `stale`: a member may answer
    /// that knows no leader.
    ///
    /// # Errors
    /// Nothing can be said.
    pub(crate) async fn read(
        &self,
        what: ReadTarget,
        since: Option<WaitOptions>,
        stale: bool,
    ) -> Result<ReadResult, StoreError> {
        Ok(self.backend.read(&what, since, stale).await?)
    }

    /// Carries out all operations or none.
    ///
    /// # Errors
    /// Only [`StoreError::Unknown`] may have changed something.
    pub(crate) async fn transact(&self, operations: Vec<Operation>) -> Result<Outcome, StoreError> {
        Ok(self.backend.transact(&operations).await?)
    }

    /// The revision that etcd has reached.
    ///
    /// # Errors
    /// Nothing can be said.
    pub(crate) async fn index(&self) -> Result<u64, StoreError> {
        Ok(self.backend.revision().await?.unsigned_abs())
    }

    /// Makes a session, whose name must be new.
    ///
    /// # Errors
    /// It may be there nevertheless, but nobody knows its name.
    pub(crate) async fn begin(&self, session: Session) -> Result<(), StoreError> {
        Ok(self.backend.begin(&session).await?)
    }

    /// A session lives for its time once more. `None`: there is no such session.
    ///
    /// # Errors
    /// It may live on nevertheless.
    pub(crate) async fn renew(&self, id: SessionId) -> Result<Option<Session>, StoreError> {
        Ok(self.backend.renew(id).await?)
    }

    /// Ends a session, and frees or deletes its keys.
    ///
    /// # Errors
    /// It may have ended nevertheless.
    pub(crate) async fn end(&self, id: SessionId) -> Result<(), StoreError> {
        Ok(self.backend.end(id).await?)
    }

    /// This node leaves the cluster: all its sessions end.
    ///
    /// # Errors
    /// Some may live on until their time is over.
    pub(crate) async fn leave(&self) -> Result<(), StoreError> {
        self.guard.abort();
        let ended = timeout(LEAVE_TIME, self.backend.end_all_of(&self.backend.node)).await;
        Ok(ended.unwrap_or(Err(EtcdError::Away("no answer in time".to_owned())))?)
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        self.guard.abort();
    }
}
