//! Accepts connections, limits their number, and passes their streams and datagrams to the node.

use std::collections::{HashMap, VecDeque};
use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use tidings_tokio::runtime::Listener;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, mpsc};
use tokio::task::{AbortHandle, JoinSet};

use super::Endpoint;
use super::datagrams::{self, Datagram};
use super::handshake::{self, Accepted, Kind};
use super::stream::PipedStream;

/// Maximum number of inbound handshakes in progress.
const HANDSHAKES_MAX: usize = 128;
/// Maximum number of authenticated inbound connections.
const CONNECTIONS_MAX: usize = 2048;
/// Keeps one peer from taking all connections, or all streams that the node accepts.
const CONNECTIONS_PER_IP_MAX: usize = 64;
/// Maximum number of streams that wait for the node to accept them.
const BACKLOG_MAX: usize = 128;
/// Delay after a failed accept, which usually means that the process is out of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

pub(super) struct TlsListener {
    streams: Mutex<mpsc::Receiver<(PipedStream, SocketAddr)>>,
    /// The accepting task has only a weak reference, so the port is released when the node stops.
    _socket: Arc<TcpListener>,
}

impl TlsListener {
    pub(super) fn new(endpoint: Arc<Endpoint>, socket: TcpListener, inbox: mpsc::Sender<Datagram>) -> Self {
        let socket = Arc::new(socket);
        let (streams, receiver) = mpsc::channel(BACKLOG_MAX);
        let server = Server {
            endpoint,
            inbox,
            streams,
            handshakes: JoinSet::new(),
            oldest_first: VecDeque::new(),
            connections: JoinSet::new(),
            peers: HashMap::new(),
        };
        tokio::spawn(server.run(Arc::downgrade(&socket)));
        TlsListener { streams: Mutex::new(receiver), _socket: socket }
    }
}

impl Listener for TlsListener {
    type Stream = PipedStream;

    async fn accept(&self) -> io::Result<(PipedStream, SocketAddr)> {
        Ok(self.streams.lock().await.recv().await.ok_or(io::ErrorKind::BrokenPipe)?)
    }
}

/// Owns the tasks of all inbound connections, which end when it is dropped.
struct Server {
    endpoint: Arc<Endpoint>,
    inbox: mpsc::Sender<Datagram>,
    streams: mpsc::Sender<(PipedStream, SocketAddr)>,
    handshakes: JoinSet<Option<Accepted>>,
    oldest_first: VecDeque<AbortHandle>,
    connections: JoinSet<()>,
    /// The tasks in `connections`, by authenticated IP address.
    peers: HashMap<IpAddr, Vec<AbortHandle>>,
}

impl Server {
    async fn run(mut self, socket: Weak<TcpListener>) {
        loop {
            let accept =
                poll_fn(|cx| socket.upgrade().map_or(Poll::Pending, |socket| socket.poll_accept(cx)));
            tokio::select! {
                biased;
                () = self.streams.closed() => return,
                Some(_) = self.connections.join_next() => self.peers.retain(|_, tasks| {
                    tasks.retain(|task| !task.is_finished());
                    !tasks.is_empty()
                }),
                Some(result) = self.handshakes.join_next() => if let Ok(Some(accepted)) = result {
                    self.serve(accepted);
                },
                result = accept => match result {
                    Ok((socket, peer)) => self.start_handshake(socket, peer),
                    Err(_) => tokio::time::sleep(ACCEPT_BACKOFF).await,
                },
            }
        }
    }

    fn start_handshake(&mut self, socket: TcpStream, peer: SocketAddr) {
        // Evict the oldest handshake. Rejecting the newest would let silent clients lock out all members.
        self.oldest_first.retain(|task| !task.is_finished());
        if self.oldest_first.len() >= HANDSHAKES_MAX
            && let Some(oldest) = self.oldest_first.pop_front()
        {
            oldest.abort();
        }
        let endpoint = self.endpoint.clone();
        let task = async move { endpoint.report(peer, handshake::accept(&endpoint, socket).await) };
        self.oldest_first.push_back(self.handshakes.spawn(task));
    }

    fn serve(&mut self, Accepted { connection, kind, from }: Accepted) {
        let tasks = self.peers.entry(from.ip()).or_default();
        if tasks.len() >= CONNECTIONS_PER_IP_MAX || self.connections.len() >= CONNECTIONS_MAX {
            return (self.endpoint.on_error)(from, io::Error::other("too many inbound connections"));
        }
        let (endpoint, inbox, streams) = (self.endpoint.clone(), self.inbox.clone(), self.streams.clone());
        tasks.push(self.connections.spawn(async move {
            let serve = async {
                match kind {
                    Kind::Datagrams => datagrams::receive(connection, from, inbox).await,
                    Kind::Stream => {
                        let (stream, relay) = PipedStream::new(connection, endpoint.timeout)?;
                        streams.try_send((stream, from)).map_err(|_| io::Error::other("too many streams"))?;
                        relay.await
                    }
                }
            };
            endpoint.report(from, serve.await);
        }));
    }
}
