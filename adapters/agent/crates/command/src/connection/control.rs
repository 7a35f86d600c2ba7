//! Requests to the control API, which serves the operations of RPC over HTTP.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::{Method, StatusCode};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use tidings_agent_api::control_api;
use tidings_client::Error;
use tidings_net::http::{Client, HttpError, StreamingReply};
use tokio::sync::Semaphore;

use super::options::RESPONSE_MAX;
use super::rpc::UNSUPPORTED;
use super::web::{HttpClient, Reply, RequestError, part, with_advice};

/// The same as for an RPC connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Some operations wait for the whole cluster, and `event -wait` for as long as the user asks. RPC has no timeout.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// Concurrent requests. Each needs a connection, and the HTTP client keeps this many open.
const CONCURRENT_MAX: usize = 4;

/// An agent's control API. Clones share its connections.
#[derive(Clone, Debug)]
pub struct ControlApi {
    http: Arc<HttpClient>,
    streams: Client,
    permits: Arc<Semaphore>,
    /// A sentence for errors that deny a permission.
    denial_hint: Option<Arc<str>>,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum OpenError {
    #[error(
        "this server has no control API (404 Not Found); check that the address belongs to a Tidings agent"
    )]
    Missing,
    #[error("{0}")]
    Failed(String),
}

impl ControlApi {
    /// Checks that the server offers the control API to this client.
    pub(super) async fn open(client: Client) -> Result<ControlApi, OpenError> {
        let http = HttpClient::new(client.clone());
        let reply = http.request(Method::GET, "/v1/control", "", CONNECT_TIMEOUT).await;
        let reply = reply.map_err(|error| OpenError::Failed(reason(error)))?;
        match reply.status {
            StatusCode::OK => {}
            StatusCode::NOT_FOUND => return Err(OpenError::Missing),
            _ => return Err(OpenError::Failed(reply.error_text())),
        }
        Ok(ControlApi {
            http: Arc::new(http),
            streams: client,
            permits: Arc::new(Semaphore::new(CONCURRENT_MAX)),
            denial_hint: None,
        })
    }

    pub(super) fn with_denial_hint(self, hint: &str) -> ControlApi {
        ControlApi { denial_hint: Some(hint.into()), ..self }
    }

    /// The agent's message, as RPC would report it.
    fn failure(&self, status: StatusCode, body: &[u8]) -> Error {
        let message = match String::from_utf8_lossy(body).trim_end() {
            _ if status == StatusCode::NOT_FOUND => UNSUPPORTED.to_owned(),
            "" => status.to_string(),
            message => message.to_owned(),
        };
        Error::Agent(match self.denial_hint.as_ref().filter(|_| status == StatusCode::FORBIDDEN) {
            Some(hint) => format!("{}. {hint}", message.trim_end_matches('.')),
            None => message,
        })
    }

    /// Runs an operation, with JSON in and out.
    pub(super) async fn call(&self, operation: &str, request: Bytes) -> Result<Bytes, Error> {
        let (method, path, body) = encode(operation, request);
        let _permit = self.permits.acquire().await;
        let reply = self.http.request(method, &path, body, OPERATION_TIMEOUT).await;
        match reply.map_err(|error| Error::Agent(reason(error)))? {
            Reply { status: StatusCode::OK, body, .. } => Ok(body),
            Reply { status, body, .. } => Err(self.failure(status, &body)),
        }
    }

    pub(super) async fn run<T: DeserializeOwned>(&self, operation: &str, request: Value) -> Result<T, Error> {
        let response = self.call(operation, request.to_string().into()).await?;
        serde_json::from_slice(&response)
            .map_err(|error| Error::Agent(format!("unexpected response: {error}")))
    }

