//! Logs authorized requests, and tells clients what their ACLs have hidden.

use http::Method;
use tidings_agent_access::{Caller, Level, Need, Resource};

use super::request::Request;
use super::response::Response;

const FILTERED: &str = "x-consul-results-filtered-by-acls";
const HIDDEN: &str = "x-tidings-hidden";
/// Paths below it may have a secret in them, as in Consul's first API for tokens.
const ACL: &str = "/v1/acl/";
/// Logged like reads: they come every few seconds, and would bury the changes.
const HEARTBEATS: [&str; 3] = ["/v1/session/renew/", "/v1/agent/check/pass/", "/v1/agent/check/update/"];

/// Moves the note that something was left out from the caller to the response, with which it can be cached.
pub fn mark_filtered(caller: &Caller, answer: Response) -> Response {
    if caller.take_filtered() { answer.with(FILTERED, "true") } else { answer }
}

/// The reverse of [`mark_filtered`].
pub fn adopt_filtered(caller: &Caller, answer: &mut Response) {
    if let Some(index) = answer.headers.iter().position(|(name, _)| name == FILTERED) {
        answer.headers.remove(index);
        caller.hide();
    }
}

/// Tells the client which of these lists its rules may have shortened, as in `event=all, service=some`.
///
/// The header depends only on the client's own rules, so it reveals nothing that exists and anonymous clients get it too.
pub fn mark_hidden(caller: &Caller, resources: &[Resource], prefix: &[u8], answer: Response) -> Response {
    let is_limited =
        |resource: &&Resource| caller.is_enforced() && !caller.may_all(Level::Read, **resource, prefix);
    let describe = |resource: &Resource| {
        let extent = if caller.may_any(Level::Read, *resource, prefix) { "some" } else { "all" };
        format!("{}={extent}", resource.as_str())
    };
    let hidden: Vec<String> = resources.iter().filter(is_limited).map(describe).collect();
    if hidden.is_empty() { answer } else { answer.with(HIDDEN, hidden.join(", ")) }
}

/// Whether [`mark_hidden`] found that the client may read no KV key under the prefix.
pub(super) fn hides_all_keys(response: &Response) -> bool {
    response.headers.iter().any(|(name, value)| name == HIDDEN && value == "key=all")
}

/// Logs a request that `agent` has handled, and adds the headers that explain its ACL decisions.
pub fn finish(agent: &str, caller: &Caller, request: &Request, need: Need, mut answer: Response) -> Response {
    adopt_filtered(caller, &mut answer);
    if need != Need::Nothing {
        record(caller, request, &answer);
    }
    // A handler may also pass on another agent's 403.
    if caller.is_rejected() || caller.was_refused() || request.path.starts_with(ACL) {
        answer = answer.refused_by(agent);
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

fn record(caller: &Caller, request: &Request, answer: &Response) {
    let Request { method, path, forwarded_by, .. } = request;
    let hidden = path.strip_prefix(ACL).and_then(|rest| rest.find('/')).map(|end| ACL.len() + end);
    let (at, node) = forwarded_by.as_deref().map_or(("", ""), |node| (" at node ", node));
    caller.record(
        format_args!("{method} {}", &path[..hidden.unwrap_or(path.len())]),
        format_args!("{at}{node}"),
        !matches!(*method, Method::GET | Method::HEAD | Method::OPTIONS)
            && !HEARTBEATS.iter().any(|prefix| path.starts_with(prefix)),
        &answer.status.as_u16(),
    );
}
