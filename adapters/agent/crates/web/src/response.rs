//! HTTP responses.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderName, HeaderValue, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tidings_agent_access::Denied;
use tidings_agent_catalog::join_state::NotJoined;
use tidings_agent_catalog::{RegistrationError, SCRIPTS_OFF};
use tidings_agent_runtime::log::{Line, Log};
use tokio::sync::{mpsc, oneshot};

use super::chunks::Chunks;
use super::written::EncodedJson;

/// The header that names the agent behind a 403. The body cannot always do so, because clients compare it.
pub const REFUSED_BY: &str = "x-tidings-refused-by";
/// The header that names the store host in a response to `?store-host`.
pub const STORE_HOST: &str = "x-tidings-store-host";
/// The header with a warning about a successful request.
pub const WARNING: &str = "x-tidings-warning";
/// The header with the index for the next blocking query.
pub const INDEX: &str = "x-consul-index";
/// The header that is `false` if a response may be outdated.
pub const KNOWN_LEADER: &str = "x-consul-knownleader";
/// The header with the age of a response, in milliseconds.
pub const LAST_CONTACT: &str = "x-consul-lastcontact";

/// Why serialising a response cannot fail.
pub const WRITABLE: &str = "all keys of answers are texts";

pub const TEXT: &str = "text/plain; charset=utf-8";
pub const JSON: &str = "application/json";
/// The content type of a file that is compressed already.
pub const GZIP: &str = "application/x-gzip";

/// Encodes a value as compact JSON.
pub fn written(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).expect(WRITABLE).into()
}

/// A response, before encoding.
#[derive(Debug)]
pub struct Response {
    pub status: StatusCode,
    pub headers: Vec<(HeaderName, HeaderValue)>,
    pub body: Body,
    /// Dropped with the connection, which lets the agent exit once the response is sent.
    pub last: Option<oneshot::Sender<()>>,
}

