//! The HTTP client. It writes requests byte for byte, each on its own connection, so that tests can send malformed ones.

use std::io::Write as _;
use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Duration;

use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::Response;
use super::transcript::{record, shorten};
use super::wait::{TIMEOUT, poll, poll_async};

const TOKEN_HEADER: &str = "X-Consul-Token";

/// An agent, or the address of an HTTP server.
pub(crate) trait Http {
    /// The address, and the secret to send.
    fn endpoint(&self) -> (SocketAddr, Option<&str>);

    #[track_caller]
    fn request(&self, method: &str, path: &str) -> Request {
        let (addr, token) = self.endpoint();
        let (method, path) = (method.to_owned(), path.to_owned());
        Request { addr, method, path, headers: Vec::new(), body: Vec::new() }.token(token.unwrap_or_default())
    }

    #[track_caller]
    fn get(&self, path: &str) -> Request {
        self.request("GET", path)
    }

    #[track_caller]
    fn put(&self, path: &str, body: impl Body) -> Request {
        self.request("PUT", path).body(body)
    }

    #[track_caller]
    fn post(&self, path: &str, body: impl Body) -> Request {
        self.request("POST", path).body(body)
    }

    #[track_caller]
    fn delete(&self, path: &str) -> Request {
        self.request("DELETE", path)
    }
}

impl Http for SocketAddr {
    fn endpoint(&self) -> (SocketAddr, Option<&str>) {
        (*self, None)
    }
}

/// Text, bytes or JSON.
pub(crate) trait Body {
    fn to_bytes(&self) -> Vec<u8>;
}

impl Body for [u8] {
    fn to_bytes(&self) -> Vec<u8> {
        self.to_vec()
    }
}

impl Body for Vec<u8> {
    fn to_bytes(&self) -> Vec<u8> {
        self.clone()
    }
}

impl Body for str {
    fn to_bytes(&self) -> Vec<u8> {
        self.into()
    }
}

impl Body for String {
    fn to_bytes(&self) -> Vec<u8> {
        self.as_str().into()
    }
}

impl Body for Value {
    fn to_bytes(&self) -> Vec<u8> {
        self.to_string().into()
    }
}

impl<T: Body + ?Sized> Body for &T {
    fn to_bytes(&self) -> Vec<u8> {
        T::to_bytes(self)
    }
}

/// Why a request has no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unanswered {
    /// There was no connection.
    NotSent,
    /// The request may have been carried out, and may still be.
    Lost,
}

/// A request that is not sent yet. Call [`send`](Self::send), or await it in an async test.
#[derive(Clone, Debug)]
#[must_use = "a request does nothing until it is sent"]
pub(crate) struct Request {
    addr: SocketAddr,
    method: String,
    path: String,
    headers: Vec<(String, String)>,
    body: Vec<u8>,
}

impl Request {
    pub(crate) fn header(self, name: &str, value: &str) -> Request {
        self.headers(&[(name, value)])
    }

