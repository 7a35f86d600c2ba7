//! The agent's HTTP interface, as the commands about services use it.

use std::io::ErrorKind::{ConnectionRefused, NotFound, PermissionDenied};
use std::io::Write as _;
use std::sync::Once;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use http::header::AGE;
use http::{Method, StatusCode};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_agent_web::response::{REFUSED_BY, STORE_HOST};
use tidings_net::dial::DialError;
use tidings_net::http::{Client, HttpError};

use super::options::{CommonOptions, RESPONSE_MAX, Server};
use crate::flags::Switch as _;
use crate::format::Format;
use crate::terminal::{Failure, Terminal};

/// Time-out of a non-blocking request.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout of a blocking query: its wait of 60 s, the agent's jitter, and the time for any request.
pub const BLOCKING_TIMEOUT: Duration = Duration::from_secs(60 + 4 + REQUEST_TIMEOUT.as_secs());
/// Time for a remote datacenter to respond to a test request, which takes three round trips.
const PROBE_TIMEOUT: Duration = Duration::from_secs(4);

/// The address and credentials of the agent's HTTP API.
#[derive(Debug, Args)]
pub struct HttpFlags {
    #[command(flatten)]
    common: CommonOptions,

    /// Output format: text or json
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    format: String,
}

impl HttpFlags {
    /// Builds the client; flags override the environment.
    pub fn client(&self, terminal: &Terminal<'_>) -> Result<HttpClient, Failure> {
        self.client_with_limit(terminal, RESPONSE_MAX)
    }

    /// The same for responses of up to `answer_max` bytes.
    pub fn client_with_limit(
        &self,
        terminal: &Terminal<'_>,
        answer_max: usize,
    ) -> Result<HttpClient, Failure> {
        self.common.selected_client(answer_max, terminal).map(HttpClient::new)
    }

    /// For code that connects without [`client`](Self::client), which makes the same check.
    ///
    /// # Errors
    /// Another user's process has taken the address of this host's installed agent.
    pub fn check_listener(&self, terminal: &Terminal<'_>) -> Result<(), Failure> {
        self.common.check_listener(terminal)
    }

    /// Turns that check off, for a server that is not meant to be this host's agent.
    pub const fn allow_other_server(&mut self) {
        self.common.allows_other_server = true;
    }

    /// Builds a client for an address that the user gave in another way.
    pub fn client_at(&self, addr: &str, terminal: &Terminal<'_>) -> Result<HttpClient, Failure> {
        self.common.client(Server::parse(addr, terminal), RESPONSE_MAX, terminal).map(HttpClient::new)
    }

    /// The token; flags override the environment.
    pub fn token(&self, terminal: &Terminal<'_>) -> Result<Option<String>, Failure> {
        self.common.token(terminal)
    }

    /// A variable's effective value after flags are applied, for code that reads variables.
    pub fn setting(&self, name: &str, terminal: &Terminal<'_>) -> Option<String> {
        if name == "TIDINGS_HTTP_ADDR" {
            return Some(self.common.server(terminal).url());
        }
        if name == "TIDINGS_HTTP_TOKEN" {
            // `client` reports a file that cannot be read.
            return self.token(terminal).ok().flatten();
        }
        self.variable(name).or_else(|| (terminal.env)(name))
    }

    /// Whether a flag selects the agent.
    pub fn names_agent(&self) -> bool {
        self.common.http_addr.is_some()
    }

    /// Whether a flag or a variable selects the agent.
    pub fn has_address(&self, terminal: &Terminal<'_>) -> bool {
        self.names_agent() || Server::of_environment(terminal).is_some()
    }

    /// Whether any flag is about the agent.
    pub fn has_agent_flags(&self) -> bool {
        self.common.has_http_flag() || self.common.has_token_flag()
    }

    /// The value of the flag that overrides this variable.
    pub fn variable(&self, name: &str) -> Option<String> {
        self.common.flag_for(name)
    }

    pub fn format(&self) -> Result<Format, Failure> {
        Format::parse(&self.format)
    }
}

/// The connection flags of commands that follow Consul's.
#[derive(Debug, Args)]
pub struct ApiFlags {
    #[command(flatten)]
    common: CommonOptions,
    #[command(flatten)]
    datacenter: DatacenterFlag,
    /// Accept a response that may be outdated
    #[arg(long, switch = false)]
    stale: bool,
}

