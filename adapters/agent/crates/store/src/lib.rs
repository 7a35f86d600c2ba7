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
//! | `reads` | reads from any backend, and snapshots |
//! | `serve` | receives the requests that other agents forward |
//! | `local` | the backend in memory or on this host's disk |
//! | `disk` | its log |
//! | `replicated` | the backend that is replicated across three or five agents |
//! | `indexes` | what those two backends derive from the store: watchers, lock holders and the sessions of each node |
//! | `etcd` | the etcd backend |
//! | `acl_keys`, `acl_hosts` | where ACLs are kept, and which hosts may hold them |
//! | `copies` | reads tokens from a copy of the store that has no leader |
//! | `quota` | rejects growth beyond the disk or the quota |
//! | `or_empty` | the `get-or-empty` verb of transactions |
//! | `health` | the state of the replicas, for HTTP checks and monitoring |
//! | `holders` | which host holds each lock, and since when |
//! | `backup` | backups of any backend, and their file |
//! | `session_invalidation`, `nodes` | invalidates sessions whose checks or nodes fail |
//! | `announce`, `statement`, `tracker` | find the agent that hosts the store, and remember which store the cluster uses |
//! | `forward` | forwards requests to that agent |
//! | `tls` | carries all messages to and from that agent, with or without TLS |
//!
//! This crate is internal to the `tidings` agent, and has no stable API.
#![forbid(unsafe_code)]
#![allow(rustdoc::private_intra_doc_links)]

pub mod acl_hosts;
pub mod acl_keys;
pub mod announce;
pub mod api;
pub mod backup;
pub mod copies;
mod crash_grace;
pub mod disk;
pub mod etcd;
pub mod forward;
pub mod health;
mod holders;
mod indexes;
pub mod local;
mod metrics;
mod nodes;
mod or_empty;
mod probe;
mod quota;
mod reads;
pub mod replicated;
pub mod request;
pub mod serve;
pub mod service;
pub mod session_invalidation;
#[cfg(feature = "simulation")]
pub mod simulation;
pub mod statement;
pub mod tenancy;
pub mod tls;
pub mod tracker;
pub mod transaction;
mod types;

use std::sync::Arc;

use tidings_agent_runtime::counters::family::Family;
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::threads::bulk;
use tidings_core::Time;
use tidings_core::store::{Commit, Entry, Operation, Outcome, RESERVED, Session, SessionId, Store};
use tidings_replica::{Advert, BoxFuture, Room, Space, holds_many_locks};

pub use self::disk::LogError;
use self::etcd::Etcd;
pub use self::etcd::{EtcdConfig, EtcdSettings};
use self::holders::Holders;
use self::indexes::Indexes;
use self::local::Local;
use self::quota::{Admitted, Quota, split};
pub use self::reads::Snapshot;
pub use self::replicated::ReplicaConfig;
use self::replicated::Replicated;
use self::tracker::OwnBackend;

/// A shared handle to an agent's store. The default has no store.
#[derive(Clone, Default)]
pub struct StoreHandle(pub Option<Arc<StoreBackend>>);

#[doc(hidden)]
pub use self::StoreHandle as Handle;
pub use self::types::{ApiError, ETCD_ADVICE, ReadTarget, StoreError, WaitOptions, first_index};
pub(crate) use self::types::{INDEX_MAX, PAGE_BYTES, ReadResult, page_size};

pub enum StoreBackend {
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

    fn key_count(&self) -> Option<u64> {
        self.peek(|store| (store.len() - store.with_prefix(RESERVED).count()) as u64)
    }

    fn has_data(&self) -> bool {
        self.peek(|store| !store.is_empty() || store.session_count() > 0) == Some(true)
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
    pub const fn replicated(&self) -> Option<&Replicated> {
        if let StoreBackend::Replicated(it) = self { Some(it) } else { None }
    }

    /// False for a replica that does not lead, whose requests fail with [`StoreError::NotLeader`].
    fn is_serving(&self) -> bool {
        self.replicated().is_none_or(Replicated::is_leading)
    }

    /// Waits like a blocking query, without reading. With etcd it returns at once, because no agent forwards to it.
    pub async fn wait(&self, target: &ReadTarget, since: WaitOptions) {
        match self {
            StoreBackend::Local(it) => it.wait(target, since).await,
            StoreBackend::Replicated(it) => it.wait(target, since).await,
            StoreBackend::Etcd(_) => {}
        }
    }

    /// Applies all operations or none. The changes are committed when this returns.
    ///
    /// # Errors
    /// The store is unavailable or read-only.
    pub fn transact(&self, operations: Vec<Operation>) -> BoxFuture<'_, Result<Outcome, StoreError>> {
        Box::pin(async move { self.transact_or_empty(operations, Vec::new()).await })
    }

    /// Like [`transact`](Self::transact), except that a `Get` at one of the `or_empty` positions returns an empty entry
    /// for a missing key.
    ///
    /// # Errors
    /// The store is unavailable or read-only.
    pub(crate) async fn transact_or_empty(
        &self,
        operations: Vec<Operation>,
        or_empty: Vec<usize>,
    ) -> Result<Outcome, StoreError> {
        let is_large = operations
            .iter()
            .any(|it| matches!(it, Operation::DeleteTree { .. } | Operation::GetTree { .. }));
        if let StoreBackend::Etcd(it) = self {
            return bulk::poll_now_if(is_large, it.transact(operations, &or_empty)).await;
        }
        self.write(is_large, move |store, now, quota, room| {
            quota
                .admit(store, &operations, room)
                .map(|()| or_empty::transact(store, now, &operations, &or_empty))
        })
        .await
    }