    /// Adds headers. They replace the default `Host`, `Connection` and `Content-Length`.
    pub(crate) fn headers(mut self, headers: &[(&str, &str)]) -> Request {
        self.headers.extend(headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        self
    }

    /// Sends this secret instead of the agent's. An empty one sends no token.
    pub(crate) fn token(mut self, secret: &str) -> Request {
        self.headers.retain(|(name, _)| name != TOKEN_HEADER);
        if secret.is_empty() { self } else { self.header(TOKEN_HEADER, secret) }
    }

    pub(crate) fn body(mut self, body: impl Body) -> Request {
        self.body = body.to_bytes();
        self
    }

    /// Sends the request, and blocks until the whole response has arrived.
    #[track_caller]
    pub(crate) fn send(&self) -> Response {
        self.finish(block_on(self.exchange(TIMEOUT)))
    }

    /// Repeats the request until the response satisfies a condition.
    #[track_caller]
    pub(crate) fn until(&self, mut holds: impl FnMut(&Response) -> bool) -> Response {
        poll(|| self.check(self.send(), &mut holds))
    }

    /// [`until`](Self::until) for async tests.
    pub(crate) async fn until_async(&self, mut holds: impl FnMut(&Response) -> bool) -> Response {
        poll_async(async || self.check(self.clone().await, &mut holds)).await
    }

    /// Like [`until`](Self::until), but waits for each change with a blocking query, as Consul's clients do.
    #[track_caller]
    pub(crate) fn watch(&self, mut holds: impl FnMut(&Response) -> bool) -> Response {
        let mut index = 0;
        poll(|| {
            let response = self.blocking(index).send();
            index = response.index();
            self.check(response, &mut holds)
        })
    }

    /// [`watch`](Self::watch) for async tests.
    pub(crate) async fn watch_async(&self, mut holds: impl FnMut(&Response) -> bool) -> Response {
        let mut index = 0;
        poll_async(async || {
            let response = self.blocking(index).await;
            index = response.index();
            self.check(response, &mut holds)
        })
        .await
    }

    fn blocking(&self, index: u64) -> Request {
        let separator = if self.path.contains('?') { '&' } else { '?' };
        Request { path: format!("{}{separator}index={index}&wait=10s", self.path), ..self.clone() }
    }

    /// Sends the request to a server that may be killed at any moment, and disconnects when the time is up.
    ///
    /// # Errors
    /// There is no complete response in time.
    pub(crate) async fn attempt(self, within: Duration) -> Result<Response, Unanswered> {
        let bytes = self.exchange(within).await.map_err(|(reason, _)| reason)?;
        Response::parse_complete(&bytes).ok_or(Unanswered::Lost)
    }

    /// Sends the request and returns the connection, for a test that reads a stream or disconnects early.
    #[track_caller]
    pub(crate) fn open(&self) -> std::net::TcpStream {
        let mut stream = std::net::TcpStream::connect(self.addr).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.write_all(&self.to_bytes()).unwrap();
        stream
    }

    /// The request as it is sent, for a test that brings its own transport.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let has_body = self.method != "GET" || !self.body.is_empty();
        let defaults = [("Host", self.addr.to_string()), ("Connection", "close".to_owned())]
            .into_iter()
            .chain(has_body.then(|| ("Content-Length", self.body.len().to_string())))
            .filter(|(default, _)| !self.headers.iter().any(|(name, _)| name.eq_ignore_ascii_case(default)));
        let mut head = format!("{} {} HTTP/1.1\r\n", self.method, self.path);
        head.extend(defaults.map(|(name, value)| format!("{name}: {value}\r\n")));
        head.extend(self.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")));
        [head.as_bytes(), b"\r\n", &self.body].concat()
    }

    /// Returns all the bytes that the server sends. Connecting and the rest each have the time limit.
    async fn exchange(&self, limit: Duration) -> Result<Vec<u8>, (Unanswered, String)> {
        let mut stream = match tokio::time::timeout(limit, TcpStream::connect(self.addr)).await {
            Ok(Ok(stream)) => stream,
            failure => return Err((Unanswered::NotSent, format!("cannot connect: {failure:?}"))),
        };
        let (mut reader, mut writer) = stream.split();
        let (request, mut bytes) = (self.to_bytes(), Vec::new());
        // The server may respond to an oversized request, and close the connection, before all of it is sent.
        let both = async { tokio::join!(writer.write_all(&request), reader.read_to_end(&mut bytes)) };
        match tokio::time::timeout(limit, both).await {
            Ok(_) if !bytes.is_empty() => Ok(bytes),
            failure => Err((Unanswered::Lost, format!("no response: {failure:?}"))),
        }
    }

    #[track_caller]
    fn finish(&self, exchanged: Result<Vec<u8>, (Unanswered, String)>) -> Response {
        let response = match exchanged {
            Ok(bytes) => Response::parse(&bytes),
            Err((_, error)) => panic!("{}: {error}", self.describe()),
        };
        record(format!("> {}\n< {response}\n", self.describe()));
        response
    }

    fn check(&self, response: Response, holds: impl FnOnce(&Response) -> bool) -> Result<Response, String> {
        if holds(&response) { Ok(response) } else { Err(format!("{}: still {response}", self.describe())) }
    }

    fn describe(&self) -> String {
        let body = String::from_utf8_lossy(&self.body[..self.body.len().min(1000)]);
        shorten(format!("{} http://{}{} {body}", self.method, self.addr, self.path).trim_end())
    }
}

impl IntoFuture for Request {
    type Output = Response;
    type IntoFuture = Pin<Box<dyn Future<Output = Response> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.finish(self.exchange(TIMEOUT).await) })
    }
}

/// Runs a future to completion, even if the calling thread already runs a runtime.
fn block_on<T: Send>(future: impl Future<Output = T> + Send) -> T {
    let run = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future);
    if tokio::runtime::Handle::try_current().is_err() {
        return run();
    }
    std::thread::scope(|scope| scope.spawn(run).join().unwrap())
}
