//! `/v1/status/...` (`adapters/agent/docs/http.md#status-and-coordinates`).

use std::net::SocketAddr;

use http::{Method, StatusCode};
use serde_json::{Value, json};
use tidings_core::Status;

use super::api::ConsulApi;
use crate::catalog::join_state::Readiness;
use crate::web::paths::not_allowed;
use crate::web::request::Request;
use crate::web::response::Response;

/// The addresses of all live members, sorted.
fn alive(api: &ConsulApi) -> Vec<SocketAddr> {
    let view = api.control.node().view();
    let mut all: Vec<SocketAddr> =
        view.iter().filter(|it| it.status() == Status::Alive).map(|it| it.addr()).collect();
    all.sort();
    all
}

/// There is no leader, but clients request its address to see whether the cluster works. Returns the first member's,
/// which is the same at all agents that know the same members.
pub(super) async fn leader(api: &ConsulApi, _: &Request) -> Response {
    Response::json(json!(alive(api).first().map(SocketAddr::to_string).unwrap_or_default()))
}

pub(super) async fn peers(api: &ConsulApi, _: &Request) -> Response {
    Response::json(alive(api).iter().map(|addr| Value::from(addr.to_string())).collect())
}

/// The readiness probe. Load balancers send no token, so the response names no member or address.
pub(super) async fn ready(api: &ConsulApi, request: &Request) -> Response {
    if !matches!(request.method, Method::GET | Method::HEAD) {
        return not_allowed(request, "OPTIONS,GET,HEAD");
    }
    let (status, state) = match api.control.join_state().readiness(api.control.node()).await {
        Readiness::Ready => (StatusCode::OK, "ready"),
        Readiness::Joining => (StatusCode::SERVICE_UNAVAILABLE, "joining"),
        Readiness::Syncing => (StatusCode::SERVICE_UNAVAILABLE, "syncing"),
        Readiness::Leaving => (StatusCode::SERVICE_UNAVAILABLE, "leaving"),
    };
    Response { status, ..Response::json(json!({"State": state})) }
}
