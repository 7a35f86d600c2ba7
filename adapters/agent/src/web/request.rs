//! Requests, and the interface of an API that answers them.

use std::net::IpAddr;
use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use tokio::sync::OwnedSemaphorePermit;

use super::params::Params;
use super::response::Response;
use crate::access::{Caller, Credentials, ProofCache};
use crate::log::Log;

/// The client of a connection.
pub(crate) struct Peer {
    pub(crate) addr: IpAddr,
    /// The client has presented a trusted certificate.
    pub(crate) certified: bool,
    pub(crate) proofs: ProofCache,
}

/// What is known of a request before its body is read.
pub(crate) struct Head<'a> {
    pub(crate) from: &'a Peer,
    pub(crate) method: &'a Method,
    pub(crate) path: &'a str,
    pub(crate) headers: &'a HeaderMap,
    pub(crate) params: &'a Params,
}

/// A request with its complete body.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) method: Method,
    /// The path as it was sent.
    pub(crate) path: String,
    /// The wildcard part of the path, decoded. Empty until the route is found.
    pub(crate) argument: String,
    pub(crate) params: Params,
    pub(crate) body: Vec<u8>,
    /// The client prefers plain text.
    pub(crate) as_text: bool,
    /// The client requests metrics in Prometheus format.
    pub(crate) as_metrics: bool,
    /// The node whose agent forwarded the request.
    pub(crate) forwarded_by: Option<String>,
    /// The client that `X-Forwarded-For` names. Anyone can set the header, so it is only used for sorting by distance.
    pub(crate) forwarded_for: Option<IpAddr>,
    /// What the client has shown. It goes along when the request is forwarded.
    pub(crate) credentials: Credentials,
    /// The client's rights. It has none until the API has identified it.
    pub(crate) caller: Caller,
}

impl Request {
    /// A request that the agent makes itself.
    pub(crate) fn of_agent(method: Method, path: String) -> Request {
        Request {
            method,
            path,
            argument: String::new(),
            params: Params::default(),
            body: Vec::new(),
            as_text: false,
            as_metrics: false,
            forwarded_by: None,
            forwarded_for: None,
            credentials: Credentials::default(),
            caller: Caller::default(),
        }
    }

    /// A read of another path, on behalf of the same client.
    pub(crate) fn get(&self, path: String) -> Request {
        Request { credentials: self.credentials, ..Request::of_agent(Method::GET, path) }
    }
}

/// Permits one request a body beyond the server's limit, until it is answered.
pub(crate) struct LargeBody {
    pub(crate) bytes_max: usize,
    pub(crate) _permit: OwnedSemaphorePermit,
}

/// A request that has got its response.
pub(crate) struct Served<'a> {
    pub(crate) method: &'a Method,
    pub(crate) path: &'a str,
    pub(crate) status: StatusCode,
    /// How long the handler took. `None` for a blocking query, and for a request that never reached its handler.
    pub(crate) time: Option<Duration>,
}

/// An HTTP API that a listener serves.
pub(crate) trait Api: Send + Sync + 'static {
    /// The log for refused clients.
    fn log(&self) -> &Log;

    /// Refuses a request before its body is read, or returns `None`.
    fn refusal(&self, head: &Head<'_>) -> Option<Response>;

    /// Whether a request that was not refused may have a larger body than others.
    ///
    /// # Errors
    /// Too many such requests are in progress.
    fn large_body(&self, _head: &Head<'_>) -> Result<Option<LargeBody>, Response> {
        Ok(None)
    }

    /// Headers for every response except the 404 for unknown paths.
    fn headers(&self) -> &[(HeaderName, HeaderValue)] {
        &[]
    }

    /// Whether the stream that is served at this path ends by itself.
    fn is_finite(&self, _path: &str) -> bool {
        false
    }

    /// Whether a write request to this path reloads the configuration.
    fn is_reload(&self, _path: &str) -> bool {
        false
    }

    /// Counts a response.
    fn on_served(&self, _served: &Served<'_>) {}

    /// Handles a complete request.
    fn answer(&self, request: Request) -> impl Future<Output = Response> + Send;
}
