//! Passes requests for keys, sessions, transactions and backups to the store.

use tidings_agent_access::{Caller, Denied, Level, Need, Resource, Scope};
use tidings_agent_acl::Acls;
use tidings_agent_runtime::task::boxed;
use tidings_agent_store::api::audited;
use tidings_agent_store::request::{KEYS, QUERIES, SNAPSHOT, StoreRequest, Subject, scope_of};
use tidings_agent_store::serve::Extension;
use tidings_agent_store::transaction::Transaction;
use tidings_agent_store::{ApiError, StoreBackend, StoreError};
use tidings_agent_web::paths::moved;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{Body, Response};
use tidings_replica::BoxFuture;

use super::api::ConsulApi;
use super::catalog::txn;
use super::query::{self, replication};
use super::{dispatch, operator};

pub(super) async fn call(api: &ConsulApi, http: &Request) -> Result<Response, ApiError> {
    let gate = api.control.gate();
    if gate.hash_in_store(http.credentials.identity).is_none() {
        return call_store(api, http).await;
    }
    // Unknown secrets must not reach the store, and a revoked token must not find a leader that still accepts it.
    let caller = gate.identify_for(http.credentials, scope_of(http));
    if let Err(denied) = caller.check(Need::InHandler, "") {
        return audited(api.name(), &caller, http, Err(denied.into()));
    }
    let response = call_store(api, http).await?;
    match (caller.accessor_id(), &response.body) {
        (Some(id), Body::Text(text)) if *text == Denied::Unknown.to_string() => gate.cache().revoke(id),
        _ if http.path == SNAPSHOT && response.status.is_success() => api.acls.catch_up().await,
        _ => {}
    }
    Ok(response)
}

async fn call_store(api: &ConsulApi, http: &Request) -> Result<Response, ApiError> {
    let request = StoreRequest::of_client(http);
    match &request.subject {
        Subject::CatalogTransaction(transaction) => {
            Box::pin(catalog_transaction(api, http, transaction)).await
        }
        _ => api.store.call(&request).await,
    }
    .map_err(|error| without_details(api, http, error))
}

/// The store authorizes requests, so nothing has authorized one that fails because there are several stores. Their IDs
/// and key counts are only for clients that may run `doctor`.
fn without_details(api: &ConsulApi, http: &Request, error: ApiError) -> ApiError {
    let may_run_doctor = || {
        let caller = api.control.gate().identify(http.credentials);
        !caller.is_enforced() || caller.may(Level::Read, Resource::Agent, api.name())
    };
    match error {
        ApiError::Store(StoreError::MultipleStores(_)) if !may_run_doctor() => {
            StoreError::MultipleStores("run `tidings doctor` to see which".to_owned()).into()
        }
        error => error,
    }
}

async fn catalog_transaction(
    api: &ConsulApi,
    request: &Request,
    transaction: &Transaction,
) -> Result<Response, ApiError> {
    let caller = api.control.gate().identify(request.credentials);
    authorized(api, &caller, request, txn::execute(api, &caller, request, transaction)).await
}

/// Runs a handler unless the caller's token is rejected, and logs the result.
async fn authorized(
    api: &ConsulApi,
    caller: &Caller,
    request: &Request,
    handler: impl Future<Output = Result<Response, ApiError>>,
) -> Result<Response, ApiError> {
    let result = match caller.check(Need::InHandler, "") {
        Ok(()) => handler.await,
        Err(denied) => Err(denied.into()),
    };
    audited(api.name(), caller, request, result)
}

/// Redirects `/v1/kv` to `/v1/kv/`.
pub(super) async fn redirect_to_keys(_: &ConsulApi, request: &Request) -> Response {
    moved(request, KEYS.into())
}

/// Whether a request asks what the store host's ACLs say about a token
/// (`adapters/agent/docs/access.md#keep-acls-the-same-on-all-agents`). Those ACLs apply to keys and sessions,
/// whichever agent the client calls.
pub(super) fn asks_store_host(request: &Request) -> bool {
    matches!(&*request.path, "/v1/acl/token/self" | "/v1/internal/acl/authorize")
        && request.params.has("store-host")
}

/// Serves the forwarded requests that need more than the store.
impl Extension for ConsulApi {
    fn accepts(&self, request: &Request) -> bool {
        request.path == QUERIES
            || replication::is_change(request)
            || asks_store_host(request)
            || Acls::accepts(request)
            || operator::is_for_leader(request)
    }

    fn validate(&self, request: &mut Request) -> Result<(), Response> {
        if request.path == QUERIES || Acls::is_for_members(request) {
            Ok(())
        } else {
            dispatch::resolve(self, request).map(drop)
        }
    }

    fn execute<'a>(
        &'a self,
        backend: &'a StoreBackend,
        request: StoreRequest<'a>,
    ) -> BoxFuture<'a, Result<Response, ApiError>> {
        Box::pin(async move {
            let mut http = request.http.into_owned();
            if Acls::accepts(&http) && !asks_store_host(&http) {
                return self.acls.execute(backend, &http).await;
            }
            if http.path != QUERIES {
                backend.load_token(self.control.gate(), http.credentials.identity, Scope::Full).await;
            }
            if let Subject::CatalogTransaction(transaction) = &request.subject {
                return catalog_transaction(self, &http, transaction).await;
            }
            // Any member may read the prepared queries.
            if http.path == QUERIES {
                return replication::serve(self, backend, &http).await;
            }
            if asks_store_host(&http) {
                http.params = http.params.without(&["store-host"]);
                return Ok(dispatch::answer(self, &mut http).await);
            }
            http.caller = self.control.gate().identify(http.credentials);
            let handler = if operator::is_for_leader(&http) {
                boxed(operator::execute(backend, &http))
            } else if http.path == "/v1/query" {
                boxed(query::queries(self, &http))
            } else {
                boxed(query::query(self, &http))
            };
            authorized(self, &http.caller, &http, handler).await
        })
    }
}
