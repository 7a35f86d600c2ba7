//! Serves the requests of other members: for the store that this agent hosts (`store::forward`), and for other
//! datacenters if it is a gateway (`federation`).

use std::sync::Arc;

use tidings_core::federation::Fetch;
use tidings_tokio::{MemberReply, MemberRequest};
use tokio::sync::{Semaphore, SemaphorePermit, mpsc};
use tokio::task::JoinSet;

use super::api::ConsulApi;
use super::query::replication;
use super::{dispatch, routes};
use crate::federation;
use crate::log::ConditionLog;
use crate::operations::{datacenters, examine};
use crate::store::StoreError;
use crate::store::forward::{STORE_ID, read_request, waiting_max, write_answer};
use crate::util::listen;
use crate::web::request::Request;
use crate::web::response::{self, Response};

/// Bounds on requests that may wait, so that there is always room for others.
pub(super) struct WaitLimits {
    /// Blocking queries at the store.
    store: (usize, Semaphore),
    /// Requests for other datacenters, and from them. Each holds a connection open.
    border: (usize, Semaphore),
    conditions: ConditionLog,
}

impl WaitLimits {
    pub(super) fn new(api: &ConsulApi, open_max: u16) -> WaitLimits {
        let limit = |max| (max, Semaphore::new(max));
        let files = usize::try_from(listen::files_max() / 2).unwrap_or(usize::MAX);
        WaitLimits {
            store: limit(waiting_max(open_max)),
            border: limit(files.min(federation::SERVED_MAX.into())),
            conditions: ConditionLog::new(api.control.log().clone(), "store"),
        }
    }

    /// The permit for a request of the border.
    ///
    /// # Errors
    /// There are too many.
    pub(super) fn border_permit(&self) -> Result<SemaphorePermit<'_>, String> {
        let (max, permits) = &self.border;
        permits.try_acquire().map_err(|_| {
            let reason = format!(
                "this gateway has reached its limit of {max} pending requests: add a gateway, or raise this gateway's \
                 open file limit (LimitNOFILE)"
            );
            self.conditions.on_refusal(&reason);
            reason
        })
    }
}

/// Serves each request in a task of its own, until aborted.
pub(super) async fn serve_all<F>(
    mut requests: mpsc::Receiver<MemberRequest>,
    serve: impl Fn(MemberRequest) -> F,
) where
    F: Future<Output = ()> + Send + 'static,
{
    let mut under_way = JoinSet::new();
    loop {
        tokio::select! {
            request = requests.recv() => match request {
                Some(request) => drop(under_way.spawn(serve(request))),
                None => return,
            },
            Some(_) = under_way.join_next() => {}
        }
    }
}

/// Serves a member of this cluster.
pub(super) async fn answer(api: Arc<ConsulApi>, limits: Arc<WaitLimits>, request: MemberRequest) {
    let MemberRequest { from, body, reply, .. } = request;
    if let Ok(Some(fetch)) = Fetch::decode(&body) {
        return match limits.border_permit() {
            Ok(_permit) => for_other_datacenter(&api, fetch, reply).await,
            Err(reason) => reply.refuse(reason),
        };
    }
    match read_request(&body, &from) {
        Ok(request) if request.path == datacenters::FINDINGS && api.federation.gateway().is_some() => {
            let found =
                datacenters::own_findings(&api.federation, api.catalog.node(), request.params.has("pool"));
            reply.answer(write_answer(Response::written(response::written(&found.await))));
        }
        Ok(request) if request.path == examine::store::PATH => {
            let found = examine::store::own_finding(&api.control);
            reply.answer(write_answer(Response::written(response::written(&found))));
        }
        Ok(request) => for_store(&api, &limits, request, reply).await,
        Err(error) => reply.refuse(format!("cannot decode the request: {error}")),
    }
}

async fn for_other_datacenter(api: &ConsulApi, fetch: Fetch, mut reply: MemberReply) {
    if api.federation.gateway().is_none() {
        return reply.refuse("it is not a gateway");
    }
    tokio::select! {
        Some(fetched) = api.federation.serve(fetch) => reply.answer(fetched.encode()),
        () = reply.withdrawn() => {}
    }
}

/// Clients' requests are authorized like those of this agent's own. The queries are there for every member, like the catalog.
async fn for_store(api: &ConsulApi, limits: &WaitLimits, mut request: Request, mut reply: MemberReply) {
    if request.params.get(STORE_ID).zip(api.control.store().own_id()).is_some_and(|(meant, own)| meant != own)
    {
        return reply.refuse("it hosts a new store, not the one that the cluster has been using");
    }
    request.params = std::mem::take(&mut request.params).without(&[STORE_ID]);
    if api.announces() && request.path == replication::PATH {
        return reply.answer(write_answer(replication::serve(api, &request).await.into()));
    }
    let is_stored = routes::find(&request.path).is_some_and(|(endpoint, _)| endpoint.stored)
        || replication::is_change(&request)
        || super::store::store_host::is_requested(&request);
    if !api.announces() || !is_stored {
        return reply.refuse("it does not host a store that can serve this request");
    }
    let waits = matches!(request.params.waiting(), Ok(Some(_)));
    let (max, permits) = &limits.store;
    let permit = if waits { permits.try_acquire().ok() } else { None };
    if waits && permit.is_none() {
        let reason = format!(
            "the store host has reached its limit of {max} blocking queries from other agents \
             (timings.requests.open_max)"
        );
        limits.conditions.on_refusal(&reason);
        return reply.answer(write_answer(StoreError::Busy(reason).into()));
    }
    tokio::select! {
        answer = dispatch::answer(api, request) => reply.answer(write_answer(answer)),
        // The client has hung up, or its agent is unavailable.
        () = reply.withdrawn() => {}
    }
}