#[derive(Debug)]
pub enum Body {
    Empty,
    Text(String),
    Json(Value),
    /// Encoded JSON.
    Written(Arc<EncodedJson>),
    /// A content type and its content.
    Other(&'static str, Bytes),
    /// A content type, and content that may be too large to hold in memory.
    Chunked(&'static str, Box<Chunks>),
    /// A stream of JSON lines.
    Lines(mpsc::Receiver<Bytes>),
    /// A stream of log lines.
    Log {
        lines: mpsc::Receiver<Line>,
        json: bool,
    },
}

impl Body {
    /// Whether it has more than about this many bytes in memory. Takes time proportional to that limit at most.
    pub fn exceeds(&self, bytes: usize) -> bool {
        fn rest_after(bytes: usize, value: &Value) -> Option<usize> {
            let bytes = bytes.checked_sub(32)?;
            match value {
                Value::Array(all) => all.iter().try_fold(bytes, rest_after),
                Value::Object(all) => all.values().try_fold(bytes, rest_after),
                other => bytes.checked_sub(other.as_str().map_or(0, str::len)),
            }
        }
        match self {
            Body::Json(value) => rest_after(bytes, value).is_none(),
            Body::Written(json) => json.plain().len() > bytes,
            Body::Other(_, content) => content.len() > bytes,
            Body::Empty | Body::Text(_) | Body::Chunked(..) | Body::Lines(_) | Body::Log { .. } => false,
        }
    }
}

impl From<NotJoined> for Response {
    fn from(error: NotJoined) -> Response {
        Response::refused(error.to_string())
    }
}

impl Response {
    pub const fn new(status: StatusCode, body: Body) -> Self {
        Response { status, headers: Vec::new(), body, last: None }
    }

    /// 200 with an empty body.
    pub const fn done() -> Self {
        Response::new(StatusCode::OK, Body::Empty)
    }

    /// 200 with a JSON body.
    pub const fn json(value: Value) -> Self {
        Response::new(StatusCode::OK, Body::Json(value))
    }

    /// 200 with encoded, compact JSON.
    pub fn written(json: Bytes) -> Self {
        Response::new(StatusCode::OK, Body::Written(EncodedJson::new(json)))
    }

    /// 200 with the headers of a read that can block.
    pub fn indexed(index: u64, body: Body) -> Self {
        Response::new(StatusCode::OK, body)
            .with(INDEX, index)
            .with(KNOWN_LEADER, "true")
            .with(LAST_CONTACT, "0")
    }

    /// An error with this message.
    pub fn error(status: StatusCode, message: impl Into<String>) -> Self {
        Response::new(status, Body::Text(message.into()))
    }

    /// 400 with this message.
    pub fn bad(message: impl Into<String>) -> Self {
        Response::error(StatusCode::BAD_REQUEST, message)
    }

    /// 500 with this message. Consul uses that status for many client errors too.
    pub fn refused(message: impl Into<String>) -> Self {
        Response::error(StatusCode::INTERNAL_SERVER_ERROR, message)
    }

    /// Whether this is the 404 for an unknown path.
    pub const fn is_unknown(&self) -> bool {
        self.headers.is_empty() && matches!((self.status, &self.body), (StatusCode::NOT_FOUND, Body::Empty))
    }

    /// Turns a chunked body into a complete one, unless it has more than `bytes_max`.
    pub async fn buffered(mut self, bytes_max: usize) -> Response {
        let Body::Chunked(kind, chunks) = &mut self.body else { return self };
        match chunks.collect(bytes_max).await {
            Ok(None) => {}
            Ok(Some(json)) if *kind == JSON => self.body = Body::Written(EncodedJson::new(json)),
            Ok(Some(bytes)) => self.body = Body::Other(kind, bytes),
            Err(error) => return Response::refused(error.to_string()),
        }
        self
    }

    /// Whether the body is a stream.
    pub const fn is_stream(&self) -> bool {
        matches!(self.body, Body::Lines(_) | Body::Log { .. })
    }

    /// Names the agent that sent a 403, unless the response already names one. Other responses are unchanged.
    pub fn refused_by(self, agent: &str) -> Self {
        if self.status != StatusCode::FORBIDDEN || self.headers.iter().any(|(name, _)| name == REFUSED_BY) {
            return self;
        }
        self.with(REFUSED_BY, agent)
    }

    /// Decodes the JSON of another agent's response. Any response but 200 is the error.
    pub fn decode<T: DeserializeOwned>(self) -> Result<T, Response> {
        let (StatusCode::OK, Body::Written(json)) = (self.status, &self.body) else { return Err(self) };
        serde_json::from_slice(json.plain()).map_err(|error| Response::refused(error.to_string()))
    }

    /// The value of a numeric header.
    pub fn number(&self, header: &str) -> Option<u64> {
        self.headers.iter().find(|(name, _)| name == header)?.1.to_str().ok()?.parse().ok()
    }

    /// Marks a response that may be outdated by this long.
    pub fn stale(mut self, age: Duration) -> Self {
        self.headers.retain(|(name, _)| name != KNOWN_LEADER && name != LAST_CONTACT);
        self.with(KNOWN_LEADER, "false").with(LAST_CONTACT, age.as_millis().max(1))
    }

    /// Adds warnings about the request to a successful response, and logs them.
    pub fn warned(self, log: &Log, warnings: Vec<String>) -> Self {
        if self.status != StatusCode::OK {
            return self;
        }
        warnings.into_iter().fold(self, |response, warning| {
            log.warn("agent", format_args!("{warning}"));
            response.with(WARNING, warning)
        })
    }

    /// Adds a header; an invalid one is omitted.
    pub fn with(mut self, name: &'static str, value: impl ToString) -> Self {
        if let Ok(value) = HeaderValue::try_from(value.to_string().into_bytes()) {
            self.headers.push((HeaderName::from_static(name), value));
        }
        self
    }
}

/// A refusal is an answer like any other.
impl<E: Into<Response>> From<Result<Response, E>> for Response {
    fn from(result: Result<Response, E>) -> Self {
        result.unwrap_or_else(Into::into)
    }
}

impl From<Denied> for Response {
    fn from(denied: Denied) -> Self {
        let status = match denied {
            Denied::Guessing => StatusCode::TOO_MANY_REQUESTS,
            Denied::Unavailable(_) => StatusCode::INTERNAL_SERVER_ERROR,
            Denied::Unknown | Denied::Lacks(_) => StatusCode::FORBIDDEN,
        };
        Response::error(status, denied)
    }
}

impl From<RegistrationError> for Response {
    fn from(bad: RegistrationError) -> Self {
        match bad {
            RegistrationError::Body(error) => Response::bad(format!("Request decode failed: {error}")),
            RegistrationError::Invalid(message) => Response::bad(message),
            RegistrationError::Port(_) | RegistrationError::Status => Response::bad(bad.in_a_file()),
            RegistrationError::Refused(message) => Response::refused(message),
            RegistrationError::ScriptsOff => Response::refused(SCRIPTS_OFF),
            RegistrationError::In(_, bad) => (*bad).into(),
        }
    }
}

/// A response body with the fields that Consul adds to the results of prepared queries and read-only transactions.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ReadMetadata<T> {
    #[serde(flatten)]
    body: T,
    index: u64,
    last_contact: u64,
    known_leader: bool,
    consistency_level: &'static str,
}

impl<T> ReadMetadata<T> {
    pub const fn of(body: T, consistency_level: &'static str) -> Self {
        ReadMetadata { body, index: 0, last_contact: 0, known_leader: true, consistency_level }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_may_have_any_text_except_control_characters() {
        for (text, is_kept) in
            [("web", true), ("caf\u{e9} \u{6771}\u{4eac}", true), ("a\r\nb: c", false), ("\0", false)]
        {
            let headers = Response::done().with(WARNING, text).headers;
            let value = headers.first().map(|(_, value)| value.as_bytes());
            assert_eq!(value, is_kept.then_some(text.as_bytes()), "{text:?}");
        }
    }
}