    /// Starts an operation that streams its response.
    pub(super) async fn stream(&self, operation: &str, request: Value) -> Result<Lines, Error> {
        let (method, path, body) = encode(operation, request.to_string().into());
        let reply = self.streams.stream(method, &path, body, CONNECT_TIMEOUT).await;
        let failed = |error: HttpError| Error::Agent(with_advice(&error));
        let mut reply = reply.map_err(failed)?;
        if reply.status() != StatusCode::OK {
            let message = reply.chunk().await.map_err(failed)?.unwrap_or_default();
            return Err(self.failure(reply.status(), &message));
        }
        Ok(Lines { reply, buffer: BytesMut::new(), searched: 0 })
    }
}

fn reason(error: RequestError) -> String {
    let (RequestError::Unavailable(reason) | RequestError::Refused(reason)) = error;
    reason
}

/// The method, path and body of a request. Reads use GET, because an agent may accept POST only from some clients.
fn encode(operation: &str, request: Bytes) -> (Method, String, Bytes) {
    let path = format!("/v1/control/{operation}");
    let reads = control_api::find(operation).is_ok_and(|operation| operation.reads);
    match reads.then(|| query_string(&request)).flatten() {
        Some(query) if query.is_empty() => (Method::GET, path, Bytes::new()),
        Some(query) => (Method::GET, format!("{path}?{query}"), Bytes::new()),
        None => (Method::POST, path, request),
    }
}

/// A JSON request as a query string, or `None` if the agent would read a different request from it.
fn query_string(request: &[u8]) -> Option<String> {
    let request: Map<String, Value> =
        if request.is_empty() { Map::new() } else { serde_json::from_slice(request).ok()? };
    let mut fields = Vec::new();
    for (name, value) in request {
        match value {
            Value::Object(nested) => {
                fields.extend(nested.into_iter().map(|(key, it)| (format!("{name}.{key}"), it)))
            }
            value => fields.push((name, value)),
        }
    }
    // If one field is a number or a Boolean, the agent converts every field that looks like one.
    let is_typed = fields.iter().any(|(_, value)| !value.is_string());
    let looks_typed =
        |text: &str| matches!(serde_json::from_str(text), Ok(Value::Number(_) | Value::Bool(_)));
    let pair = |(name, value): &(String, Value)| match value {
        Value::String(text) if !(is_typed && looks_typed(text)) => {
            Some(format!("{}={}", part(name), part(text)))
        }
        Value::Bool(_) | Value::Number(_) => Some(format!("{}={value}", part(name))),
        _ => None,
    };
    Some(fields.iter().map(pair).collect::<Option<Vec<_>>>()?.join("&"))
}

/// A streamed response.
#[derive(Debug)]
pub struct Lines {
    reply: StreamingReply,
    buffer: BytesMut,
    /// Bytes at the start of `buffer` that contain no newline.
    searched: usize,
}

impl Lines {
    /// The next line, or `None` once the response has ended or the connection is lost. Cancel-safe.
    pub(super) async fn next(&mut self) -> Option<BytesMut> {
        loop {
            if let Some(end) = self.buffer[self.searched..].iter().position(|byte| *byte == b'\n') {
                return Some(self.buffer.split_to(std::mem::take(&mut self.searched) + end + 1));
            }
            self.searched = self.buffer.len();
            if self.searched > RESPONSE_MAX {
                return None;
            }
            let chunk = self.reply.chunk().await.ok()??;
            self.buffer.extend_from_slice(&chunk);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_use_get_unless_a_query_string_would_change_them() {
        for (operation, request, expected) in [
            ("stats", "", "GET /v1/control/stats"),
            (
                "members",
                r#"{"name":"a&b","tags":{"id":"1"}}"#,
                "GET /v1/control/members?name=a%26b&tags%2Eid=1",
            ),
            ("members", r#"{"name":"a","wan":true}"#, "GET /v1/control/members?name=a&wan=true"),
            ("members", r#"{"name":"1","wan":true}"#, "POST /v1/control/members"),
            ("list-keys", "", "POST /v1/control/list-keys"),
        ] {
            let (method, path, _) = encode(operation, request.into());
            assert_eq!(format!("{method} {path}"), expected);
        }
    }
}
