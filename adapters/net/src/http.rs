//! An HTTP/1.1 client of one server, with a connection pool.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use hyper::body::{Body as _, Incoming};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use rustls::RootCertStore;
use thiserror::Error;
use tokio::time::{Instant, timeout};

use crate::BoxFuture;
use crate::dial::{self, DialError};
use crate::tls::{self, Connection, Identity, Security, Trust};

type Sender = SendRequest<Full<Bytes>>;

/// Idle connections in the pool.
const IDLE_MAX: usize = 4;
/// Idle time-out. Firewalls silently drop idle connections, though rarely within a minute; a request on one is lost.
const IDLE_TIME: Duration = Duration::from_secs(50);

/// A client of one server. Clones share its connections.
#[derive(Clone)]
pub struct Client(Arc<Inner>);

struct Inner {
    addr: String,
    security: Option<Security>,
    /// The name that the server's certificate must have, if it is not the host of `addr`.
    server_name: Option<String>,
    verifies: bool,
    /// Replaces the CAs of `security`.
    roots: Option<Arc<RootCertStore>>,
    headers: HeaderMap,
    answer_max: usize,
    /// With the moment at which each was used last.
    idle: Mutex<Vec<(Instant, Sender)>>,
}

/// An answer, whatever its status.
#[derive(Clone, Debug)]
pub struct Reply {
    /// Its status.
    pub status: StatusCode,
    /// Its headers.
    pub headers: HeaderMap,
    /// All of its body.
    pub body: Bytes,
}

/// A response whose body is read as it arrives. Dropping it closes its connection.
#[derive(Debug)]
pub struct StreamingReply {
    response: Response<Incoming>,
    /// Keeps the connection open.
    _sender: Sender,
}

impl StreamingReply {
    /// The response's status.
    #[must_use]
    pub fn status(&self) -> StatusCode {
        self.response.status()
    }

    /// The next part of the body, or `None` at its end. Cancel-safe.
    ///
    /// # Errors
    /// The connection broke.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, HttpError> {
        while let Some(frame) = self.response.body_mut().frame().await {
            if let Ok(data) = frame.map_err(|error| HttpError::Protocol(error.into()))?.into_data() {
                return Ok(Some(data));
            }
        }
        Ok(None)
    }
}

/// Why a request has no response. Only after `Dial` and `Tls` is it certain that the server has not executed it.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum HttpError {
    /// No connection was made.
    #[error(transparent)]
    Dial(#[from] DialError),
    /// TLS could not be set up, for this reason.
    #[error("{0}")]
    Tls(String),
    /// The server at this address did not respond in time.
    #[error("{0} did not respond in time")]
    Timeout(String),
    /// The server at this address sent something other than HTTP on a connection without TLS.
    #[error("{0} does not speak plain HTTP; if it is served over TLS, use https://{0}")]
    NotHttp(String),
    /// The response exceeds the client's limit.
    #[error("the response from {addr} is larger than the limit of {max} bytes")]
    TooLarge {
        /// The server's address.
        addr: String,
        /// The limit, in bytes.
        max: usize,
    },
    /// The request is malformed, or the connection broke.
    #[error("{0}")]
    Protocol(Box<dyn std::error::Error + Send + Sync>),
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a client of {}", self.0.addr)
    }
}

impl Client {
    /// The server at `host:port` or `unix:///path`, which is connected to at the first request. `security`: over TLS, for
    /// a port. Bodies of more than `answer_max` bytes are refused.
    #[must_use]
    pub fn new(addr: impl Into<String>, security: Option<Security>, answer_max: usize) -> Client {
        let (addr, headers, idle) = (addr.into(), HeaderMap::new(), Mutex::default());
        Client(Arc::new(Inner {
            addr,
            security,
            server_name: None,
            verifies: true,
            roots: None,
            headers,
            answer_max,
            idle,
        }))
    }

    /// A client that adds a header to each request. The value is never logged.
    #[must_use]
    pub fn with_header(&self, name: HeaderName, value: HeaderValue) -> Client {
        self.with_headers(HeaderMap::from_iter([(name, value)]))
    }

    /// Like [`with_header`](Self::with_header), for several headers, each of which may have several values.
    #[must_use]
    pub fn with_headers(&self, mut headers: HeaderMap) -> Client {
        headers.values_mut().for_each(|value| value.set_sensitive(true));
        self.derive(|inner| inner.headers.extend(headers))
    }

    /// A client that expects this name in the server's certificate, instead of the host of its address.
    #[must_use]
    pub fn with_server_name(&self, name: &str) -> Client {
        self.derive(|inner| inner.server_name = Some(name.to_owned()))
    }

    /// A client that accepts any server certificate, so anyone on the network path can pose as the server.
    #[must_use]
    pub fn without_verification(&self) -> Client {
        self.derive(|inner| inner.verifies = false)
    }

