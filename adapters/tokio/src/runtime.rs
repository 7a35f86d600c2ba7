//! Traits for running a node on a custom async runtime or transport.
//!
//! A node needs non-blocking sockets, a timer, name resolution and a way to spawn tasks. [`spawn`](crate::spawn) gets
//! these from tokio. To provide your own, implement [`Runtime`], pass it to [`node`](crate::node), and run the returned
//! future, as the `tidings-async-std` crate does. Handles, subscriptions and resource limits work the same way on every
//! runtime.
//!
//! Which optional methods you implement depends on your runtime:
//!
//! - For operating system sockets, implement [`Runtime::datagrams`], [`Runtime::listener`] and [`Stream::socket`].
//! - For a custom transport, such as TLS, QUIC or a simulated network, implement [`Runtime::bind`]. You can use
//!   [`Pipe`](crate::memory::Pipe) as the `Stream` type.
//! - For a custom clock, implement [`Runtime::now`].
//! - For deterministic simulation, implement [`Runtime::wall_clock`], [`Runtime::generation`], [`Runtime::rng_seed`],
//!   and a [`Runtime::spawn_blocking`] that does not use a thread.
//!
//! [`Stream::socket`] returns a `socket2` type, so use the same major version of `socket2` as this crate.

use std::future::Future;
use std::net::{Shutdown, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Instant, SystemTime, UNIX_EPOCH};
use std::{fmt, io};

use bytes::BytesMut;
use socket2::SockRef;

use crate::error::SpawnError;
#[cfg(feature = "rt")]
pub use crate::on_tokio::TokioAlarm;

/// Provides a node with sockets, timers and tasks. All clones must refer to the same runtime.
#[expect(clippy::disallowed_methods, reason = "a simulated runtime overrides these defaults")]
pub trait Runtime: Clone + Send + Sync + 'static {
    /// The runtime's UDP socket type.
    type Datagrams: Datagrams;
    /// The runtime's TCP listener type.
    type Listener: Listener<Stream = Self::Stream>;
    /// The runtime's TCP connection type.
    type Stream: Stream;
    /// The runtime's timer type.
    type Alarm: Alarm;

    /// Returns the current time on the monotonic clock that this runtime's timers use. Defaults to [`Instant::now`].
    fn now(&self) -> Instant {
        Instant::now()
    }

    /// Returns the wall-clock time, which a node reports when members compare their clocks. Defaults to
    /// [`SystemTime::now`].
    ///
    /// If you override this method, base [`generation`](Self::generation) on the same clock. A restarted node uses its
    /// generation to work out how long it was down.
    fn wall_clock(&self) -> SystemTime {
        SystemTime::now()
    }

    /// Returns the registry generation for a starting node: a number that distinguishes this run of the member from
    /// earlier runs, and must increase with every restart. Not called if the configuration sets a generation.
    ///
    /// The default is the Unix time in milliseconds, increased if necessary to be unique within the process.
    fn generation(&self) -> u64 {
        // All runtimes share this counter, so one whose wall clock is simulated must not advance it.
        static NEXT: AtomicU64 = AtomicU64::new(0);
        next_generation(&NEXT, SystemTime::now())
    }

    /// Returns the random seed for a starting node. Not called if [`Options::seed`](crate::Options::seed) is set. The
    /// default is random bytes from the operating system.
    ///
    /// Encryption nonces derive from the seed. Return a predictable seed only if no packet leaves the process.
    ///
    /// # Errors
    /// Fails if no random bytes are available.
    fn rng_seed(&self) -> io::Result<[u8; 32]> {
        let mut seed = [0; 32];
        getrandom::fill(&mut seed)?;
        Ok(seed)
    }

    /// Binds a datagram socket and a connection listener to `addr`. Port 0 selects a port that is free for both.
    ///
    /// The default implementation opens operating system sockets and passes them to [`datagrams`](Self::datagrams) and
    /// [`listener`](Self::listener). If you override it, the node does not track changes to the host's IP addresses.
    ///
    /// # Errors
    /// [`SpawnError::Bind`] or [`SpawnError::Socket`]; nothing is left open.
    fn bind(&self, addr: SocketAddr) -> Result<Bound<Self>, SpawnError> {
        crate::bind::bind_system(self, addr)
    }

    /// Converts a non-blocking UDP socket into this runtime's socket type.
    ///
    /// # Errors
    /// Fails if the runtime cannot register the socket. The default implementation always fails, so implement either
    /// this method or [`bind`](Self::bind).
    fn datagrams(&self, socket: std::net::UdpSocket) -> io::Result<Self::Datagrams> {
        drop(socket);
        Err(io::Error::other("the runtime implements neither `bind` nor `datagrams`"))
    }

    /// Converts a non-blocking TCP listener into this runtime's listener type.
    ///
    /// # Errors
    /// Fails if the runtime cannot register the socket. The default implementation always fails, so implement either
    /// this method or [`bind`](Self::bind).
    fn listener(&self, listener: std::net::TcpListener) -> io::Result<Self::Listener> {
        drop(listener);
        Err(io::Error::other("the runtime implements neither `bind` nor `listener`"))
    }

    /// Opens a connection to `to`. Dropping the future cancels the attempt.
    fn connect(&self, to: SocketAddr) -> impl Future<Output = io::Result<Self::Stream>> + Send + 'static;

    /// Resolves a host name to socket addresses with the given port.
    fn look_up(
        &self,
        host: String,
        port: u16,
    ) -> impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static;

    /// Creates a timer with no deadline set.
    fn alarm(&self) -> Self::Alarm;

    /// Runs a task to completion, concurrently with the caller.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static);

    /// Runs work that blocks, such as a write to an actor's storage. Default: on a new thread.
    fn spawn_blocking(&self, work: impl FnOnce() + Send + 'static) {
        std::thread::spawn(work);
    }
}

