//! Preprocesses a client's bytes for the HTTP parser.
//!
//! Clients send unescaped characters (`filter=Service=="web"`, `service/käse`) that the parser refuses. They are
//! escaped here, in the request line only. Shutdown is handled here too, so that a client that still sends loses no
//! response.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tidings_agent_runtime::util::mutex::lock;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;

use super::drain::Drain;
use super::progress::Progress;

/// The position in a client's request stream. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct ParserState {
    state: Arc<Mutex<State>>,
    /// How long the client may pause while it sends.
    pause_max: Duration,
}

#[derive(Debug, Default)]
struct State {
    part: Part,
    /// The head of a request that has begun and is not complete.
    head: Option<Progress>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Part {
    /// The first line of a request.
    #[default]
    Line,
    /// The header lines; whether the current one is empty so far.
    Headers { empty: bool },
    /// This many bytes past the headers; the body's length is not known yet.
    Behind(u64),
    /// This many body bytes remain.
    Body(u64),
    /// The start of the next request is unknown: input passes unchanged.
    Unknown,
}

impl ParserState {
    pub(super) fn new(pause_max: Duration) -> Self {
        ParserState { state: Arc::default(), pause_max }
    }

    /// The parser has read the head of a request whose body has this length; `None`: unknown.
    pub(super) fn head_was_read(&self, body: Option<u64>) {
        let mut state = lock(&self.state);
        if let Part::Behind(passed) = state.part {
            state.part = match body.and_then(|len| len.checked_sub(passed)) {
                Some(0) => Part::Line,
                Some(left) => Part::Body(left),
                None => Part::Unknown,
            };
        }
    }

    /// The deadline for progress on an incomplete request head; `None` if there is none.
    pub(super) fn head_deadline(&self) -> Option<Instant> {
        lock(&self.state).head.map(|head| head.deadline())
    }

    /// Whether all that the client has sent was read, and no request has begun.
    pub(super) fn is_between_requests(&self) -> bool {
        let state = lock(&self.state);
        state.part == Part::Line && state.head.is_none()
    }

    /// Advances over these bytes. Returns their replacement if any must be escaped.
    fn follow(&self, bytes: &[u8]) -> Option<Vec<u8>> {
        let mut state = lock(&self.state);
        let mut escaped: Option<Vec<u8>> = None;
        let mut done = 0;
        while done < bytes.len() {
            let rest = &bytes[done..];
            let (len, next) = state.part.follow(rest);
            let of_line = state.part == Part::Line;
            if of_line && escaped.is_none() && rest[..len].iter().any(|byte| is_refused(*byte)) {
                escaped = Some(bytes[..done].to_vec());
            }
            match &mut escaped {
                Some(out) if of_line => escape(&rest[..len], out),
                Some(out) => out.extend_from_slice(&rest[..len]),
                None => {}
            }
            if matches!(state.part, Part::Line | Part::Headers { .. }) {
                let is_complete = matches!(next, Part::Behind(_));
                let mut head = state.head.unwrap_or_else(|| Progress::new(self.pause_max));
                head.add(len);
                state.head = (!is_complete).then_some(head);
            }
            state.part = next;
            done += len;
        }
        escaped
    }
}

impl Part {
    /// How many of these bytes belong to this part, and which part is next.
    fn follow(self, bytes: &[u8]) -> (usize, Part) {
        let all = bytes.len();
        match self {
            Part::Line => match bytes.iter().position(|byte| *byte == b'\n') {
                Some(end) => (end + 1, Part::Headers { empty: true }),
                None => (all, Part::Line),
            },
            Part::Headers { mut empty } => {
                for (index, byte) in bytes.iter().enumerate() {
                    match byte {
                        b'\n' if empty => return (index + 1, Part::Behind(0)),
                        b'\n' => empty = true,
                        b'\r' => {}
                        _ => empty = false,
                    }
                }
                (all, Part::Headers { empty })
            }
            Part::Behind(passed) => (all, Part::Behind(passed + all as u64)),
            Part::Body(left) => match usize::try_from(left) {
                Ok(left) if left <= all => (left, Part::Line),
                _ => (all, Part::Body(left - all as u64)),
            },
            Part::Unknown => (all, Part::Unknown),
        }
    }
}

/// Whether the parser refuses a byte in a path or a query, which browsers and servers accept.
const fn is_refused(byte: u8) -> bool {
    matches!(byte, b'"' | b'<' | b'>' | b'`' | 0x7f..)
}

fn escape(line: &[u8], out: &mut Vec<u8>) {
    const DIGITS: &[u8; 16] = b"0123456789ABCDEF";
    for &byte in line {
        if is_refused(byte) {
            out.extend([b'%', DIGITS[usize::from(byte >> 4)], DIGITS[usize::from(byte & 15)]]);
        } else {
            out.push(byte);
        }
    }
}

/// A connection that escapes its request lines.
pub(super) struct EscapingReader<S> {
    inner: S,
    parser: ParserState,
    /// Escaped bytes that did not fit the read buffer, and the offset of the next one.
    left: (Vec<u8>, usize),
    /// Set once the write side is shut down.
    drain: Option<Drain>,
}

impl<S> EscapingReader<S> {
    pub(super) const fn new(inner: S, parser: ParserState) -> Self {
        EscapingReader { inner, parser, left: (Vec::new(), 0), drain: None }
    }

