//! Serves the requests of other members: for the store that this agent hosts (`store::forward`), and for other
//! datacenters if it is a gateway (`federation`).

use std::sync::Arc;

use http::Method;
use tidings_core::federation::Fetch;
use tidings_tokio::{MemberReply, MemberRequest};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::consul::api::ConsulApi;
use crate::operations::{datacenters, examine};
use crate::store::backup::offload;
use crate::store::forward::frames::CHANNEL_PATH;
use crate::store::forward::upload::SNAPSHOT;
use crate::store::forward::{leader_search, read_request, write_answer};
use crate::store::replicated::{status, transport};
use crate::store::serve::channel;
use crate::store::serve::limits::{self, WaitLimits};
use crate::util::task;
use crate::web::request::Request;
use crate::web::response::{self, Response};

const REPLICA_PATHS: [&str; 4] =
    [transport::CHANNEL_PATH, transport::STREAM_PATH, status::PATH, leader_search::PATH];

/// Serves each request in a task of its own, until aborted.
pub(crate) async fn serve_all<F>(
    mut requests: mpsc::Receiver<MemberRequest>,
    serve: impl Fn(MemberRequest) -> F,
) where
    F: Future<Output = ()> + Send + 'static,
{
    let mut under_way = JoinSet::new();
    loop {
        tokio::select! {
            request = requests.recv() => match request {
                Some(request) => drop(under_way.spawn(task::boxed(serve(request)))),
                None => return,
            },
            Some(_) = under_way.join_next() => {}
        }
    }
}

/// Serves a member of this cluster.
pub(crate) async fn answer(api: Arc<ConsulApi>, limits: Arc<WaitLimits>, request: MemberRequest) {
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
        Ok(mut request) if request.path == CHANNEL_PATH => {
            let permit = limits::check_store(&api, &mut request).and_then(|()| limits.channel_permit());
            match permit {
                Ok(_permit) => channel::serve(api, Arc::clone(&limits), from, reply.upgrade()).await,
                Err(reason) => reply.refuse(reason),
            }
        }
        Ok(request) if REPLICA_PATHS.contains(&&*request.path) => {
            for_replica(&api, &limits, from, request, reply).await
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

/// Serves a request at one of the [`REPLICA_PATHS`].
async fn for_replica(
    api: &ConsulApi,
    limits: &WaitLimits,
    from: Arc<str>,
    mut request: Request,
    mut reply: MemberReply,
) {
    let Some(replica) = api.replica() else {
        return reply.refuse("it was not started with -store=3 or -store=5");
    };
    match &*request.path {
        status::PATH => reply.answer(response::written(&replica.status())),
        leader_search::PATH => {
            // The agent opens its channel only after this request, so the two can share a permit.
            let _permit = match limits::check_store(api, &mut request).and_then(|()| limits.channel_permit())
            {
                Ok(permit) => permit,
                Err(reason) => return reply.refuse(reason),
            };
            tokio::select! {
                term = replica.leadership() => reply.answer(term.to_string()),
                () = tokio::time::sleep(leader_search::WAIT) => reply.refuse(limits::NOT_LEADING),
                () = reply.withdrawn() => {}
            }
        }
        _ => replica.serve_replica(from, request, reply).await,
    }
}

/// Serves a request for the store that has a dedicated stream.
async fn for_store(api: &ConsulApi, limits: &WaitLimits, mut request: Request, mut reply: MemberReply) {
    if let Err(reason) = limits::admit(api, &mut request) {
        return reply.refuse(reason);
    }
    let waits = matches!(request.params.waiting(), Ok(Some(_)));
    let _permit = match waits.then(|| limits.stream_permit()).transpose() {
        Ok(permit) => permit,
        Err(error) => return reply.answer(write_answer(error.into())),
    };
    let is_backup = request.path == SNAPSHOT && request.method == Method::GET;
    tokio::select! {
        answer = limits::execute(api, request) => match answer {
            // Encoding copies the file, which would delay the heartbeats of a replica.
            Ok(answer) if is_backup => match offload(move || write_answer(answer)).await {
                Ok(bytes) => reply.answer(bytes),
                Err(error) => reply.refuse(error.to_string()),
            },
            Ok(answer) => reply.answer(write_answer(answer)),
            Err(reason) => reply.refuse(reason),
        },
        // The client has hung up, or its agent is unavailable.
        () = reply.withdrawn() => {}
    }
}
