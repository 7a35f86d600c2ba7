//! Reads a copy of the store while no leader serves it, so that agents can still check tokens.

use std::sync::Arc;

use serde::de::DeserializeOwned;
use tidings_agent_runtime::task;
use tidings_agent_web::params::Params;
use tidings_agent_web::request::Request;
use tidings_core::Status;
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::StoreBackend;
use crate::forward::replica_reads::{ACCEPT_TIMEOUT, OWN_COPY};
use crate::forward::{STORE_ID, read_answer, write_request};
use crate::reads::Snapshot;
use crate::service::StoreService;
use crate::tracker::{FAILOVER_TIME, Location};

/// The contents of the files of a replica that has restarted without a quorum. They are read once per outage.
pub(crate) type FileCopy = Arc<Mutex<Option<Snapshot>>>;

/// Whether a request comes from [`StoreService::ask_copies`].
pub fn asks_for_copy(request: &Request) -> bool {
    request.params.has(OWN_COPY)
}

impl StoreService {
    /// The first acceptable response of a live replica.
    pub async fn ask_copies<T: DeserializeOwned>(
        &self,
        request: &Request,
        accepts: impl Fn(&T) -> bool,
    ) -> Option<T> {
        let (node, Location { id, replication, .. }) = (self.agent.catalog.node(), self.tracker.location());
        let body = write_request(request, &Params::default().with(STORE_ID, id?).with(OWN_COPY, ""));
        for replica in replication?.live_first(node) {
            let is_alive = node.view().get(&replica).is_some_and(|it| it.status() == Status::Alive);
            if is_alive
                && let Ok(Ok(bytes)) = timeout(
                    FAILOVER_TIME,
                    self.tracker.tls().ask(node, &replica, body.clone(), ACCEPT_TIMEOUT),
                )
                .await
                && let Some(reply) = read_answer(&bytes).ok().and_then(|it| it.decode().ok()).filter(&accepts)
            {
                return Some(reply);
            }
        }
        None
    }

    /// This agent's copy, however old it is. `None` if it has none, or its replica may have diverged.
    pub async fn own_copy(&self) -> Option<(&StoreBackend, Snapshot)> {
        let backend = self.backend.as_ref().filter(|_| self.is_shared())?;
        let Some(replica) = backend.replicated().filter(|it| it.staleness().is_none()) else {
            return Some((backend, backend.peek(Snapshot::of)?));
        };
        // With a leader, the replica is about to catch up.
        if replica.is_distrusted() || self.tracker.location().leader().is_some() {
            return None;
        }
        let (mut copy, owned) = (Arc::clone(&self.file_copy).lock_owned().await, Arc::clone(backend));
        // A separate task, because large files take longer than the caller waits.
        let read = task::spawn(async move {
            if copy.is_none() {
                *copy = owned.replicated()?.read_files().await;
            }
            copy.as_deref().map(Snapshot::of)
        });
        Some((backend, read.await.ok()??))
    }

    /// Frees what [`own_copy`](Self::own_copy) has read. Call it while the store has a leader.
    pub fn drop_file_copy(&self) {
        if let Ok(mut copy) = self.file_copy.try_lock() {
            *copy = None;
        }
    }
}
