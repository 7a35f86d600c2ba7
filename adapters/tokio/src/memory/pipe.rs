//! A connection in memory.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker, ready};

use bytes::{Buf as _, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::mutex::lock;
use crate::runtime::Stream;

/// Unread bytes in one direction; beyond, the writer waits.
const BUFFER_MAX: usize = 64 << 10;

/// One end of an in-memory connection. Implements [`Stream`] and tokio's `AsyncRead` and `AsyncWrite`.
///
/// Use a pipe to adapt a tokio stream, such as a TLS or QUIC stream, to a [`Runtime`](crate::runtime::Runtime). Give
/// one end to the node, and connect the other end to your stream with `tokio::io::copy_bidirectional`.
///
/// Each direction buffers up to 64 KiB. After one end is dropped, the other end can still read the buffered data, but
/// its writes fail. At most one task can wait to read from each end, and one to write.
#[derive(Debug)]
pub struct Pipe {
    incoming: Arc<Mutex<Direction>>,
    outgoing: Arc<Mutex<Direction>>,
    addresses: (SocketAddr, SocketAddr),
}

#[derive(Debug, Default)]
struct Direction {
    bytes: BytesMut,
    /// The writer has finished, or the reader was dropped.
    is_closed: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl Direction {
    fn close(&mut self) {
        self.is_closed = true;
        wake(&mut self.reader);
        wake(&mut self.writer);
    }
}

fn wake(waker: &mut Option<Waker>) {
    if let Some(waker) = waker.take() {
        waker.wake();
    }
}

impl Pipe {
    /// Creates a connection and returns its two ends, with the local addresses `a` and `b`. The addresses are used only
    /// in error messages.
    #[must_use]
    pub fn pair(a: SocketAddr, b: SocketAddr) -> (Pipe, Pipe) {
        let [to_a, to_b]: [Arc<Mutex<Direction>>; 2] = Default::default();
        let first = Pipe { incoming: to_a.clone(), outgoing: to_b.clone(), addresses: (a, b) };
        (first, Pipe { incoming: to_b, outgoing: to_a, addresses: (b, a) })
    }

    fn poll_readable(&self, context: &Context<'_>) -> Poll<io::Result<()>> {
        let mut incoming = lock(&self.incoming);
        if !incoming.bytes.is_empty() || incoming.is_closed {
            return Poll::Ready(Ok(()));
        }
        incoming.reader = Some(context.waker().clone());
        Poll::Pending
    }

    fn poll_writable(&self, context: &Context<'_>) -> Poll<io::Result<()>> {
        let mut outgoing = lock(&self.outgoing);
        if outgoing.bytes.len() < BUFFER_MAX || outgoing.is_closed {
            return Poll::Ready(Ok(()));
        }
        outgoing.writer = Some(context.waker().clone());
        Poll::Pending
    }

    fn read(&self, most: usize, copy: impl FnOnce(&[u8])) -> io::Result<usize> {
        let mut incoming = lock(&self.incoming);
        if incoming.bytes.is_empty() && !incoming.is_closed {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let size = incoming.bytes.len().min(most);
        copy(&incoming.bytes[..size]);
        incoming.bytes.advance(size);
        wake(&mut incoming.writer);
        Ok(size)
    }
}

impl Drop for Pipe {
    fn drop(&mut self) {
        lock(&self.incoming).close();
        lock(&self.outgoing).close();
    }
}

impl Stream for Pipe {
    fn readable(&self) -> impl Future<Output = io::Result<()>> + Send {
        poll_fn(|context| self.poll_readable(context))
    }

    fn writable(&self) -> impl Future<Output = io::Result<()>> + Send {
        poll_fn(|context| self.poll_writable(context))
    }

    fn try_read(&self, buffer: &mut BytesMut, most: usize) -> io::Result<usize> {
        self.read(most, |bytes| buffer.extend_from_slice(bytes))
    }

    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        let mut outgoing = lock(&self.outgoing);
        if outgoing.is_closed {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        let room = BUFFER_MAX - outgoing.bytes.len();
        if room == 0 {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let size = bytes.len().min(room);
        outgoing.bytes.extend_from_slice(&bytes[..size]);
        wake(&mut outgoing.reader);
        Ok(size)
    }

    fn set_nodelay(&self) {}

    fn finish(&self) -> io::Result<()> {
        lock(&self.outgoing).close();
        Ok(())
    }

    fn addresses(&self) -> Option<(SocketAddr, SocketAddr)> {
        Some(self.addresses)
    }
}

impl AsyncRead for Pipe {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_readable(context))?;
        Poll::Ready(self.read(out.remaining(), |bytes| out.put_slice(bytes)).map(drop))
    }
}

impl AsyncWrite for Pipe {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_writable(context))?;
        Poll::Ready(self.try_write(bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.finish())
    }
}
