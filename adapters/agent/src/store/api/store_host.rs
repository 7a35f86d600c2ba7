//! Asks the store host what its ACLs say about a token
//! (`adapters/agent/docs/access-reference.md#comparing-acls-between-agents`).
//!
//! The store host authorizes requests for keys and sessions, whichever agent the client calls. With `?store-host`,
//! `token/self` and `authorize` take the same route as those requests, so they show the decision that counts.

use http::StatusCode;

use crate::access::announces_rules;
use crate::consul::api::ConsulApi;
use crate::store::forward::ForwardResult;
use crate::store::tracker::StoreState;
use crate::web::request::Request;
use crate::web::response::{Response, STORE_HOST};

const PATHS: [&str; 2] = ["/v1/acl/token/self", "/v1/internal/acl/authorize"];

/// Whether the request asks for the store host's response instead of this agent's.
pub(crate) fn is_requested(request: &Request) -> bool {
    PATHS.contains(&&*request.path) && request.params.has("store-host")
}

/// The store host's response, or the reason why there is none. `None`: no other agent decides.
pub(crate) async fn ask(api: &ConsulApi, request: &Request) -> Option<Response> {
    api.control.store().synced().await;
    let state = api.control.store().state();
    let host = state.host()?;
    // The forwarder would retry for several seconds in both cases.
    let answer = if matches!(state, StoreState::Away(_)) {
        Response::refused("it is down")
    } else if !announces_rules(&api.catalog.node().registry(), host) {
        Response::error(StatusCode::NOT_IMPLEMENTED, "its version of Tidings does not support this")
    } else {
        match api.forwarder.answer(false, request).await {
            ForwardResult::Forwarded(answer) => answer,
            ForwardResult::Here | ForwardResult::NoStore => return None,
        }
    };
    Some(answer.with(STORE_HOST, host))
}

/// Names the store host in a 403 that it sent. Releases up to 0.2.0 do not name themselves.
pub(crate) fn name_in_refusal(api: &ConsulApi, answer: Response) -> Response {
    if answer.status != StatusCode::FORBIDDEN {
        return answer;
    }
    match api.control.store().state().host() {
        Some(host) => answer.refused_by(host),
        None => answer,
    }
}
