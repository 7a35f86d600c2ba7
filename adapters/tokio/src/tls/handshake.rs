//! Authenticates both ends of a connection.
//!
//! A node replies to the source address of a datagram, but a TCP connection comes from an ephemeral port. So after the
//! TLS handshake, the client sends its advertised address: one byte for the [`Kind`], 16 for the IP address and two for
//! the port. The server confirms with one byte if the client's certificate covers that IP address.

use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsStream;

use super::credentials::check_covers;
use super::transport::Endpoint;

pub(super) type Connection = TlsStream<TcpStream>;

/// What a connection carries.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Stream = 0,
    Datagrams = 1,
}

/// Connects to a peer whose certificate covers the IP address of `to`.
pub(super) async fn connect(endpoint: &Endpoint, to: SocketAddr, kind: Kind) -> io::Result<Connection> {
    let from = endpoint.advertised.get().expect("the address is set before the node runs");
    let ip = match from.ip() {
        IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
    };
    let hello = [&[kind as u8][..], &ip.octets(), &from.port().to_be_bytes()].concat();
    let handshake = async {
        // Keep this error's kind: the node detects a crash sooner when it sees `ConnectionRefused`.
        let socket = TcpStream::connect(to).await?;
        socket.set_nodelay(true)?;
        let mut tls =
            endpoint.credentials.get().connector.connect(to.ip().to_canonical().into(), socket).await?;
        tls.write_all(&hello).await?;
        tls.flush().await?;
        // In TLS 1.3, a client does not learn that its certificate was rejected until it reads.
        tls.read_u8().await?;
        Ok(tls.into())
    };
    timeout(endpoint.timeout, handshake).await?
}

/// An inbound connection from an authenticated peer.
pub(super) struct Accepted {
    pub(super) connection: Connection,
    pub(super) kind: Kind,
    /// The peer's advertised address.
    pub(super) from: SocketAddr,
}

pub(super) async fn accept(endpoint: &Endpoint, socket: TcpStream) -> io::Result<Accepted> {
    let handshake = async {
        socket.set_nodelay(true)?;
        let mut tls = endpoint.credentials.get().acceptor.accept(socket).await?;
        let kind = match tls.read_u8().await? {
            0 => Kind::Stream,
            1 => Kind::Datagrams,
            other => return Err(io::Error::other(format!("unknown connection kind {other}"))),
        };
        let ip = Ipv6Addr::from(tls.read_u128().await?).to_canonical();
        let from = SocketAddr::new(ip, tls.read_u16().await?);
        let certificate = tls.get_ref().1.peer_certificates().and_then(<[_]>::first);
        check_covers(certificate.ok_or(io::ErrorKind::PermissionDenied)?, ip)?;
        tls.write_u8(0).await?;
        tls.flush().await?;
        Ok(Accepted { connection: tls.into(), kind, from })
    };
    timeout(endpoint.timeout, handshake).await?
}

pub(super) fn peer_chain(connection: &Connection) -> Vec<CertificateDer<'static>> {
    connection.get_ref().1.peer_certificates().unwrap_or_default().to_vec()
}
