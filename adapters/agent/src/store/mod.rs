//! The key-value store. Every request enters through `service::StoreService`.
//!
//! Its backends are this host, replicas, or etcd. All apply the rules of `tidings_core::store`. A
//! new backend is a variant of `StoreBackend`. The stores for registrations and elections are in
//! `tidings_client::discovery::store`.
//!
//! | file | purpose |
//! |---|---|
//! | `service` | serves a request here or forwards it, and retries it |
//! | `request`, `transaction` | what a request asks for |
//! | `api` | the handlers for keys, sessions, transactions and backups |
//! | `serve` | receives the requests that other agents forward |
//! | `local` | the backend in memory or on this host's disk |
//! | `disk` | its log |
//! | `replicated` | the backend that is replicated across three or five agents |
//! | `indexes` | what those two backends derive from the store: watchers, lock holders and the sessions of each node |
//! | `etcd` | the etcd backend |
//! | `quota` | rejects growth beyond the disk or the quota |
//! | `or_empty` | the `get-or-empty` verb of transactions |
//! | `health` | the state of the replicas, for HTTP checks and monitoring |
//! | `holders` | which host holds each lock, and since when |
//! | `backup` | backups of any backend, and their file |
//! | `session_invalidation`, `nodes` | invalidates sessions whose checks or nodes fail |
//! | `announce`, `tracker` | find the agent that hosts the store, and remember which store the cluster uses |
//! | `forward` | forwards requests to that agent |

pub(crate) mod announce;
pub(crate) mod api;
pub(crate) mod backup;
mod crash_grace;
pub(crate) mod disk;
pub(crate) mod etcd;
pub(crate) mod forward;
pub(crate) mod health;
pub(crate) mod holders;
mod indexes;
pub(crate) mod local;
mod metrics;
mod nodes;
mod or_empty;
mod quota;
pub(crate) mod replicated;
pub(crate) mod request;
pub(crate) mod serve;
pub(crate) mod service;
pub(crate) mod session_invalidation;
pub(crate) mod tenancy;
pub(crate) mod tracker;
pub(crate) mod transaction;
mod types;

use std::sync::Arc;

use tidings_core::store::{Commit, Operation, Outcome, Session, SessionId, Store};
use tidings_replica::{Advert, BoxFuture, Space};

pub use self::disk::LogError;
use self::etcd::Etcd;
pub use self::etcd::{EtcdConfig, EtcdSettings};
use self::holders::Holders;
use self::indexes::Indexes;
use self::local::Local;
use self::quota::Quota;
pub use self::replicated::ReplicaConfig;
use self::replicated::Replicated;
use self::tracker::OwnBackend;
use crate::counters::family::Family;
use crate::log::Log;

/// A shared handle to an agent's store. The default has no store.
#[derive(Clone, Default)]
pub struct StoreHandle(pub(crate) Option<Arc<StoreBackend>>);

#[doc(hidden)]
pub use self::StoreHandle as Handle;
pub(crate) use self::types::{
    ApiError, ETCD_ADVICE, INDEX_MAX, PAGE_BYTES, ReadResult, ReadTarget, StoreError, WaitOptions,
    first_index, page_size,
};

pub(crate) enum StoreBackend {
    Local(Local),
    Replicated(Replicated),
    Etcd(Etcd),
}

impl OwnBackend for StoreBackend {
    fn write_error(&self) -> Option<String> {
        match self {
            StoreBackend::Local(it) => it.write_error(),
            StoreBackend::Replicated(_) | StoreBackend::Etcd(_) => None,
        }
    }

    fn advert(&self) -> Option<Advert> {
        Some(self.replicated()?.advert().clone())
    }

    fn stop_replica(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let Some(replica) = self.replicated() {
                replica.stop().await;
            }
        })
    }
}

impl StoreBackend {
    pub(crate) const fn replicated(&self) -> Option<&Replicated> {
        if let StoreBackend::Replicated(it) = self { Some(it) } else { None }
    }

    /// False for a replica that does not lead, whose requests fail with [`StoreError::NotLeader`].
    fn is_serving(&self) -> bool {
        self.replicated().is_none_or(Replicated::is_leading)
    }

