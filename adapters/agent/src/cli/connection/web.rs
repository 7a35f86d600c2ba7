//! The agent's HTTP interface, as the commands about services use it.

use std::io::ErrorKind::{ConnectionRefused, NotFound, PermissionDenied};
use std::io::Write as _;
use std::net::Ipv6Addr;
use std::path::PathBuf;
use std::sync::Once;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use http::header::AGE;
use http::{HeaderName, HeaderValue, Method, StatusCode};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tidings_client::socket_path;
use tidings_net::dial::DialError;
use tidings_net::http::{Client, HttpError};
use tidings_net::tls::Security;

use super::token_file;
use crate::cli::format::Format;
use crate::cli::terminal::{Failure, Terminal};
use crate::util::quote::EscapedText;
use crate::util::{go, text};
use crate::web::response::{REFUSED_BY, STORE_HOST};

/// The port of an agent's HTTP where none is given.
const PORT: u16 = 8500;
/// Maximum bytes of a response.
const ANSWER_MAX: usize = 256 << 20;
/// Time-out of a non-blocking request.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Time for a remote datacenter to respond to a test request, which takes three round trips.
const PROBE_TIMEOUT: Duration = Duration::from_secs(4);

const TOKEN: HeaderName = HeaderName::from_static("x-consul-token");

/// The address and credentials of the agent's HTTP API.
#[derive(Debug, Args)]
pub(crate) struct HttpFlags {
    /// Address of the agent's HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set
    /// $CONSUL_HTTP_SSL to true
    /// [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]
    #[arg(long, value_name = "ADDR")]
    http_addr: Option<String>,

    /// PEM file of CA certificates to trust for TLS
    /// [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]
    #[arg(long, value_name = "FILE")]
    http_ca_file: Option<PathBuf>,

    /// ACL token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]
    #[arg(long, value_name = "TOKEN")]
    token: Option<String>,

    /// File containing the ACL token; unlike -token, this flag does not expose the token in the process list
    /// [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,

    /// Output format: text or json
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    format: String,
}

impl HttpFlags {
    /// Builds the client; flags override the environment.
    pub(crate) fn client(&self, terminal: &Terminal<'_>) -> Result<HttpClient, Failure> {
        self.client_with_limit(terminal, ANSWER_MAX)
    }

    /// The same for responses of up to `answer_max` bytes.
    pub(crate) fn client_with_limit(
        &self,
        terminal: &Terminal<'_>,
        answer_max: usize,
    ) -> Result<HttpClient, Failure> {
        let (secure, addr) = self.server(terminal);
        let token = self.token(terminal)?;
        let authorities = self.http_ca_file.clone();
        let authorities = authorities
            .or_else(|| terminal.variable(&["TIDINGS_HTTP_CA_FILE", "CONSUL_CACERT"]).map(PathBuf::from));
        let security = secure.then_some(Security { ca: authorities, identity: None });
        let client = Client::new(addr, security, answer_max);
        match token.map(|token| HeaderValue::from_str(&token)) {
            None => Ok(HttpClient::new(client)),
            Some(Ok(token)) => Ok(HttpClient::new(client.with_header(TOKEN, token))),
            Some(Err(_)) => Err(Failure::Line(
                "The token contains characters that are not allowed in an HTTP header".to_owned(),
            )),
        }
    }

    /// The secret. Flags count before variables, and among either a secret before a file.
    pub(crate) fn token(&self, terminal: &Terminal<'_>) -> Result<Option<String>, Failure> {
        let variable = || terminal.variable(&["TIDINGS_HTTP_TOKEN", "CONSUL_HTTP_TOKEN"]);
        match (&self.token, &self.token_file) {
            (Some(token), _) => Ok(Some(text::trimmed(token).to_owned())),
            (None, Some(path)) => token_file::read(path).map(Some),
            (None, None) if variable().is_some() => Ok(variable()),
            (None, None) => {
                token_file::of_environment(terminal).map(|path| token_file::read(&path)).transpose()
            }
        }
    }

    /// Whether it is served over TLS, and its address.
    fn server(&self, terminal: &Terminal<'_>) -> (bool, String) {
        let addr = self.http_addr.clone();
        let addr = addr.or_else(|| terminal.variable(&["TIDINGS_HTTP_ADDR", "CONSUL_HTTP_ADDR"]));
        let addr = addr.unwrap_or_else(|| "127.0.0.1:8500".to_owned());
        if let Some(path) = socket_path(&addr) {
            return (false, format!("unix://{}", path.display()));
        }
        let uses_tls = terminal.variable(&["CONSUL_HTTP_SSL"]).and_then(|text| go::parse_bool(&text));
        let (secure, addr) = match addr.split_once("://") {
            Some((scheme, addr)) if scheme.eq_ignore_ascii_case("https") => (true, addr),
            Some((scheme, addr)) if scheme.eq_ignore_ascii_case("http") => (false, addr),
            _ => (uses_tls == Some(true), addr.as_str()),
        };
        (secure, with_port(addr.trim_end_matches('/')))
    }

