//! A transport that runs Tidings over mutual TLS on one TCP port, without UDP.
//!
//! Each stream that the node opens is a TLS connection. Datagrams share one long-lived connection per destination.
//! Every connection has its own task, so a slow peer delays only its own traffic.

mod datagrams;
mod handshake;
mod listener;
mod stream;

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tidings_core::Config;
use tidings_tokio::runtime::{Bound, Runtime, TokioAlarm};
use tidings_tokio::{Events, Handle, Options, SpawnError};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

use self::datagrams::TlsDatagrams;
pub(crate) use self::handshake::Credentials;
use self::handshake::Kind;
use self::listener::TlsListener;
use self::stream::PipedStream;

/// Maximum number of outbound streams, including those that are still closing.
const STREAMS_MAX: usize = 512;

/// Starts a node on the current tokio runtime. The certificate must cover the node's advertised IP address.
///
/// `config.stream.timeout` also limits how long a handshake may take, and how long a datagram may be unacknowledged.
/// `on_error` receives the connection errors that the node cannot see, such as rejected certificates. Anyone who can
/// reach the port can trigger it, so it should be cheap.
pub(crate) fn spawn(
    config: Config,
    options: Options,
    credentials: Credentials,
    on_error: impl Fn(SocketAddr, io::Error) + Send + Sync + 'static,
) -> Result<(Handle, Events), SpawnError> {
    let endpoint = Arc::new(Endpoint {
        credentials,
        advertised: OnceLock::new(),
        timeout: config.stream.timeout,
        streams: Arc::new(Semaphore::new(STREAMS_MAX)),
        on_error: Box::new(on_error),
    });
    let (node, events, task) = tidings_tokio::node(config, options, Tls(endpoint.clone()))?;
    let advertised = endpoint.advertised.get_or_init(|| node.advertised());
    endpoint.credentials.check_covers(advertised.ip()).map_err(SpawnError::Socket)?;
    tokio::spawn(task);
    Ok((node, events))
}

/// State that all connections of a node share.
struct Endpoint {
    credentials: Credentials,
    /// Set after binding, which may choose the port, and before the node runs.
    advertised: OnceLock<SocketAddr>,
    timeout: Duration,
    streams: Arc<Semaphore>,
    on_error: Box<dyn Fn(SocketAddr, io::Error) + Send + Sync>,
}

impl Endpoint {
    fn report<T>(&self, peer: SocketAddr, result: io::Result<T>) -> Option<T> {
        result.map_err(|error| (self.on_error)(peer, error)).ok()
    }
}

#[derive(Clone)]
struct Tls(Arc<Endpoint>);

impl Runtime for Tls {
    type Datagrams = TlsDatagrams;
    type Listener = TlsListener;
    type Stream = PipedStream;
    type Alarm = TokioAlarm;

    fn bind(&self, addr: SocketAddr) -> Result<Bound<Self>, SpawnError> {
        let socket = listen(addr).map_err(|error| SpawnError::Bind { network: "tcp", addr, error })?;
        let local = socket.local_addr().map_err(SpawnError::Socket)?;
        let (datagrams, inbox) = TlsDatagrams::new(self.0.clone());
        Ok(Bound::new(datagrams, TlsListener::new(self.0.clone(), socket, inbox), local))
    }

    fn connect(&self, to: SocketAddr) -> impl Future<Output = io::Result<PipedStream>> + Send + 'static {
        let endpoint = self.0.clone();
        async move {
            let permit = endpoint.streams.clone().acquire_owned().await.map_err(io::Error::other)?;
            let connection = handshake::connect(&endpoint, to, Kind::Stream).await?;
            let (stream, relay) = PipedStream::new(connection, endpoint.timeout)?;
            tokio::spawn(async move {
                endpoint.report(to, relay.await);
                drop(permit);
            });
            Ok(stream)
        }
    }

    fn look_up(
        &self,
        host: String,
        port: u16,
    ) -> impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static {
        let lookup = tokio::net::lookup_host((host, port));
        async { Ok(lookup.await?.collect()) }
    }

    fn alarm(&self) -> TokioAlarm {
        TokioAlarm::default()
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        tokio::spawn(task);
    }

    fn spawn_blocking(&self, work: impl FnOnce() + Send + 'static) {
        tokio::task::spawn_blocking(work);
    }
}

fn listen(addr: SocketAddr) -> io::Result<TcpListener> {
    let socket = std::net::TcpListener::bind(addr)?;
    socket.set_nonblocking(true)?;
    TcpListener::from_std(socket)
}