    /// Runs a request against a store on this host. A large one runs on another thread, and only writes wait for it.
    async fn write<T: Send + 'static>(
        &self,
        is_large: bool,
        request: impl FnOnce(&mut Store, Time, &Quota, Room) -> Admitted<T> + Send + 'static,
    ) -> Result<T, StoreError> {
        let with = |quota: &Arc<Quota>| {
            let quota = Arc::clone(quota);
            move |store: &mut Store, now, room| split(request(store, now, &quota, room))
        };
        match self {
            StoreBackend::Local(it) => it.write(is_large, with(&it.quota)).await?,
            StoreBackend::Replicated(it) => it.write(is_large, with(&it.quota)).await?,
            StoreBackend::Etcd(_) => unreachable!("callers send their writes to etcd"),
        }
    }

    /// Gives all later changes an index above this one, at most [`INDEX_MAX`]. Returns the store's index, which may be
    /// lower with etcd, since etcd assigns its own.
    ///
    /// # Errors
    /// The store is unavailable or read-only.
    pub async fn raise(&self, index: u64) -> Result<u64, StoreError> {
        if let StoreBackend::Etcd(it) = self {
            return it.index().await;
        }
        let raise = self.write(false, move |store, now, _, _| {
            let last = store.index();
            let commit = (index > last).then(|| Commit { index, changes: Vec::new() });
            Ok((last, commit.inspect(|commit| store.apply(now, commit.clone()))))
        });
        let last = raise.await?;
        if let StoreBackend::Local(it) = self {
            it.on_raised(last, index);
        }
        Ok(index.max(last))
    }

    /// Creates a session. Its node and checks must exist, and its ID must be new.
    ///
    /// # Errors
    /// The store is unavailable or read-only.
    pub async fn create_session(&self, session: &Session) -> Result<(), StoreError> {
        let session = session.clone();
        if let StoreBackend::Etcd(it) = self {
            return it.begin(session).await;
        }
        self.write(false, |store, now, quota, room| {
            quota.admit_session(store, &session, room)?;
            Ok(((), Some(store.create_session(now, session).map_err(StoreError::Refused)?)))
        })
        .await
    }

    /// Restarts a session's TTL. `None`: there is no such session.
    ///
    /// # Errors
    /// The store is unavailable.
    pub async fn renew(&self, id: SessionId) -> Result<Option<Session>, StoreError> {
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
        if let StoreBackend::Etcd(it) = self {
            return it.end(id).await;
        }
        let is_large = self.peek(|store| holds_many_locks(store, id)) == Some(true);
        self.write(is_large, move |store, now, _, _| Ok(((), store.destroy_session(now, id)))).await
    }

    /// The size of a store on this host. etcd reports its own metrics.
    pub fn metrics(&self) -> Vec<Family> {
        let (mut all, size_max) = match self {
            StoreBackend::Local(it) => (it.metrics(), it.quota.size_max(it.room())),
            StoreBackend::Replicated(it) => (it.metrics(), it.quota.size_max(it.room())),
            StoreBackend::Etcd(_) => return Vec::new(),
        };
        all.extend((size_max < Space::UNKNOWN).then(|| Family::gauge(("store.size.limit.bytes", size_max))));
        all
    }

    /// Applies the setting `store_quota`. etcd has its own.
    pub fn set_quota(&mut self, bytes: Option<u64>) {
        match self {
            StoreBackend::Local(it) => it.quota = Arc::new(Quota::new(bytes)),
            StoreBackend::Replicated(it) => it.quota = Arc::new(Quota::new(bytes)),
            StoreBackend::Etcd(_) => {}
        }
    }

    /// Why this agent's store rejects growth, if it does.
    pub fn shortage(&self) -> Option<StoreError> {
        match self {
            StoreBackend::Local(it) => it.shortage(),
            StoreBackend::Replicated(it) => it.shortage(),
            StoreBackend::Etcd(_) => None,
        }
    }

    /// Closes the store. Its local files can be reopened when this returns, unless the disk hangs.
    pub async fn close(&self) {
        match self {
            StoreBackend::Local(it) => it.close().await,
            StoreBackend::Replicated(it) => it.close().await,
            StoreBackend::Etcd(_) => {}
        }
    }

    /// Destroys this node's sessions after a leave. A local store needs nothing, because it stops with the agent.
    pub async fn leave(&self, log: &Log) {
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

    /// The holders of these locks, and possibly of others.
    ///
    /// # Errors
    /// The store is unavailable.
    pub(crate) async fn holders(&self, locks: &[Entry]) -> Result<Holders, StoreError> {
        if let StoreBackend::Etcd(it) = self {
            return it.holders().await;
        }
        let all = || locks.iter().filter_map(|lock| self.with_indexes(|it| it.holder(&lock.key))).collect();
        Ok(bulk::run_if(locks.len() > bulk::ITEMS, all).await)
    }

    /// `read` must be brief, because commits wait for it.
    fn with_indexes<T: Default>(&self, read: impl FnOnce(&Indexes) -> T) -> T {
        match self {
            StoreBackend::Local(it) => it.with_indexes(read),
            StoreBackend::Replicated(it) => it.with_indexes(read),
            StoreBackend::Etcd(_) => T::default(),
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
