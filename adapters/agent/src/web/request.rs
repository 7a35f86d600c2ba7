//! Requests, and the interface of an API that answers them.

use std::net::IpAddr;

use http::{HeaderMap, HeaderName, HeaderValue, Method};

use super::answer::Answer;
use super::params::Params;
use crate::log::Log;

/// Who is at the other end of a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Peer {
    pub(crate) addr: IpAddr,
    /// It has shown a certificate that is trusted.
    pub(crate) certified: bool,
}

/// What is known of a request before its body is read.
pub(crate) struct Head<'a> {
    pub(crate) from: Peer,
    pub(crate) method: &'a Method,
    pub(crate) path: &'a str,
    pub(crate) headers: &'a HeaderMap,
    pub(crate) params: &'a Params,
}

/// A request, read to its end.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) method: Method,
    /// The path as it was sent.
    pub(crate) path: String,
    /// What the route leaves open of the path, decoded. Empty until the route is found.
    pub(crate) argument: String,
    pub(crate) params: Params,
    pub(crate) body: Vec<u8>,
    /// A bare word is wanted where there is one.
    pub(crate) as_text: bool,
    /// Counters are wanted in the form of Prometheus.
    pub(crate) as_metrics: bool,
    /// The node whose agent was asked, and has passed it on to this one.
    pub(crate) passed_on_by: Option<String>,
}

/// What is served on a port.
pub(crate) trait Api: Send + Sync + 'static {
    /// Where it is reported that clients are refused.
    fn log(&self) -> &Log;

    /// The refusal of a request before its body is read, if it is refused.
    fn refusal(&self, head: &Head<'_>) -> Option<Answer>;

    /// Header lines of every answer but that a path is unknown.
    fn headers(&self) -> &[(HeaderName, HeaderValue)] {
        &[]
    }

    /// Whether the stream that is served at this path ends by itself.
    fn is_finite(&self, _path: &str) -> bool {
        false
    }

    /// Answers a request that was read to its end.
    fn answer(&self, request: Request) -> impl Future<Output = Answer> + Send;
}
