//! Parts of Consul's API that this agent does not have (`adapters/agent/docs/http.md#unsupported-endpoints`).

use http::StatusCode;
use serde_json::json;

use super::api::ConsulApi;
use crate::web::request::Request;
use crate::web::response::Response;

/// Keys, sessions, locks and transactions where there is no store. A client would take 404 for an absent key.
pub(super) fn store() -> Response {
    let message = "KV, sessions, locks and transactions require a consistent store, and this agent has none: start one \
         agent in the cluster with -store";
    Response::error(StatusCode::NOT_IMPLEMENTED, message)
}

/// The instances of a service mesh: there are none.
pub(super) async fn mesh(_: &ConsulApi, _: &Request) -> Response {
    Response::json(json!([]))
}
