//! Failover between agents: requests go to one until it fails, then to the next.

use std::future::{pending, poll_fn};
use std::pin::Pin;
use std::str::FromStr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::uri::Authority;
use http::{HeaderName, HeaderValue, Method, StatusCode};
use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;
use tidings_net::http::{Client, HttpError, Reply};
use tidings_net::tls::Security;

use super::super::Version;
use super::transport::{Http, Transport};
use crate::discovery::address::Address;
use crate::discovery::error::Error;
use crate::socket_path;

/// The default HTTP port.
const PORT: u16 = 8500;
/// A version has four bits for the agent that issued it.
const HOSTS_MAX: usize = 16;
/// Bytes of an answer: a thousand instances take one million.
const ANSWER_MAX: usize = 64 << 20;
/// Maximum length of a quoted error text.
const ERROR_TEXT_MAX: usize = 300;
/// Consul waits for a leader for 7 s plus a sixteenth before it reports an error, and Tidings agents wait as long for the
/// agent with the store. Callers with a tighter deadline, such as a leader, cancel earlier.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);
/// Delay before the request also goes to the next agent.
const HEAD_START: Duration = Duration::from_secs(2);
/// How long an agent waits for a change. It adds a sixteenth at most.
const WAIT: Duration = Duration::from_secs(55);
const WAIT_TIMEOUT: Duration = Duration::from_secs(64);
/// Start of the response of an agent that finds no leader, or no agent with the store.
const NO_LEADER: &[u8] = b"No cluster leader";
/// A request that is cancelled sooner causes no failover.
const FAILOVER_AFTER: Duration = Duration::from_millis(400);

/// One or more agents, and the token for them.
pub(super) struct AgentPool {
    scheme: String,
    /// `host:port` or socket file of each agent.
    addrs: Vec<String>,
    transport: Box<dyn Transport>,
    /// Index of the agent in use.
    current: AtomicUsize,
    /// Redacted from errors, even if an agent echoes it.
    token: Option<String>,
}

/// A response, and the agent that sent it.
pub(super) struct AgentResponse {
    pub(super) status: StatusCode,
    pub(super) body: Bytes,
    /// From `X-Consul-Index`, which counts as 0 if it is missing.
    pub(super) version: Version,
    from: usize,
    /// The datacenter named in the request, if any.
    datacenter: Option<String>,
}

impl AgentPool {
    /// Reads hosts, token and TLS from a URL.
    pub(super) fn take(address: &mut Address) -> Result<AgentPool, Error> {
        let scheme = address.scheme.clone();
        let wrong = |what: &str| Error::Invalid(format!("{scheme}:// {what}"));
        if !address.user.is_empty() || !address.password.is_empty() {
            return Err(wrong("URLs do not accept a user or password: pass the token as ?token=..."));
        }
        if !(1..=HOSTS_MAX).contains(&address.hosts.len()) {
            return Err(wrong(&format!(
                "URLs must list 1 to {HOSTS_MAX} hosts, as in {scheme}://127.0.0.1:{PORT}"
            )));
        }
        let ca = address.take("ca").map(Into::into);
        let [cert, key, server_name] = ["cert", "key", "server_name"].map(|name| address.take(name));
        let is_secure = match address.take("tls").map(|word| word.to_ascii_lowercase()).as_deref() {
            None => ca.is_some() || cert.is_some() || key.is_some() || server_name.is_some(),
            Some("true" | "1") => true,
            Some("false" | "0") => false,
            Some(_) => return Err(wrong("URL has an invalid tls parameter: use tls=true or tls=false")),
        };
        if is_secure && cert.is_some() != key.is_some() {
            return Err(wrong("URL needs both cert and key for a client certificate"));
        }
        let identity = cert.zip(key).map(|(cert, key)| (cert.into(), key.into()));
        let security = is_secure.then_some(Security { ca, identity });
        let token = address.take("token");
        let shown = token.as_deref().map(|token| HeaderValue::from_bytes(token.as_bytes())).transpose();
        let shown = shown.map_err(|_| wrong("URL has a token that contains invalid characters"))?;
        let addrs: Vec<String> =
            address.hosts.iter().map(|host| with_port(host)).collect::<Result<_, _>>()?;
        let client = |addr: &String| {
            let mut client = Client::new(addr, security.clone(), ANSWER_MAX);
            if let Some(name) = &server_name {
                client = client.with_server_name(name);
            }
            match &shown {
                Some(token) => client.with_header(HeaderName::from_static("x-consul-token"), token.clone()),
                None => client,
            }
        };
        let transport = Box::new(Http(addrs.iter().map(client).collect()));
        Ok(AgentPool { scheme, addrs, transport, current: AtomicUsize::new(0), token })
    }

