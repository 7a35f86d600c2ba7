//! Builds and runs the HTTP server.

use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
use std::sync::Arc;

use tidings_agent_acl::Acls;
use tidings_agent_acl::agent_tokens::Overrides;
use tidings_agent_catalog::LiveCatalog;
use tidings_agent_config::{HttpConfig, RegistryConfig, StoreConfig};
use tidings_agent_member::control::Control;
use tidings_agent_member::dns_status::counts::Counts;
use tidings_agent_member::federation::Federation;
use tidings_agent_member::handlers::watch::Watches;
use tidings_agent_member::lookup::Lookups;
use tidings_agent_runtime::task::{self, BoxFuture};
use tidings_agent_runtime::threads::NodeThread;
use tidings_agent_runtime::util::listen;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::socket::Listener;
use tidings_agent_runtime::util::unix_time;
use tidings_agent_store as store;
use tidings_agent_store::api::call::{Context, Snapshots};
use tidings_agent_store::serve::StoreServer;
use tidings_agent_store::service::StoreService;
use tidings_agent_web::tls::{CertificateError, Certificates, Loaded};
use tidings_agent_web::{BoundEndpoint, Endpoint, Listeners, Style};
use tidings_core::config::Requests;
use tidings_tokio::MemberRequest;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::agent::latest_overview::LatestResponse;
use super::api::ConsulApi;
use super::catalog::cache::Cache;
use super::catalog::entry_cache::EntryCache;
use super::event_log::EventLog;
use super::gateway_server;
use super::history::{self, History};
use super::query::replication;
use super::traffic::Traffic;
use crate::control_api::{Operator, Process, ReloadRequest};
use crate::member_requests::{Peers, serve_all};

/// Loads the server's TLS certificates, if it has any.
pub fn load_certificates(config: &HttpConfig) -> Result<Option<Arc<Certificates>>, CertificateError> {
    Ok(read_tls_files(config)?.map(|loaded| Arc::new(Certificates::new(loaded))))
}

fn read_tls_files(config: &HttpConfig) -> Result<Option<Loaded>, CertificateError> {
    let (clients, is_required) = (config.rules.client_ca(), config.rules.requires_client_cert());
    config.tls.as_ref().map(|(cert, key)| Loaded::read(cert, key, clients, is_required)).transpose()
}

/// The HTTP server before the node runs. The default has no socket, and only answers requests that other agents forward.
#[derive(Default)]
pub struct Bound {
    pub sockets: Vec<BoundEndpoint>,
    pub agent_tokens: Overrides,
    pub certificates: Option<Arc<Certificates>>,
}

/// Takes the place of the HTTP listener in the agent's simulation.
#[cfg(feature = "simulation")]
pub static SIMULATED_LISTENER: std::sync::OnceLock<fn(Arc<ConsulApi>)> = std::sync::OnceLock::new();

impl Bound {
    pub fn serve(
        self,
        registry: &RegistryConfig,
        lookups: Arc<Lookups>,
        operator: &Operator,
        dns: Option<(u16, Arc<Counts>)>,
        store: store::StoreHandle,
        members: MemberRequests,
    ) -> Server {
        let setup = Setup {
            config: registry.http.clone().unwrap_or_else(HttpConfig::unserved),
            registry: registry.clone(),
            directory: lookups.catalog.clone(),
            control: operator.control.clone(),
            dns_port: dns.as_ref().map(|(port, _)| *port),
            dns_counts: dns.map(|(_, counts)| counts).unwrap_or_default(),
            certificates: self.certificates,
            // `lookups` has them.
            queries: None,
            reload: operator.process.reloads.clone(),
            store,
        };
        Server::start_with(self.sockets, setup, members, Some(operator.clone()), lookups, self.agent_tokens)
    }
}

/// The requests between members that the server takes part in.
pub struct MemberRequests {
    /// Those of this cluster's members, if this agent hosts the store or is a gateway.
    pub lan: Option<mpsc::Receiver<MemberRequest>>,
    /// Those of other datacenters, if it is a gateway.
    pub wan: Option<mpsc::Receiver<MemberRequest>>,
    /// The store's share of the node's requests.
    pub bounds: Requests,
    pub thread: NodeThread,
}