impl ApiFlags {
    pub fn client(&self, terminal: &Terminal<'_>) -> Result<HttpClient, Failure> {
        let client = HttpClient::new(self.common.selected_client(RESPONSE_MAX, terminal)?);
        let client = HttpClient { warns_on_writes: true, ..client };
        Ok(client.in_datacenter(&self.datacenter).allowing_stale(self.stale))
    }
}

/// The flag of commands that can ask another datacenter.
#[derive(Debug, Default, Args)]
pub struct DatacenterFlag {
    /// Datacenter to query [default: the agent's datacenter]
    #[arg(long, value_name = "NAME")]
    datacenter: Option<String>,
}

impl DatacenterFlag {
    pub fn name(&self) -> Option<&str> {
        self.datacenter.as_deref()
    }
}

/// A client, and whether it has printed a warning of the agent.
#[derive(Debug)]
pub struct HttpClient {
    client: Client,
    /// The other datacenter that all requests are for, percent-encoded.
    datacenter: Option<String>,
    /// Reads accept a stale response.
    allows_stale: bool,
    /// Prints warnings about writes too. Commands that validate their input locally have already printed them.
    warns_on_writes: bool,
    /// Prints the agent's first warning only.
    warned: Once,
    /// Warns only once of cached responses from an unreachable datacenter.
    warned_of_cache: Once,
}

/// A raw response with any status.
#[derive(Debug)]
pub struct Reply {
    pub status: StatusCode,
    /// The index for a blocking query; 0 if the response has none.
    pub index: u64,
    /// The cursor of the next page, if there is one.
    pub next_page: Option<String>,
    /// The agent that sent a 403, which may not be the one that was called.
    refused_by: Option<String>,
    /// The store host, if the request was for its response.
    pub store_host: Option<String>,
    /// The ACLs hide every KV key that the request could have listed.
    pub hides_all_keys: bool,
    pub body: Bytes,
}

impl Reply {
    /// The response, if the request succeeded.
    ///
    /// # Errors
    /// The agent's error.
    pub fn success(self) -> Result<Reply, RequestError> {
        if self.status == StatusCode::OK {
            return Ok(self);
        }
        let is_transient = matches!(self.status.as_u16(), 408 | 429 | 500..);
        Err(if is_transient {
            RequestError::Unavailable(self.error_text())
        } else {
            RequestError::Refused(self.error_text())
        })
    }

    /// The body, the status and advice, as an error message.
    pub fn error_text(&self) -> String {
        // A longer message has its own advice.
        let advice = if self.finds_no_leader() && self.body.trim_ascii_end() == b"No cluster leader" {
            "; the KV store is unavailable until the agent or etcd cluster that hosts it is running again"
        } else {
            ""
        };
        let body = String::from_utf8_lossy(&self.body);
        // Some bodies already name the agent.
        let agent = self.refused_by.as_ref().map(|name| format!("agent {name:?}"));
        let agent = agent.filter(|agent| !body.contains(agent)).map(|agent| format!("; refused by {agent}"));
        format!("{} ({}){}{advice}", body.trim_end(), self.status, agent.unwrap_or_default())
    }

    /// Whether no store has seen the request, so that it can be repeated whatever it does: the cluster has none, or it is
    /// unreachable.
    pub fn has_missed_store(&self) -> bool {
        self.status == StatusCode::NOT_IMPLEMENTED || self.finds_no_leader()
    }

    /// Consul's agents also retry writes only after this error.
    fn finds_no_leader(&self) -> bool {
        self.status == StatusCode::INTERNAL_SERVER_ERROR && self.body.starts_with(b"No cluster leader")
    }

    pub fn json<T: DeserializeOwned>(&self) -> Result<T, RequestError> {
        serde_json::from_slice(&self.body)
            .map_err(|error| RequestError::Refused(format!("invalid JSON in the response: {error}")))
    }
}

#[derive(Debug)]
pub enum RequestError {
    /// A transient failure: a retry may succeed.
    Unavailable(String),
    /// A permanent failure.
    Refused(String),
}

impl From<RequestError> for Failure {
    fn from(error: RequestError) -> Failure {
        let (RequestError::Unavailable(words) | RequestError::Refused(words)) = error;
        Failure::because("Error querying agent", words)
    }
}

