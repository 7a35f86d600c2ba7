//! A single HTTP/1.1 exchange, with a response parser as lenient as a browser's.
//!
//! A server that browsers can use is healthy. So, unlike most client libraries, this tolerates an invalid length, many
//! headers, chunks in HTTP/1.0, and early or truncated responses. Only the start of the body is read.

use std::convert::Infallible;
use std::time::Duration;

use httparse::{EMPTY_HEADER, Header, ParserConfig, Response, Status};
use tidings_net::tls::Connection;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, ReadHalf, split};
use tokio::time::{Instant, timeout_at};

/// Bytes of an answer's head, as in Chrome.
const HEAD_MAX: usize = 256 << 10;
const HEADERS_MAX: usize = 2000;
/// How long to wait for the body after the status: it may be an endless stream.
const BODY_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct ProbeResponse {
    pub(super) status: u16,
    /// The redirect target.
    pub(super) location: Option<Vec<u8>>,
    /// The beginning of the body.
    pub(super) body: Vec<u8>,
}

/// How the end of a body is known.
#[derive(Clone, Copy, Debug)]
enum Framing {
    Chunked,
    Length(usize),
    /// By the end of the connection.
    Closed,
}

/// Sends a request, and reads the response with at most `body_max` bytes of its body. At the deadline an incomplete head is
/// an error, but an incomplete body is not.
///
/// # Errors
/// The response is missing or malformed.
pub(super) async fn exchange(
    stream: Connection,
    request: &[u8],
    body_max: usize,
    deadline: Instant,
) -> Result<ProbeResponse, String> {
    let (mut reader, mut writer) = split(stream);
    let write = async {
        // A server may respond without reading the entire request.
        if writer.write_all(request).await.is_ok() {
            let _ = writer.flush().await;
        }
        std::future::pending::<Infallible>().await
    };
    let body_max = if request.starts_with(b"HEAD ") { 0 } else { body_max };
    tokio::select! {
        never = write => match never {},
        answer = read(&mut reader, body_max, deadline) => answer,
    }
}

async fn read(
    reader: &mut ReadHalf<Connection>,
    body_max: usize,
    deadline: Instant,
) -> Result<ProbeResponse, String> {
    let mut received = Vec::new();
    loop {
        let Ok(len) = timeout_at(deadline, reader.read_buf(&mut received)).await else {
            let words = "context deadline exceeded (Client.Timeout exceeded while awaiting headers)";
            return Err(words.to_owned());
        };
        if !matches!(len, Ok(1..)) {
            return Err(match (received.is_empty(), len) {
                (true, Err(error)) => tidings_agent_runtime::util::errors::reason(&error),
                (true, _) => "EOF".to_owned(),
                _ => malformed(&received),
            });
        }
        while let Some(head) = head(&received)? {
            received.drain(..head.len);
            // An interim response, such as `103 Early Hints`.
            if matches!(head.status, 100 | 102..=199) {
                continue;
            }
            let body = match head.status {
                204 | 304 => Vec::new(),
                _ => {
                    let deadline = deadline.min(Instant::now() + BODY_TIMEOUT);
                    beginning(reader, received, head.framing, body_max, deadline).await
                }
            };
            return Ok(ProbeResponse { status: head.status, location: head.location, body });
        }
        if received.len() > HEAD_MAX {
            return Err(format!("malformed HTTP response: headers exceed {HEAD_MAX} bytes"));
        }
    }
}

fn malformed(received: &[u8]) -> String {
    let line = received.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let line = &line[..line.len().min(100)];
    format!("malformed HTTP response {:?}", String::from_utf8_lossy(line).trim_end())
}

struct Head {
    len: usize,
    status: u16,
    location: Option<Vec<u8>>,
    framing: Framing,
}

/// Parses the response head, if it is complete.
fn head(received: &[u8]) -> Result<Option<Head>, String> {
    let mut headers = vec![EMPTY_HEADER; HEADERS_MAX];
    let mut response = Response::new(&mut headers);
    let mut config = ParserConfig::default();
    config
        .allow_multiple_spaces_in_response_status_delimiters(true)
        .allow_obsolete_multiline_headers_in_responses(true)
        .allow_spaces_after_header_name_in_responses(true)
        .allow_space_before_first_header_name(true)
        .ignore_invalid_headers_in_responses(true);
    let len = match config.parse_response(&mut response, received) {
        Ok(Status::Complete(len)) => len,
        Ok(Status::Partial) => return Ok(None),
        Err(_) => return Err(malformed(received)),
    };
    let value = |name: &str| {
        let is = |header: &&Header<'_>| header.name.eq_ignore_ascii_case(name);
        response.headers.iter().find(is).map(|header| header.value.trim_ascii())
    };
    let number = |value: &[u8]| str::from_utf8(value).ok()?.parse().ok();
    let is_chunked = |value: &[u8]| value.to_ascii_lowercase().ends_with(b"chunked");
    let framing = if value("transfer-encoding").is_some_and(is_chunked) {
        Framing::Chunked
    } else {
        value("content-length").and_then(number).map_or(Framing::Closed, Framing::Length)
    };
    let location = value("location").map(<[u8]>::to_vec);
    Ok(Some(Head { len, status: response.code.unwrap_or(0), location, framing }))
}

/// Reads the first bytes of a body, ignoring errors.
async fn beginning(
    reader: &mut ReadHalf<Connection>,
    mut received: Vec<u8>,
    framing: Framing,
    max: usize,
    deadline: Instant,
) -> Vec<u8> {
    // A one-byte chunk takes six bytes.
    let received_max = max.saturating_mul(8);
    let read = async {
        while !is_enough(&received, framing, max) && received.len() < received_max {
            if !matches!(reader.read_buf(&mut received).await, Ok(1..)) {
                break;
            }
        }
    };
    let _ = timeout_at(deadline, read).await;
    let (mut body, _) = unframed(&received, framing);
    body.truncate(max);
    body
}

