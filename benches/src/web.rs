//! A client of HTTP that costs little: connections kept, heads only searched for what counts.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};

/// Connections from one address of this host; an agent takes 200 of each.
pub const PER_ADDRESS: usize = 100;

/// Room for an answer at first.
const BUFFER: usize = 4096;

/// A connection that is kept.
#[derive(Debug)]
pub struct Connection {
    stream: TcpStream,
    buffer: Vec<u8>,
}

/// What was answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Answered {
    /// The status, such as 200.
    pub status: u16,
    /// The index of the last change of what was read; 0 if the response had none.
    pub index: u64,
    /// Bytes of head and body.
    pub bytes: usize,
}

impl Connection {
    /// The `i`-th connection to a server on loopback; few of them come from one address.
    ///
    /// # Errors
    /// The server cannot be reached.
    pub async fn open(server: SocketAddr, i: usize) -> io::Result<Connection> {
        let socket = TcpSocket::new_v4()?;
        let [a, b] = ((i / PER_ADDRESS) as u16).to_be_bytes();
        let own = IpAddr::V4(Ipv4Addr::new(127, 201, a, b));
        socket.bind(SocketAddr::new(own, 0))?;
        let stream = socket.connect(server).await?;
        stream.set_nodelay(true)?;
        Ok(Connection { stream, buffer: Vec::with_capacity(BUFFER) })
    }

    /// Sends a request, and waits for the complete response.
    ///
    /// # Errors
    /// The connection broke, or what came is no answer.
    pub async fn call(&mut self, method: &str, path: &str, body: &str) -> io::Result<Answered> {
        self.send(method, path, body).await?;
        self.answer().await
    }

    /// Sends a request.
    ///
    /// # Errors
    /// The connection broke.
    pub async fn send(&mut self, method: &str, path: &str, body: &str) -> io::Result<()> {
        let length = body.len();
        let request =
            format!("{method} {path} HTTP/1.1\r\nHost: a\r\nContent-Length: {length}\r\n\r\n{body}");
        self.stream.write_all(request.as_bytes()).await
    }

    /// Waits for the answer to the request sent last.
    ///
    /// # Errors
    /// The connection broke, or what came is no answer.
    pub async fn answer(&mut self) -> io::Result<Answered> {
        self.receive(usize::MAX, Duration::ZERO).await
    }

    /// Reads a large response without keeping it, and pauses for this long after each MiB.
    ///
    /// # Errors
    /// The connection broke before the response was complete.
    pub async fn download(&mut self, path: &str, pause: Duration) -> io::Result<Answered> {
        self.send("GET", path, "").await?;
        self.receive(1 << 20, pause).await
    }

    async fn receive(&mut self, kept_max: usize, pause: Duration) -> io::Result<Answered> {
        self.buffer.clear();
        let (end, status, length, index) = loop {
            if self.stream.read_buf(&mut self.buffer).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            if let Some(end) = self.buffer.windows(4).position(|four| four == b"\r\n\r\n") {
                let (status, length, index) = head(&self.buffer[..end])
                    .ok_or_else(|| io::Error::other("cannot parse the HTTP response"))?;
                break (end + 4, status, length, index);
            }
        };
        // JSON has no raw line breaks of this kind, so only the last chunk matches.
        let is_complete = |buffer: &[u8], dropped| match length {
            Some(length) => dropped + buffer.len() >= end + length,
            None => buffer.ends_with(b"\r\n0\r\n\r\n"),
        };
        let mut dropped = 0;
        while !is_complete(&self.buffer, dropped) {
            if self.buffer.len() >= kept_max {
                dropped += self.buffer.drain(..self.buffer.len() - 8).len();
                if !pause.is_zero() {
                    tokio::time::sleep(pause).await;
                }
            }
            if self.stream.read_buf(&mut self.buffer).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(Answered { status, index, bytes: dropped + self.buffer.len() })
    }

    /// Writes the keys `service/N/config`, with values of this many bytes.
    ///
    /// # Errors
    /// A transaction has failed.
    pub async fn fill(&mut self, keys: usize, value_bytes: usize) -> io::Result<()> {
        // Consul's limit on the operations of a transaction.
        const AT_ONCE: usize = 64;
        let value = "eHh4".repeat(value_bytes / 3) + ["", "eA==", "eHg="][value_bytes % 3];
        let set = |n| format!(r#"{{"KV":{{"Verb":"set","Key":"service/{n}/config","Value":"{value}"}}}}"#);
        for first in (0..keys).step_by(AT_ONCE) {
            let body =
                format!("[{}]", (first..keys.min(first + AT_ONCE)).map(set).collect::<Vec<_>>().join(","));
            if self.call("PUT", "/v1/txn", &body).await?.status != 200 {
                return Err(io::Error::other(String::from_utf8_lossy(self.last())));
            }
        }
        Ok(())
    }

    /// The body of the last response, without the framing of chunks.
    #[must_use]
    pub fn body(&self) -> String {
        let text = std::str::from_utf8(&self.buffer).unwrap_or_default();
        let (start, body) = text.split_once("\r\n\r\n").unwrap_or_default();
        match head(start.as_bytes()) {
            Some((_, None, _)) => body.split("\r\n").skip(1).step_by(2).collect(),
            _ => body.to_owned(),
        }
    }

    /// The head and body that came last.
    #[must_use]
    pub fn last(&self) -> &[u8] {
        &self.buffer
    }
}

/// Status, length of the body (`None` if it is chunked), and index.
fn head(head: &[u8]) -> Option<(u16, Option<usize>, u64)> {
    let text = std::str::from_utf8(head).ok()?;
    let mut lines = text.split("\r\n");
    let status = lines.next()?.split(' ').nth(1)?.parse().ok()?;
    let (mut length, mut index) = (Some(0), 0);
    for line in lines {
        let (name, value) = line.split_once(": ")?;
        if name.eq_ignore_ascii_case("content-length") {
            length = Some(value.parse().ok()?);
        } else if name.eq_ignore_ascii_case("transfer-encoding") {
            length = None;
        } else if name.eq_ignore_ascii_case("x-consul-index") {
            index = value.parse().ok()?;
        }
    }
    Some((status, length, index))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_head_is_searched_for_what_counts() {
        let text = b"HTTP/1.1 200 OK\r\nX-Consul-Index: 77\r\ncontent-length: 12\r\nvary: a";
        assert_eq!(head(text), Some((200, Some(12), 77)));
        assert_eq!(head(b"HTTP/1.1 404 Not Found"), Some((404, Some(0), 0)));
        assert_eq!(head(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked"), Some((200, None, 0)));
        assert_eq!(head(b"nonsense"), None);
    }
}