#[derive(Debug)]
pub struct IndexedJson {
    /// The index for a blocking query; 0 if the response has none.
    pub index: u64,
    pub value: Value,
}

/// Percent-encodes a path segment.
pub fn part(name: &str) -> String {
    utf8_percent_encode(name, NON_ALPHANUMERIC).to_string()
}

impl HttpClient {
    pub(super) const fn new(client: Client) -> HttpClient {
        HttpClient {
            client,
            datacenter: None,
            allows_stale: false,
            warns_on_writes: false,
            warned: Once::new(),
            warned_of_cache: Once::new(),
        }
    }

    /// Directs all requests to the datacenter of the flag.
    pub fn in_datacenter(self, flag: &DatacenterFlag) -> HttpClient {
        HttpClient { datacenter: flag.datacenter.as_deref().map(part), ..self }
    }

    /// For requests that are expected to be denied or filtered.
    pub fn silence_warnings(&self) {
        self.warned.call_once(|| {});
    }

    pub fn allowing_stale(self, allows_stale: bool) -> HttpClient {
        HttpClient { allows_stale, ..self }
    }

    pub async fn get(&self, path: &str) -> Result<Value, Failure> {
        Ok(self.within(Method::GET, path, String::new(), REQUEST_TIMEOUT).await?.value)
    }

    pub async fn get_as<T: DeserializeOwned>(&self, path: &str) -> Result<T, Failure> {
        Ok(typed(&self.get(path).await?)?)
    }

    /// A blocking query: returns once the index exceeds `index`, or the wait times out.
    pub async fn wait(&self, path: &str, index: u64) -> Result<IndexedJson, RequestError> {
        self.within(Method::GET, &blocking(path, index), String::new(), BLOCKING_TIMEOUT).await
    }

    /// A blocking query for KV entries. If there are none, the value is an empty list.
    pub async fn wait_for_entries(&self, path: &str, index: u64) -> Result<IndexedJson, RequestError> {
        let reply = self.request(Method::GET, &blocking(path, index), "", BLOCKING_TIMEOUT).await?;
        let index = reply.index;
        // A 404 for an unknown path has a body, or no index.
        let is_empty = reply.status == StatusCode::NOT_FOUND && reply.body.is_empty() && index > 0;
        let value = if is_empty { Value::Array(Vec::new()) } else { reply.success()?.json()? };
        Ok(IndexedJson { index, value })
    }

    pub async fn put(&self, path: &str, body: String) -> Result<(), Failure> {
        self.within(Method::PUT, path, body, REQUEST_TIMEOUT).await?;
        Ok(())
    }

    async fn within(
        &self,
        method: Method,
        path: &str,
        body: String,
        limit: Duration,
    ) -> Result<IndexedJson, RequestError> {
        let reads = method == Method::GET;
        let reply = self.request(method, path, body, limit).await?.success()?;
        if reads {
            self.probe_datacenter().await;
        }
        let value = if reply.body.is_empty() { Value::Null } else { reply.json()? };
        Ok(IndexedJson { index: reply.index, value })
    }

    /// Warns if the remote datacenter does not respond now. The agent takes up to 9 s to notice a cut link, and serves its
    /// cached responses as current until then.
    async fn probe_datacenter(&self) {
        let Some(datacenter) = self.datacenter.as_ref().filter(|_| !self.warned_of_cache.is_completed())
        else {
            return;
        };
        let path = format!("/v1/status/leader?dc={datacenter}");
        let reply = self.client.send(Method::GET, &path, Bytes::new(), PROBE_TIMEOUT).await;
        if !reply.is_ok_and(|reply| !reply.status.is_server_error()) {
            self.warn_of_cache("which may be outdated");
        }
    }

    fn warn_of_cache(&self, detail: &str) {
        let Some(datacenter) = &self.datacenter else { return };
        let datacenter = percent_decode_str(datacenter).decode_utf8_lossy();
        let warning =
            format!("datacenter {} is not responding; this is a cached response", EscapedText(&datacenter));
        self.warned_of_cache.call_once(|| _ = writeln!(std::io::stderr(), "Warning: {warning}, {detail}"));
    }

