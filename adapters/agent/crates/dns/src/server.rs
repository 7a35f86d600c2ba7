//! The DNS server's UDP and TCP sockets.

use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener as StdListener, UdpSocket as StdSocket};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::Duration;

use bytes::BytesMut;
use socket2::SockRef;
use thiserror::Error;
use tidings_agent_access::Gate;
use tidings_agent_catalog::LiveCatalog;
use tidings_agent_config::{DnsConfig, RegistryConfig};
use tidings_agent_member::dns_status::LookupProbe;
use tidings_agent_member::dns_status::counts::Counts;
use tidings_agent_member::lookup::Lookups;
use tidings_agent_runtime::log::{Level, Log};
use tidings_agent_runtime::task::{self, BoxFuture};
use tidings_agent_runtime::threads::bulk;
use tidings_agent_runtime::util::errors::ListenError;
use tidings_agent_runtime::util::listen;
use tidings_agent_runtime::util::mutex::lock;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::{Notify, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::datagrams::Datagrams;
use super::recursor::Recursors;
use super::respond::{Responder, Response};
use super::truncate::Transport;
use super::zone::Zone;

/// Datagrams answered before yielding to other tasks.
const BATCH: usize = 32;
/// Maximum number of waiting queries for large services. Further ones fail.
const LARGE_MAX: usize = 256;
/// Maximum bytes of a query over TCP.
const QUERY_MAX: u16 = 4096;
/// Attempts to find an ephemeral port that is free for both UDP and TCP.
const PORTS_TRIED: usize = 32;

/// Limits on clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Concurrent TCP connections; further ones are closed without an answer.
    pub streams: usize,
    /// Time-out for an idle connection, for receiving a query, and for sending an answer.
    pub idle: Duration,
    /// Concurrent queries to recursors; further ones fail.
    pub recursions: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Limits { streams: 256, idle: Duration::from_secs(10), recursions: 256 }
    }
}

/// A UDP and a TCP socket on the same port.
#[derive(Debug)]
pub struct Sockets {
    udp: StdSocket,
    tcp: StdListener,
}

impl Sockets {
    /// Binds both sockets.
    ///
    /// # Errors
    /// One of them cannot be bound.
    pub fn bind(addr: SocketAddr) -> Result<Sockets, ListenError> {
        let mut tries = if addr.port() == 0 { PORTS_TRIED } else { 1 };
        loop {
            tries -= 1;
            let failed = |protocol, addr| move |source| ListenError::Bind { protocol, addr, source };
            let tcp = StdListener::bind(addr).map_err(failed("tcp", addr))?;
            let at = tcp.local_addr().map_err(failed("tcp", addr))?;
            match StdSocket::bind(at) {
                Ok(udp) => {
                    udp.set_nonblocking(true).map_err(failed("udp", at))?;
                    enlarge_buffer(&udp);
                    tcp.set_nonblocking(true).map_err(failed("tcp", at))?;
                    return Ok(Sockets { udp, tcp });
                }
                Err(error) if tries == 0 => return Err(failed("udp", at)(error)),
                Err(_) => {}
            }
        }
    }
}

/// Enlarges the receive buffer so that bursts are not dropped. Halves the size until the system accepts it.
fn enlarge_buffer(socket: &StdSocket) {
    let mut size = 2 << 20;
    while size > 128 << 10 && SockRef::from(socket).set_recv_buffer_size(size).is_err() {
        size /= 2;
    }
}

/// The names of nodes and services in this domain would be longer than DNS allows.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("domain '{0}' is too long: node and service names under it would exceed the DNS length limit")]
pub struct NamesTooLong(pub String);

/// The configuration and dependencies of a [`Server`].
pub struct Setup {
    /// The catalog. This server does not keep it up to date.
    pub directory: LiveCatalog,
    /// The DNS settings.
    pub config: DnsConfig,
    /// The domain of its names.
    pub domain: String,
    /// The name of the datacenter.
    pub datacenter: String,
    /// Limits on clients.
    pub limits: Limits,
    /// Query counters.
    pub counts: Arc<Counts>,
}

/// The sockets of one address, which the runtime has accepted, so that serving them cannot fail.
pub struct BoundAddr {
    configured: SocketAddr,
    actual: SocketAddr,
    udp: Datagrams,
    tcp: TcpListener,
}