    /// Waits like a blocking query, without reading. With etcd it returns at once, because no agent forwards to it.
    pub(crate) async fn wait(&self, target: &ReadTarget, since: WaitOptions) {
        match self {
            StoreBackend::Local(it) => it.wait(target, since).await,
            StoreBackend::Replicated(it) => it.wait(target, since).await,
            StoreBackend::Etcd(_) => {}
        }
    }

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
            StoreBackend::Replicated(it) => it.read(target, since, stale).await,
            StoreBackend::Etcd(it) => it.read(target, since, stale).await,
        }
    }

    /// Applies all operations or none. The changes are committed when this returns.
    ///
    /// # Errors
    /// The store is unavailable or read-only.
    pub(crate) async fn transact(&self, operations: Vec<Operation>) -> Result<Outcome, StoreError> {
        self.transact_or_empty(operations, &[]).await
    }

    /// Like [`transact`](Self::transact), except that a `Get` at one of the `or_empty` positions returns an empty entry
    /// for a missing key.
    ///
    /// # Errors
    /// The store is unavailable or read-only.
    pub(crate) async fn transact_or_empty(
        &self,
        operations: Vec<Operation>,
        or_empty: &[usize],
    ) -> Result<Outcome, StoreError> {
        let transact = |store: &mut Store, now, quota: &Quota, room| {
            quota
                .admit(store, &operations, room)
                .map(|()| or_empty::transact(store, now, &operations, or_empty))
        };
        match self {
            StoreBackend::Local(it) => it.grow(transact).await,
            StoreBackend::Replicated(it) => it.grow(transact).await,
            StoreBackend::Etcd(it) => it.transact(operations, or_empty).await,
        }
    }

    /// Gives all later changes an index above this one, at most [`INDEX_MAX`]. Returns the store's index, which may be
    /// lower with etcd, since etcd assigns its own.
    ///
    /// # Errors
    /// The store is unavailable or read-only.
    pub(crate) async fn raise(&self, index: u64) -> Result<u64, StoreError> {
        let raise = |store: &mut Store, now| {
            let last = store.index();
            let commit = (index > last).then(|| Commit { index, changes: Vec::new() });
            (last, commit.inspect(|commit| store.apply(now, commit.clone())))
        };
        Ok(index.max(match self {
            StoreBackend::Local(it) => it.write(raise).await.inspect(|last| it.on_raised(*last, index))?,
            StoreBackend::Replicated(it) => it.write(raise).await?,
            StoreBackend::Etcd(it) => return it.index().await,
        }))
    }

    /// Creates a session. Its node and checks must exist, and its ID must be new.
    ///
    /// # Errors
    /// The store is unavailable or read-only.
    pub(crate) async fn create_session(&self, session: &Session) -> Result<(), StoreError> {
        let create = |store: &mut Store, now, quota: &Quota, room| {
            quota.admit_session(store, session, room)?;
            Ok(((), Some(store.create_session(now, session.clone()).map_err(StoreError::Refused)?)))
        };
        match self {
            StoreBackend::Local(it) => it.grow(create).await,
            StoreBackend::Replicated(it) => it.grow(create).await,
            StoreBackend::Etcd(it) => it.begin(session.clone()).await,
        }
    }

    /// Restarts a session's TTL. `None`: there is no such session.
    ///
    /// # Errors
    /// The store is unavailable.
    pub(crate) async fn renew(&self, id: SessionId) -> Result<Option<Session>, StoreError> {
        match self {
            StoreBackend::Local(it) => it.renew(id).await,
            StoreBackend::Replicated(it) => it.renew(id).await,
            StoreBackend::Etcd(it) => it.renew(id).await,
        }
    }

    /// Destroys a session if it exists, and releases or deletes its keys.
    ///
    /// # Errors
    /// The store is unavailable or read-only.
    pub(crate) async fn destroy_session(&self, id: SessionId) -> Result<(), StoreError> {
        let destroy = |store: &mut Store, now| ((), store.destroy_session(now, id));
        match self {
            StoreBackend::Local(it) => it.write(destroy).await,
            StoreBackend::Replicated(it) => it.write(destroy).await,
            StoreBackend::Etcd(it) => it.end(id).await,
        }
    }

    /// The size of a store on this host. etcd reports its own metrics.
    pub(crate) fn metrics(&self) -> Vec<Family> {
        let (mut all, size_max) = match self {
            StoreBackend::Local(it) => (it.metrics(), it.quota.size_max(it.room())),
            StoreBackend::Replicated(it) => (it.metrics(), it.quota.size_max(it.room())),
            StoreBackend::Etcd(_) => return Vec::new(),
        };
        all.extend((size_max < Space::UNKNOWN).then(|| Family::gauge(("store.size.limit.bytes", size_max))));
        all
    }

    /// Applies the setting `store_quota`. etcd has its own.
    pub(crate) fn set_quota(&mut self, bytes: Option<u64>) {
        match self {
            StoreBackend::Local(it) => it.quota = Arc::new(Quota::new(bytes)),
            StoreBackend::Replicated(it) => it.quota = Arc::new(Quota::new(bytes)),
            StoreBackend::Etcd(_) => {}
        }
    }

    /// Why this agent's store rejects growth, if it does.
    pub(crate) fn shortage(&self) -> Option<StoreError> {
        match self {
            StoreBackend::Local(it) => it.shortage(),
            StoreBackend::Replicated(it) => it.shortage(),
            StoreBackend::Etcd(_) => None,
        }
    }

    /// Closes the store. Its local files can be reopened when this returns.
    pub(crate) async fn close(&self) {
        match self {
            StoreBackend::Local(it) => it.close().await,
            StoreBackend::Replicated(it) => it.close().await,
            StoreBackend::Etcd(_) => {}
        }
    }

    /// Destroys this node's sessions after a leave. A local store needs nothing, because it stops with the agent.
    pub(crate) async fn leave(&self, log: &Log) {
        if let StoreBackend::Etcd(it) = self
            && let Err(error) = it.leave().await
        {
            log.warn(
                "store",
                format_args!(
                    "Failed to destroy this node's sessions, so they will remain until they expire: {error}"
                ),
            );
        }
    }

    /// The holders of all locks.
    ///
    /// # Errors
    /// The store is unavailable.
    pub(crate) async fn holders(&self) -> Result<Holders, StoreError> {
        match self {
            StoreBackend::Local(it) => Ok(it.with_indexes(Indexes::holders)),
            StoreBackend::Replicated(it) => Ok(it.with_indexes(Indexes::holders)),
            StoreBackend::Etcd(it) => it.holders().await,
        }
    }

    /// Records that a session was created or renewed through this agent. With etcd, the agent that acquires a lock
    /// records its own name instead.
    pub(crate) fn record_agent(&self, session: SessionId, agent: &str) {
        match self {
            StoreBackend::Local(it) => it.record_agent(session, agent),
            StoreBackend::Replicated(it) => it.record_agent(session, agent),
            StoreBackend::Etcd(_) => {}
        }
    }
}
