//! Admits and executes forwarded requests. A refusal tells the other agent that nothing has changed, so it may retry.

pub mod channel;

use std::sync::Arc;
use std::time::Duration;

use thiserror::Error;
use tidings_agent_runtime::log::{ConditionLog, Log};
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::listen;
use tidings_agent_runtime::util::quote::Quoted;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::Response;
use tidings_core::Malformed;
use tidings_replica::BoxFuture;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

use crate::forward::download::{self, DOWNLOAD};
use crate::forward::limits::{CHANNELS_MAX, waiting_max, watches_max};
use crate::forward::replica_reads::OWN_COPY;
use crate::forward::{STORE_ID, leader_search, write_answer};
use crate::replicated::Replicated;
use crate::request::{StoreRequest, Subject, TOKENS};
use crate::service::StoreService;
use crate::tls::Reply;
use crate::{ApiError, StoreBackend, StoreError, api};

/// The age that is reported for a backup from a replica that has had no leader since it started.
const UNKNOWN_AGE: Duration = Duration::from_millis(u32::MAX as u64);

/// What the store needs from the HTTP API to serve forwarded requests.
pub trait Extension: Send + Sync {
    /// Whether other agents may forward this request, which is not one of the store's own.
    fn accepts(&self, request: &Request) -> bool;
    /// Makes the checks that a client's request gets before it reaches a handler.
    fn validate(&self, request: &mut Request) -> Result<(), Response>;
    /// Executes an accepted request, or a transaction on the catalog.
    fn execute<'a>(
        &'a self,
        backend: &'a StoreBackend,
        request: StoreRequest<'a>,
    ) -> BoxFuture<'a, Result<Response, ApiError>>;
}

pub struct StoreServer {
    service: Arc<StoreService>,
    extension: Arc<dyn Extension>,
    limits: WaitLimits,
}

impl StoreServer {
    /// `open_max`: the store's share of the node's requests.
    pub fn new(service: Arc<StoreService>, extension: Arc<dyn Extension>, open_max: u16) -> Self {
        StoreServer { limits: WaitLimits::new(service.agent.log.clone(), open_max), service, extension }
    }

    pub fn replica(&self) -> Option<&Replicated> {
        self.service.replica()
    }

    /// Serves a request that has a dedicated stream.
    pub async fn serve_stream(&self, request: Request, mut reply: Reply) {
        let request = match self.admit(request) {
            Ok(request) => request,
            Err(refusal) => return reply.refuse(refusal.to_string()),
        };
        let _permit = match request.wait.map(|_| self.limits.stream_permit()).transpose() {
            Ok(permit) => permit,
            Err(error) => return reply.answer(write_answer(error.into())),
        };
        if request.http.params.has(DOWNLOAD) {
            return Box::pin(self.serve_download(request, reply)).await;
        }
        let limit = download::limit(&request.http.params);
        let encoded = async { Ok::<_, Refusal>(download::encode(self.execute(request).await?, limit).await) };
        task::select! {
            encoded = encoded => match encoded {
                Ok(bytes) => reply.answer(bytes),
                Err(refusal) => reply.refuse(refusal.to_string()),
            },
            // The client has hung up, or its agent is unavailable.
            () = reply.withdrawn() => {}
        }
    }

    async fn serve_download(&self, request: StoreRequest<'_>, mut reply: Reply) {
        let permit = self.limits.downloads.try_acquire();
        let busy = "the store host is serving too many large reads; try again when some have finished";
        let result = match permit {
            Ok(_) => task::select! {
                result = self.execute(request) => result,
                () = reply.withdrawn() => return,
            },
            Err(_) => Ok(StoreError::Busy(busy.to_owned()).into()),
        };
        match result {
            // After a failure, the channel closes before the response is complete.
            Ok(response) => _ = download::send(response, reply).await,
            Err(refusal) => reply.refuse(refusal.to_string()),
        }
    }

    /// Responds with the replica's term as soon as it leads.
    pub async fn serve_leader_search(&self, replica: &Replicated, request: &Request, mut reply: Reply) {
        // The agent opens its channel only after this request, so the two can share a permit.
        let _permit = match self.check_store(request).and_then(|()| self.limits.channel_permit()) {
            Ok(permit) => permit,
            Err(refusal) => return reply.refuse(refusal.to_string()),
        };
        task::select! {
            term = replica.leadership() => reply.answer(term.to_string()),
            () = tokio::time::sleep(leader_search::WAIT) => reply.refuse(StoreError::NotLeader.to_string()),
            () = reply.withdrawn() => {}
        }
    }

