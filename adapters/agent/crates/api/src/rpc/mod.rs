//! The RPC server (`adapters/agent/docs/control.md#rpc-protocol`).

mod apps;
mod auth;
mod authorize;
mod command;
mod connection;
mod records;

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use tidings_agent_config::handlers::filter::EventScript;
use tidings_agent_member::control::Control;
pub use tidings_agent_member::event_hub::Hub;
use tidings_agent_runtime::log::{Level, RateLimitedLog};
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::clients::Clients;
use tidings_agent_runtime::util::listen::{NOWHERE, RpcListener};
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::socket::Listener;
use tidings_agent_runtime::util::text::constant_time_eq;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use self::auth::ConfiguredKey;
use crate::blued::Blued;
use crate::control_api::members::MembersCache;
use crate::control_api::{Operator, Process};

/// Concurrent clients, above which idle ones are evicted. Together with gossip streams this stays below the default limit
/// of 1024 file descriptors.
const CLIENTS_MAX: usize = 512;
/// How often an idle server checks that its socket file still exists.
const SOCKET_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Pause after a failed accept, usually for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The configuration and dependencies of a [`Server`].
pub struct Setup {
    /// The agent's operations on its node.
    pub control: Control,
    /// The source of event streams.
    pub hub: Hub,
    /// The key clients have to send; empty: none.
    pub auth_key: String,
    /// The handlers at start-up, which `stats` shows even after a reload.
    pub handlers: Arc<[EventScript]>,
    /// Apps and routers, if the agent has them.
    pub blued: Option<Blued>,
}

/// What all connections share.
pub(crate) struct Shared {
    control: Control,
    hub: Hub,
    /// The key in effect; empty: none. Connections watch it.
    auth_key: watch::Sender<String>,
    /// Unset if the agent cannot reload.
    configured_key: OnceLock<ConfiguredKey>,
    handlers: Arc<[EventScript]>,
    blued: Option<Blued>,
    /// For `call`. `None`: the server runs on a bare node, without an agent.
    operator: Option<Operator>,
    members: MembersCache,
    client_log: RateLimitedLog,
    clients: Arc<Clients>,
    /// Bytes of unfinished requests of all clients.
    unfinished: AtomicUsize,
    accepted: AtomicU64,
    commands: AtomicU64,
    /// Set when connections have to end.
    closing: watch::Sender<bool>,
    process: Process,
}

impl Shared {
    /// Whether clients must authenticate.
    fn has_key(&self) -> bool {
        !self.auth_key.borrow().is_empty()
    }

    fn is_key(&self, key: &str) -> bool {
        constant_time_eq(key, &self.auth_key.borrow())
    }
}

/// A running server; dropping it closes its port or socket file and all connections.
pub struct Server {
    shared: Arc<Shared>,
    /// `None`: it is switched off.
    acceptor: Mutex<Option<JoinHandle<()>>>,
    local_addr: Mutex<SocketAddr>,
}

impl Server {
    /// Serves clients on an open port.
    ///
    /// # Errors
    /// The runtime does not take the socket.
    pub fn start(listener: std::net::TcpListener, setup: Setup) -> io::Result<Server> {
        Server::start_with(Some(RpcListener::Tcp(listener)), setup, None)
    }

    /// Like [`start`](Self::start), with an optional listener of any kind and the agent's operations.
    #[doc(hidden)]
    pub fn start_with(
        listener: Option<RpcListener>,
        setup: Setup,
        operator: Option<Operator>,
    ) -> io::Result<Server> {
        let Setup { control, hub, auth_key, handlers, blued } = setup;
        let local_addr = listener.as_ref().map_or(Ok(NOWHERE), RpcListener::local_addr)?;
        let listener = listener.map(Listener::new).transpose()?;
        let process = match &operator {
            Some(operator) => operator.process.clone(),
            None => Process::new(mpsc::channel(1).0),
        };
        let client_log = RateLimitedLog::new(control.log().clone(), "agent.ipc", "client errors");
        let shared = Arc::new(Shared {
            control,
            hub,
            auth_key: watch::Sender::new(auth_key),
            configured_key: OnceLock::new(),
            handlers,
            blued,
            operator,
            members: MembersCache::default(),
            client_log,
            clients: Arc::default(),
            unfinished: AtomicUsize::new(0),
            accepted: AtomicU64::new(0),
            commands: AtomicU64::new(0),
            closing: watch::Sender::new(false),
            process,
        });
        let acceptor = listener.map(|listener| task::spawn(accept(listener, Arc::clone(&shared))));
        Ok(Server { shared, acceptor: Mutex::new(acceptor), local_addr: Mutex::new(local_addr) })
    }

