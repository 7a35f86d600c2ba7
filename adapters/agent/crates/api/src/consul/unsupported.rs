//! Parts of Consul's API that this agent does not have (`adapters/agent/docs/http.md#unsupported-endpoints`).

use tidings_agent_web::request::Request;
use tidings_agent_web::response::Response;

use super::api::ConsulApi;
use super::catalog::reading;

/// The instances of a service mesh: there are none. The index never changes, so a blocking query waits until it times out.
pub(super) async fn mesh(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    reading::read(api, &request.params, |_| (1, "[]".into()))
}

/// Fails as Consul does when its service mesh is turned off, so that a proxy's log shows why it gets no certificates.
pub(super) async fn mesh_certificates(_: &ConsulApi, _: &Request) -> Response {
    Response::refused(
        "Connect must be enabled in order to use this endpoint, and Tidings has no service mesh",
    )
}
