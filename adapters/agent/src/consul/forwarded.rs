//! Serves the requests of other members: for the store that this agent hosts (`store::forward`), and for other
//! datacenters if it is a gateway (`federation`).

use std::sync::Arc;

use tidings_core::federation::Fetch;
use tidings_tokio::{MemberReply, MemberRequest};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::api::ConsulApi;
use super::store_channel;
use super::store_requests::{self, WaitLimits};
use crate::operations::{datacenters, examine};
use crate::store::forward::frames::CHANNEL_PATH;
use crate::store::forward::{read_request, write_answer};
use crate::web::request::Request;
use crate::web::response::{self, Response};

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
        Ok(mut request) if request.path == CHANNEL_PATH => {
            let permit =
                store_requests::check_store(&api, &mut request).and_then(|()| limits.channel_permit());
            match permit {
                Ok(_permit) => store_channel::serve(api, Arc::clone(&limits), from, reply.upgrade()).await,
                Err(reason) => reply.refuse(reason),
            }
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

/// Serves a request for the store that has a dedicated stream.
async fn for_store(api: &ConsulApi, limits: &WaitLimits, mut request: Request, mut reply: MemberReply) {
    if let Err(reason) = store_requests::admit(api, &mut request) {
        return reply.refuse(reason);
    }
    let waits = matches!(request.params.waiting(), Ok(Some(_)));
    let _permit = match waits.then(|| limits.stream_permit()).transpose() {
        Ok(permit) => permit,
        Err(error) => return reply.answer(write_answer(error.into())),
    };
    tokio::select! {
        answer = store_requests::execute(api, request) => reply.answer(write_answer(answer)),
        // The client has hung up, or its agent is unavailable.
        () = reply.withdrawn() => {}
    }
}
