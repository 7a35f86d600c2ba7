//! `/v1/status/...` (`adapters/agent/docs/http.md#status-and-coordinates`).

use std::net::SocketAddr;

use serde_json::{Value, json};
use tidings_core::Status;

use super::ConsulApi;
use crate::web::answer::Answer;
use crate::web::request::Request;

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
pub(super) async fn leader(api: &ConsulApi, _: &Request) -> Answer {
    Answer::json(json!(alive(api).first().map(SocketAddr::to_string).unwrap_or_default()))
}

pub(super) async fn peers(api: &ConsulApi, _: &Request) -> Answer {
    Answer::json(alive(api).iter().map(|addr| Value::from(addr.to_string())).collect())
}