    /// Checks that this agent hosts the store that a request is meant for.
    fn check_store(&self, request: &Request) -> Result<(), Refusal> {
        if request.params.get(STORE_ID).is_some_and(|meant| self.service.tracker.hosts_other_store(meant)) {
            return Err(Refusal::OtherStore);
        }
        if self.service.is_shared() { Ok(()) } else { Err(Refusal::NotHosted) }
    }

    fn admit(&self, mut request: Request) -> Result<StoreRequest<'static>, Refusal> {
        self.check_store(&request)?;
        request.params = request.params.without(&[STORE_ID]);
        let request = StoreRequest::of_member(request);
        if matches!(request.subject, Subject::Other) && !self.extension.accepts(&request.http) {
            return Err(Refusal::NotHosted);
        }
        if self.service.is_serving() || reads_own_copy(&request) {
            Ok(request)
        } else {
            Err(StoreError::NotLeader.into())
        }
    }

    /// The request is authorized like those of this agent's own clients.
    async fn execute(&self, mut request: StoreRequest<'_>) -> Result<Response, Refusal> {
        let staleness = self
            .replica()
            .filter(|_| reads_own_copy(&request))
            .map(|it| it.staleness().unwrap_or(UNKNOWN_AGE));
        let result = async {
            self.extension.validate(request.http.to_mut())?;
            let backend = self.service.backend_for_member().await?;
            match request.subject {
                Subject::CatalogTransaction(_) | Subject::Other => {
                    self.extension.execute(backend, request).await
                }
                _ => api::execute(&self.service.agent, backend, &request).await,
            }
        };
        match result.await {
            Err(ApiError::Store(error @ StoreError::NotLeader)) => Err(error.into()),
            result => Ok(staleness.into_iter().fold(result.into(), Response::stale)),
        }
    }
}

fn reads_own_copy(request: &StoreRequest<'_>) -> bool {
    (request.is_stale || request.http.path == TOKENS) && request.http.params.has(OWN_COPY)
}

/// Why a request is not executed. The text goes to the other agent.
#[derive(Debug, Error)]
enum Refusal {
    #[error("it does not host a store that can serve this request")]
    NotHosted,
    #[error("it hosts a new store, not the one that the cluster has been using")]
    OtherStore,
    #[error(
        "the store host cannot keep a channel open to any more agents, so they will be slower: raise its open file limit \
         (LimitNOFILE) to at least 8192"
    )]
    TooManyChannels,
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Bounds on requests that may wait, so that there is always room for others.
struct WaitLimits {
    /// Blocking queries at the store that have a dedicated stream.
    store: (usize, Semaphore),
    /// Blocking queries on channels.
    watches: (usize, Arc<Semaphore>),
    channels: Semaphore,
    downloads: Semaphore,
    conditions: ConditionLog,
}

impl WaitLimits {
    fn new(log: Log, open_max: u16) -> WaitLimits {
        let limit = |max| (max, Semaphore::new(max));
        WaitLimits {
            store: limit(waiting_max(open_max)),
            watches: (watches_max(open_max), Arc::new(Semaphore::new(watches_max(open_max)))),
            channels: Semaphore::new(listen::member_connections_max(CHANNELS_MAX)),
            downloads: Semaphore::new(download::SERVED_MAX.into()),
            conditions: ConditionLog::new(log, "store"),
        }
    }

    /// The permit for a blocking query with a dedicated stream.
    ///
    /// # Errors
    /// There are too many.
    fn stream_permit(&self) -> Result<SemaphorePermit<'_>, StoreError> {
        self.store.1.try_acquire().map_err(|_| self.too_many(self.store.0))
    }

    /// The permit for a blocking query on a channel.
    ///
    /// # Errors
    /// There are too many.
    fn watch_permit(&self, weight: u32) -> Result<OwnedSemaphorePermit, StoreError> {
        Arc::clone(&self.watches.1).try_acquire_many_owned(weight).map_err(|_| self.too_many(self.watches.0))
    }

    fn too_many(&self, max: usize) -> StoreError {
        let reason = format!(
            "the store host has reached its limit of {max} blocking queries from other agents \
             (timings.requests.open_max)"
        );
        self.conditions.on_refusal(&reason);
        StoreError::Busy(reason)
    }

    /// The permit for a channel. An agent that gets none uses a stream for each request.
    ///
    /// # Errors
    /// There are too many.
    fn channel_permit(&self) -> Result<SemaphorePermit<'_>, Refusal> {
        let permit = self.channels.try_acquire().map_err(|_| Refusal::TooManyChannels);
        permit.inspect_err(|refusal| self.conditions.on_refusal(&refusal.to_string()))
    }

    fn on_malformed(&self, agent: &str, error: Malformed) {
        self.conditions.on_refusal(&format!(
            "closed the channel of {}, which sent invalid data: {error}",
            Quoted(agent)
        ));
    }
}
