//! Blocking queries on `/v1/acl/` (`adapters/agent/docs/http.md#blocking-queries`).

use std::time::Duration;

use http::Method;
use tidings_agent_access::sha256;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{self, Body, Response};
use tokio::time::{Instant, sleep_until};

use super::acl;
use super::api::ConsulApi;
use super::catalog::reading::INDEX;

/// Interval at which a blocking query checks whether the ACLs were reloaded.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Serves an ACL request. If the client already has the response, waits for a reload, after which `dispatch` runs the
/// request again with the new ACLs.
pub(super) async fn acl(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let mut answer = acl::acl(api, request).await?;
    let index = match &answer.body {
        Body::Json(value) if request.method == Method::GET && request.argument != "replication" => {
            index_of(&response::written(value))
        }
        _ => return Ok(answer),
    };
    let waiting = request.params.waiting().map_err(Response::bad)?;
    if let Some(end) = waiting.filter(|it| it.index() == Some(index)).map(|it| it.end()) {
        while Instant::now() < end && !request.caller.is_outdated() {
            sleep_until(end.min(Instant::now() + POLL_INTERVAL)).await;
        }
    }
    answer.headers.retain(|(name, _)| name != INDEX);
    Ok(answer.with(INDEX, index))
}

/// ACLs come from files and have no history, so the index is a hash of the response. It is never zero, and has few
/// enough bits for a JavaScript number.
fn index_of(json: &[u8]) -> u64 {
    1 + sha256(&[json])[..6].iter().fold(0, |index: u64, byte| index << 8 | u64::from(*byte))
}