impl BoundAddr {
    pub fn bind(configured: SocketAddr) -> Result<BoundAddr, ListenError> {
        Ok(BoundAddr { configured, ..BoundAddr::new(Sockets::bind(configured)?)? })
    }

    fn new(sockets: Sockets) -> io::Result<BoundAddr> {
        let actual = sockets.udp.local_addr()?;
        let udp = Datagrams::new(UdpSocket::from_std(sockets.udp)?)?;
        Ok(BoundAddr { configured: actual, actual, udp, tcp: TcpListener::from_std(sockets.tcp)? })
    }

    fn serve(self, serving: &Arc<Serving>) -> OpenAddr {
        let (udp, backlog, mut tasks) = (Arc::new(self.udp), Arc::new(Notify::new()), JoinSet::new());
        for n in 0..bulk::THREADS {
            tasks.spawn(task::boxed(datagrams(udp.clone(), backlog.clone(), serving.clone(), n > 0)));
        }
        tasks.spawn(task::boxed(streams(self.tcp, Arc::clone(serving))));
        OpenAddr { configured: self.configured, actual: self.actual, tasks }
    }
}

struct OpenAddr {
    configured: SocketAddr,
    actual: SocketAddr,
    /// Aborted on drop.
    tasks: JoinSet<()>,
}

/// The DNS server before the node runs.
pub struct Bound(Vec<BoundAddr>, DnsConfig);

impl Bound {
    pub fn build(config: &DnsConfig, addrs: Vec<SocketAddr>) -> Result<Bound, ListenError> {
        Ok(Bound(addrs.into_iter().map(BoundAddr::bind).collect::<Result<_, _>>()?, config.clone()))
    }

    pub fn serve(self, registry: &RegistryConfig, lookups: Arc<Lookups>) -> io::Result<Server> {
        let Bound(sockets, config) = self;
        let (domain, datacenter) = (registry.domain.clone(), registry.datacenter.clone());
        let (directory, limits, counts) = (lookups.catalog.clone(), Limits::default(), Arc::default());
        Server::start_with(
            sockets,
            Setup { directory, config, domain, datacenter, limits, counts },
            lookups.gate.clone(),
            Some(lookups),
        )
    }
}

/// A running DNS server. Dropping it closes the sockets.
pub struct Server {
    addr: SocketAddr,
    serving: Arc<Serving>,
    domain: String,
    datacenter: String,
    open: Mutex<Vec<OpenAddr>>,
}

