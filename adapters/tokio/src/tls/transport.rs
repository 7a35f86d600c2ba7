//! The runtime of a node that uses TLS.
//!
//! Each stream that the node opens is a TLS connection. Datagrams share one long-lived connection per destination.
//! Every connection has its own task, so a slow peer delays only its own traffic.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tidings_core::Config;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

use super::credentials::CurrentCredentials;
use super::datagrams::TlsDatagrams;
use super::handshake::{self, Kind, peer_chain};
use super::listener::TlsListener;
use super::stream::PipedStream;
use super::{OnError, Tls};
use crate::error::SpawnError;
use crate::runtime::{Bound, Runtime, TokioAlarm};

/// Maximum number of outbound streams besides requests, including those that are still closing.
const STREAMS_MAX: usize = 512;

/// State that all connections of a node share.
pub(super) struct Endpoint {
    pub(super) credentials: Arc<CurrentCredentials>,
    /// Set after binding, which may choose the port, and before the node runs.
    pub(super) advertised: OnceLock<SocketAddr>,
    pub(super) timeout: Duration,
    /// The node's limits on requests in all and per member, which add to those on connections.
    pub(super) requests_max: usize,
    pub(super) member_requests_max: usize,
    streams: Arc<Semaphore>,
    pub(super) on_error: OnError,
}

impl Endpoint {
    pub(super) fn new(tls: &Tls, config: &Config, has_requests: bool) -> Endpoint {
        let [requests_max, member_requests_max] = [config.requests.open_max, config.requests.per_member_max]
            .map(|max| if has_requests { usize::from(max) } else { 0 });
        Endpoint {
            credentials: tls.credentials.clone(),
            advertised: OnceLock::new(),
            timeout: config.stream.timeout,
            requests_max,
            member_requests_max,
            streams: Arc::new(Semaphore::new(STREAMS_MAX + requests_max)),
            on_error: tls.on_error.clone(),
        }
    }

    pub(super) fn report<T>(&self, peer: SocketAddr, result: io::Result<T>) -> Option<T> {
        result.map_err(|error| (self.on_error)(peer, error)).ok()
    }
}

#[derive(Clone)]
pub(super) struct Transport(pub(super) Arc<Endpoint>);

impl Runtime for Transport {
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
            let chain = peer_chain(&connection);
            let (stream, relay) = PipedStream::new(connection, endpoint.timeout)?;
            tokio::spawn(async move {
                endpoint.report(to, endpoint.credentials.while_trusted(chain, relay).await);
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
