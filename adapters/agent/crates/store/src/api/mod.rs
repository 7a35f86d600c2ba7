//! Authorizes and executes requests on this agent's backend.

mod authorize;
pub mod call;
pub mod kv;
mod listing;
pub mod locks;
pub mod session;
mod slow_readers;
mod snapshot;
pub mod txn;

use std::sync::Arc;

use tidings_agent_access::{Caller, Need, Resource};
use tidings_agent_runtime::task::{BoxFuture, boxed};
use tidings_agent_web::audit;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::Response;

use self::call::{Call, Context};
use super::request::{StoreRequest, Subject, scope_of};
use super::{ApiError, StoreBackend, StoreError};

pub(super) fn execute<'a>(
    agent: &'a Context,
    backend: &'a Arc<StoreBackend>,
    request: &'a StoreRequest<'_>,
) -> BoxFuture<'a, Result<Response, ApiError>> {
    Box::pin(async move {
        let scope = scope_of(&request.http);
        backend.load_token(&agent.gate, request.http.credentials.identity, scope).await;
        let mut caller = agent.gate.identify_for(request.http.credentials, scope);
        let mut result = handle(&Call { agent, backend, caller: &caller, wait: request.wait }, request).await;
        // The ACLs were reloaded while the query waited.
        if request.wait.is_some() && result.is_ok() && caller.is_outdated() {
            caller = agent.gate.authenticate_for(request.http.credentials, scope).await;
            result = handle(&Call { agent, backend, caller: &caller, wait: None }, request).await;
        }
        audited(agent.name(), &caller, &request.http, result)
    })
}

async fn handle(call: &Call<'_>, request: &StoreRequest<'_>) -> Result<Response, ApiError> {
    let http = &*request.http;
    let (need, handler) = match &request.subject {
        Subject::Keys => (Need::InHandler, boxed(kv::kv(call, http))),
        Subject::Locks => (Need::Sees(&[Resource::Session, Resource::Key]), boxed(locks::locks(call, http))),
        Subject::Sessions => (Need::InHandler, boxed(session::session(call, http))),
        Subject::Transaction(parsed) => (Need::InHandler, boxed(txn::txn(call, http, parsed))),
        Subject::Snapshot => (Need::Write(Resource::Acl), boxed(snapshot::snapshot(call, http))),
        Subject::CatalogTransaction(_) | Subject::Other => {
            return Ok(Response::bad("the store cannot execute this request"));
        }
    };
    call.caller.check(need, "")?;
    handler.await
}

/// Logs a handler's result and turns it into a response, unless the request is going to be executed again elsewhere.
pub fn audited(
    agent: &str,
    caller: &Caller,
    request: &Request,
    result: Result<Response, ApiError>,
) -> Result<Response, ApiError> {
    match result {
        Err(ApiError::Store(StoreError::NotLeader)) => result,
        result => Ok(audit::finish(agent, caller, request, Need::InHandler, result.into())),
    }
}