    /// Returns these bytes first. The parser state does not follow them.
    pub(super) fn after(self, prefix: &[u8]) -> Self {
        EscapingReader { left: (prefix.to_vec(), 0), ..self }
    }

    fn hand_over(&mut self, buf: &mut ReadBuf<'_>) {
        let (bytes, from) = &mut self.left;
        let len = buf.remaining().min(bytes.len() - *from);
        buf.put_slice(&bytes[*from..*from + len]);
        *from += len;
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for EscapingReader<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.left.1 == this.left.0.len() {
            let before = buf.filled().len();
            ready!(Pin::new(&mut this.inner).poll_read(cx, buf))?;
            let Some(escaped) = this.parser.follow(&buf.filled()[before..]) else {
                return Poll::Ready(Ok(()));
            };
            buf.set_filled(before);
            this.left = (escaped, 0);
        }
        this.hand_over(buf);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for EscapingReader<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().inner).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().inner).poll_write_vectored(cx, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().inner).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.drain.is_none() {
            ready!(Pin::new(&mut this.inner).poll_shutdown(cx))?;
            if this.parser.is_between_requests() {
                return Poll::Ready(Ok(()));
            }
        }
        let drain = this.drain.get_or_insert_with(|| Drain::new(this.parser.pause_max));
        drain.poll(&mut this.inner, cx).map(Ok)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;

    use super::*;

    /// Requests as they are sent, each with the length of its body, read in pieces of this size.
    async fn read(requests: &[(&str, Option<u64>)], piece: usize) -> String {
        let (parser, mut all) = (ParserState::new(Duration::from_secs(10)), String::new());
        for (request, body) in requests {
            let head = request.find("\r\n\r\n").unwrap() + 4;
            let mut heads = EscapingReader::new(request.as_bytes(), parser.clone());
            let (mut bytes, mut notified) = (vec![0; piece], false);
            loop {
                let len = heads.read(&mut bytes).await.unwrap();
                if len == 0 {
                    break;
                }
                all += str::from_utf8(&bytes[..len]).unwrap();
                if !notified
                    && request.len() - heads.inner.len() >= head
                    && heads.left.1 == heads.left.0.len()
                {
                    parser.head_was_read(*body);
                    notified = true;
                }
            }
        }
        all
    }

    #[tokio::test]
    async fn only_the_first_line_of_a_request_is_escaped() {
        let plain = "GET /a?b=%22 HTTP/1.1\r\nA: \"<\r\n\r\n";
        let put = "PUT /k\u{e4}se?a=\"b\" HTTP/1.1\r\nContent-Length: 9\r\n\r\n{\"a\":\"<\"}";
        let put_read = "PUT /k%C3%A4se?a=%22b%22 HTTP/1.1\r\nContent-Length: 9\r\n\r\n{\"a\":\"<\"}";
        let get = "GET /?filter=a==\"b\" HTTP/1.1\r\n\r\n";
        let get_read = "GET /?filter=a==%22b%22 HTTP/1.1\r\n\r\n";
        for piece in [1, 7, 64, 4096] {
            let sent = [(plain, Some(0)), (put, Some(9)), (get, Some(0)), (get, None), (get, Some(0))];
            let expected = [plain, put_read, get_read, get_read, get].concat();
            assert_eq!(read(&sent, piece).await, expected, "{piece}");
        }
    }

    #[tokio::test]
    async fn pipelined_requests_pass_intact() {
        let both = "GET / HTTP/1.1\r\n\r\nPUT / HTTP/1.1\r\nContent-Length: 3\r\n\r\n\"a\"";
        assert_eq!(read(&[(both, Some(0)), (both, Some(3))], 4096).await, [both, both].concat());
    }
}
