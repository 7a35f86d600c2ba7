//! Passes requests for keys, sessions, transactions and backups to the store.

use super::api::ConsulApi;
use super::catalog::txn;
use crate::access::Need;
use crate::store::ApiError;
use crate::store::api::audited;
use crate::store::request::{KEYS, StoreRequest, Subject};
use crate::store::transaction::Transaction;
use crate::web::paths::moved;
use crate::web::request::Request;
use crate::web::response::Response;

pub(super) async fn call(api: &ConsulApi, http: &Request) -> Result<Response, ApiError> {
    let request = StoreRequest::of_client(http);
    match &request.subject {
        Subject::CatalogTransaction(transaction) => {
            Box::pin(catalog_transaction(api, http, transaction)).await
        }
        _ => api.store.call(&request).await,
    }
}

pub(super) async fn catalog_transaction(
    api: &ConsulApi,
    request: &Request,
    transaction: &Transaction,
) -> Result<Response, ApiError> {
    let caller = api.control.gate().identify(request.credentials);
    let result = match caller.check(Need::InHandler, "") {
        Ok(()) => txn::execute(api, &caller, request, transaction).await,
        Err(denied) => Err(denied.into()),
    };
    audited(api.name(), &caller, request, result)
}

/// Redirects `/v1/kv` to `/v1/kv/`.
pub(super) async fn redirect_to_keys(_: &ConsulApi, request: &Request) -> Response {
    moved(request, KEYS.into())
}

/// Whether a request asks what the store host's ACLs say about a token
/// (`adapters/agent/docs/access-reference.md#comparing-acls-between-agents`). Those ACLs apply to keys and sessions,
/// whichever agent the client calls.
pub(super) fn asks_store_host(request: &Request) -> bool {
    matches!(&*request.path, "/v1/acl/token/self" | "/v1/internal/acl/authorize")
        && request.params.has("store-host")
}
