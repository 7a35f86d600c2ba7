//! `/v1/status/...` (`adapters/agent/docs/http.md#status-and-coordinates`).

use std::net::SocketAddr;

use http::{Method, StatusCode};
use serde_json::{Value, json};
use tidings_agent_catalog::join_state::Readiness;
use tidings_agent_store::health::ReplicaHealth;
use tidings_agent_web::paths::not_allowed;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::Response;
use tidings_core::Status;

use super::api::ConsulApi;
use super::servers;

/// The addresses of all live members, sorted.
fn alive(api: &ConsulApi) -> Vec<SocketAddr> {
    let view = api.control.node().view();
    let mut all: Vec<SocketAddr> =
        view.iter().filter(|it| it.status() == Status::Alive).map(|it| it.addr()).collect();
    all.sort();
    all
}

/// The catalog has no leader, but clients request its address to see whether the cluster works. Outside Consul mode, they
/// get the first member's, which is the same at all agents that know the same members.
pub(super) async fn leader(api: &ConsulApi, _: &Request) -> Response {
    let leader = if api.registry.consul.is_on { servers::leader(api) } else { alive(api).first().copied() };
    Response::json(json!(leader.map(|addr| addr.to_string()).unwrap_or_default()))
}

pub(super) async fn peers(api: &ConsulApi, _: &Request) -> Response {
    let peers = if api.registry.consul.is_on { servers::peers(api) } else { alive(api) };
    Response::json(peers.iter().map(|addr| Value::from(addr.to_string())).collect())
}

pub(super) async fn ready(api: &ConsulApi, request: &Request) -> Response {
    probe(request, readiness(api)).await
}

/// Whether this agent's replica is up to date.
pub(super) async fn replica(api: &ConsulApi, request: &Request) -> Response {
    let check = async {
        readiness(api).await?;
        match api.store.replica_health() {
            ReplicaHealth::Current => Ok("current"),
            ReplicaHealth::Spare => Ok("spare"),
            ReplicaHealth::Behind => Err("behind"),
            ReplicaHealth::Diverged => Err("diverged"),
            ReplicaHealth::NotAReplica => Err("not-a-replica"),
        }
    };
    probe(request, check).await
}

/// Whether the store can lose a voter.
pub(super) async fn redundancy(api: &ConsulApi, request: &Request) -> Response {
    let check = async {
        match api.store.replica_report().await {
            Ok(None) => Err("not-replicated"),
            Ok(Some(report)) if report.is_redundant() => Ok("redundant"),
            Ok(Some(report)) if report.leader.is_some() => Err("degraded"),
            _ => Err("unavailable"),
        }
    };
    probe(request, check).await
}

/// The name of a state in which a probe passes, or of one in which it fails.
type State = Result<&'static str, &'static str>;

async fn readiness(api: &ConsulApi) -> State {
    match api.control.join_state().readiness(api.control.node()).await {
        Readiness::Ready => Ok("ready"),
        Readiness::Joining => Err("joining"),
        Readiness::Syncing => Err("syncing"),
        Readiness::Leaving => Err("leaving"),
    }
}

/// Load balancers send no token, so the response names no member or address.
async fn probe(request: &Request, check: impl Future<Output = State>) -> Response {
    if !matches!(request.method, Method::GET | Method::HEAD) {
        return not_allowed(request, "OPTIONS,GET,HEAD");
    }
    let (status, state) = match check.await {
        Ok(state) => (StatusCode::OK, state),
        Err(state) => (StatusCode::SERVICE_UNAVAILABLE, state),
    };
    Response { status, ..Response::json(json!({"State": state})) }
}
