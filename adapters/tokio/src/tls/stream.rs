//! Adapts a TLS connection to the node's readiness-based `Stream` trait.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::BytesMut;
use tokio::sync::oneshot;

use super::handshake::Connection;
use crate::memory::Pipe;
use crate::runtime::Stream;

/// A `Pipe` that signals when the node drops it. Without the signal, a frozen peer would keep the connection open.
pub(super) struct PipedStream {
    pipe: Pipe,
    _in_use: oneshot::Sender<()>,
}

impl PipedStream {
    /// Returns the stream and a future that relays its bytes. The future ends at most `linger` after the stream is dropped.
    pub(super) fn new(
        mut connection: Connection,
        linger: Duration,
    ) -> io::Result<(Self, impl Future<Output = io::Result<()>>)> {
        let socket = connection.get_ref().0;
        let (pipe, mut far_end) = Pipe::pair(socket.local_addr()?, socket.peer_addr()?);
        let (in_use, dropped) = oneshot::channel();
        let relay = async move {
            let deadline = async {
                let _ = dropped.await;
                tokio::time::sleep(linger).await;
            };
            tokio::select! {
                result = tokio::io::copy_bidirectional(&mut connection, &mut far_end) => result.map(drop),
                () = deadline => Err(io::ErrorKind::TimedOut.into()),
            }
        };
        Ok((PipedStream { pipe, _in_use: in_use }, relay))
    }
}

impl Stream for PipedStream {
    async fn readable(&self) -> io::Result<()> {
        self.pipe.readable().await
    }

    async fn writable(&self) -> io::Result<()> {
        self.pipe.writable().await
    }

    fn try_read(&self, buffer: &mut BytesMut, most: usize) -> io::Result<usize> {
        self.pipe.try_read(buffer, most)
    }

    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        self.pipe.try_write(bytes)
    }

    fn set_nodelay(&self) {}

    fn finish(&self) -> io::Result<()> {
        self.pipe.finish()
    }

    fn addresses(&self) -> Option<(SocketAddr, SocketAddr)> {
        self.pipe.addresses()
    }
}
