//! Many nodes in this process that have been members of one cluster for a while, each on sockets of its own. They probe,
//! gossip and answer as those of agents do; their joins are skipped.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;

use bytes::Bytes;
use tidings_core::{Config, Input, Node, Output, StreamAction, StreamEvent, StreamId, Time, View};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep_until};

use crate::fleet::{self, Failure};

const HASH_SEED: u64 = 7;

/// Starts so many nodes, at the first of this run's addresses; they live as long as the runtime.
///
/// # Errors
/// An address that cannot be had, or too few open files.
pub async fn gather(count: usize) -> Result<(), Failure> {
    let config = |i: usize| {
        let mut config = Config::lan(format!("node-{i}"), fleet::address(i, 7946));
        config.hash_seed = Some(HASH_SEED);
        config
    };
    let configs: Vec<_> = (0..count).map(config).collect();
    let view = View::converged(HASH_SEED, &configs);
    for (i, config) in configs.into_iter().enumerate() {
        let member = Member::new(i, config, &view).await.map_err(|error| format!("node {i}: {error}"))?;
        tokio::spawn(member.live());
    }
    Ok(())
}

/// A node and its sockets.
struct Member {
    node: Node,
    origin: Instant,
    udp: UdpSocket,
    tcp: TcpListener,
    accepted: u64,
    /// What is to be written on each stream. Without its sender a stream is closed.
    streams: HashMap<StreamId, UnboundedSender<Bytes>>,
    notices: UnboundedReceiver<(StreamId, StreamNotice)>,
    notify: UnboundedSender<(StreamId, StreamNotice)>,
}

/// What happens to a stream.
enum StreamNotice {
    Connected,
    Data(Vec<u8>),
    Closed,
    Failed(String),
}

impl Member {
    async fn new(i: usize, config: Config, view: &View) -> io::Result<Self> {
        let udp = UdpSocket::bind(config.advertise).await?;
        let tcp = TcpListener::bind(config.advertise).await?;
        let mut seed = [0; 32];
        seed[..8].copy_from_slice(&i.to_le_bytes());
        let node = Node::converged(config, seed, Time::ZERO, view).map_err(io::Error::other)?;
        let (notify, notices) = unbounded_channel();
        let (origin, streams) = (Instant::now(), HashMap::new());
        Ok(Member { node, origin, udp, tcp, accepted: 0, streams, notices, notify })
    }

    async fn live(mut self) {
        let mut buffer = vec![0; 1 << 16];
        loop {
            let due = self.node.poll_timeout().expect("it probes").since(Time::ZERO);
            tokio::select! {
                Ok((size, from)) = self.udp.recv_from(&mut buffer) => {
                    self.input(Input::Datagram { from, payload: &buffer[..size] });
                }
                Ok((socket, from)) = self.tcp.accept() => {
                    let id = StreamId::accepted(self.accepted);
                    self.accepted += 1;
                    self.open(id, async { Ok(socket) });
                    self.input(Input::Stream { id, event: StreamEvent::Accepted { from } });
                }
                Some((id, notices)) = self.notices.recv() => self.stream(id, &notices),
                () = sleep_until(self.origin + due) => self.input(Input::Timeout),
            }
        }
    }

    fn stream(&mut self, id: StreamId, notices: &StreamNotice) {
        // The node expects no events for a stream that it has closed.
        if !self.streams.contains_key(&id) {
            return;
        }
        let event = match notices {
            StreamNotice::Connected => StreamEvent::Connected,
            StreamNotice::Data(bytes) => StreamEvent::Data(bytes),
            StreamNotice::Closed => StreamEvent::Closed,
            StreamNotice::Failed(why) => StreamEvent::Failed(why),
        };
        self.input(Input::Stream { id, event });
    }

    fn input(&mut self, input: Input<'_>) {
        let now = Time::ZERO + self.origin.elapsed();
        self.node.handle_input(now, input).expect("time is monotonic, streams are numbered once");
        while let Some(output) = self.node.poll_output() {
            match output {
                // A full socket loses datagrams, as the network does.
                Output::Datagram { to, payload } => drop(self.udp.try_send_to(&payload, to)),
                Output::Stream { id, action: StreamAction::Connect { to } } => self.dial(id, to),
                Output::Stream { id, action: StreamAction::Send(bytes) } => {
                    // One that has failed reports that itself.
                    let _ = self.streams.get(&id).map(|stream| stream.send(bytes));
                }
                Output::Stream { id, .. } => drop(self.streams.remove(&id)),
                _ => {}
            }
        }
    }

    fn dial(&mut self, id: StreamId, to: SocketAddr) {
        let notify = self.notify.clone();
        self.open(id, async move {
            let socket = TcpStream::connect(to).await?;
            let _ = notify.send((id, StreamNotice::Connected));
            Ok(socket)
        });
    }

    fn open(&mut self, id: StreamId, socket: impl Future<Output = io::Result<TcpStream>> + Send + 'static) {
        let (sender, pending) = unbounded_channel();
        self.streams.insert(id, sender);
        let notify = self.notify.clone();
        tokio::spawn(async move {
            let outcome = async { carry(id, socket.await?, pending, &notify).await }.await;
            if let Err(error) = outcome {
                let _ = notify.send((id, StreamNotice::Failed(error.to_string())));
            }
        });
    }
}

/// Moves bytes both ways until the node closes the stream and all is written.
async fn carry(
    id: StreamId,
    mut socket: TcpStream,
    mut pending: UnboundedReceiver<Bytes>,
    notify: &UnboundedSender<(StreamId, StreamNotice)>,
) -> io::Result<()> {
    let (mut reader, mut writer) = socket.split();
    let mut buffer = vec![0; 1 << 16];
    let mut open = true;
    loop {
        tokio::select! {
            bytes = pending.recv() => match bytes {
                Some(bytes) => writer.write_all(&bytes).await?,
                None => return writer.shutdown().await,
            },
            size = reader.read(&mut buffer), if open => {
                let size = size?;
                open = size > 0;
                let notices = if open { StreamNotice::Data(buffer[..size].to_vec()) } else { StreamNotice::Closed };
                let _ = notify.send((id, notices));
            }
        }
    }
}