    /// A client that trusts only these CAs.
    #[doc(hidden)]
    #[must_use]
    pub fn with_roots(&self, roots: RootCertStore) -> Client {
        self.derive(|inner| inner.roots = Some(Arc::new(roots)))
    }

    /// A client with changed settings and its own connections.
    fn derive(&self, change: impl FnOnce(&mut Inner)) -> Client {
        let mut inner = Inner {
            addr: self.0.addr.clone(),
            security: self.0.security.clone(),
            server_name: self.0.server_name.clone(),
            roots: self.0.roots.clone(),
            headers: self.0.headers.clone(),
            idle: Mutex::default(),
            ..*self.0
        };
        change(&mut inner);
        Client(Arc::new(inner))
    }

    /// The server's `host:port`.
    #[must_use]
    pub fn addr(&self) -> &str {
        &self.0.addr
    }

    /// Whether the client uses TLS.
    #[must_use]
    pub fn is_secure(&self) -> bool {
        self.0.security.is_some()
    }

    /// Like [`send`](Self::send), with the error as text.
    ///
    /// # Errors
    /// There is no response.
    #[deprecated(note = "use `send`, which returns an `HttpError`")]
    pub async fn ask(
        &self,
        method: Method,
        path: &str,
        body: impl Into<Bytes>,
        time_limit: Duration,
    ) -> Result<Reply, String> {
        self.send(method, path, body, time_limit).await.map_err(|error| error.to_string())
    }

