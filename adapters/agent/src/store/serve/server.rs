//! Admits and executes forwarded requests. A refusal tells the other agent that nothing has changed, so it may retry.

use std::sync::Arc;

use tidings_replica::BoxFuture;
use tidings_tokio::MemberReply;

use super::limits::{Refusal, WaitLimits};
use crate::store::backup::offload;
use crate::store::forward::replica_reads::OWN_COPY;
use crate::store::forward::{STORE_ID, leader_search, write_answer};
use crate::store::replicated::Replicated;
use crate::store::request::{StoreRequest, Subject};
use crate::store::service::StoreService;
use crate::store::{ApiError, StoreBackend, StoreError, api};
use crate::util::task;
use crate::web::request::Request;
use crate::web::response::Response;

/// What the store needs from the HTTP API to serve forwarded requests.
pub(crate) trait Extension: Send + Sync {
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

pub(crate) struct StoreServer {
    pub(super) service: Arc<StoreService>,
    extension: Arc<dyn Extension>,
    pub(super) limits: WaitLimits,
}

impl StoreServer {
    /// `open_max`: the store's share of the node's requests.
    pub(crate) fn new(service: Arc<StoreService>, extension: Arc<dyn Extension>, open_max: u16) -> Self {
        StoreServer { limits: WaitLimits::new(service.agent.log.clone(), open_max), service, extension }
    }

    pub(crate) fn replica(&self) -> Option<&Replicated> {
        self.service.replica()
    }

    /// Serves a request that has a dedicated stream.
    pub(crate) async fn serve_stream(&self, request: Request, mut reply: MemberReply) {
        let request = match self.admit(request) {
            Ok(request) => request,
            Err(refusal) => return reply.refuse(refusal.to_string()),
        };
        let _permit = match request.wait.map(|_| self.limits.stream_permit()).transpose() {
            Ok(permit) => permit,
            Err(error) => return reply.answer(write_answer(error.into())),
        };
        let is_backup = request.is_snapshot() && request.kind.is_read();
        let encoded = async {
            let response = self.execute(request).await?;
            // Encoding copies the file, which would delay the heartbeats of a replica.
            Ok::<_, Refusal>(if is_backup {
                offload(move || write_answer(response)).await?
            } else {
                write_answer(response)
            })
        };
        task::select! {
            encoded = encoded => match encoded {
                Ok(bytes) => reply.answer(bytes),
                Err(refusal) => reply.refuse(refusal.to_string()),
            },
            // The client has hung up, or its agent is unavailable.
            () = reply.withdrawn() => {}
        }
    }

    /// Responds with the replica's term as soon as it leads.
    pub(crate) async fn serve_leader_search(
        &self,
        replica: &Replicated,
        request: &Request,
        mut reply: MemberReply,
    ) {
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
    pub(super) fn check_store(&self, request: &Request) -> Result<(), Refusal> {
        if request.params.get(STORE_ID).is_some_and(|meant| self.service.tracker.hosts_other_store(meant)) {
            return Err(Refusal::OtherStore);
        }
        if self.service.is_shared() { Ok(()) } else { Err(Refusal::NotHosted) }
    }

    pub(super) fn admit(&self, mut request: Request) -> Result<StoreRequest<'static>, Refusal> {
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
    pub(super) async fn execute(&self, mut request: StoreRequest<'_>) -> Result<Response, Refusal> {
        let staleness = self.replica().filter(|_| reads_own_copy(&request)).and_then(Replicated::staleness);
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
    request.is_stale && request.http.params.has(OWN_COPY)
}
