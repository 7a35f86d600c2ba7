//! What a node's driver needs of a runtime: readiness-based sockets, a timer, name resolution, and tasks.
//!
//! [`spawn`](crate::spawn) is for tokio. Another runtime implements [`Runtime`] and drives the future
//! that [`node`](crate::node) gives; the crate `tidings-async-std` does so. Everything else - handles,
//! subscriptions, bounds, back-off - is here once.
//!
//! These traits name a type of `socket2`, whose major version is therefore part of this interface.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::time::Instant;

use bytes::BytesMut;
use socket2::SockRef;

/// A runtime with sockets, time and tasks. Clones are the same runtime.
pub trait Runtime: Clone + Send + Sync + 'static {
    /// A UDP socket.
    type Datagrams: Datagrams;
    /// A listening TCP socket.
    type Listener: Listener<Stream = Self::Stream>;
    /// A TCP connection.
    type Stream: Stream;
    /// A timer.
    type Alarm: Alarm;

    /// Takes over a socket that does not block.
    ///
    /// # Errors
    /// The OS error.
    fn datagrams(&self, socket: std::net::UdpSocket) -> io::Result<Self::Datagrams>;

    /// Takes over a listening socket that does not block.
    ///
    /// # Errors
    /// The OS error.
    fn listener(&self, listener: std::net::TcpListener) -> io::Result<Self::Listener>;

    /// Opens a connection. Dropping the future cancels it.
    fn connect(&self, to: SocketAddr) -> impl Future<Output = io::Result<Self::Stream>> + Send + 'static;

    /// Resolves a name with the system's resolver.
    fn look_up(
        &self,
        host: String,
        port: u16,
    ) -> impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static;

    /// An alarm that is not set.
    fn alarm(&self) -> Self::Alarm;

    /// Runs a task to completion, concurrently with the caller.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static);
}

/// A UDP socket.
pub trait Datagrams: Send + Sync + 'static {
    /// Waits until there may be something to receive or, if `sending`, room to send. Cancel safe.
    fn ready(&self, sending: bool) -> impl Future<Output = ()> + Send;

    /// Receives a datagram, if there is one.
    ///
    /// # Errors
    /// [`io::ErrorKind::WouldBlock`] if there is none; else the OS error.
    fn try_recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)>;

    /// Sends a datagram, if there is room.
    ///
    /// # Errors
    /// [`io::ErrorKind::WouldBlock`] if there is none; else the OS error.
    fn try_send_to(&self, payload: &[u8], to: SocketAddr) -> io::Result<usize>;
}

/// A listening TCP socket.
pub trait Listener: Send + Sync + 'static {
    /// The connections it gives.
    type Stream: Stream;

    /// Waits for a connection. Cancel safe.
    fn accept(&self) -> impl Future<Output = io::Result<(Self::Stream, SocketAddr)>> + Send;
}

/// A TCP connection.
pub trait Stream: Send + Sync + 'static {
    /// Waits until there may be something to read. Cancel safe.
    fn readable(&self) -> impl Future<Output = io::Result<()>> + Send;

    /// Waits until there may be room to write. Cancel safe.
    fn writable(&self) -> impl Future<Output = io::Result<()>> + Send;

    /// Appends what there is to read, at most `most` bytes; 0: the peer has finished.
    ///
    /// # Errors
    /// [`io::ErrorKind::WouldBlock`] if there is nothing yet; else the OS error.
    fn try_read(&self, buffer: &mut BytesMut, most: usize) -> io::Result<usize>;

    /// Writes as much as there is room for.
    ///
    /// # Errors
    /// [`io::ErrorKind::WouldBlock`] if there is none; else the OS error.
    fn try_write(&self, bytes: &[u8]) -> io::Result<usize>;

    /// The socket itself, for its addresses and options.
    fn socket(&self) -> SockRef<'_>;
}

/// A resettable timer.
pub trait Alarm: Send + 'static {
    /// Sets or moves the deadline.
    fn set(&mut self, moment: Instant);

    /// Waits for the moment it was set to. Cancel safe; never ends if it is not set.
    fn rings(&mut self) -> impl Future<Output = ()> + Send;
}
