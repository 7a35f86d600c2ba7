//! A network in memory, as a runtime on tokio's tasks and clock.

use std::collections::{BTreeMap, VecDeque};
use std::future::{poll_fn, ready};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};
use std::time::{Instant, SystemTime};

use tokio::sync::{Notify, mpsc};

use super::Pipe;
use crate::error::SpawnError;
use crate::mutex::lock;
use crate::on_tokio::{Tokio, TokioAlarm};
use crate::runtime::{Bound, Datagrams, Listener, Runtime, next_generation};

/// Unread datagrams of one socket; more are dropped.
const DATAGRAMS_MAX: usize = 1024;
/// Connections that one socket has not accepted yet; more are refused.
const BACKLOG_MAX: usize = 1024;
/// The first port that is given for port 0, and the source port of all connections.
const EPHEMERAL_PORT: u16 = 32_768;

/// An in-memory network that connects members in one process. Clones refer to the same network.
#[derive(Clone, Debug, Default)]
pub struct Network {
    ports: Arc<Mutex<BTreeMap<SocketAddr, Port>>>,
    /// The lowest generation that the next member may get.
    next_generation: Arc<AtomicU64>,
}

/// An address that is bound.
#[derive(Debug)]
struct Port {
    datagrams: VecDeque<(SocketAddr, Vec<u8>)>,
    received: Arc<Notify>,
    connections: mpsc::Sender<(Pipe, SocketAddr)>,
}

impl Network {
    /// Creates an empty network.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns a host on this network with the given IP address. Pass it as the runtime to [`node`](crate::node) or
    /// [`actor`](crate::actor()). The host cannot resolve host names.
    ///
    /// # Panics
    /// Panics if called outside a tokio runtime.
    #[must_use]
    #[expect(clippy::disallowed_methods, reason = "the host's wall clock starts at the real time")]
    pub fn host(&self, ip: impl Into<IpAddr>) -> Host {
        let tokio = Tokio::current().expect("an in-memory host must be created within a tokio runtime");
        Host { network: self.clone(), tokio, ip: ip.into(), origin: (SystemTime::now(), Instant::now()) }
    }
}

/// A simulated machine on a [`Network`], used as a node's [`Runtime`]. The node must listen on the host's IP address
/// or, equivalently, on `0.0.0.0`.
#[derive(Clone, Debug)]
pub struct Host {
    network: Network,
    tokio: Tokio,
    ip: IpAddr,
    /// The system's two clocks at the same moment.
    origin: (SystemTime, Instant),
}

impl Runtime for Host {
    type Datagrams = MemoryDatagrams;
    type Listener = MemoryListener;
    type Stream = Pipe;
    type Alarm = TokioAlarm;

    fn now(&self) -> Instant {
        self.tokio.now()
    }

    /// Runs ahead of the system's clock by the time that a paused tokio clock has skipped. Otherwise, a restarted member would
    /// restore a property whose TTL is over.
    fn wall_clock(&self) -> SystemTime {
        let ((wall, real), now) = (self.origin, self.now());
        wall + now.saturating_duration_since(real) - real.saturating_duration_since(now)
    }

    /// A restarted member measures its downtime from its generation, so that follows the wall clock too.
    fn generation(&self) -> u64 {
        next_generation(&self.network.next_generation, self.wall_clock())
    }

    fn bind(&self, addr: SocketAddr) -> Result<Bound<Self>, SpawnError> {
        let refused = |error| SpawnError::Bind { network: "tcp", addr, error };
        if !addr.ip().is_unspecified() && addr.ip() != self.ip {
            let reason = format!("the address of this host is {}", self.ip);
            return Err(refused(io::Error::new(io::ErrorKind::AddrNotAvailable, reason)));
        }
        let mut ports = lock(&self.network.ports);
        let candidates = if addr.port() == 0 { EPHEMERAL_PORT..=u16::MAX } else { addr.port()..=addr.port() };
        let free = candidates.map(|port| SocketAddr::new(self.ip, port)).find(|it| !ports.contains_key(it));
        let local = free.ok_or_else(|| refused(io::ErrorKind::AddrInUse.into()))?;
        let (connections, accepted) = mpsc::channel(BACKLOG_MAX);
        let received = Arc::new(Notify::new());
        ports.insert(local, Port { datagrams: VecDeque::new(), received: received.clone(), connections });
        let datagrams = MemoryDatagrams { network: self.network.clone(), local, received };
        Ok(Bound::new(datagrams, MemoryListener(Mutex::new(accepted)), local))
    }

    fn connect(&self, to: SocketAddr) -> impl Future<Output = io::Result<Pipe>> + Send + 'static {
        let from = SocketAddr::new(self.ip, EPHEMERAL_PORT);
        let (own, peers) = Pipe::pair(from, to);
        let ports = lock(&self.network.ports);
        let is_queued = ports.get(&to).is_some_and(|port| port.connections.try_send((peers, from)).is_ok());
        ready(if is_queued { Ok(own) } else { Err(io::ErrorKind::ConnectionRefused.into()) })
    }

    fn look_up(
        &self,
        _: String,
        _: u16,
    ) -> impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static {
        ready(Err(io::Error::other("an in-memory network cannot resolve host names: use an IP address")))
    }

    fn alarm(&self) -> TokioAlarm {
        self.tokio.alarm()
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tokio.spawn(task);
    }

    fn spawn_blocking(&self, work: impl FnOnce() + Send + 'static) {
        self.tokio.spawn_blocking(work);
    }
}

/// The datagram socket of a [`Host`]. Dropping it frees the port.
#[derive(Debug)]
pub struct MemoryDatagrams {
    network: Network,
    local: SocketAddr,
    received: Arc<Notify>,
}

impl Drop for MemoryDatagrams {
    fn drop(&mut self) {
        lock(&self.network.ports).remove(&self.local);
    }
}

impl Datagrams for MemoryDatagrams {
    async fn ready(&self, _sending: bool) {
        while lock(&self.network.ports)[&self.local].datagrams.is_empty() {
            self.received.notified().await;
        }
    }

    fn try_recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let next = lock(&self.network.ports).get_mut(&self.local).and_then(|port| port.datagrams.pop_front());
        let (from, payload) = next.ok_or(io::ErrorKind::WouldBlock)?;
        let size = payload.len().min(buffer.len());
        buffer[..size].copy_from_slice(&payload[..size]);
        Ok((size, from))
    }

    fn try_send_to(&self, payload: &[u8], to: SocketAddr) -> io::Result<usize> {
        if let Some(port) = lock(&self.network.ports).get_mut(&to)
            && port.datagrams.len() < DATAGRAMS_MAX
        {
            port.datagrams.push_back((self.local, payload.to_vec()));
            port.received.notify_one();
        }
        Ok(payload.len())
    }
}

/// The listening socket of a [`Host`].
#[derive(Debug)]
pub struct MemoryListener(Mutex<mpsc::Receiver<(Pipe, SocketAddr)>>);

impl Listener for MemoryListener {
    type Stream = Pipe;

    fn accept(&self) -> impl Future<Output = io::Result<(Pipe, SocketAddr)>> + Send {
        poll_fn(|context| {
            lock(&self.0).poll_recv(context).map(|next| next.ok_or(io::ErrorKind::NotConnected.into()))
        })
    }
}