fn is_enough(received: &[u8], framing: Framing, max: usize) -> bool {
    let (body, is_complete) = unframed(received, framing);
    is_complete || body.len() >= max
}

/// Decodes the body so far, and returns whether it is complete.
fn unframed(mut received: &[u8], framing: Framing) -> (Vec<u8>, bool) {
    match framing {
        Framing::Closed => (received.to_vec(), false),
        Framing::Length(len) => (received[..len.min(received.len())].to_vec(), received.len() >= len),
        Framing::Chunked => {
            let mut body = Vec::new();
            while let Ok(Status::Complete((start, len))) = httparse::parse_chunk_size(received) {
                let len = usize::try_from(len).unwrap_or(usize::MAX);
                let rest = &received[start..];
                body.extend_from_slice(&rest[..len.min(rest.len())]);
                if len == 0 {
                    return (body, true);
                }
                // Skips the CRLF after the chunk.
                let Some(behind) = len.checked_add(2).and_then(|end| rest.get(end..)) else { break };
                received = behind;
            }
            (body, false)
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::duplex;

    use super::*;

    fn soon(millis: u64) -> Instant {
        Instant::now() + Duration::from_millis(millis)
    }

    /// Parses a response that arrives in pieces, followed by EOF.
    async fn of(pieces: &[&str]) -> Result<(u16, String), String> {
        let (client, mut server) = duplex(1 << 20);
        for piece in pieces {
            server.write_all(piece.as_bytes()).await.unwrap();
        }
        drop(server);
        let answer = exchange(Box::new(client), b"GET / HTTP/1.1\r\n\r\n", 100, soon(30_000)).await?;
        Ok((answer.status, String::from_utf8(answer.body).unwrap()))
    }

    #[tokio::test]
    async fn an_answer_that_browsers_take_is_taken() {
        let many = format!("HTTP/1.1 200 OK\r\n{}\r\nok", "Set-Cookie: a=b\r\n".repeat(500));
        for (answer, body) in [
            ("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok and more", "ok"),
            ("HTTP/1.0 200\r\n\r\nok", "ok"),
            ("HTTP/1.1  200 OK\n\nok", "ok"),
            ("HTTP/1.1 200 K\u{fc}hl\r\nServer: K\u{fc}hl\r\n\r\nok", "ok"),
            ("HTTP/1.1 200 OK\r\nContent-Length: many\r\n\r\nok", "ok"),
            ("HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\nok", "ok"),
            ("HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\nok", "ok"),
            ("HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\no\r\n1;x\r\nk\r\n0\r\n\r\n", "ok"),
            ("HTTP/1.1 200 OK\r\nTransfer-Encoding: Chunked\r\n\r\n5\r\nok", "ok"),
            ("HTTP/1.1 200 OK\r\nno colon\r\n Folded\r\nX Y: 1\r\n: 2\r\nA : b\r\n\r\nok", "ok"),
            (
                "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early\r\nLink: </a>\r\n\r\nHTTP/1.1 200 OK\r\n\r\nok",
                "ok",
            ),
            ("\r\nHTTP/1.1 200 OK\r\n\r\nok", "ok"),
            ("HTTP/1.1 204 No Content\r\nContent-Length: 5\r\n\r\n", ""),
            (&many, "ok"),
        ] {
            assert_eq!(
                of(&[answer]).await,
                Ok((200 + 4 * u16::from(body.is_empty()), body.to_owned())),
                "{answer}"
            );
            let halves = answer.split_at(answer.floor_char_boundary(answer.len() / 2));
            assert_eq!(of(&[halves.0, halves.1]).await.unwrap().1, body, "{answer}");
        }
    }

    #[tokio::test]
    async fn what_is_no_answer_is_shown() {
        for (answer, expected) in [
            ("", "EOF"),
            ("hello\r\n\r\n", r#"malformed HTTP response "hello""#),
            ("SSH-2.0-OpenSSH_9.2\r\n", r#"malformed HTTP response "SSH-2.0-OpenSSH_9.2""#),
            ("HTTP/1.1 200 OK\r\nServer: x", r#"malformed HTTP response "HTTP/1.1 200 OK""#),
        ] {
            assert_eq!(of(&[answer]).await, Err(expected.to_owned()), "{answer}");
        }
        let endless = format!("HTTP/1.1 200 OK\r\nA: {}", "x".repeat(300 << 10));
        assert!(of(&[&endless]).await.unwrap_err().contains("exceed 262144 bytes"));
    }

    #[tokio::test]
    async fn a_stream_without_an_end_is_an_answer() {
        let (client, mut server) = duplex(1 << 20);
        server.write_all(b"HTTP/1.1 200 OK\r\n\r\ndata: 1\n").await.unwrap();
        let request = b"GET / HTTP/1.1\r\n\r\n";
        let answer = exchange(Box::new(client), request, 100, soon(100)).await.unwrap();
        assert_eq!((answer.status, &*answer.body), (200, &b"data: 1\n"[..]));
        let (client, mut server) = duplex(1 << 20);
        server.write_all(b"HTTP/1.1 200 OK\r\n").await.unwrap();
        let error = exchange(Box::new(client), request, 100, soon(100)).await.unwrap_err();
        assert!(error.starts_with("context deadline exceeded"), "{error}");
    }
}