    /// A variable's effective value after flags are applied, for code that reads variables.
    pub(crate) fn setting(&self, name: &str, terminal: &Terminal<'_>) -> Option<String> {
        if name == "TIDINGS_HTTP_ADDR" {
            let (secure, addr) = self.server(terminal);
            if socket_path(&addr).is_some() {
                return Some(addr);
            }
            return Some(format!("{}://{addr}", if secure { "https" } else { "http" }));
        }
        if name == "TIDINGS_HTTP_TOKEN" {
            // `client` reports a file that cannot be read.
            return self.token(terminal).ok().flatten();
        }
        self.variable(name).or_else(|| (terminal.env)(name))
    }

    /// Whether a flag selects the agent.
    pub(crate) fn names_agent(&self) -> bool {
        self.http_addr.is_some()
    }

    /// Whether any flag is about the agent.
    pub(crate) fn has_agent_flags(&self) -> bool {
        self.names_agent() || self.http_ca_file.is_some() || self.token.is_some() || self.token_file.is_some()
    }

    /// The value of the flag that overrides this variable.
    pub(crate) fn variable(&self, name: &str) -> Option<String> {
        match name {
            "TIDINGS_HTTP_ADDR" => self.http_addr.clone(),
            "TIDINGS_HTTP_CA_FILE" => {
                self.http_ca_file.as_ref().map(|file| file.to_string_lossy().into_owned())
            }
            _ => None,
        }
    }

    pub(crate) fn format(&self) -> Result<Format, Failure> {
        Format::parse(&self.format)
    }
}

/// The flag of commands that can ask another datacenter.
#[derive(Debug, Args)]
pub(crate) struct DatacenterFlag {
    /// Datacenter to query [default: the agent's datacenter]
    #[arg(long, value_name = "NAME")]
    datacenter: Option<String>,
}

/// Adds the default port if the address has none.
fn with_port(addr: &str) -> String {
    if addr.parse::<Ipv6Addr>().is_ok() {
        return format!("[{addr}]:{PORT}");
    }
    match addr.rsplit_once(':') {
        Some(("", port)) => format!("127.0.0.1:{port}"),
        // A colon within brackets belongs to the host.
        Some((host, _)) if !host.starts_with('[') || host.ends_with(']') => addr.to_owned(),
        _ => format!("{addr}:{PORT}"),
    }
}

/// A client, and whether it has printed a warning of the agent.
#[derive(Debug)]
pub(crate) struct HttpClient {
    client: Client,
    /// The other datacenter that all requests are for, percent-encoded.
    datacenter: Option<String>,
    /// Prints the agent's first warning only.
    warned: Once,
    /// Warns only once of cached responses from an unreachable datacenter.
    warned_of_cache: Once,
}

/// A raw response with any status.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) status: StatusCode,
    /// The index for a blocking query; 0 if the response has none.
    pub(crate) index: u64,
    /// The cursor of the next page, if there is one.
    pub(crate) next_page: Option<String>,
    /// The agent that sent a 403, which may not be the one that was called.
    refused_by: Option<String>,
    /// The store host, if the request was for its response.
    pub(crate) store_host: Option<String>,
    /// The ACLs hide every KV key that the request could have listed.
    pub(crate) hides_all_keys: bool,
    pub(crate) body: Bytes,
}

