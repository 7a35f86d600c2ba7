//! Requests, and the interface of an API that answers them.

use std::net::IpAddr;
use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use tidings_agent_access::{Caller, Credentials, ProofCache};
use tidings_agent_runtime::log::Log;
use tokio::sync::OwnedSemaphorePermit;

use super::params::Params;
use super::response::Response;

/// The client of a connection.
pub struct Peer {
    pub addr: IpAddr,
    /// The client has presented a trusted certificate.
    pub certified: bool,
    pub proofs: ProofCache,
}

/// What is known of a request before its body is read.
pub struct Head<'a> {
    pub from: &'a Peer,
    pub method: &'a Method,
    pub path: &'a str,
    pub headers: &'a HeaderMap,
    pub params: &'a Params,
}

/// A request with its complete body.
#[derive(Clone, Debug)]
pub struct Request {
    pub method: Method,
    /// The path as it was sent.
    pub path: String,
    /// The wildcard part of the path, decoded. Empty until the route is found.
    pub argument: String,
    pub params: Params,
    pub body: Vec<u8>,
    /// The client prefers plain text.
    pub as_text: bool,
    /// The client requests metrics in Prometheus format.
    pub as_metrics: bool,
    /// The node whose agent forwarded the request.
    pub forwarded_by: Option<String>,
    /// The client that `X-Forwarded-For` names. Anyone can set the header, so it is only used for sorting by distance.
    pub forwarded_for: Option<IpAddr>,
    /// What the client has shown. It goes along when the request is forwarded.
    pub credentials: Credentials,
    /// The client's rights. It has none until the API has identified it.
    pub caller: Caller,
}

impl Request {
    /// A request that the agent makes itself.
    pub fn of_agent(method: Method, path: String) -> Request {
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
    pub fn get(&self, path: String) -> Request {
        Request { credentials: self.credentials, ..Request::of_agent(Method::GET, path) }
    }
}

/// Permits one request a body beyond the server's limit, until it is answered.
pub struct LargeBody {
    pub bytes_max: usize,
    pub _permit: OwnedSemaphorePermit,
}

/// A request that has got its response.
pub struct Served<'a> {
    pub method: &'a Method,
    pub path: &'a str,
    pub status: StatusCode,
    /// How long the handler took. `None` for a blocking query, and for a request that never reached its handler.
    pub time: Option<Duration>,
}

/// An HTTP API that a listener serves.
pub trait Api: Send + Sync + 'static {
    /// The log for refused clients.
    fn log(&self) -> &Log;

    /// Loads what the checks of a request's head depend on.
    fn prepare(&self, _head: &Head<'_>) -> impl Future<Output = ()> + Send {
        async {}
    }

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

    /// Whether a request to this path creates a secret that only its response reveals. It is dropped if its client leaves.
    fn issues_secret(&self, _path: &str) -> bool {
        false
    }

    /// Counts a response.
    fn on_served(&self, _served: &Served<'_>) {}

    /// Handles a complete request.
    fn answer(&self, request: Request) -> impl Future<Output = Response> + Send;
}