/// Returns `now` in Unix milliseconds, or `next` if that is higher, and advances `next`. With tokio's clock paused, a node may
/// restart within one millisecond.
pub(crate) fn next_generation(next: &AtomicU64, now: SystemTime) -> u64 {
    let now = now.duration_since(UNIX_EPOCH).unwrap_or_default();
    next.fetch_max(u64::try_from(now.as_millis()).unwrap_or(u64::MAX / 2), Ordering::Relaxed);
    next.fetch_add(1, Ordering::Relaxed)
}

/// The sockets that [`Runtime::bind`] has opened.
pub struct Bound<R: Runtime> {
    pub(crate) datagrams: R::Datagrams,
    pub(crate) listener: R::Listener,
    pub(crate) local: SocketAddr,
    /// They are on the interfaces of this host.
    pub(crate) is_system: bool,
}

impl<R: Runtime> Bound<R> {
    /// Bundles a datagram socket and a listener that are both bound to `local_addr`. Pass the actual port, not 0.
    #[must_use]
    pub const fn new(datagrams: R::Datagrams, listener: R::Listener, local_addr: SocketAddr) -> Self {
        Bound { datagrams, listener, local: local_addr, is_system: false }
    }
}

impl<R: Runtime> fmt::Debug for Bound<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bound").field("local", &self.local).finish_non_exhaustive()
    }
}

/// A UDP socket.
pub trait Datagrams: Send + Sync + 'static {
    /// Waits until the socket may be readable. If `sending` is true, the node has datagrams to send, so the future must
    /// also complete when the socket may be writable. Must be cancel safe.
    fn ready(&self, sending: bool) -> impl Future<Output = ()> + Send;

    /// Receives a datagram into `buffer` without blocking, and returns its length and the sender's address.
    ///
    /// # Errors
    /// [`io::ErrorKind::WouldBlock`] if no datagram is available, or any other socket error.
    fn try_recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)>;

    /// Sends a datagram without blocking, and returns the number of bytes sent.
    ///
    /// # Errors
    /// [`io::ErrorKind::WouldBlock`] if the send buffer is full, or any other socket error.
    fn try_send_to(&self, payload: &[u8], to: SocketAddr) -> io::Result<usize>;
}

/// A listening TCP socket.
pub trait Listener: Send + Sync + 'static {
    /// The type of an accepted connection.
    type Stream: Stream;

    /// Waits for an incoming connection, and returns it with the peer's address. Must be cancel safe.
    fn accept(&self) -> impl Future<Output = io::Result<(Self::Stream, SocketAddr)>> + Send;
}

/// A TCP connection.
pub trait Stream: Send + Sync + 'static {
    /// Waits until there may be something to read. Cancel safe.
    fn readable(&self) -> impl Future<Output = io::Result<()>> + Send;

    /// Waits until there may be room to write. Cancel safe.
    fn writable(&self) -> impl Future<Output = io::Result<()>> + Send;

    /// Appends up to `most` received bytes to `buffer` without blocking. Returns the number of bytes read, or 0 at the
    /// end of the stream.
    ///
    /// # Errors
    /// [`io::ErrorKind::WouldBlock`] if no data is available yet, or any other socket error.
    fn try_read(&self, buffer: &mut BytesMut, most: usize) -> io::Result<usize>;

    /// Writes as much of `bytes` as possible without blocking, and returns the number of bytes written.
    ///
    /// # Errors
    /// [`io::ErrorKind::WouldBlock`] if the send buffer is full, or any other socket error.
    fn try_write(&self, bytes: &[u8]) -> io::Result<usize>;

    /// Returns the underlying socket. Used only by the default implementations of [`set_nodelay`](Self::set_nodelay),
    /// [`finish`](Self::finish) and [`addresses`](Self::addresses).
    ///
    /// # Panics
    /// The default implementation panics. Implement either this method or all three methods that use it.
    fn socket(&self) -> SockRef<'_> {
        panic!("a stream without a socket must implement `set_nodelay`, `finish` and `addresses`")
    }

    /// Enables `TCP_NODELAY` or the transport's equivalent, if any, so that small writes are sent immediately.
    fn set_nodelay(&self) {
        let _ = self.socket().set_tcp_nodelay(true);
    }

    /// Closes the sending direction: the peer reads what was written, then the end of the stream.
    ///
    /// # Errors
    /// Fails if the socket cannot be shut down.
    fn finish(&self) -> io::Result<()> {
        self.socket().shutdown(Shutdown::Write)
    }

    /// Returns the local and peer addresses for use in error messages, or `None` if they are unavailable.
    fn addresses(&self) -> Option<(SocketAddr, SocketAddr)> {
        let socket = self.socket();
        Some((socket.local_addr().ok()?.as_socket()?, socket.peer_addr().ok()?.as_socket()?))
    }
}

/// A resettable timer.
pub trait Alarm: Send + 'static {
    /// Sets or moves the deadline.
    fn set(&mut self, moment: Instant);

    /// Waits until the deadline, or forever if no deadline is set. Must be cancel safe.
    fn rings(&mut self) -> impl Future<Output = ()> + Send;
}
