//! Clients that close their side of a connection before they have the response.
//!
//! Such a client may still read (RFC 9112, section 9.6), as `nc -N` does, so its requests are answered. But a client that
//! has hung up looks the same, and its blocking query would hold a slot for minutes. Only a write shows the difference: a
//! closed socket resets the connection, and the next write fails. So the first bytes of the response, which are the same
//! whatever it will be, are sent ahead one by one as probes.

use std::future::{pending, poll_fn};
use std::io;
use std::pin::Pin;
use std::sync::Mutex;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf as _, BytesMut};
use tidings_agent_runtime::util::mutex::lock;
use tidings_net::tls::Connection;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// How every response begins.
const PREFIX: &[u8] = b"HTTP/1.";
/// Milliseconds before each probe. On this host the reset is immediate; from elsewhere it takes a round trip, and a proxy
/// takes one more probe.
const PAUSES: [u64; PREFIX.len()] = [0, 0, 20, 300, 2_000, 10_000, 60_000];
/// Bytes of pipelined requests that are read ahead in search of the end of the input.
const READ_AHEAD_MAX: usize = 16 << 10;

/// A client's connection, shared within one task by the HTTP server and the request that it serves.
pub(super) struct ClientStream(Mutex<State>);

struct State {
    stream: Connection,
    read_ahead: BytesMut,
    is_input_closed: bool,
    /// Bytes of the next response that were sent as probes.
    sent_ahead: usize,
    /// The server has output that it could not write yet.
    is_writing: bool,
    /// The response goes on until the client closes the connection.
    is_endless: bool,
    /// The current request is a blocking query.
    is_blocking: bool,
    /// Nothing that the server has written is left in a buffer of the stream.
    is_flushed: bool,
    /// The server's last read has found no input.
    is_read_pending: bool,
}

impl ClientStream {
    pub(super) fn new(stream: Connection) -> Self {
        ClientStream(Mutex::new(State {
            stream,
            read_ahead: BytesMut::new(),
            is_input_closed: false,
            sent_ahead: 0,
            is_writing: false,
            is_endless: false,
            is_blocking: false,
            is_flushed: true,
            is_read_pending: false,
        }))
    }

    /// Waits until the client has hung up. Only for the time between a complete request and its response.
    pub(super) async fn hung_up(&self) {
        poll_fn(|cx| lock(&self.0).poll_input_closed(cx)).await;
        // Lets the server write what it has buffered of an earlier response.
        tokio::task::yield_now().await;
        for pause in PAUSES {
            if pause > 0 {
                tokio::time::sleep(Duration::from_millis(pause)).await;
            }
            if poll_fn(|cx| lock(&self.0).poll_probe(cx)).await.is_err() {
                return;
            }
        }
        pending().await
    }

    /// Sets whether the current response goes on until the client closes the connection.
    pub(super) fn set_endless(&self, is_endless: bool) {
        lock(&self.0).is_endless = is_endless;
    }

    pub(super) fn set_blocking(&self, is_blocking: bool) {
        lock(&self.0).is_blocking = is_blocking;
    }

    pub(super) fn is_blocking(&self) -> bool {
        lock(&self.0).is_blocking
    }

    pub(super) fn is_flushed(&self) -> bool {
        lock(&self.0).is_flushed
    }

    /// Whether the server has waited for input since [`forget_pending_read`](Self::forget_pending_read).
    pub(super) fn is_read_pending(&self) -> bool {
        lock(&self.0).is_read_pending
    }

    pub(super) fn forget_pending_read(&self) {
        lock(&self.0).is_read_pending = false;
    }

    /// Waits until the client of an endless response closes its side: there are no bytes left to probe with. It is to be
    /// polled after the server each time, since [`set_endless`](Self::set_endless) wakes no task.
    pub(super) async fn unsubscribed(&self) {
        poll_fn(|cx| {
            let mut state = lock(&self.0);
            if state.is_endless { state.poll_input_closed(cx) } else { Poll::Pending }
        })
        .await;
    }
}

impl State {
    fn poll_input_closed(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        while !self.is_input_closed {
            if self.read_ahead.len() >= READ_AHEAD_MAX {
                return Poll::Pending;
            }
            let mut piece = [0; 1024];
            let mut piece = ReadBuf::new(&mut piece);
            let read = ready!(Pin::new(&mut self.stream).poll_read(cx, &mut piece));
            self.is_input_closed = read.is_err() || piece.filled().is_empty();
            self.read_ahead.extend_from_slice(piece.filled());
        }
        Poll::Ready(())
    }

    fn poll_probe(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // A probe must not land within an earlier response, whose writes show a reset just as well.
        if let (false, Some(byte)) = (self.is_writing, PREFIX.get(self.sent_ahead)) {
            self.sent_ahead += ready!(Pin::new(&mut self.stream).poll_write(cx, &[*byte]))?;
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for &ClientStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut state = lock(&self.0);
        if state.read_ahead.is_empty() && !state.is_input_closed {
            let read = Pin::new(&mut state.stream).poll_read(cx, buf);
            state.is_read_pending = read.is_pending();
            return read;
        }
        let len = buf.remaining().min(state.read_ahead.len());
        buf.put_slice(&state.read_ahead[..len]);
        state.read_ahead.advance(len);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for &ClientStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[io::IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut state = lock(&self.0);
        (state.is_writing, state.is_flushed) = (true, false);
        if state.sent_ahead > 0 {
            let skipped = state.sent_ahead.min(slices.iter().map(|slice| slice.len()).sum());
            state.sent_ahead -= skipped;
            return Poll::Ready(Ok(skipped));
        }
        Pin::new(&mut state.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        lock(&self.0).stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = lock(&self.0);
        state.is_writing = false;
        ready!(Pin::new(&mut state.stream).poll_flush(cx))?;
        state.is_flushed = true;
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut lock(&self.0).stream).poll_shutdown(cx)
    }
}
