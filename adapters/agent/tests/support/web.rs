//! Requests over HTTP, each on a connection of its own.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// The longest an answer is awaited.
const TIMEOUT: Duration = Duration::from_secs(60);

/// An answer as a client reads it.
#[derive(Debug)]
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) body: Vec<u8>,
}

impl Response {
    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|_| panic!("no JSON: {}", self.text()))
    }
}

/// Sends a request, and reads the answer to its end.
pub(crate) async fn send(
    addr: SocketAddr,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> Response {
    send_bytes(addr, method, path, headers, body.as_bytes()).await
}

/// The same with any bytes.
pub(crate) async fn send_bytes(
    addr: SocketAddr,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> Response {
    let mut request = format!("{method} {path} HTTP/1.1\r\nHost: {addr}\r\nConnection: close\r\n");
    for (name, value) in headers {
        request += &format!("{name}: {value}\r\n");
    }
    if method != "GET" {
        request += &format!("Content-Length: {}\r\n", body.len());
    }
    request += "\r\n";
    let request = [request.as_bytes(), body].concat();
    parse(&tokio::time::timeout(TIMEOUT, sent(addr, &request)).await.expect("an answer"))
}

/// Sends a request; all that comes back.
async fn sent(addr: SocketAddr, request: &[u8]) -> Vec<u8> {
    let (mut reader, mut writer) = TcpStream::connect(addr).await.unwrap().into_split();
    let mut bytes = Vec::new();
    // An oversized request is answered, and the connection closed, before all is sent.
    let (sent, read) = tokio::join!(writer.write_all(request), reader.read_to_end(&mut bytes));
    assert!(!bytes.is_empty(), "no answer: {sent:?}, {read:?}");
    bytes
}

/// Why a request has no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unanswered {
    /// There was no connection.
    NotSent,
    /// It may have been carried out, and may still be.
    Lost,
}

/// Sends a request to a server that may be killed at any moment, and hangs up when the time is over.
///
/// # Errors
/// There is no complete answer in time.
pub(crate) async fn attempt(
    addr: SocketAddr,
    method: &str,
    path: &str,
    body: &str,
    within: Duration,
) -> Result<Response, Unanswered> {
    let connecting = tokio::time::timeout(within, TcpStream::connect(addr)).await;
    let Ok(Ok(mut stream)) = connecting else { return Err(Unanswered::NotSent) };
    let len = body.len();
    let request = format!(
        "{method} {path} HTTP/1.1\r\nHost: {addr}\r\nConnection: close\r\nContent-Length: {len}\r\n\r\n{body}"
    );
    let mut bytes = Vec::new();
    let answered = async {
        stream.write_all(request.as_bytes()).await.ok()?;
        stream.read_to_end(&mut bytes).await.ok()?;
        bytes.windows(4).any(|four| four == b"\r\n\r\n").then(|| parse(&bytes))
    };
    let answer = tokio::time::timeout(within, answered).await.ok().flatten();
    let is_whole = |answer: &Response| {
        answer.headers.get("content-length").is_none_or(|len| *len == answer.body.len().to_string())
    };
    answer.filter(is_whole).ok_or(Unanswered::Lost)
}

pub(crate) async fn get(addr: SocketAddr, path: &str) -> Response {
    send(addr, "GET", path, &[], "").await
}

pub(crate) async fn put(addr: SocketAddr, path: &str, body: &str) -> Response {
    send(addr, "PUT", path, &[], body).await
}

/// A blocking request, for tests without a runtime.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn request(addr: SocketAddr, method: &str, path: &str, body: &str) -> Response {
    send(addr, method, path, &[], body).await
}

/// An answer from its bytes.
pub(crate) fn parse(bytes: &[u8]) -> Response {
    let end = bytes.windows(4).position(|four| four == b"\r\n\r\n").expect("a head");
    let head = String::from_utf8_lossy(&bytes[..end]).into_owned();
    let mut lines = head.lines();
    let status = lines.next().unwrap().split(' ').nth(1).unwrap().parse().unwrap();
    let headers = lines.filter_map(|line| line.split_once(": "));
    let headers: BTreeMap<_, _> =
        headers.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect();
    let body = &bytes[end + 4..];
    let joined = headers.contains_key("transfer-encoding").then(|| join_chunks(body)).flatten();
    Response { status, headers, body: joined.unwrap_or_else(|| body.to_vec()) }
}

/// `None`: the last chunk is missing.
fn join_chunks(mut rest: &[u8]) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let httparse::Status::Complete((start, len)) = httparse::parse_chunk_size(rest).ok()? else {
            return None;
        };
        if len == 0 {
            return Some(body);
        }
        body.extend_from_slice(rest.get(start..start + len as usize)?);
        rest = rest.get(start + len as usize + 2..)?;
    }
}
