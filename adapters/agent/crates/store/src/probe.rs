//! Tests the store for `doctor`, with a consistent read that takes the same path as a client's.

use std::time::Duration;

use http::{Method, StatusCode};
use tidings_agent_runtime::task::BoxFuture;
use tidings_agent_web::request::Request;
use tokio::time::timeout;

use crate::api::{self, session};
use crate::forward::send::Progress;
use crate::request::StoreRequest;
use crate::service::{Served, StoreService};
use crate::{ApiError, StoreError};

/// Time for retries, which covers an election, and for the whole read.
const RETRY_TIME: Duration = Duration::from_millis(2500);
const TIMEOUT: Duration = Duration::from_secs(4);

impl StoreService {
    /// # Errors
    /// What a client would get, whatever its token. A cluster without a store has no error.
    pub fn probe(&self) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move {
            let argument = format!("info/{}", session::PROBED);
            let path = format!("/v1/session/{argument}");
            let request = Request { argument, ..Request::of_agent(Method::GET, path) };
            let request = StoreRequest::of_client(&request);
            let here = |backend| api::execute(&self.agent, backend, &request);
            let read = self.retry(&request, || Progress::within(RETRY_TIME), here);
            match timeout(TIMEOUT, read).await.map_err(|_| StoreError::NoLeader)? {
                Ok(Served::Here(response) | Served::Forwarded(response)) => match response.status {
                    // The probe has no token, so a denial also shows that the store serves requests.
                    StatusCode::OK | StatusCode::FORBIDDEN => Ok(()),
                    _ => Err(response.into()),
                },
                // `doctor` has a separate finding for an agent that lacks the others' etcd settings.
                Err(ApiError::Store(StoreError::NoStore { .. })) => Ok(()),
                Err(error) => Err(error),
            }
        })
    }
}
