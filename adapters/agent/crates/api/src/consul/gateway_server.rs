//! A gateway answers the gateways of other datacenters, as its HTTP interface would.

use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use tidings_agent_access as access;
use tidings_agent_member::lookup::remote::ONLY_WITH_ACLS;
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::unix_time;
use tidings_agent_store::forward::{download, read_request, write_answer};
use tidings_agent_web::params;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{INDEX, KNOWN_LEADER, LAST_CONTACT, Response};
use tidings_core::federation::{Fetch, Fetched, Mode, Outcome, digest};
use tidings_tokio::MemberRequest;
use tokio::time::{sleep, timeout};

use super::api::ConsulApi;
use super::dispatch;
use super::remote_dc::local_only_error;
use super::routes::{self, Crossing};
use crate::member_requests::Peers;

/// Headers that differ between two equal answers. The client's agent sets its own.
const VOLATILE: [&str; 5] =
    [INDEX, KNOWN_LEADER, LAST_CONTACT, "x-consul-effective-consistency", "x-tidings-time"];

pub(super) async fn answer(api: Arc<ConsulApi>, peers: Arc<Peers>, request: MemberRequest) {
    let MemberRequest { from, body, mut reply, .. } = request;
    let _permit = match peers.wan_permit() {
        Ok(permit) => permit,
        Err(reason) => return reply.refuse(reason),
    };
    let fetch = match Fetch::decode(&body) {
        Ok(Some(fetch)) => fetch,
        Ok(None) => return reply.refuse("the request does not specify a datacenter"),
        Err(error) => return reply.refuse(format!("cannot decode the request: {error}")),
    };
    let datacenter = api.registry.datacenter.as_str().into();
    task::select! {
        outcome = outcome(&api, &from, fetch) => reply.answer(Fetched { datacenter, outcome }.encode()),
        () = reply.withdrawn() => {}
    }
}

async fn outcome(api: &ConsulApi, from: &str, fetch: Fetch) -> Outcome {
    let unavailable = |reason| Outcome::Unavailable { reason, age: Duration::ZERO };
    let own = &api.registry.datacenter;
    if *fetch.datacenter != **own {
        return unavailable(format!("the request reached a gateway in the wrong datacenter ({own:?})"));
    }
    let mut request = match read_request(&fetch.question, from) {
        Ok(request) => request,
        Err(error) => return unavailable(format!("cannot decode the forwarded HTTP request: {error}")),
    };
    // A gateway answers for its own datacenter only, so that no question can circle.
    request.params = request.params.without(&["dc"]);
    let found = routes::find(&request.path);
    let is_stored =
        found.is_some_and(|(endpoint, _)| endpoint.stored && endpoint.crossing_of(&request).is_some());
    if let Some(refusal) = refusal_without_rules(api, is_stored, request.params.has(ONLY_WITH_ACLS)) {
        return Outcome::Transient(write_answer(refusal));
    }
    // The other datacenter has checked this, but may be of another version, or hostile.
    match (found.and_then(|(endpoint, _)| endpoint.crossing_of(&request)), fetch.mode) {
        (Some(Crossing::Copied(interval)), Mode::Current | Mode::Change(_)) => {
            let watch = found.and_then(|(endpoint, rest)| Some(endpoint.watched?(&params::argument(rest))));
            let mut changed = watch.map(|watch| api.catalog.watch(watch));
            request.params = request.params.without(&["index", "wait", "hash"]);
            loop {
                let caller =
                    api.control.gate().authenticate_for(request.credentials, access::Scope::Discovery).await;
                match copy(api, request.clone()).await {
                    Outcome::Answer(body) if fetch.mode == Mode::Change(digest(&body)) => {}
                    outcome => return outcome,
                }
                let catalog_changed = async {
                    match &mut changed {
                        Some(changed) => drop(timeout(interval, changed.changed()).await),
                        None => sleep(interval).await,
                    }
                };
                task::select! {
                    () = catalog_changed => {}
                    () = caller.changed() => {}
                }
            }
        }
        (Some(Crossing::Passed), Mode::Read | Mode::Wait | Mode::Write) => {
            let answer = dispatch::answer(api, &mut request).await;
            Outcome::Transient(
                download::encode(answer.with("x-tidings-time", unix_time::millis()), usize::MAX).await,
            )
        }
        _ => Outcome::Transient(write_answer(local_only_error("This request", own, None))),
    }
}

/// Refuses what only a gateway that enforces rules may answer.
fn refusal_without_rules(api: &ConsulApi, is_stored: bool, is_restricted: bool) -> Option<Response> {
    let what = match (is_stored, is_restricted) {
        _ if api.control.gate().mode() == access::Mode::Enforced => return None,
        (true, _) => "cross-datacenter KV access requires ACLs",
        (_, true) => "this client may read only some nodes and services, so the results must be filtered",
        _ => return None,
    };
    let (name, datacenter) = (api.name(), &api.registry.datacenter);
    let message = format!(
        "Permission denied: {what}, but gateway {name:?} in {datacenter} does not enforce ACLs. Configure \
         'access' on that gateway"
    );
    Some(Response::error(StatusCode::FORBIDDEN, message))
}

/// The current answer, in a form that changes only with its content.
async fn copy(api: &ConsulApi, mut request: Request) -> Outcome {
    let mut answer = dispatch::answer(api, &mut request).await;
    answer.headers.retain(|(name, _)| !VOLATILE.contains(&name.as_str()));
    let is_kept = matches!(answer, Response { status: StatusCode::OK | StatusCode::NOT_FOUND, .. });
    if is_kept { Outcome::Answer(write_answer(answer)) } else { Outcome::Transient(write_answer(answer)) }
}
