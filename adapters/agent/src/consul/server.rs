//! Consul's API on a port: what it is given, and its tasks.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use tidings_tokio::MemberRequest;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;

use super::ConsulApi;
use super::cache::Cache;
use super::entry_cache::EntryCache;
use super::event_log::EventLog;
use super::external_coordinates::ExternalCoordinates;
use super::forwarded;
use super::query_store::Queries;
use crate::catalog::LiveCatalog;
use crate::config::{HttpConfig, RegistryConfig};
use crate::control::Control;
use crate::dns::Counts;
use crate::operations::Operator;
use crate::socket::Listener;
use crate::store;
use crate::store::forward::Forwarder;
use crate::tls::Certificates;
use crate::web::{Style, serve};

/// A client asks for the configuration to be read again, and waits for what came of it.
pub type ReloadRequest = oneshot::Sender<Result<(), String>>;

/// What the API is about, and how it is served.
pub struct Setup {
    /// How it is served. The socket is open already.
    pub config: HttpConfig,
    /// What may be registered, and the name of the data centre.
    pub registry: RegistryConfig,
    /// The catalog, which the server keeps up to date.
    pub directory: LiveCatalog,
    /// The agent's operations on its node.
    pub control: Control,
    /// The port of the agent's DNS server, which clients are told; `None`: it has none.
    pub dns_port: Option<u16>,
    /// The counters of that server, which are shown with all others.
    pub dns_counts: Arc<Counts>,
    /// With these it is served over TLS.
    pub certificates: Option<Arc<Certificates>>,
    /// The file that prepared queries are kept in; `None`: they go with the process.
    pub queries: Option<PathBuf>,
    /// Requests to read the configuration again. Without a receiver they are refused.
    pub reload: mpsc::Sender<ReloadRequest>,
    /// Keys, sessions and locks; the default: this agent has none.
    pub store: store::StoreHandle,
}

/// A running HTTP server. Dropped, it takes no more connections, and ends those there are.
#[derive(Debug)]
pub struct Server {
    addr: SocketAddr,
    tasks: Vec<JoinHandle<()>>,
    left: watch::Receiver<bool>,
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

    /// The same, or without a port; also answers the requests that other agents pass on to this one, and lets clients
    /// command the agent.
    pub(crate) fn start_with(
        listener: Option<Listener>,
        setup: Setup,
        passed_on: Option<mpsc::Receiver<MemberRequest>>,
        operator: Option<Operator>,
    ) -> std::io::Result<Server> {
        let nowhere = Ok(SocketAddr::from(([0; 4], 0)));
        let addr = listener.as_ref().map_or(nowhere, Listener::local_addr)?;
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
        let (left, has_left) = watch::channel(false);
        let events = EventLog::new();
        tasks.push(tokio::spawn(events.clone().follow(directory.clone())));
        let (limits, style) = (registry.limits, Style { pretty: config.pretty });
        let forwarder = Forwarder::new(directory.clone(), control.log().clone());
        let api = Arc::new(ConsulApi {
            config,
            registry,
            directory,
            control,
            dns_port,
            dns_counts,
            events,
            cache: Cache::default(),
            parts: EntryCache::default(),
            queries: Queries::new(queries),
            positions: ExternalCoordinates::default(),
            keeper: store.0,
            forwarder,
            reload,
            operator,
            left,
        });
        tasks.extend(
            passed_on.map(|requests| tokio::spawn(forwarded::answer_all(Arc::clone(&api), requests))),
        );
        tasks.extend(listener.map(|listener| serve(listener, api, limits, style, certificates)));
        Ok(Server { addr, tasks, left: has_left })
    }

    /// Waits until a client made the agent leave and has been told so.
    pub async fn left(&self) {
        let mut left = self.left.clone();
        if left.wait_for(|left| *left).await.is_err() {
            // The server's task has ended: no client can ask for it any more.
            std::future::pending::<()>().await;
        }
    }

    /// Where it listens; port 0 if that is a socket file.
    #[must_use]
    pub const fn addr(&self) -> SocketAddr {
        self.addr
    }
}