    /// Accepts clients on this listener instead of the present one.
    #[doc(hidden)]
    pub fn listen_on(&self, listener: Listener) -> io::Result<()> {
        let addr = listener.local_addr()?;
        *lock(&self.local_addr) = addr;
        if let Some(blued) = &self.shared.blued {
            blued.set_rpc_addr(addr);
        }
        let next = task::spawn(accept(listener, Arc::clone(&self.shared)));
        lock(&self.acceptor).replace(next).iter().for_each(JoinHandle::abort);
        Ok(())
    }

    /// The bound address; port 0 for a Unix socket, or if RPC is off.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        *lock(&self.local_addr)
    }

    /// Whether clients must authenticate.
    #[doc(hidden)]
    pub fn has_key(&self) -> bool {
        self.shared.has_key()
    }

    /// Replaces the key. If it differs, connections that have neither the new key nor a token are closed.
    #[doc(hidden)]
    pub fn set_key(&self, key: &str) {
        if !self.shared.is_key(key) {
            self.shared.auth_key.send_replace(key.to_owned());
        }
    }

    /// Lets a client reload if it presents the key that `read` finds in the configuration files. `read` may block.
    #[doc(hidden)]
    pub fn accept_configured_key(&self, read: impl Fn() -> Option<String> + Send + Sync + 'static) {
        self.shared.configured_key.get_or_init(|| ConfiguredKey::new(Arc::new(read)));
    }

    /// Waits until a client's leave request has been answered.
    pub async fn left(&self) {
        self.shared.process.left().await;
    }

    /// Connections accepted and commands received so far.
    #[must_use]
    pub fn counters(&self) -> (u64, u64) {
        (self.shared.accepted.load(Ordering::Relaxed), self.shared.commands.load(Ordering::Relaxed))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        lock(&self.acceptor).iter().for_each(JoinHandle::abort);
        self.shared.closing.send_replace(true);
    }
}

async fn accept(mut listener: Listener, shared: Arc<Shared>) {
    loop {
        let accepted = match timeout(SOCKET_CHECK_INTERVAL, listener.accept()).await {
            Ok(accepted) => accepted,
            Err(_) => {
                match listener.restore() {
                    Ok(true) => shared.control.log().warn(
                        "agent.ipc",
                        format_args!("Recreated the RPC socket file after it was deleted"),
                    ),
                    Ok(false) => {}
                    Err(error) => shared.client_log.write(
                        Level::Err,
                        format_args!("Failed to recreate deleted RPC socket file: {error}"),
                    ),
                }
                continue;
            }
        };
        let (socket, from) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                shared.client_log.write(Level::Err, format_args!("Failed to accept client: {error}"));
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let clients = shared.clients.count();
        if clients >= CLIENTS_MAX || !socket.has_spare_fds() {
            let what = if clients >= CLIENTS_MAX { "" } else { "running out of file descriptors: " };
            let idle = shared.clients.evict_idle(None, Duration::ZERO);
            let (done, client) = match &idle {
                Some(idle) => ("closing idle connection", &idle.from),
                None => ("rejecting new connection", &from),
            };
            shared
                .client_log
                .write(Level::Warn, format_args!("{what}{clients} clients are connected, {done}: {client}"));
            if idle.is_none() {
                continue;
            }
        }
        shared.accepted.fetch_add(1, Ordering::Relaxed);
        shared.control.log().info("agent.ipc", format_args!("Accepted client: {from}"));
        let (client, shared) = (shared.clients.add(from), Arc::clone(&shared));
        task::spawn(async move {
            connection::serve(&socket, &client, &shared).await;
        });
    }
}