impl Server {
    /// Serves a node's registry on open sockets.
    ///
    /// # Errors
    /// The runtime does not take the sockets, the system has no random numbers, or the names of the
    /// zone are too long.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn start(sockets: Sockets, setup: Setup) -> io::Result<Server> {
        let gate = Gate::new(&setup.directory.node().config().name, Log::new(Level::Info, None));
        Server::start_with(vec![BoundAddr::new(sockets)?], setup, gate, None)
    }

    /// Like [`start`](Self::start), with an agent's ACLs, prepared queries and remote datacenters.
    fn start_with(
        sockets: Vec<BoundAddr>,
        setup: Setup,
        gate: Gate,
        lookups: Option<Arc<Lookups>>,
    ) -> io::Result<Server> {
        let Setup { directory, config, domain, datacenter, limits, counts } = setup;
        let responder = responder(directory, config, (&domain, &datacenter), counts, gate, lookups)
            .map_err(io::Error::other)?;
        let addr = sockets.first().map_or(listen::NOWHERE, |it| it.actual);
        *lock(&responder.counts.addrs) = sockets.iter().map(|it| it.actual).collect();
        let serving = Arc::new(Serving {
            responder: RwLock::new(Arc::new(responder)),
            recursions: Arc::new(Semaphore::new(limits.recursions)),
            large: Arc::new(Semaphore::new(LARGE_MAX)),
            streams: Arc::new(Semaphore::new(limits.streams.min(Semaphore::MAX_PERMITS))),
            limits,
        });
        let open = Mutex::new(sockets.into_iter().map(|it| it.serve(&serving)).collect());
        Ok(Server { addr, serving, domain, datacenter, open })
    }

    /// Serves the `added` sockets, and closes those that are no longer `wanted`.
    #[doc(hidden)]
    pub fn listen_on<'a>(&'a self, wanted: &'a [SocketAddr], added: Vec<BoundAddr>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            lock(&self.open).extend(added.into_iter().map(|it| it.serve(&self.serving)));
            let removed: Vec<_> =
                lock(&self.open).extract_if(.., |it| !wanted.contains(&it.configured)).collect();
            *lock(&self.counts().addrs) = lock(&self.open).iter().map(|it| it.actual).collect();
            for mut address in removed {
                address.tasks.shutdown().await;
            }
        })
    }

    /// The bound addresses.
    #[doc(hidden)]
    pub fn addrs(&self) -> Vec<SocketAddr> {
        lock(&self.counts().addrs).clone()
    }

    /// Applies new settings from the next query on, except for the address.
    ///
    /// # Errors
    /// The zone's names are too long. Nothing has changed.
    pub fn reconfigure(&self, config: DnsConfig) -> Result<(), NamesTooLong> {
        let before = self.serving.responder();
        if before.config == config {
            return Ok(());
        }
        let (directory, counts) = (before.directory.clone(), Arc::clone(&before.counts));
        let (names, gate, lookups) =
            ((&*self.domain, &*self.datacenter), before.gate.clone(), before.lookups.clone());
        let responder = responder(directory, config, names, counts, gate, lookups)?;
        self.replace(Responder { zone_key: before.zone_key.clone(), ..responder });
        Ok(())
    }

    #[doc(hidden)]
    pub fn set_zone_key(&self, zone_key: Option<String>) {
        self.replace(Responder { zone_key, ..Responder::clone(&self.serving.responder()) });
    }

    fn replace(&self, responder: Responder) {
        *self.serving.responder.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(responder);
    }

    #[doc(hidden)]
    pub fn counts(&self) -> Arc<Counts> {
        Arc::clone(&self.serving.responder().counts)
    }

    #[doc(hidden)]
    pub fn probe(&self) -> LookupProbe {
        let (serving, domain) = (Arc::downgrade(&self.serving), self.domain.clone());
        Box::new(move || serving.upgrade()?.responder().probe(&domain))
    }

    /// The first bound address of UDP and TCP at startup.
    #[must_use]
    pub const fn addr(&self) -> SocketAddr {
        self.addr
    }
}

fn responder(
    directory: LiveCatalog,
    config: DnsConfig,
    (domain, datacenter): (&str, &str),
    counts: Arc<Counts>,
    gate: Gate,
    lookups: Option<Arc<Lookups>>,
) -> Result<Responder, NamesTooLong> {
    let agent = directory.node().config().name.clone();
    let zone = Zone::new(domain, config.alt_domain.as_deref(), datacenter, &agent)
        .ok_or_else(|| NamesTooLong(domain.to_owned()))?;
    let recursors = Recursors::new(config.recursors.clone(), config.recursor_timeout, gate.log().clone());
    let recursors = Arc::new(recursors.reporting_to(Arc::clone(&counts.recursors)));
    Ok(Responder { directory, zone, config, zone_key: None, recursors, counts, gate, lookups })
}

struct Serving {
    /// Replaced by a reload.
    responder: RwLock<Arc<Responder>>,
    /// Permits for queries to recursors.
    recursions: Arc<Semaphore>,
    large: Arc<Semaphore>,
    /// Permits for TCP connections to any of the addresses.
    streams: Arc<Semaphore>,
    limits: Limits,
}

