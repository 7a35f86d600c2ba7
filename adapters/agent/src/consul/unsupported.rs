//! Parts of Consul's API that this agent does not have (`adapters/agent/docs/http.md#unsupported-endpoints`).

use http::StatusCode;

use super::api::ConsulApi;
use super::catalog::reading;
use crate::operations::examine::settings::etcd_advice;
use crate::web::request::Request;
use crate::web::response::Response;

/// Keys, sessions, locks and transactions where there is no store. A client would take 404 for an absent key.
pub(crate) fn store(api: &ConsulApi) -> Response {
    let problem = "KV, sessions, locks and transactions require a consistent store, and this agent has none";
    let message = match etcd_advice(&api.control) {
        Some(advice) => format!("{problem}. {advice}"),
        None => format!("{problem}: start one agent in the cluster with -store"),
    };
    Response::error(StatusCode::NOT_IMPLEMENTED, message)
}

/// The instances of a service mesh: there are none. The index never changes, so a blocking query waits until it times out.
pub(crate) async fn mesh(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    reading::read(api, &request.params, |_| (1, "[]".into()))
}
