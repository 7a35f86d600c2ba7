//! What a node's driver needs of a runtime: readiness-based sockets, a timer, name resolution, and tasks.
//!
//! [`spawn`](crate::spawn) is for tokio. Another runtime implements [`Runtime`] and drives the future
//! that [`node`](crate::node) gives; the crate `tidings-async-std` does so. Everything else - handles,
//! subscriptions, bounds, back-off - is here once.
//!
//! | the runtime has | it implements, besides the required methods |
//! |---|---|
//! | the system's sockets | [`Runtime::datagrams`], [`Runtime::listener`], [`Stream::socket`] |
//! | a transport of its own: TLS, QUIC, a simulated network | [`Runtime::bind`]; its `Stream` can be a [`Pipe`](crate::memory::Pipe) |
//! | a clock of its own | [`Runtime::now`] |
//! | runs that replay from a seed | [`Runtime::wall_clock`], [`Runtime::generation`], [`Runtime::rng_seed`], and a [`Runtime::spawn_blocking`] that uses no thread |
//!
//! These traits name a type of `socket2`, whose major version is therefore part of this interface.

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

    /// The time on the monotonic clock of its alarms. Default: the system's.
    fn now(&self) -> Instant {
        Instant::now()
    }

    /// The date and time, which a node reports when members compare their clocks. Default: the system's.
    fn wall_clock(&self) -> SystemTime {
        SystemTime::now()
    }

    /// The registry generation for a node that starts now, unless its configuration sets one. It must be greater than
    /// the generation of any earlier run of the same member.
    ///
    /// Default: the milliseconds since 1970 on the system's clock, but never the same number twice in a process.
    fn generation(&self) -> u64 {
        // With tokio's clock paused, a node may restart within one millisecond of the system's clock.
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let now = UNIX_EPOCH.elapsed().unwrap_or_default();
        NEXT.fetch_max(u64::try_from(now.as_millis()).unwrap_or(u64::MAX / 2), Ordering::Relaxed);
        NEXT.fetch_add(1, Ordering::Relaxed)
    }

    /// The RNG seed for a node that starts now, unless [`Options::seed`](crate::Options::seed) sets one. Default: random
    /// bytes from the operating system.
    ///
    /// Encryption nonces derive from the seed. Return a predictable seed only if no packet leaves the process.
    ///
    /// # Errors
    /// The OS error.
    fn rng_seed(&self) -> io::Result<[u8; 32]> {
        let mut seed = [0; 32];
        getrandom::fill(&mut seed)?;
        Ok(seed)
    }

    /// Listens for datagrams and connections at one address; port 0: any port that is free for both.
    ///
    /// The default opens the system's sockets, and passes them to [`datagrams`](Self::datagrams) and
    /// [`listener`](Self::listener). Only with those does a node follow the addresses of the host's interfaces.
    ///
    /// # Errors
    /// [`SpawnError::Bind`] or [`SpawnError::Socket`]; nothing is left open.
    fn bind(&self, addr: SocketAddr) -> Result<Bound<Self>, SpawnError> {
        crate::bind::bind_system(self, addr)
    }

    /// Takes over a socket that does not block.
    ///
    /// # Errors
    /// The OS error.
    fn datagrams(&self, socket: std::net::UdpSocket) -> io::Result<Self::Datagrams> {
        drop(socket);
        Err(io::Error::other("the runtime implements neither `bind` nor `datagrams`"))
    }

    /// Takes over a listening socket that does not block.
    ///
    /// # Errors
    /// The OS error.
    fn listener(&self, listener: std::net::TcpListener) -> io::Result<Self::Listener> {
        drop(listener);
        Err(io::Error::other("the runtime implements neither `bind` nor `listener`"))
    }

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

    /// Runs work that blocks, such as a write to an actor's storage. Default: on a new thread.
    fn spawn_blocking(&self, work: impl FnOnce() + Send + 'static) {
        std::thread::spawn(work);
    }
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
    /// Sockets that listen at `local_addr`, whose port is not 0.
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

    /// The socket itself. Only the defaults of the three methods below call this.
    ///
    /// # Panics
    /// By default: a stream implements either this method or those three.
    fn socket(&self) -> SockRef<'_> {
        panic!("a stream without a socket must implement `set_nodelay`, `finish` and `addresses`")
    }

    /// Sends each write at once from now on, if the transport has such an option.
    fn set_nodelay(&self) {
        let _ = self.socket().set_tcp_nodelay(true);
    }

    /// Closes the sending direction: the peer reads what was written, then the end of the stream.
    ///
    /// # Errors
    /// The OS error.
    fn finish(&self) -> io::Result<()> {
        self.socket().shutdown(Shutdown::Write)
    }

    /// The local address and the peer's, for error messages.
    fn addresses(&self) -> Option<(SocketAddr, SocketAddr)> {
        let socket = self.socket();
        Some((socket.local_addr().ok()?.as_socket()?, socket.peer_addr().ok()?.as_socket()?))
    }
}

/// A resettable timer.
pub trait Alarm: Send + 'static {
    /// Sets or moves the deadline.
    fn set(&mut self, moment: Instant);

    /// Waits for the moment it was set to. Cancel safe; never ends if it is not set.
    fn rings(&mut self) -> impl Future<Output = ()> + Send;
}
