//! Serves the forwarded requests that need more than the store: prepared queries, questions about ACLs, and transactions
//! on the catalog.

use tidings_replica::BoxFuture;

use super::api::ConsulApi;
use super::query::{self, replication};
use super::{dispatch, store};
use crate::access::Need;
use crate::store::api::audited;
use crate::store::request::{QUERIES, StoreRequest, Subject};
use crate::store::serve::server::Extension;
use crate::store::{ApiError, StoreBackend};
use crate::web::request::Request;
use crate::web::response::Response;

impl Extension for ConsulApi {
    fn accepts(&self, request: &Request) -> bool {
        request.path == QUERIES || replication::is_change(request) || store::asks_store_host(request)
    }

    fn validate(&self, request: &mut Request) -> Result<(), Response> {
        if request.path == QUERIES { Ok(()) } else { dispatch::resolve(self, request).map(drop) }
    }

    fn execute<'a>(
        &'a self,
        backend: &'a StoreBackend,
        request: StoreRequest<'a>,
    ) -> BoxFuture<'a, Result<Response, ApiError>> {
        Box::pin(async move {
            let mut http = request.http.into_owned();
            if let Subject::CatalogTransaction(transaction) = &request.subject {
                return store::catalog_transaction(self, &http, transaction).await;
            }
            // Any member may read the prepared queries.
            if http.path == QUERIES {
                return replication::serve(self, backend, &http).await;
            }
            if store::asks_store_host(&http) {
                http.params = http.params.without(&["store-host"]);
                return Ok(dispatch::answer(self, http).await);
            }
            http.caller = self.control.gate().identify(http.credentials);
            let result = match http.caller.check(Need::InHandler, "") {
                Ok(()) if http.path == "/v1/query" => query::queries(self, &http).await,
                Ok(()) => query::query(self, &http).await,
                Err(denied) => Err(denied.into()),
            };
            audited(self.name(), &http.caller, &http, result)
        })
    }
}