    /// Sends a request, and waits up to `time_limit` for the response. `path` includes the query.
    ///
    /// # Errors
    /// There is no response. The request may have been executed nevertheless.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        body: impl Into<Bytes>,
        time_limit: Duration,
    ) -> Result<Reply, HttpError> {
        let response = timeout(time_limit, self.exchange(method, path, body.into(), time_limit));
        response.await.unwrap_or_else(|_| Err(HttpError::Timeout(self.0.addr.clone())))
    }

    /// Like [`send`](Self::send), but waits only for the response's headers. The body has no time or size limit.
    ///
    /// # Errors
    /// There is no response. The request may have been executed nevertheless.
    pub async fn stream(
        &self,
        method: Method,
        path: &str,
        body: impl Into<Bytes>,
        time_limit: Duration,
    ) -> Result<StreamingReply, HttpError> {
        let started = timeout(time_limit, self.start(method, path, body.into(), time_limit)).await;
        let (sender, response) = started.map_err(|_| HttpError::Timeout(self.0.addr.clone()))??;
        Ok(StreamingReply { response, _sender: sender })
    }

    /// Sends a request, and waits for the response's headers.
    #[inline(never)]
    fn start<'a>(
        &'a self,
        method: Method,
        path: &'a str,
        body: Bytes,
        time_limit: Duration,
    ) -> BoxFuture<'a, Result<(Sender, Response<Incoming>), HttpError>> {
        Box::pin(async move {
            let mut request = Request::builder().method(method).uri(path).header("host", self.host_header());
            if let Some(headers) = request.headers_mut() {
                headers.extend(self.0.headers.clone());
            }
            let mut request =
                request.body(Full::new(body)).map_err(|error| HttpError::Protocol(error.into()))?;
            loop {
                let (mut sender, is_new) = match self.idle() {
                    Some(sender) => (sender, false),
                    None => (self.connect(Instant::now() + time_limit).await?, true),
                };
                match sender.try_send_request(request).await {
                    Ok(response) => return Ok((sender, response)),
                    Err(mut error) => match error.take_message() {
                        // The server had closed it, and has seen nothing of this request.
                        Some(unsent) if !is_new => request = unsent,
                        _ => return Err(self.classify(error.into_error())),
                    },
                }
            }
        })
    }

    async fn exchange(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
        time_limit: Duration,
    ) -> Result<Reply, HttpError> {
        let (mut sender, response) = self.start(method, path, body, time_limit).await?;
        let (head, body) = response.into_parts();
        let max = self.0.answer_max;
        let too_large = || HttpError::TooLarge { addr: self.0.addr.clone(), max };
        if body.size_hint().lower() > max as u64 {
            return Err(too_large());
        }
        let body = match Limited::new(body, max).collect().await {
            Ok(body) => body.to_bytes(),
            Err(error) if error.is::<LengthLimitError>() => return Err(too_large()),
            Err(error) => return Err(HttpError::Protocol(error)),
        };
        if sender.ready().await.is_ok() {
            let mut idle = self.0.idle.lock().unwrap_or_else(PoisonError::into_inner);
            if idle.len() < IDLE_MAX {
                idle.push((Instant::now(), sender));
            }
        }
        Ok(Reply { status: head.status, headers: head.headers, body })
    }

    /// Omits the scheme's default port, as browsers and curl do, because proxies compare the header as text.
    fn host_header(&self) -> &str {
        if self.socket().is_some() {
            return "localhost";
        }
        let default_port = if self.is_secure() { ":443" } else { ":80" };
        self.0.addr.strip_suffix(default_port).unwrap_or(&self.0.addr)
    }

    fn socket(&self) -> Option<&str> {
        self.0.addr.strip_prefix("unix://")
    }

    fn idle(&self) -> Option<Sender> {
        let mut idle = self.0.idle.lock().unwrap_or_else(PoisonError::into_inner);
        idle.retain(|(used, sender)| used.elapsed() < IDLE_TIME && !sender.is_closed());
        idle.pop().map(|(_, sender)| sender)
    }

    async fn connect(&self, deadline: Instant) -> Result<Sender, HttpError> {
        let addr = &self.0.addr;
        let stream: Connection = match (self.socket(), &self.0.security) {
            (Some(_), Some(_)) => {
                return Err(HttpError::Tls(format!(
                    "{addr} is a Unix socket, which cannot be used with TLS"
                )));
            }
            (Some(path), None) => dial::connect_unix(path).await?,
            (None, None) => Box::new(dial::tcp(addr, deadline).await?),
            (None, Some(security)) => {
                let stream = dial::tcp(addr, deadline).await?;
                let host = addr.rsplit_once(':').map_or(&**addr, |(host, _)| host);
                let host = self.0.server_name.as_deref().unwrap_or(host);
                let trust = security.ca.as_deref().map_or(Trust::System, Trust::File);
                let trust = if self.0.verifies { trust } else { Trust::Anybody };
                let identity = security.identity.as_ref().map(|(cert, key)| Identity { cert, key });
                tls::connect_with(stream, host, trust, self.0.roots.clone(), identity, b"http/1.1")
                    .await
                    .map_err(HttpError::Tls)?
            }
        };
        let (sender, connection) =
            handshake(TokioIo::new(stream)).await.map_err(|error| HttpError::Protocol(error.into()))?;
        tokio::spawn(connection);
        Ok(sender)
    }

    fn classify(&self, error: hyper::Error) -> HttpError {
        if error.is_parse() && self.socket().is_none() && self.0.security.is_none() {
            return HttpError::NotHttp(self.0.addr.clone());
        }
        HttpError::Protocol(error.into())
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;
    use tokio::time::{advance, pause, resume};

    use super::*;

    /// A client of a server that answers with the number of the connection, and not at all to `/silent`.
    async fn client() -> Client {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = Client::new(listener.local_addr().unwrap().to_string(), None, 16);
        tokio::spawn(async move {
            for number in 1.. {
                let (mut stream, _) = listener.accept().await.unwrap();
                tokio::spawn(async move {
                    let mut request = Vec::new();
                    while stream.read_buf(&mut request).await.unwrap_or(0) > 0 {
                        if request.ends_with(b"\r\n\r\n") && !request.starts_with(b"GET /silent") {
                            request.clear();
                            let response = format!("HTTP/1.1 200 OK\r\ncontent-length: 1\r\n\r\n{number}");
                            stream.write_all(response.as_bytes()).await.unwrap();
                        }
                    }
                });
            }
        });
        client
    }

    async fn connection_used(client: &Client) -> Bytes {
        client.send(Method::GET, "/", "", Duration::from_secs(60)).await.unwrap().body
    }

    #[test]
    fn the_host_header_omits_only_the_default_port() {
        for (addr, plain, secure) in [
            ("example.com:80", "example.com", "example.com:80"),
            ("example.com:443", "example.com:443", "example.com"),
            ("example.com:8080", "example.com:8080", "example.com:8080"),
            ("[::1]:443", "[::1]:443", "[::1]"),
            ("[::80]:8443", "[::80]:8443", "[::80]:8443"),
        ] {
            assert_eq!(Client::new(addr, None, 0).host_header(), plain);
            assert_eq!(Client::new(addr, Some(Security::default()), 0).host_header(), secure);
        }
    }

    /// Firewalls and load balancers commonly forget a connection after an idle minute.
    #[tokio::test]
    async fn a_connection_is_reused_unless_it_was_idle_for_a_minute() {
        let client = client().await;
        for (idle, expected) in [(0, "1"), (5, "1"), (60, "2"), (400, "3")] {
            pause();
            advance(Duration::from_secs(idle)).await;
            resume();
            assert_eq!(connection_used(&client).await, expected, "after {idle} s");
        }
    }

    #[tokio::test]
    async fn a_silent_connection_is_replaced() {
        let client = client().await;
        assert_eq!(connection_used(&client).await, "1");
        let error =
            client.send(Method::GET, "/silent", "", Duration::from_millis(50)).await.unwrap_err().to_string();
        assert!(error.ends_with("did not respond in time"), "{error}");
        assert_eq!(connection_used(&client).await, "2");
    }
}