    /// A pool of one agent, which is reached through `transport`.
    pub(super) fn with_transport(addr: String, transport: Box<dyn Transport>) -> AgentPool {
        let (scheme, addrs) = ("tidings".to_owned(), vec![addr]);
        AgentPool { scheme, addrs, transport, current: AtomicUsize::new(0), token: None }
    }

    pub(super) async fn sleep(&self, duration: Duration) {
        self.transport.sleep(duration).await;
    }

    /// `host:port` of the agent in use.
    pub(super) fn addr(&self) -> &str {
        &self.addrs[self.current()]
    }

    /// The URL of the agent in use, for errors.
    pub(super) fn current_url(&self) -> String {
        self.url(self.current())
    }

    fn current(&self) -> usize {
        self.current.load(Ordering::Relaxed) % self.addrs.len()
    }

    /// Sends a non-blocking request. `path` includes the query.
    pub(super) async fn request(
        &self,
        method: Method,
        path: &str,
        body: impl Into<Bytes>,
    ) -> Result<AgentResponse, Error> {
        let (first, body, end) = (self.current(), body.into(), self.transport.now() + REQUEST_TIMEOUT);
        let mut others = (0..self.addrs.len()).map(|step| (first + step) % self.addrs.len()).peekable();
        let (mut in_flight, mut reasons) = (Vec::new(), Vec::new());
        loop {
            let next = others.next();
            if let Some(at) = next {
                let time_limit = end.saturating_duration_since(self.transport.now());
                in_flight.push(Box::pin(self.request_one(
                    at,
                    method.clone(),
                    path,
                    body.clone(),
                    time_limit,
                )));
            }
            let is_last = others.peek().is_none();
            let is_slow = async { if is_last { pending().await } else { self.sleep(HEAD_START).await } };
            tokio::select! {
                biased;
                answer = any(&mut in_flight) => match answer {
                    Ok(answer) => return Ok(answer),
                    Err(reason) => reasons.push(reason),
                },
                () = is_slow => next.into_iter().for_each(|at| self.fail_over(at)),
            }
            if is_last && in_flight.is_empty() {
                return Err(Error::unreachable(self.url(first), reasons.join("; ")));
            }
        }
    }

    /// Reads; with `after`, waits for another state.
    pub(super) async fn read(&self, path: &str, after: Option<Version>) -> Result<AgentResponse, Error> {
        let at = self.current();
        // Each agent has its own indexes.
        let Some(after) = after.filter(|after| after.0 % HOSTS_MAX as u64 == at as u64) else {
            return self.request(Method::GET, path, "").await;
        };
        let index = after.0 / HOSTS_MAX as u64;
        if index == 0 {
            // A proxy drops the index, so blocking queries do not work: poll.
            self.sleep(Duration::from_secs(1)).await;
        }
        let joint = if path.contains('?') { '&' } else { '?' };
        let path = format!("{path}{joint}index={index}&wait={}s", WAIT.as_secs());
        let answer = self.request_one(at, Method::GET, &path, Bytes::new(), WAIT_TIMEOUT).await;
        answer.map_err(|reason| Error::unreachable(self.url(at), reason))
    }

    async fn request_one(
        &self,
        at: usize,
        method: Method,
        path: &str,
        body: Bytes,
        time_limit: Duration,
    ) -> Result<AgentResponse, String> {
        let is_short = time_limit <= REQUEST_TIMEOUT;
        let mut guard = FailoverGuard { hosts: self, at, since: is_short.then(|| self.transport.now()) };
        let datacenter = path.split(['?', '&']).find_map(|part| part.strip_prefix("dc="));
        let datacenter = datacenter.map(|name| percent_decode_str(name).decode_utf8_lossy().into_owned());
        let reply = self.transport.send(at, method, path, body, time_limit).await;
        guard.since = None;
        match reply {
            // From a gateway that could not reach the agent.
            Ok(Reply { status, .. }) if matches!(status.as_u16(), 502..=504) => {
                self.fail_over(at);
                Err(format!("{} returned {status}", self.addrs[at]))
            }
            // Nothing was done. Another agent may be in the leader's partition.
            Ok(Reply { status: StatusCode::INTERNAL_SERVER_ERROR, body, .. })
                if body.starts_with(NO_LEADER) =>
            {
                self.fail_over(at);
                Err(format!("{} returned \"{}\"", self.addrs[at], String::from_utf8_lossy(&body)))
            }
            Ok(Reply { status, headers, body }) => {
                let index = headers.get("x-consul-index").and_then(|value| value.to_str().ok()?.parse().ok());
                let version = Version(index.unwrap_or(0_u64).wrapping_mul(HOSTS_MAX as u64) + at as u64);
                Ok(AgentResponse { status, body, version, from: at, datacenter })
            }
            Err(error) => {
                self.fail_over(at);
                Err(match error {
                    HttpError::NotHttp(addr) => {
                        format!(
                            "{addr} does not speak plain HTTP; if it is served over TLS, add tls=true to the URL"
                        )
                    }
                    other => other.to_string(),
                })
            }
        }
    }

