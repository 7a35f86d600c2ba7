//! Turmoil's sockets, as the driver uses them.

use std::future::{Future, pending, poll_fn};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::{Pin, pin};
use std::sync::Mutex;
use std::task::{Context, Poll, Waker};

use bytes::BytesMut;
use tokio::io::{AsyncRead as _, AsyncWrite as _, ReadBuf};
use turmoil::net::{TcpListener, TcpStream, UdpSocket};

use crate::error::SpawnError;
use crate::mutex::lock;
use crate::runtime::{Datagrams, Listener, Stream};

/// Runs an operation that does not wait. Turmoil binds at once, although its functions are `async`.
fn without_waiting<T>(poll: impl FnOnce(&mut Context<'_>) -> Poll<io::Result<T>>) -> io::Result<T> {
    match poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
    }
}

/// The address of the turmoil host with this name, if there is one.
pub(super) fn look_up(name: &str) -> Option<IpAddr> {
    // `turmoil::lookup` invents an address for an unknown name. Binding to the name reveals whether it is known, and
    // always fails, because turmoil binds only to unspecified and loopback addresses.
    let bound = without_waiting(|context| pin!(TcpListener::bind((name, 1))).poll(context));
    let is_unknown = bound.is_err_and(|error| error.kind() == io::ErrorKind::NotFound);
    (!is_unknown).then(|| turmoil::lookup(name))
}

/// Opens both sockets of the host that has this address. Also returns the address with the real port.
pub(super) fn bind(mut addr: SocketAddr) -> Result<(Udp, Tcp, SocketAddr), SpawnError> {
    let ip = match addr.ip() {
        ip if ip.is_loopback() => ip,
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let tcp = without_waiting(|context| pin!(TcpListener::bind((ip, addr.port()))).poll(context))
        .map_err(|error| SpawnError::Bind { network: "tcp", addr, error })?;
    addr.set_port(tcp.local_addr().map_err(SpawnError::Socket)?.port());
    let udp = without_waiting(|context| pin!(UdpSocket::bind((ip, addr.port()))).poll(context))
        .map_err(|error| SpawnError::Bind { network: "udp", addr, error })?;
    Ok((Udp(udp), Tcp(tcp), addr))
}

pub(super) async fn connect(to: SocketAddr) -> io::Result<Connection> {
    let mut connecting = pin!(tokio::task::unconstrained(TcpStream::connect(to)));
    let result = match poll_fn(|context| Poll::Ready(connecting.as_mut().poll(context))).await {
        // Turmoil refuses a connection at once if a partition drops its first packet. A node takes a refusal as
        // evidence of a crash, so the attempt times out instead, as it would on a real network.
        Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => pending().await,
        Poll::Ready(result) => result,
        Poll::Pending => connecting.await,
    };
    // The text of turmoil's errors is only the address.
    result.map(|stream| Connection(Mutex::new(stream))).map_err(|error| error.kind().into())
}

pub(super) struct Udp(UdpSocket);

impl Datagrams for Udp {
    /// Turmoil always has room to send.
    async fn ready(&self, _sending: bool) {
        // This never fails.
        let _ = self.0.readable().await;
    }

    fn try_recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        self.0.try_recv_from(buffer)
    }

    fn try_send_to(&self, payload: &[u8], to: SocketAddr) -> io::Result<usize> {
        self.0.try_send_to(payload, to)
    }
}

pub(super) struct Tcp(TcpListener);

impl Listener for Tcp {
    type Stream = Connection;

    async fn accept(&self) -> io::Result<(Connection, SocketAddr)> {
        let (stream, from) = self.0.accept().await?;
        Ok((Connection(Mutex::new(stream)), from))
    }
}

/// Only one task uses a connection. The mutex provides the `&mut` that turmoil requires.
pub(super) struct Connection(Mutex<TcpStream>);

impl Stream for Connection {
    fn readable(&self) -> impl Future<Output = io::Result<()>> + Send {
        poll_fn(|context| lock(&self.0).poll_peek(context, &mut ReadBuf::new(&mut [0])).map_ok(drop))
    }

    fn writable(&self) -> impl Future<Output = io::Result<()>> + Send {
        poll_fn(|context| pin!(lock(&self.0).writable()).poll(context))
    }

    fn try_read(&self, buffer: &mut BytesMut, most: usize) -> io::Result<usize> {
        let mut space = vec![0; most];
        let mut read = ReadBuf::new(&mut space);
        without_waiting(|context| Pin::new(&mut *lock(&self.0)).poll_read(context, &mut read))?;
        buffer.extend_from_slice(read.filled());
        Ok(read.filled().len())
    }

    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        lock(&self.0).try_write(bytes)
    }

    fn set_nodelay(&self) {}

    fn finish(&self) -> io::Result<()> {
        without_waiting(|context| Pin::new(&mut *lock(&self.0)).poll_shutdown(context))
    }

    fn addresses(&self) -> Option<(SocketAddr, SocketAddr)> {
        let stream = lock(&self.0);
        Some((stream.local_addr().ok()?, stream.peer_addr().ok()?))
    }
}