impl MemberRequests {
    fn serve(self, api: &Arc<ConsulApi>) -> impl Iterator<Item = JoinHandle<()>> + use<> {
        let store = Arc::new(StoreServer::new(Arc::clone(&api.store), api.clone(), self.bounds.open_max));
        let peers =
            Arc::new(Peers::new(api.control.clone(), api.federation.clone(), store, api.operator.clone()));
        let lan = self.lan.map(|requests| {
            let peers = Arc::clone(&peers);
            task::spawn(serve_all(requests, move |it| Arc::clone(&peers).answer(it)))
        });
        let wan = self.wan.map(|requests| {
            let api = Arc::clone(api);
            task::spawn(serve_all(requests, move |it| gateway_server::answer(api.clone(), peers.clone(), it)))
        });
        lan.into_iter().chain(wan)
    }
}

/// The configuration and dependencies of a [`Server`].
pub struct Setup {
    /// The HTTP settings. The caller binds the socket.
    pub config: HttpConfig,
    /// What may be registered, and the name of the datacenter.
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
pub struct Server {
    addr: SocketAddr,
    // The released type is unwind safe, and must stay so.
    listeners: AssertUnwindSafe<Listeners<ConsulApi>>,
    /// There is no `https_addr`, so any certificates apply to `http_addr`.
    is_all_tls: bool,
    #[doc(hidden)]
    pub watches: AssertUnwindSafe<Watches<ConsulApi>>,
    tasks: Vec<JoinHandle<()>>,
    process: Process,
    certificates: Option<Arc<Certificates>>,
}

impl std::fmt::Debug for Server {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Server").field("endpoints", &self.endpoints()).finish_non_exhaustive()
    }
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
        let setup: Setup = setup.into();
        let bounds = setup.directory.node().config().requests.clone();
        let members = MemberRequests { lan: None, wan: None, bounds, thread: NodeThread::default() };
        // There is no agent that would track the store.
        let tracking =
            setup.control.track_store(setup.directory.clone(), setup.store.0.as_ref(), None, None, None);
        let federation = Federation::new(setup.directory.node(), None, &setup.registry.datacenter, false);
        let lookups = Lookups::new(
            setup.directory.clone(),
            setup.control.gate().clone(),
            federation,
            setup.queries.clone(),
        );
        let socket = BoundEndpoint::new(Endpoint::Http(listener.local_addr()?), Listener::Tcp(listener))?;
        let mut server =
            Server::start_with(vec![socket], setup, members, None, Arc::new(lookups), Overrides::default());
        server.tasks.push(task::spawn(tracking));
        Ok(server)
    }

    /// Like [`start`](Self::start), with optional listeners, other members' requests, and the agent's other parts.
    fn start_with(
        sockets: Vec<BoundEndpoint>,
        setup: Setup,
        members: MemberRequests,
        operator: Option<Operator>,
        lookups: Arc<Lookups>,
        agent_tokens: Overrides,
    ) -> Server {
        let Setup {
            config,
            registry,
            directory,
            control,
            dns_port,
            dns_counts,
            certificates,
            reload,
            store,
            ..
        } = setup;
        let mut tasks = vec![task::spawn(directory.clone().follow_on_demand(members.thread.clone()))];
        let process = operator.as_ref().map_or_else(|| Process::new(reload), |it| it.process.clone());
        let events = EventLog::new();
        tasks.push(task::spawn(events.clone().follow(directory.clone())));
        let history = History::new(unix_time::millis());
        // Without a socket only other datacenters can read it.
        if !sockets.is_empty() || members.wan.is_some() {
            // Only on the node's thread does a view never run ahead of the notices that explain it.
            tasks.push(members.thread.spawn(history::record(history.clone(), directory.node().clone())));
        }
        let (limits, style) = (registry.limits, Style { pretty: config.pretty });
        let context = Context {
            catalog: directory.clone(),
            gate: control.gate().clone(),
            tracker: control.store().clone(),
            log: control.log().clone(),
            datacenter: registry.datacenter.clone(),
            snapshots: Snapshots::default(),
        };
        let is_shared = registry.store.as_ref().is_some_and(StoreConfig::is_on_disk)
            || control.store().shares_dev_store();
        let store = Arc::new(StoreService::new(context, store.0, is_shared, &members.bounds));
        if let Some(operator) = &operator {
            operator.local.store.get_or_init(|| Arc::downgrade(&store));
        }
        let acls = Arc::new(Acls::new(
            Arc::clone(&store),
            &registry.access,
            agent_tokens,
            registry.data_dir.clone(),
        ));
        tasks.push(task::spawn(Arc::clone(&acls).run()));
        let api = Arc::new(ConsulApi {
            reloaded_rules: config.rules.clone().into(),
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
            store,
            acls,
            federation: lookups.federation.clone(),
            lookups,
            traffic: Traffic::default(),
            process: process.clone(),
            operator,
        });
        #[cfg(feature = "simulation")]
        if let Some(serve) = SIMULATED_LISTENER.get() {
            serve(Arc::clone(&api));
        }
        if let Some(operator) = api.operator.as_ref().filter(|_| api.registry.consul.is_on) {
            let api = Arc::downgrade(&api);
            operator.local.consul_stats.get_or_init(|| {
                Box::new(move || {
                    api.upgrade().map(|api| super::agent::info::of_servers(&api)).unwrap_or_default()
                })
            });
        }
        tasks.extend(members.serve(&api));
        tasks.push(task::spawn(replication::follow(Arc::clone(&api))));
        tasks.push(task::spawn(super::servers::publish_port(
            api.control.clone(),
            api.registry.consul.server.port,
        )));
        let is_all_tls = !sockets.iter().any(|it| it.configured.is_https());
        let watches = Watches::new(Arc::clone(&api));
        watches.replace(&api.registry.watches);
        let listeners = Listeners::new(api, limits, style);
        listeners.add(sockets, certificates.as_ref(), is_all_tls);
        let addr = listeners.actual().first().and_then(Endpoint::tcp_addr).unwrap_or(listen::NOWHERE);
        let (listeners, watches) = (AssertUnwindSafe(listeners), AssertUnwindSafe(watches));
        Server { addr, listeners, is_all_tls, watches, tasks, process, certificates }
    }

    #[doc(hidden)]
    pub fn acls(&self) -> &Acls {
        &self.listeners.api().acls
    }

    #[doc(hidden)]
    pub fn certificates(&self) -> Option<Arc<Certificates>> {
        self.certificates.clone()
    }

    /// Reads the TLS files of `next`. They and its rules take effect when the result is called, so that a reload can still
    /// be abandoned.
    #[doc(hidden)]
    pub fn reload(&self, next: &HttpConfig) -> Result<impl FnOnce(), CertificateError> {
        let loaded = read_tls_files(next)?;
        Ok(move || {
            if let (Some(certificates), Some(loaded)) = (&self.certificates, loaded) {
                certificates.install(loaded);
            }
            let before =
                std::mem::replace(&mut *lock(&self.listeners.api().reloaded_rules), next.rules.clone());
            if next.rules.blocks_more_than(&before) {
                self.listeners.close_connections();
            }
        })
    }

    /// Waits until a client's leave request has been answered.
    pub async fn left(&self) {
        self.process.left().await;
    }

    /// The bound addresses.
    #[doc(hidden)]
    pub fn endpoints(&self) -> Vec<Endpoint> {
        self.listeners.actual()
    }

    /// Serves the `added` sockets, and closes those that are no longer `wanted`.
    #[doc(hidden)]
    pub fn listen_on<'a>(&'a self, wanted: &'a [Endpoint], added: Vec<BoundEndpoint>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.listeners.add(added, self.certificates.as_ref(), self.is_all_tls);
            self.listeners.retain(wanted).await;
        })
    }

    /// The first bound address at startup; port 0 for a Unix socket. With both HTTP and HTTPS, this is a plain HTTP address.
    #[must_use]
    pub const fn addr(&self) -> SocketAddr {
        self.addr
    }
}
