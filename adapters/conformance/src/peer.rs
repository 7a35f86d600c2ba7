//! Speaks the wire protocol on plain sockets, so that a check controls every byte and its timing.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::ops::Range;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU16, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use socket2::SockRef;
use tidings_core::wire::Keyring;
use tidings_core::wire::frame::{Frame, FrameDecoder, Side, StreamMessage};
use tidings_core::wire::message::{Alive, Message, Ping, Source};
use tidings_core::wire::packet::Opener;
use tidings_core::{Config, Versions};

use crate::member::{Outcome, TIMEOUT, wait};

/// These are below the ephemeral ports, so no outgoing connection takes one before the driver has bound it.
const PORTS: Range<u16> = 30_000..32_768;

/// All peers share the sequence numbers, because a socket may still hold acks from before a restart.
static NEXT_SEQ: AtomicU32 = AtomicU32::new(1);

/// Returns a free address for a member, and the socket for its peer.
///
/// The peer gets an even port and the member the next one. The bound socket therefore keeps other checks, even those in
/// other processes, from choosing the member's port before the driver has bound it.
pub(crate) fn reserve_addr() -> Outcome<(SocketAddr, UdpSocket)> {
    // Each process starts at another port.
    static NEXT: LazyLock<AtomicU16> = LazyLock::new(|| (RandomState::new().hash_one(0) as u16 / 2).into());
    let pairs = (PORTS.end - PORTS.start) / 2;
    let free = (0..pairs).find_map(|_| {
        let port = PORTS.start + 2 * (NEXT.fetch_add(1, Ordering::Relaxed) % pairs);
        let [peer, member] = [port, port + 1].map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        let udp = UdpSocket::bind(peer).ok()?;
        (TcpListener::bind(peer).is_ok() && is_free(member)).then_some((member, udp))
    });
    Ok(free.ok_or(format!("the checks cannot run, because no port in {PORTS:?} is free"))?)
}

pub(crate) fn is_free(addr: SocketAddr) -> bool {
    TcpListener::bind(addr).and(UdpSocket::bind(addr)).is_ok()
}

/// A peer of one member. Its own TCP port is closed.
pub(crate) struct Peer {
    pub(crate) addr: SocketAddr,
    udp: UdpSocket,
    member: Config,
    first_seq: u32,
}

impl Peer {
    pub(crate) fn new(member: &Config, udp: UdpSocket) -> Outcome<Peer> {
        let addr = udp.local_addr()?;
        udp.set_read_timeout(Some(Duration::from_millis(20)))?;
        Ok(Peer { addr, udp, member: member.clone(), first_seq: NEXT_SEQ.load(Ordering::SeqCst) })
    }

    pub(crate) fn socket(&self) -> io::Result<UdpSocket> {
        self.udp.try_clone()
    }

    pub(crate) fn send(&self, datagram: &[u8]) -> io::Result<()> {
        self.udp.send_to(datagram, self.member.advertise).map(drop)
    }

    /// The node ignores an empty datagram.
    pub(crate) fn wake(&self) {
        let _ = self.send(&[]);
    }

    /// A new ping's sequence number and bytes, which are the same for UDP and TCP.
    pub(crate) fn ping(&self) -> (u32, Vec<u8>) {
        let (seq, mut bytes) = (NEXT_SEQ.fetch_add(1, Ordering::SeqCst), Vec::new());
        Ping { seq, node: &self.member.name, source: Source::default() }.encode(&mut bytes);
        (seq, bytes)
    }

    /// Pings, and waits a moment for the ack of any of this peer's pings.
    pub(crate) fn responds(&self) -> bool {
        self.send(&self.ping().1).is_ok() && self.receive_ack().is_some_and(|(seq, _)| seq >= self.first_seq)
    }