impl Reply {
    /// The response, if the request succeeded.
    ///
    /// # Errors
    /// The agent's error.
    pub(crate) fn success(self) -> Result<Reply, RequestError> {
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
    pub(crate) fn error_text(&self) -> String {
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
    pub(crate) fn has_missed_store(&self) -> bool {
        self.status == StatusCode::NOT_IMPLEMENTED || self.finds_no_leader()
    }

    /// Consul's agents also retry writes only after this error.
    fn finds_no_leader(&self) -> bool {
        self.status == StatusCode::INTERNAL_SERVER_ERROR && self.body.starts_with(b"No cluster leader")
    }

    pub(crate) fn json<T: DeserializeOwned>(&self) -> Result<T, RequestError> {
        serde_json::from_slice(&self.body)
            .map_err(|error| RequestError::Refused(format!("invalid JSON in the response: {error}")))
    }
}

#[derive(Debug)]
pub(crate) enum RequestError {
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
pub(crate) struct IndexedJson {
    /// The index for a blocking query; 0 if the response has none.
    pub(crate) index: u64,
    pub(crate) value: Value,
}

/// Percent-encodes a path segment.
pub(crate) fn part(name: &str) -> String {
    utf8_percent_encode(name, NON_ALPHANUMERIC).to_string()
}

impl HttpClient {
    const fn new(client: Client) -> HttpClient {
        HttpClient { client, datacenter: None, warned: Once::new(), warned_of_cache: Once::new() }
    }

    /// Directs all requests to the datacenter of the flag.
    pub(crate) fn in_datacenter(self, flag: &DatacenterFlag) -> HttpClient {
        HttpClient { datacenter: flag.datacenter.as_deref().map(part), ..self }
    }

    pub(crate) async fn get(&self, path: &str) -> Result<Value, Failure> {
        Ok(self.within(Method::GET, path, String::new(), REQUEST_TIMEOUT).await?.value)
    }

    pub(crate) async fn get_as<T: DeserializeOwned>(&self, path: &str) -> Result<T, Failure> {
        Ok(typed(&self.get(path).await?)?)
    }

    /// A blocking query: returns once the index exceeds `index`, or the wait times out.
    pub(crate) async fn wait(&self, path: &str, index: u64) -> Result<IndexedJson, RequestError> {
        let wait = Duration::from_secs(60);
        let joint = if path.contains('?') { '&' } else { '?' };
        let path = format!("{path}{joint}index={index}&wait=60s");
        self.within(Method::GET, &path, String::new(), wait + wait / 16 + REQUEST_TIMEOUT).await
    }

    pub(crate) async fn put(&self, path: &str, body: String) -> Result<(), Failure> {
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
    pub(crate) async fn request(
        &self,
        method: Method,
        path: &str,
        body: impl Into<Bytes>,
        limit: Duration,
    ) -> Result<Reply, RequestError> {
        let reads = method == Method::GET;
        let joint = if path.contains('?') { '&' } else { '?' };
        let elsewhere = self.datacenter.as_ref().map(|name| format!("{path}{joint}dc={name}"));
        let response = self.client.send(method, elsewhere.as_deref().unwrap_or(path), body, limit).await;
        let reply = response.map_err(|error| {
            let advice = match &error {
                HttpError::Dial(error) if error.has_kind(ConnectionRefused) || error.has_kind(NotFound) => {
                    "; check that the agent is running and was started with -http-addr or -dev"
                }
                HttpError::Dial(error @ DialError::Unix { .. }) if error.has_kind(PermissionDenied) => {
                    "; run as the socket's owner, or set 'rpc_socket_mode' on the agent to allow other users"
                }
                _ => "",
            };
            RequestError::Unavailable(format!("{error}{advice}"))
        })?;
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
        if let Some(warning) = warning.filter(|_| reads) {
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

/// Reads a response into its type. Commands keep the JSON too, because `-format=json` prints exactly what the agent sent.
pub(crate) fn typed<T: DeserializeOwned>(json: &Value) -> Result<T, RequestError> {
    T::deserialize(json).map_err(|error| RequestError::Refused(format!("unexpected response: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_needs_no_port() {
        for (given, full) in [
            ("127.0.0.1", "127.0.0.1:8500"),
            ("127.0.0.1:1", "127.0.0.1:1"),
            (":1", "127.0.0.1:1"),
            ("web.example", "web.example:8500"),
            ("::1", "[::1]:8500"),
            ("[::1]", "[::1]:8500"),
            ("[::1]:1", "[::1]:1"),
        ] {
            assert_eq!(with_port(given), full);
        }
    }

    #[test]
    fn flags_and_variables_select_tls() {
        for (addr, variable, secure) in [
            ("h:1", "", false),
            ("h:1", "true", true),
            ("h:1", "0", false),
            ("http://h:1/", "1", false),
            ("https://h:1", "", true),
        ] {
            let env = |name: &str| (name == "CONSUL_HTTP_SSL").then(|| variable.to_owned());
            let terminal = Terminal { stdout: &mut Vec::new(), stderr: &mut Vec::new(), env: &env };
            let flags = HttpFlags {
                http_addr: Some(addr.into()),
                http_ca_file: None,
                token: None,
                token_file: None,
                format: "text".into(),
            };
            let client = flags.client(&terminal).unwrap();
            assert_eq!(
                (client.client.addr(), client.client.is_secure()),
                ("h:1", secure),
                "{addr} {variable}"
            );
        }
    }
}
