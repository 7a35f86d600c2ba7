//! Speaks the wire protocol on plain sockets, so that a check controls every byte and its timing.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, Read as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::ops::Range;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

use tidings_core::Config;
use tidings_core::wire::Keyring;
use tidings_core::wire::frame::{Frame, FrameDecoder, Side};
use tidings_core::wire::message::{Message, Ping, Source};
use tidings_core::wire::packet::Opener;

use crate::member::{Outcome, TIMEOUT};

/// These are below the ephemeral ports, so no outgoing connection takes one before the driver has bound it.
const PORTS: Range<u16> = 30_000..32_768;

/// An address that is free for both UDP and TCP.
pub(crate) fn free_addr() -> Outcome<SocketAddr> {
    // Each process starts at another port.
    static NEXT: LazyLock<AtomicU16> = LazyLock::new(|| (RandomState::new().hash_one(0) as u16 / 2).into());
    let port = || PORTS.start + NEXT.fetch_add(1, Ordering::Relaxed) % (PORTS.end - PORTS.start);
    let mut addrs = PORTS.map(|_| SocketAddr::from((Ipv4Addr::LOCALHOST, port())));
    let free = addrs.find(|addr| TcpListener::bind(addr).and(UdpSocket::bind(addr)).is_ok());
    Ok(free.ok_or(format!("the checks cannot run, because no port in {PORTS:?} is free"))?)
}

/// A peer of one member. Its own TCP port is closed.
pub(crate) struct Peer {
    pub(crate) addr: SocketAddr,
    udp: UdpSocket,
    member: Config,
    last_seq: Cell<u32>,
}

impl Peer {
    pub(crate) fn new(member: &Config) -> Outcome<Peer> {
        let addr = free_addr()?;
        let udp = UdpSocket::bind(addr)?;
        udp.set_read_timeout(Some(Duration::from_millis(20)))?;
        Ok(Peer { addr, udp, member: member.clone(), last_seq: Cell::new(0) })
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
        let (seq, mut bytes) = (self.last_seq.get() + 1, Vec::new());
        self.last_seq.set(seq);
        Ping { seq, node: &self.member.name, source: Source::default() }.encode(&mut bytes);
        (seq, bytes)
    }

    /// Pings, and waits a moment for the ack of any ping.
    pub(crate) fn responds(&self) -> bool {
        self.send(&self.ping().1).is_ok() && self.receive_ack().is_some()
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

    fn receive_ack(&self) -> Option<(u32, SocketAddr)> {
        let (mut buffer, mut found) = ([0; 2048], None);
        let (len, from) = self.udp.recv_from(&mut buffer).ok()?;
        Opener::new().open(&buffer[..len], &self.member, &Keyring::default(), |message| {
            if let Ok(Message::Ack(ack)) = message.and_then(Message::decode) {
                found = Some((ack.seq, from));
            }
        });
        found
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

/// Makes a connection blocking, with timeouts.
pub(crate) fn prepare(stream: TcpStream) -> io::Result<TcpStream> {
    stream.set_nonblocking(false)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    Ok(stream)
}