    /// Sends a request with the time-out `limit`.
    ///
    /// # Errors
    /// No response arrived. An error status counts as a response.
    pub async fn request(
        &self,
        method: Method,
        path: &str,
        body: impl Into<Bytes>,
        limit: Duration,
    ) -> Result<Reply, RequestError> {
        let reads = method == Method::GET;
        let datacenter = self.datacenter.as_ref().map(|name| format!("dc={name}"));
        let mut target = path.to_owned();
        for parameter in datacenter.as_deref().into_iter().chain(self.allows_stale.then_some("stale")) {
            target.push(if target.contains('?') { '&' } else { '?' });
            target.push_str(parameter);
        }
        let response = self.client.send(method, &target, body, limit).await;
        let reply = response.map_err(|error| RequestError::Unavailable(with_advice(&error)))?;
        // An export that lacks keys must not pass for a backup.
        let is_partial =
            path.contains("recurse") && reply.headers.contains_key("x-consul-results-filtered-by-acls");
        let warning =
            reply.headers.get("x-tidings-warning").map(|text| String::from_utf8_lossy(text.as_bytes()));
        let warning = warning.or(is_partial.then_some(
            "results may be incomplete: ACLs can hide keys that this token is not \
                                      allowed to read"
                .into(),
        ));
        // It is printed at once, since the command may go on for ever.
        if let Some(warning) = warning.filter(|_| reads || self.warns_on_writes) {
            self.warned.call_once(|| _ = writeln!(std::io::stderr(), "Warning: {}", EscapedText(&warning)));
        }
        if let Some(age) = reply.headers.get(AGE).and_then(|value| value.to_str().ok()?.parse::<u64>().ok()) {
            self.warn_of_cache(&format!("last confirmed to be current {age}s ago"));
        }
        let index = reply.headers.get("x-consul-index").and_then(|value| value.to_str().ok()?.parse().ok());
        let next_page =
            reply.headers.get("x-tidings-next-page").and_then(|value| value.to_str().ok()).map(part);
        let [refused_by, store_host] = [REFUSED_BY, STORE_HOST].map(|name| {
            reply.headers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned())
        });
        Ok(Reply {
            status: reply.status,
            next_page,
            refused_by,
            store_host,
            hides_all_keys: reply.headers.get("x-tidings-hidden").is_some_and(|value| value == "key=all"),
            index: index.unwrap_or(0),
            body: reply.body,
        })
    }
}

fn blocking(path: &str, index: u64) -> String {
    let joint = if path.contains('?') { '&' } else { '?' };
    format!("{path}{joint}index={index}&wait=60s")
}

/// Why a request got no response, and what to do about it.
pub(super) fn with_advice(error: &HttpError) -> String {
    let advice = match error {
        HttpError::Dial(error) if error.has_kind(ConnectionRefused) || error.has_kind(NotFound) => {
            if crate::style::is_interactive() {
                "\nHint: start an agent with `tidings agent -dev`, or point -http-addr at one that serves HTTP"
            } else {
                "; check that the agent is running and was started with -http-addr or -dev"
            }
        }
        HttpError::Dial(error @ DialError::Unix { .. }) if error.has_kind(PermissionDenied) => {
            "; run as the socket's owner, or set 'rpc_socket_mode' on the agent to allow other users"
        }
        HttpError::Protocol(cause) if is_tls_alert(&**cause) => {
            ": the agent rejected the TLS connection; pass a certificate that it trusts with -client-cert and -client-key"
        }
        HttpError::NotHttp(_) => ". If you set a token, it was sent unencrypted",
        _ => "",
    };
    format!("{error}{advice}")
}

/// In TLS 1.3, a client learns that its certificate was rejected only when it reads the first response.
fn is_tls_alert(error: &(dyn std::error::Error + 'static)) -> bool {
    std::iter::successors(Some(error), |error| error.source())
        .filter_map(|error| error.downcast_ref::<std::io::Error>()?.get_ref()?.downcast_ref())
        .any(|error| matches!(error, &rustls::Error::AlertReceived(_)))
}

/// Reads a response into its type. Commands keep the JSON too, because `-format=json` prints exactly what the agent sent.
pub fn typed<T: DeserializeOwned>(json: &Value) -> Result<T, RequestError> {
    T::deserialize(json).map_err(|error| RequestError::Refused(format!("unexpected response: {error}")))
}