impl Serving {
    fn responder(&self) -> Arc<Responder> {
        Arc::clone(&self.responder.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Answers a query, or returns a future that consults the recursors. At the recursion limit it answers without them.
    fn respond(
        &self,
        responder: &Arc<Responder>,
        query: &[u8],
        transport: Transport,
        client: IpAddr,
    ) -> Option<PendingResponse<impl Future<Output = Vec<u8>> + use<>>> {
        let pending = match responder.respond(query, transport, client) {
            Response::Nothing => return None,
            Response::Ready(answer) => return Some(PendingResponse::Ready(answer)),
            Response::Later(pending) => pending,
        };
        let permits = if pending.is_large() { &self.large } else { &self.recursions };
        let Ok(permit) = Arc::clone(permits).try_acquire_owned() else {
            return Some(PendingResponse::Ready(responder.alone(pending)));
        };
        let responder = Arc::clone(responder);
        // Boxed, so that answers from the catalog do not move a large future around.
        Some(PendingResponse::Recursive(Box::pin(async move {
            let _permit = permit;
            responder.finish(pending).await
        })))
    }
}

enum PendingResponse<F> {
    Ready(Vec<u8>),
    Recursive(F),
}

/// Pause after a socket error.
const PAUSE: Duration = Duration::from_millis(50);

/// An extra reader runs only while there is a backlog, because waking all of them for each query would waste CPU time.
async fn datagrams(socket: Arc<Datagrams>, backlog: Arc<Notify>, serving: Arc<Serving>, is_extra: bool) {
    let (mut query, mut is_drained) = (Vec::new(), true);
    // Dropped with the server, which ends the questions to other servers.
    let mut waiting = JoinSet::new();
    loop {
        if is_extra && is_drained {
            backlog.notified().await;
        } else if socket.readable().await.is_err() {
            tokio::time::sleep(PAUSE).await;
        }
        query.resize(usize::from(u16::MAX), 0);
        is_drained = false;
        while waiting.try_join_next().is_some() {}
        let responder = serving.responder();
        for _ in 0..BATCH {
            let (len, client) = match socket.try_receive(&mut query) {
                Ok(received) => received,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    is_drained = true;
                    break;
                }
                Err(_) => {
                    tokio::time::sleep(PAUSE).await;
                    break;
                }
            };
            match serving.respond(&responder, &query[..len], client.transport(), client.ip()) {
                None => {}
                Some(PendingResponse::Ready(answer)) => socket.answer(client, &answer).await,
                Some(PendingResponse::Recursive(answer)) => {
                    let socket = Arc::clone(&socket);
                    waiting.spawn(async move { socket.answer(client, &answer.await).await });
                }
            }
        }
        if !is_drained {
            backlog.notify_one();
            tokio::task::yield_now().await;
        }
    }
}

async fn streams(listener: TcpListener, serving: Arc<Serving>) {
    let mut open = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, client)) => {
                    let Ok(permit) = Arc::clone(&serving.streams).try_acquire_owned() else { continue };
                    let served = serve_connection(stream, client.ip(), Arc::clone(&serving));
                    open.spawn(task::boxed(async move {
                        // An error only closes the connection: the client disconnected, timed out or sent garbage.
                        let _ = served.await;
                        drop(permit);
                    }));
                }
                // Probably temporary: no file descriptors are left, or the client has disconnected.
                Err(_) => tokio::time::sleep(PAUSE).await,
            },
            Some(_) = open.join_next() => {}
        }
    }
}

/// Serves one TCP connection. Answers may overtake those that wait for a recursor (RFC 7766, section 6.2.1.1).
async fn serve_connection(mut stream: TcpStream, client: IpAddr, serving: Arc<Serving>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let idle = serving.limits.idle;
    let (mut received, mut ended) = (BytesMut::new(), false);
    let mut waiting = JoinSet::new();
    let mut deadline = Instant::now() + idle;
    loop {
        while let Some(query) = question(&mut received)? {
            match serving.respond(&serving.responder(), &query, Transport::Tcp, client) {
                None => return Ok(()),
                Some(PendingResponse::Ready(answer)) => send(&mut stream, &answer, idle).await?,
                Some(PendingResponse::Recursive(answer)) => _ = waiting.spawn(answer),
            }
            deadline = Instant::now() + idle;
        }
        tokio::select! {
            Some(answer) = waiting.join_next() => {
                send(&mut stream, &answer?, idle).await?;
                deadline = Instant::now() + idle;
            }
            read = stream.read_buf(&mut received), if !ended => ended = read? == 0,
            () = sleep_until(deadline), if waiting.is_empty() => return Ok(()),
        }
        if ended && waiting.is_empty() {
            return Ok(());
        }
    }
}

/// Takes the next complete query from the buffer.
///
/// # Errors
/// It exceeds [`QUERY_MAX`].
fn question(received: &mut BytesMut) -> io::Result<Option<BytesMut>> {
    let Some(len) = received.first_chunk().copied().map(u16::from_be_bytes) else { return Ok(None) };
    if len > QUERY_MAX {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let end = 2 + usize::from(len);
    Ok((received.len() >= end).then(|| received.split_to(end).split_off(2)))
}

async fn send(stream: &mut TcpStream, answer: &[u8], limit: Duration) -> io::Result<()> {
    let len = u16::try_from(answer.len()).map_err(io::Error::other)?;
    let framed = [&len.to_be_bytes(), answer].concat();
    timeout(limit, stream.write_all(&framed)).await?
}

#[cfg(test)]
mod tests;
