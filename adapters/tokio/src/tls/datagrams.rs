//! Carries datagrams over reused TLS connections, each as a two-byte length and a payload.
//!
//! The receiver acknowledges each datagram with one byte, so that the sender can replace a dead connection. Otherwise,
//! TCP's retransmission backoff could stall the connection for minutes after a partition has healed. Lost datagrams are
//! not sent again, because the protocol expects loss.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::handshake::{self, Connection, Kind, peer_chain};
use super::transport::Endpoint;
use crate::runtime::Datagrams;

/// Maximum number of outbound connections. The least recently used one is closed to make room.
const LINKS_MAX: usize = 1024;
/// Maximum bytes queued for one peer, as in a UDP socket's buffer. It holds the acks for as many queries as a node may have
/// open. Further datagrams are dropped.
const OUTBOX_BYTES_MAX: usize = 256 << 10;
/// The memory that a queued datagram takes beside its payload.
const FRAME_OVERHEAD: u32 = 64;
/// Maximum number of datagrams queued for the node. When the queue is full, connections take turns.
const INBOX_MAX: usize = 256;
/// The sender closes a connection that is unused for this long. The receiver waits twice as long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);
/// Minimum time between a failure and the next connection to the same peer.
const RECONNECT_DELAY: Duration = Duration::from_millis(100);

/// A source address and a payload.
pub(super) type Datagram = (SocketAddr, Vec<u8>);

/// An encoded datagram, and its share of the outbox.
type Frame = (Vec<u8>, OwnedSemaphorePermit);

/// Only the node's task uses this type, so its locks are never contended.
pub(super) struct TlsDatagrams {
    endpoint: Arc<Endpoint>,
    inbox: Mutex<Inbox>,
    links: Mutex<BTreeMap<SocketAddr, Link>>,
}

struct Inbox {
    queue: mpsc::Receiver<Datagram>,
    /// The datagram that `ready` took from the queue.
    peeked: Option<Datagram>,
}

impl TlsDatagrams {
    pub(super) fn new(endpoint: Arc<Endpoint>) -> (Self, mpsc::Sender<Datagram>) {
        let (sender, queue) = mpsc::channel(INBOX_MAX);
        let inbox = Mutex::new(Inbox { queue, peeked: None });
        (TlsDatagrams { endpoint, inbox, links: Mutex::default() }, sender)
    }
}

impl Datagrams for TlsDatagrams {
    async fn ready(&self, sending: bool) {
        let mut inbox = self.inbox.lock().await;
        if !sending && inbox.peeked.is_none() {
            inbox.peeked = inbox.queue.recv().await;
        }
    }

    fn try_recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let mut inbox = self.inbox.try_lock().map_err(io::Error::other)?;
        let next = inbox.peeked.take().or_else(|| inbox.queue.try_recv().ok());
        let (from, payload) = next.ok_or(io::ErrorKind::WouldBlock)?;
        Ok((io::Read::read(&mut payload.as_slice(), buffer)?, from))
    }

    fn try_send_to(&self, payload: &[u8], to: SocketAddr) -> io::Result<usize> {
        let length = u16::try_from(payload.len()).map_err(io::Error::other)?;
        let mut links = self.links.try_lock().map_err(io::Error::other)?;
        if links.get(&to).is_none_or(|link| link.outbox.is_closed()) {
            links.retain(|_, link| !link.outbox.is_closed());
            if links.len() >= LINKS_MAX
                && let Some((&oldest, _)) = links.iter().min_by_key(|(_, link)| link.last_used)
            {
                links.remove(&oldest);
            }
        }
        let link = links.entry(to).or_insert_with(|| Link::open(self.endpoint.clone(), to));
        link.last_used = Instant::now();
        // Never return `WouldBlock`: the node would hold back its datagrams to all other peers too.
        let room = link
            .room
            .clone()
            .try_acquire_many_owned(u32::from(length) + FRAME_OVERHEAD)
            .map_err(io::Error::other)?;
        link.outbox.send(([&length.to_be_bytes(), payload].concat(), room)).map_err(io::Error::other)?;
        Ok(payload.len())
    }
}

/// The outbound connection to one peer. After it ends, the next datagram opens a new one.
struct Link {
    outbox: mpsc::UnboundedSender<Frame>,
    room: Arc<Semaphore>,
    last_used: Instant,
    task: JoinHandle<()>,
}

impl Link {
    fn open(endpoint: Arc<Endpoint>, to: SocketAddr) -> Self {
        let (outbox, mut frames) = mpsc::unbounded_channel();
        let task = tokio::spawn(async move {
            while let Err(error) = send(&endpoint, to, &mut frames).await {
                (endpoint.on_error)(to, error);
                // Discard stale datagrams, and reconnect only if new ones arrive.
                while frames.try_recv().is_ok() {}
                sleep(RECONNECT_DELAY).await;
                if frames.is_empty() {
                    return;
                }
            }
        });
        Link { outbox, room: Arc::new(Semaphore::new(OUTBOX_BYTES_MAX)), last_used: Instant::now(), task }
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Connects, and sends frames until the connection is idle or closed.
async fn send(
    endpoint: &Endpoint,
    to: SocketAddr,
    frames: &mut mpsc::UnboundedReceiver<Frame>,
) -> io::Result<()> {
    let connection = handshake::connect(endpoint, to, Kind::Datagrams).await?;
    endpoint.credentials.while_trusted(peer_chain(&connection), send_on(endpoint, connection, frames)).await
}

async fn send_on(
    endpoint: &Endpoint,
    mut connection: Connection,
    frames: &mut mpsc::UnboundedReceiver<Frame>,
) -> io::Result<()> {
    let (mut unacked, mut acks) = (0_usize, [0; 64]);
    let mut deadline = Instant::now() + IDLE_TIMEOUT;
    loop {
        tokio::select! {
            Some((frame, _room)) = frames.recv() => {
                if unacked == 0 {
                    deadline = Instant::now() + endpoint.timeout;
                }
                unacked += 1;
                timeout_at(deadline, connection.write_all(&frame)).await??;
                timeout_at(deadline, connection.flush()).await??;
            }
            result = connection.read(&mut acks) => {
                let Some(count @ 1..) = unless_closed(result)? else { return Ok(()) };
                unacked = unacked.saturating_sub(count);
                deadline = Instant::now() + if unacked == 0 { IDLE_TIMEOUT } else { endpoint.timeout };
            }
            () = sleep_until(deadline) => {
                return if unacked == 0 { Ok(()) } else { Err(io::ErrorKind::TimedOut.into()) };
            }
        }
    }
}

/// Passes a peer's datagrams to the node until the connection ends.
pub(super) async fn receive(
    mut connection: Connection,
    from: SocketAddr,
    inbox: mpsc::Sender<Datagram>,
) -> io::Result<()> {
    while let Some(payload) = unless_closed(timeout(2 * IDLE_TIMEOUT, read_frame(&mut connection)).await?)? {
        inbox.send((from, payload)).await.map_err(io::Error::other)?;
    }
    Ok(())
}

async fn read_frame(connection: &mut Connection) -> io::Result<Vec<u8>> {
    let mut payload = vec![0; connection.read_u16().await?.into()];
    connection.read_exact(&mut payload).await?;
    connection.write_u8(0).await?;
    connection.flush().await?;
    Ok(payload)
}

/// Peers close without a TLS `close_notify`. That is safe, because an incomplete frame is never delivered.
fn unless_closed<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
        result => result.map(Some),
    }
}
