//! Certificates, members and mock peers for the tests of the TLS transport.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use rcgen::{BasicConstraints, Certificate, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tidings_core::{Config, Event, Status};
use tidings_net::tls::provider;
use tidings_tokio::{Error, Events, Handle, Notice, Options, SpawnError, Tls};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

pub(super) const LOCALHOST: &str = "127.0.0.1";
pub(super) const STREAM: u8 = 0;
pub(super) const DATAGRAMS: u8 = 1;

type Identity = (Certificate, KeyPair);

pub(super) fn pem((certificate, key): Identity) -> [String; 2] {
    [certificate.pem(), key.serialize_pem()]
}

pub(super) async fn soon<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(60), future).await.expect("timed out")
}

pub(super) async fn until(condition: impl Fn() -> bool) {
    soon(async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
}

pub(super) async fn until_closed(connection: &mut (impl AsyncRead + Unpin)) {
    let _ = soon(connection.read_to_end(&mut Vec::new())).await;
}

/// There are no periodic push/pulls, so events can arrive only in datagrams. No handshake times out during a test.
pub(super) fn config(name: &str) -> Config {
    let mut config = Config::lan(name, (Ipv4Addr::LOCALHOST, 0).into());
    config.registry.enabled = true;
    config.push_pull.interval = None;
    config.stream.timeout = Duration::from_secs(600);
    config
}

pub(super) struct Ca(CertifiedIssuer<'static, KeyPair>);

impl Ca {
    pub(super) fn new(name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        Ca(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    pub(super) fn pem(&self) -> String {
        self.0.pem()
    }

    pub(super) fn issue(&self, ip: &str) -> Identity {
        self.issue_with(ip, |_| {})
    }

    pub(super) fn issue_with(&self, ip: &str, edit: fn(&mut CertificateParams)) -> Identity {
        let (key, mut params) =
            (KeyPair::generate().unwrap(), CertificateParams::new([ip.to_owned()]).unwrap());
        edit(&mut params);
        (params.signed_by(&key, &self.0).unwrap(), key)
    }

    pub(super) fn start(&self, config: Config) -> Member {
        self.start_as(config, self, LOCALHOST).unwrap()
    }

    /// Starts a member that trusts this CA, and the issuer of its own certificate.
    pub(super) fn start_as(&self, config: Config, issuer: &Ca, ip: &str) -> Result<Member, SpawnError> {
        let [certificate, key] = pem(issuer.issue(ip));
        let (sender, errors) = mpsc::unbounded_channel();
        let tls = Tls::from_pem(self.pem() + &issuer.pem(), certificate, key)
            .unwrap()
            .on_error(move |_, error| drop(sender.send(error)));
        let (node, events) = tls.spawn(config, Options::default())?;
        Ok(Member { node, tls, events, errors })
    }

    /// Performs the client's side of the handshake, claiming to be port 1 of the IP address `claim`.
    pub(super) async fn connect(
        &self,
        to: &Member,
        identity: Option<Identity>,
        kind: u8,
        claim: &str,
    ) -> io::Result<client::TlsStream<TcpStream>> {
        let mut roots = RootCertStore::empty();
        roots.add(self.0.der().clone()).unwrap();
        let builder = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots);
        let config = match identity {
            Some((certificate, key)) => {
                builder.with_client_auth_cert(vec![certificate.into()], key.into()).unwrap()
            }
            None => builder.with_no_client_auth(),
        };
        let socket = TcpStream::connect(to.addr()).await?;
        socket.set_nodelay(true)?;
        let mut tls =
            soon(TlsConnector::from(Arc::new(config)).connect(to.addr().ip().into(), socket)).await?;
        let ip = claim.parse::<Ipv4Addr>().unwrap().to_ipv6_mapped();
        tls.write_all(&[&[kind][..], &ip.octets(), &[0, 1]].concat()).await?;
        soon(tls.read_u8()).await?;
        Ok(tls)
    }
}

/// Performs the server's side of the handshake, and returns the kind of the connection too.
pub(super) async fn accept(
    listener: &TcpListener,
    (certificate, key): Identity,
) -> io::Result<(u8, server::TlsStream<TcpStream>)> {
    let config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.into()], key.into());
    let (socket, _) = soon(listener.accept()).await?;
    let mut tls = TlsAcceptor::from(Arc::new(config.unwrap())).accept(socket).await?;
    let mut hello = [0; 19];
    tls.read_exact(&mut hello).await?;
    tls.write_u8(0).await?;
    Ok((hello[0], tls))
}

pub(super) struct Member {
    pub(super) node: Handle,
    pub(super) tls: Tls,
    events: Events,
    errors: mpsc::UnboundedReceiver<io::Error>,
}

impl Member {
    pub(super) fn addr(&self) -> SocketAddr {
        self.node.local_addr()
    }

    pub(super) async fn join(&self, seed: SocketAddr) -> Result<(), Error> {
        soon(self.node.join(vec![seed.to_string()], false)).await.map(drop)
    }

    pub(super) async fn until_status(&self, name: &str, status: Status) {
        until(|| self.node.view().get(name).is_some_and(|member| member.status() == status)).await;
    }

    pub(super) async fn until_error(&mut self, text: &str) {
        soon(async { while !self.errors.recv().await.unwrap().to_string().contains(text) {} }).await;
    }

    /// Sends a user event, and waits until `receiver` has it.
    pub(super) async fn send_event(&self, receiver: &mut Member, name: &str) {
        self.node.user_event(name, vec![0; 400], false).await.unwrap();
        loop {
            if let Notice::Event(event) = soon(receiver.events.next()).await.unwrap()
                && matches!(&*event, Event::User(event) if *event.name == *name)
            {
                return;
            }
        }
    }
}