    /// Fails over to the next agent, unless another request has already done so.
    fn fail_over(&self, at: usize) {
        let next = (at + 1) % self.addrs.len();
        let _ = self.current.compare_exchange(at, next, Ordering::Relaxed, Ordering::Relaxed);
    }

    fn url(&self, at: usize) -> String {
        let addr = &self.addrs[at];
        if socket_path(addr).is_some() { addr.clone() } else { format!("{}://{addr}", self.scheme) }
    }

    /// The URL of the responding agent, for errors.
    pub(super) fn name(&self, answer: &AgentResponse) -> String {
        self.url(answer.from)
    }

    /// The answer, if it is a success.
    pub(super) fn success(&self, answer: AgentResponse) -> Result<AgentResponse, Error> {
        if answer.status.is_success() { Ok(answer) } else { Err(self.failure(&answer)) }
    }

    /// Decodes the body of a successful response.
    pub(super) fn json<T: DeserializeOwned>(&self, answer: AgentResponse) -> Result<T, Error> {
        let answer = self.success(answer)?;
        let wrong = |error| {
            Error::refused(
                self.name(&answer),
                format!("the response does not look like it came from an agent: {error}"),
            )
        };
        serde_json::from_slice(&answer.body).map_err(wrong)
    }

    /// The error for an unsuccessful response.
    pub(super) fn failure(&self, answer: &AgentResponse) -> Error {
        let (store, status, words) = (self.name(answer), answer.status, self.words(answer));
        if let Some(name) = answer.datacenter.as_ref().filter(|_| words.contains("No path to datacenter")) {
            return Error::refused(
                store,
                format!("{words} {name:?}: the agent does not know a datacenter with this name"),
            );
        }
        match status.as_u16() {
            // An agent with a store may still be starting.
            501 => {
                let reason = "elections require a KV store, but no agent in the cluster hosts one: start an agent \
                    with `tidings agent -store`, or use an etcd:// URL";
                Error::unreachable(store, reason)
            }
            408 | 429 | 500.. => Error::unreachable(store, format!("{words} ({status})")),
            401 | 403 => {
                let hint = if self.token.is_some() {
                    "a different token"
                } else {
                    "a token (add ?token=... to the URL)"
                };
                Error::refused(store, format!("{words} ({status}); the request may require {hint}"))
            }
            _ => Error::refused(store, format!("{words} ({status})")),
        }
    }

    /// The error text of a response, in one line.
    pub(super) fn words(&self, answer: &AgentResponse) -> String {
        let end = answer.body.len().min(4 * ERROR_TEXT_MAX);
        let mut words = String::from_utf8_lossy(&answer.body[..end]).into_owned();
        if let Some(token) = &self.token {
            words = words.replace(&**token, "...");
        }
        let words = words.split_whitespace().collect::<Vec<_>>().join(" ");
        let words: String = words.chars().filter(|c| !c.is_control()).take(ERROR_TEXT_MAX).collect();
        if words.is_empty() { "no reason given".to_owned() } else { words }
    }
}

/// Waits for the first of one or more requests, and removes it.
async fn any<T>(in_flight: &mut Vec<Pin<Box<impl Future<Output = T>>>>) -> T {
    poll_fn(|cx| {
        for at in 0..in_flight.len() {
            if let Poll::Ready(outcome) = in_flight[at].as_mut().poll(cx) {
                drop(in_flight.swap_remove(at));
                return Poll::Ready(outcome);
            }
        }
        Poll::Pending
    })
    .await
}

/// Fails over to the next agent if a slow request is cancelled.
struct FailoverGuard<'a> {
    hosts: &'a AgentPool,
    at: usize,
    since: Option<Instant>,
}

impl Drop for FailoverGuard<'_> {
    fn drop(&mut self) {
        if self.since.is_some_and(|since| self.hosts.transport.now() - since >= FAILOVER_AFTER) {
            self.hosts.fail_over(self.at);
        }
    }
}

/// `host:port`, or a socket file as it is.
fn with_port(host: &str) -> Result<String, Error> {
    if socket_path(host).is_some() {
        return Ok(host.to_owned());
    }
    // The text after a colon may be the password of a user whose host is missing.
    let shown = host.split(':').next().unwrap_or_default();
    let wrong = || {
        Error::Invalid(format!(
            "the address starting with {shown:?} is invalid: use HOST:PORT, such as 127.0.0.1:{PORT}"
        ))
    };
    let authority = Authority::from_str(host).map_err(|_| wrong())?;
    match authority.port_u16() {
        Some(1..) => Ok(host.to_owned()),
        None if authority.host() == host => Ok(format!("{host}:{PORT}")),
        _ => Err(wrong()),
    }
}
