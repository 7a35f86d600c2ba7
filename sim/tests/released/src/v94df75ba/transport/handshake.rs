//! Authenticates both ends of a connection.
//!
//! A node replies to the source address of a datagram, but a TCP connection comes from an ephemeral port. So after the
//! TLS handshake, the client sends its advertised address: one byte for the [`Kind`], 16 for the IP address and two for
//! the port. The server confirms with one byte if the client's certificate covers that IP address.

use std::error::Error;
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use super::Endpoint;

pub(super) type Connection = TlsStream<TcpStream>;

/// What a connection carries.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Stream = 0,
    Datagrams = 1,
}

/// A member's certificate and key, and the CAs that it trusts.
pub(crate) struct Credentials {
    certificate: CertificateDer<'static>,
    connector: TlsConnector,
    acceptor: TlsAcceptor,
}

impl Credentials {
    /// `ca` may contain several CAs. `chain` is the member's certificate, followed by any intermediates.
    pub(crate) fn from_pem(
        ca: &[u8],
        chain: &[u8],
        key: &[u8],
    ) -> Result<Self, Box<dyn Error + Send + Sync>> {
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(ca) {
            roots.add(certificate?)?;
        }
        let chain = CertificateDer::pem_slice_iter(chain).collect::<Result<Vec<_>, _>>()?;
        let certificate = chain.first().ok_or("the certificate file contains no PEM certificate")?.clone();
        let key =
            PrivateKeyDer::from_pem_slice(key).map_err(|error| format!("invalid PEM key file: {error}"))?;

        let (roots, provider) = (Arc::new(roots), Arc::new(rustls::crypto::ring::default_provider()));
        let verifier =
            WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone()).build()?;
        let mut server = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(verifier)
            .with_single_cert(chain.clone(), key.clone_key())?;
        // A resumed session would skip the check that the certificate has not expired.
        server.send_tls13_tickets = 0;
        let client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])?
            .with_root_certificates(roots)
            .with_client_auth_cert(chain, key)?;
        Ok(Credentials { certificate, connector: Arc::new(client).into(), acceptor: Arc::new(server).into() })
    }

    pub(super) fn check_covers(&self, ip: IpAddr) -> io::Result<()> {
        check_covers(&self.certificate, ip)
    }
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
        let mut tls = endpoint.credentials.connector.connect(to.ip().to_canonical().into(), socket).await?;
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
        let mut tls = endpoint.credentials.acceptor.accept(socket).await?;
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

fn check_covers(certificate: &CertificateDer<'_>, ip: IpAddr) -> io::Result<()> {
    ParsedCertificate::try_from(certificate)
        .and_then(|parsed| rustls::client::verify_server_name(&parsed, &ip.into()))
        .map_err(|_| {
            let message =
                format!("the certificate does not cover {ip}; add it as a subject alternative name");
            io::Error::new(io::ErrorKind::PermissionDenied, message)
        })
}
