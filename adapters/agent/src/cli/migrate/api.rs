//! Requests to an agent of either system. Errors name the system.

use std::fmt;
use std::time::Duration;

use http::{Method, StatusCode};
use serde::de::DeserializeOwned;
use thiserror::Error;
pub(super) use tidings_agent_acl::model::nullable;
use tidings_agent_command::connection::web::{HttpClient, Reply, RequestError};
use tidings_agent_command::terminal::Failure;
use tokio::time::{Instant, sleep};

use crate::cli::store::Store;

/// The first pause after a response with status 429. It doubles with each further one.
const RATE_LIMIT_PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum System {
    Consul,
    Tidings,
}

impl System {
    pub(super) const BOTH: [System; 2] = [System::Consul, System::Tidings];

    pub(super) const fn other(self) -> System {
        match self {
            System::Consul => System::Tidings,
            System::Tidings => System::Consul,
        }
    }
}

impl fmt::Display for System {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            System::Consul => "Consul",
            System::Tidings => "Tidings",
        })
    }
}

#[derive(Debug, Error)]
#[error("{system}: {reason}")]
pub(super) struct ApiError {
    system: System,
    reason: String,
    /// The status of the response, if that is the error.
    pub(super) status: Option<StatusCode>,
    /// The same request may succeed later.
    pub(super) is_transient: bool,
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Failure {
        Failure::because("Error", error)
    }
}

pub(super) struct Api {
    pub(super) system: System,
    /// The agent's address, with its scheme.
    pub(super) url: String,
    pub(super) client: HttpClient,
    pub(super) store: Store,
    pub(super) timeout: Duration,
}

impl Api {
    pub(super) fn error(&self, reason: impl Into<String>) -> ApiError {
        ApiError { system: self.system, reason: reason.into(), status: None, is_transient: false }
    }

    pub(super) const fn own_token_path(&self) -> &'static str {
        match self.system {
            System::Consul => "acl/token/self",
            System::Tidings => "acl/token/self?rules",
        }
    }

    /// Adds the name of the system to an error.
    pub(super) fn named<T>(&self, result: Result<T, RequestError>) -> Result<T, ApiError> {
        result.map_err(|error| match error {
            RequestError::Unavailable(why) => ApiError { is_transient: true, ..self.error(why) },
            RequestError::Refused(why) => self.error(why),
        })
    }

    /// Returns the first response, whatever its status.
    pub(super) async fn request_once(
        &self,
        method: Method,
        path: &str,
        body: String,
    ) -> Result<Reply, ApiError> {
        self.named(self.client.request(method, &format!("/v1/{path}"), body, self.timeout).await)
    }

    /// Waits out a rate limit, for up to half of the timeout. An agent has not acted on a request that it limits.
    async fn request(&self, method: Method, path: &str, body: String) -> Result<Reply, ApiError> {
        let (end, mut pause) = (Instant::now() + self.timeout / 2, RATE_LIMIT_PAUSE);
        loop {
            let reply = self.request_once(method.clone(), path, body.clone()).await?;
            if reply.status != StatusCode::TOO_MANY_REQUESTS || Instant::now() + pause > end {
                return Ok(reply);
            }
            sleep(pause).await;
            pause *= 2;
        }
    }

    fn success(&self, path: &str, reply: Reply) -> Result<Reply, ApiError> {
        // The rest of the path may be the ID of a prepared query, which can be a secret.
        let route = if path.starts_with("query") { "query" } else { path };
        match reply.status {
            StatusCode::OK => Ok(reply),
            status => Err(ApiError {
                status: Some(status),
                is_transient: status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS,
                ..self.error(format!("/v1/{route}: {}", reply.error_text()))
            }),
        }
    }

    /// Sends a request that must succeed. `path` is relative to `/v1/`.
    pub(super) async fn send(&self, method: Method, path: &str, body: String) -> Result<Reply, ApiError> {
        self.success(path, self.request(method, path, body).await?)
    }

    pub(super) async fn put(&self, path: &str, body: impl ToString) -> Result<(), ApiError> {
        self.send(Method::PUT, path, body.to_string()).await.map(drop)
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ApiError> {
        self.named(self.send(Method::GET, path, String::new()).await?.json())
    }

    /// Reads a list, which Consul may send as `null` if it is empty.
    pub(super) async fn list<T: DeserializeOwned>(&self, path: &str) -> Result<Vec<T>, ApiError> {
        Ok(self.get::<Option<_>>(path).await?.unwrap_or_default())
    }

    /// Returns `None` if the response has the status `absent`.
    pub(super) async fn get_unless<T: DeserializeOwned>(
        &self,
        path: &str,
        absent: StatusCode,
    ) -> Result<Option<T>, ApiError> {
        match self.request(Method::GET, path, String::new()).await? {
            reply if reply.status == absent => Ok(None),
            reply => self.named(self.success(path, reply)?.json()).map(Some),
        }
    }
}
