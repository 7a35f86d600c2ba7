//! An HTTP response as a client reads it.

use std::collections::BTreeMap;
use std::fmt;
use std::io::Read;

use serde_json::Value;

use super::transcript::shorten;

#[derive(Clone, Debug)]
pub(crate) struct Response {
    pub(crate) status: u16,
    /// By their names in lowercase.
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) body: Vec<u8>,
}

impl Response {
    /// Parses all the bytes that a server has sent.
    #[track_caller]
    pub(crate) fn parse(bytes: &[u8]) -> Response {
        let Some((response, _)) = Response::try_parse(bytes) else {
            panic!("not an HTTP response: {:?}", shorten(&String::from_utf8_lossy(bytes)));
        };
        response
    }

    /// Returns the response only if none of it is missing.
    pub(super) fn parse_complete(bytes: &[u8]) -> Option<Response> {
        Response::try_parse(bytes).and_then(|(response, is_complete)| is_complete.then_some(response))
    }

    /// Returns the response, and whether its body is complete.
    fn try_parse(bytes: &[u8]) -> Option<(Response, bool)> {
        let end = bytes.windows(4).position(|four| four == b"\r\n\r\n")?;
        let head = String::from_utf8_lossy(&bytes[..end]);
        let mut lines = head.lines();
        let status = lines.next()?.split(' ').nth(1)?.parse().ok()?;
        let headers = lines.filter_map(|line| line.split_once(':'));
        let headers = BTreeMap::from_iter(
            headers.map(|(name, value)| (name.to_lowercase(), value.trim_start().to_owned())),
        );
        let body = &bytes[end + 4..];
        let joined = headers.contains_key("transfer-encoding").then(|| join_chunks(body));
        let is_complete = match &joined {
            Some(chunks) => chunks.is_some(),
            None => headers.get("content-length").is_none_or(|len| *len == body.len().to_string()),
        };
        Some((
            Response { status, headers, body: joined.flatten().unwrap_or_else(|| body.to_vec()) },
            is_complete,
        ))
    }

    /// Reads one response from an open connection. If the body is a stream, it stays unread.
    #[track_caller]
    pub(crate) fn read(stream: &mut impl Read) -> Response {
        let (mut head, mut byte) = (Vec::new(), [0]);
        while !head.ends_with(b"\r\n\r\n") && stream.read(&mut byte).unwrap() > 0 {
            head.push(byte[0]);
        }
        let mut response = Response::parse(&head);
        response.body = vec![0; response.headers.get("content-length").map_or(0, |len| len.parse().unwrap())];
        stream.read_exact(&mut response.body).unwrap();
        response
    }

    /// Asserts that the status is 200.
    #[track_caller]
    pub(crate) fn ok(self) -> Response {
        self.has_status(200)
    }

    /// Asserts the status.
    #[track_caller]
    pub(crate) fn has_status(self, status: u16) -> Response {
        assert!(self.status == status, "expected status {status}, got {self}");
        self
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    #[track_caller]
    pub(crate) fn json(&self) -> Value {
        match serde_json::from_slice(&self.body) {
            Ok(value) => value,
            Err(error) => panic!("the body is not JSON ({error}): {self}"),
        }
    }

    /// The value of a header, in whatever case its name is.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(&name.to_lowercase()).map(String::as_str)
    }

    /// The value of `X-Consul-Index`.
    #[track_caller]
    pub(crate) fn index(&self) -> u64 {
        let Some(index) = self.header("x-consul-index") else { panic!("no index in {self:?}") };
        index.parse().unwrap()
    }
}

impl fmt::Display for Response {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let start = String::from_utf8_lossy(&self.body[..self.body.len().min(2000)]);
        write!(out, "{} {}", self.status, start.trim_end())
    }
}

/// Returns `None` if the last chunk is missing.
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