    /// Sends pings at once, and waits for all of their acks. Returns the source of the last ack.
    pub(crate) fn exchange(&self, pings: &[(u32, Vec<u8>)]) -> Option<SocketAddr> {
        pings.iter().try_for_each(|(_, bytes)| self.send(bytes)).ok()?;
        let (start, mut missing) = (Instant::now(), BTreeSet::from_iter(pings.iter().map(|(seq, _)| *seq)));
        while start.elapsed() < TIMEOUT {
            if let Some((seq, from)) = self.receive_ack()
                && missing.remove(&seq)
                && missing.is_empty()
            {
                return Some(from);
            }
        }
        None
    }

    /// Waits a moment for an ack, and returns its sequence number and source.
    pub(crate) fn receive_ack(&self) -> Option<(u32, SocketAddr)> {
        self.receive(|message| if let Message::Ack(ack) = message { Some(ack.seq) } else { None })
    }

    /// Waits a moment for a datagram, and selects one of its messages.
    pub(crate) fn receive<T>(&self, select: impl Fn(Message<'_>) -> Option<T>) -> Option<(T, SocketAddr)> {
        let (mut buffer, mut found) = ([0; 2048], None);
        let (len, from) = self.udp.recv_from(&mut buffer).ok()?;
        Opener::new().open(&buffer[..len], &self.member, &Keyring::default(), |message| {
            if let Some(selected) = message.and_then(Message::decode).ok().and_then(&select) {
                found = Some((selected, from));
            }
        });
        found
    }

    /// The message that announces a member at this peer's address.
    pub(crate) fn alive(&self, node: &str) -> Vec<u8> {
        let (mut bytes, versions) = (Vec::new(), Some(Versions::ours(5)));
        Alive { node, addr: self.addr.ip(), port: self.addr.port(), meta: &[], incarnation: 1, versions }
            .encode(&mut bytes);
        bytes
    }

    /// Pings over a connection, and returns whether the ack came.
    pub(crate) fn ping_over(&self, mut stream: &TcpStream) -> bool {
        let (seq, ping) = self.ping();
        stream.write_all(&ping).is_ok() && self.reads_ack(stream, seq)
    }

    pub(crate) fn reads_ack(&self, stream: &TcpStream, seq: u32) -> bool {
        self.read_frame(stream, Side::Dialled)
            .is_some_and(|frame| matches!(frame.message(), Ok(StreamMessage::Ack(ack)) if ack.seq == seq))
    }

    pub(crate) fn connect(&self) -> Outcome<TcpStream> {
        let stream = TcpStream::connect_timeout(&self.member.advertise, TIMEOUT)
            .map_err(|error| format!("cannot connect: {error}. Listen for TCP on Config::advertise"))?;
        Ok(prepare(stream)?)
    }

    /// Reads one complete and valid message. `side` is this peer's.
    pub(crate) fn read_frame(&self, mut stream: &TcpStream, side: Side) -> Option<Frame> {
        let (mut decoder, mut buffer) = (FrameDecoder::new(side), vec![0; 1 << 16]);
        loop {
            let len = stream.read(&mut buffer).ok().filter(|len| *len > 0)?;
            if let Some(frame) = decoder.feed(&buffer[..len], &self.member, &Keyring::default()).ok()? {
                return Some(frame);
            }
        }
    }
}

/// A listener for the connections that a member opens.
pub(crate) fn listen() -> io::Result<TcpListener> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

pub(crate) fn accept(listener: &TcpListener) -> Option<TcpStream> {
    wait(|| listener.accept().ok()).and_then(|(stream, _)| prepare(stream).ok())
}

/// Ends a connection with a reset, as a crashed peer or a firewall does.
pub(crate) fn reset(stream: TcpStream) {
    // This fails only if the connection has already ended.
    let _ = SockRef::from(&stream).set_linger(Some(Duration::ZERO));
}

/// Discards what arrives, and returns whether the other side ends the connection.
pub(crate) fn ends(mut stream: &TcpStream) -> bool {
    let error = io::copy(&mut stream, &mut io::sink()).err().map(|it| it.kind());
    !matches!(error, Some(io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut))
}

/// Makes a connection blocking, with timeouts.
pub(crate) fn prepare(stream: TcpStream) -> io::Result<TcpStream> {
    stream.set_nonblocking(false)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    Ok(stream)
}
