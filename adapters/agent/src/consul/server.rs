//! Builds and runs the HTTP server.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use tidings_tokio::MemberRequest;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::ConsulApi;
use super::cache::Cache;
use super::entry_cache::EntryCache;
use super::event_log::EventLog;
use super::external_coordinates::ExternalCoordinates;
use super::forwarded;
use super::history::{self, History};
use super::overview_feed::LatestResponse;
use super::query_store::Queries;
use crate::catalog::LiveCatalog;
use crate::config::{HttpConfig, RegistryConfig};
use crate::control::Control;
use crate::dns::{self, Counts};
use crate::errors::ListenError;
use crate::listen::{self, RpcListener};
use crate::operations::{Operator, Process, ReloadRequest};
use crate::persist::data_dir::QUERIES;
use crate::socket::Listener;
use crate::store;
use crate::store::forward::Forwarder;
use crate::tls::{CertificateError, Certificates};
use crate::web::{Style, serve};

/// Loads the server's TLS certificates, if it has any.
pub(crate) fn load_certificates(config: &HttpConfig) -> Result<Option<Arc<Certificates>>, CertificateError> {
    let Some((cert, key)) = &config.tls else { return Ok(None) };
    Ok(Some(Arc::new(Certificates::load_with_clients(cert, key, config.rules.client_ca())?)))
}

/// The HTTP server before the node runs. The default has no socket, and only answers requests that other agents forward.
#[derive(Default)]
pub(crate) struct Bound {
    listener: Option<RpcListener>,
    certificates: Option<Arc<Certificates>>,
}

impl Bound {
    pub(crate) fn build(
        config: &HttpConfig,
        certificates: Option<Arc<Certificates>>,
        socket_mode: u32,
    ) -> Result<Bound, ListenError> {
        let listener = match config.rules.socket() {
            Some(path) => listen::unix(path, socket_mode)?,
            None => RpcListener::Tcp(listen::tcp(&config.addr.to_string())?),
        };
        Ok(Bound { listener: Some(listener), certificates })
    }

    pub(crate) fn serve(
        self,
        registry: &RegistryConfig,
        catalog: &LiveCatalog,
        operator: &Operator,
        dns: Option<&dns::Server>,
        store: store::StoreHandle,
        forwarded: Option<mpsc::Receiver<MemberRequest>>,
    ) -> std::io::Result<Server> {
        let setup = Setup {
            config: registry.http.clone().unwrap_or_else(HttpConfig::unserved),
            registry: registry.clone(),
            directory: catalog.clone(),
            control: operator.control.clone(),
            dns_port: dns.map(|dns| dns.addr().port()),
            dns_counts: dns.map(dns::Server::counts).unwrap_or_default(),
            certificates: self.certificates,
            queries: registry.data_dir.as_ref().map(|dir| dir.join(QUERIES)),
            reload: operator.process.reloads.clone(),
            store,
        };
        let listener = self.listener.map(Listener::new).transpose()?;
        Server::start_with(listener, setup, forwarded, Some(operator.clone()))
    }
}

/// The configuration and dependencies of a [`Server`].
pub struct Setup {
    /// The HTTP settings. The caller binds the socket.
    pub config: HttpConfig,
    /// What may be registered, and the name of the data centre.
    pub registry: RegistryConfig,
    /// The catalog, which the server keeps up to date.
    pub directory: LiveCatalog,
    /// The agent's operations on its node.
    pub control: Control,
    /// The port of the agent's DNS server, if any, as reported to clients.
    pub dns_port: Option<u16>,
    /// The DNS server's counters, for the metrics endpoint.
    pub dns_counts: Arc<Counts>,
    /// TLS certificates; `None`: plain HTTP.
    pub certificates: Option<Arc<Certificates>>,
    /// The file that persists prepared queries, if any.
    pub queries: Option<PathBuf>,
    /// The channel for reload requests. Without a receiver they fail.
    pub reload: mpsc::Sender<ReloadRequest>,
    /// Keys, sessions and locks; the default: this agent has none.
    pub store: store::StoreHandle,
}

/// A running HTTP server. Dropping it closes the listener and all connections.
#[derive(Debug)]
pub struct Server {
    addr: SocketAddr,
    tasks: Vec<JoinHandle<()>>,
    process: Process,
    certificates: Option<Arc<Certificates>>,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

impl Server {
    /// Serves a node's registry on a listening socket.
    ///
    /// # Errors
    /// The socket has no address any more.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn start(listener: TcpListener, setup: impl Into<Setup>) -> std::io::Result<Server> {
        Server::start_with(Some(Listener::Tcp(listener)), setup.into(), None, None)
    }

    /// Like [`start`](Self::start), with an optional listener, forwarded requests and the agent's operations.
    fn start_with(
        listener: Option<Listener>,
        setup: Setup,
        forwarded: Option<mpsc::Receiver<MemberRequest>>,
        operator: Option<Operator>,
    ) -> std::io::Result<Server> {
        let addr = listener.as_ref().map_or(Ok(listen::NOWHERE), Listener::local_addr)?;
        let Setup {
            config,
            registry,
            directory,
            control,
            dns_port,
            dns_counts,
            certificates,
            queries,
            reload,
            store,
        } = setup;
        let mut tasks = vec![tokio::spawn(directory.clone().follow())];
        let process = operator.as_ref().map_or_else(|| Process::new(reload), |it| it.process.clone());
        let events = EventLog::new();
        tasks.push(tokio::spawn(events.clone().follow(directory.clone())));
        let history = History::new(history::now());
        // Without a socket no client can read it.
        if listener.is_some() {
            tasks.push(tokio::spawn(history::record(history.clone(), directory.node().clone())));
        }
        let (limits, style) = (registry.limits, Style { pretty: config.pretty });
        let forwarder = Forwarder::new(directory.clone(), control.log().clone(), control.gate().clone());
        let api = Arc::new(ConsulApi {
            config,
            registry,
            catalog: directory,
            control,
            dns_port,
            dns_counts,
            events,
            history,
            latest_overview: LatestResponse::default(),
            cache: Cache::default(),
            entry_cache: EntryCache::default(),
            queries: Queries::new(queries),
            external_coordinates: ExternalCoordinates::default(),
            store_backend: store.0,
            forwarder,
            process: process.clone(),
            operator,
        });
        tasks.extend(
            forwarded.map(|requests| tokio::spawn(forwarded::answer_all(Arc::clone(&api), requests))),
        );
        tasks.extend(listener.map(|listener| serve(listener, api, limits, style, certificates.clone())));
        Ok(Server { addr, tasks, process, certificates })
    }

    /// Rereads the certificates. They take effect when the result is called, so that a reload can still be abandoned.
    pub(crate) fn reload(&self) -> Result<impl FnOnce(), CertificateError> {
        let loaded = self.certificates.as_ref().map(|it| it.read_again()).transpose()?;
        Ok(move || {
            if let (Some(certificates), Some(loaded)) = (&self.certificates, loaded) {
                certificates.install(loaded);
            }
        })
    }

    /// Waits until a client's leave request has been answered.
    pub async fn left(&self) {
        self.process.left().await;
    }

    /// The bound address; port 0 for a Unix socket.
    #[must_use]
    pub const fn addr(&self) -> SocketAddr {
        self.addr
    }
}
