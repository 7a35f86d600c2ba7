//! Access control of the HTTP API (`adapters/agent/docs/access.md#rights`). A row of `routes` names the right that is
//! checked here; the files below have what handlers judge after they have read a request.

pub(super) mod query;
pub(super) mod registry;
pub(super) mod store;

use http::{HeaderValue, Method};
use tokio::sync::mpsc;

use super::routes::Endpoint;
use super::{ConsulApi, dispatch};
use crate::access::{Caller, Level, Need, Resource};
use crate::catalog::Watch;
use crate::web::answer::Answer;
use crate::web::request::Request;

const FILTERED: &str = "x-consul-results-filtered-by-acls";
/// Paths below it may have a secret in them, as in Consul's first API for tokens.
const ACL: &str = "/v1/acl/";
/// Logged like reads: they come every few seconds, and would bury the changes.
const HEARTBEATS: [&str; 3] = ["/v1/session/renew/", "/v1/agent/check/pass/", "/v1/agent/check/update/"];

/// Answers a request with the rights of its credentials, and logs it.
pub(super) async fn answer(api: &ConsulApi, endpoint: &Endpoint, mut request: Request) -> Answer {
    let waits = request.method == Method::GET && matches!(request.params.waiting(), Ok(Some(_)));
    let mut answer = attempt(api, endpoint, &mut request).await;
    if waits && request.caller.is_outdated() {
        request.params = std::mem::take(&mut request.params).without(&["index", "wait", "hash"]);
        answer = attempt(api, endpoint, &mut request).await;
    }
    let caller = &request.caller;
    adopt_filtered(caller, &mut answer);
    if endpoint.need != Need::Nothing {
        record(&request, &answer);
    }
    // A handler may also pass on another agent's 403.
    if caller.is_rejected() || caller.was_refused() || request.path.starts_with(ACL) {
        answer = answer.refused_by(api.name());
    }
    // Others could find out with it what exists.
    if caller.is_enforced() && caller.is_authenticated() {
        answer = mark_filtered(caller, answer);
    }
    match caller.warning() {
        Some(warning) => answer.with("x-tidings-warning", warning),
        None => answer,
    }
}

async fn attempt(api: &ConsulApi, endpoint: &Endpoint, request: &mut Request) -> Answer {
    request.caller = api.control.gate().identify(request.credentials);
    if let Err(denied) = request.caller.check(endpoint.need, &request.argument) {
        return denied.into();
    }
    // The order of a list would show that the node exists, and where.
    let near = request.params.non_empty("near").filter(|near| *near != "_agent");
    if near.is_some_and(|near| !request.caller.sees(Resource::Node, near)) {
        request.params = std::mem::take(&mut request.params).without(&["near"]);
    }
    dispatch::serve(api, endpoint, request).await
}

fn record(request: &Request, answer: &Answer) {
    let Request { method, path, forwarded_by, .. } = request;
    let hidden = path.strip_prefix(ACL).and_then(|rest| rest.find('/')).map(|end| ACL.len() + end);
    let (at, node) = forwarded_by.as_deref().map_or(("", ""), |node| (" at node ", node));
    request.caller.record(
        format_args!("{method} {}", &path[..hidden.unwrap_or(path.len())]),
        format_args!("{at}{node}"),
        !matches!(*method, Method::GET | Method::HEAD | Method::OPTIONS)
            && !HEARTBEATS.iter().any(|prefix| path.starts_with(prefix)),
        &answer.status.as_u16(),
    );
}

/// Moves the note that something was left out from the caller to the response, with which it can be cached.
pub(super) fn mark_filtered(caller: &Caller, answer: Answer) -> Answer {
    if caller.take_filtered() { answer.with(FILTERED, "true") } else { answer }
}

/// The reverse of [`mark_filtered`].
pub(super) fn adopt_filtered(caller: &Caller, answer: &mut Answer) {
    if let Some(index) = answer.headers.iter().position(|(name, _)| name == FILTERED) {
        answer.headers.remove(index);
        caller.hide();
    }
}

/// Tells the client which of these lists its rules may have shortened, as in `event=all, service=some`.
///
/// The header depends only on the client's own rules, so it reveals nothing that exists and anonymous clients get it too.
pub(super) fn mark_hidden(caller: &Caller, resources: &[Resource], prefix: &[u8], answer: Answer) -> Answer {
    let is_limited =
        |resource: &&Resource| caller.is_enforced() && !caller.may_all(Level::Read, **resource, prefix);
    let describe = |resource: &Resource| {
        let extent = if caller.may_any(Level::Read, *resource, prefix) { "some" } else { "all" };
        format!("{}={extent}", resource.as_str())
    };
    let hidden: Vec<String> = resources.iter().filter(is_limited).map(describe).collect();
    if hidden.is_empty() { answer } else { answer.with("x-tidings-hidden", hidden.join(", ")) }
}

/// Prefixes the cache key of a look-up with the client's rights, unless it may read the complete catalog.
pub(super) fn cache_key(caller: &Caller, key: String) -> String {
    if [Resource::Node, Resource::Service].iter().all(|it| caller.may_all(Level::Read, *it, "")) {
        return key;
    }
    let (generation, number) = caller.rights_id();
    format!("{generation}.{number} {key}")
}

/// The part of the catalog whose index a client gets in place of that of a hidden node or service, which would show
/// that it exists.
pub(super) fn substitute(caller: &Caller, part: &Watch) -> Option<Watch> {
    match part {
        _ if !caller.is_enforced() => None,
        Watch::Node(name) if !caller.may(Level::Read, Resource::Node, &**name) => Some(Watch::Nodes),
        Watch::Service(name) if !caller.may(Level::Read, Resource::Service, &**name) => Some(Watch::Services),
        _ => None,
    }
}

pub(super) fn replace_index(answer: &mut Answer, index: u64) {
    let headers = answer.headers.iter_mut().filter(|(name, _)| name == "x-consul-index");
    headers.for_each(|(_, value)| *value = HeaderValue::from(index.max(1)));
}

/// Passes a stream on as long as the client has the right to it.
pub(super) fn while_allowed<T: Send + 'static>(
    mut source: mpsc::Receiver<T>,
    mut caller: Caller,
    need: Need,
) -> mpsc::Receiver<T> {
    let (sender, items) = mpsc::channel(16);
    tokio::spawn(async move {
        loop {
            let item = tokio::select! {
                item = source.recv() => item,
                () = sender.closed() => None,
            };
            let Some(item) = item.filter(|_| caller.keeps(|caller| caller.check(need, ""))) else { return };
            if sender.send(item).await.is_err() {
                return;
            }
        }
    });
    items
}
