//! A ZooKeeper session. It outlives its connections, and its ephemeral nodes end with it.
//!
//! The client library reconnects with exponential back-off until the session expires. This module connects on demand
//! instead, so that the caller's back-off applies and new servers are used.

use std::collections::HashMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;
use std::time::Duration;

use spawns_core::{Spawn, Task};
use tokio::sync::OnceCell;
use tokio::task::AbortHandle;
use tokio::time::Instant;
use zookeeper_client::{Client, Error as Reason, SessionInfo};

use super::cleanup::PendingDeletes;
use super::layout::Layout;
use super::servers::Servers;
use crate::discovery::error::Error;

/// A server that is silent for so long is given up, however long the session lasts.
const SILENCE: Duration = Duration::from_secs(10);

/// A session that is created on demand, and again after it expires.
pub(super) struct Session {
    servers: Arc<Servers>,
    /// The session time-out requested from the servers.
    timeout: Duration,
    link: tokio::sync::Mutex<Option<Arc<ServerConnection>>>,
    /// The node of each instance that was put there on this session, and its newest registration.
    nodes: Mutex<HashMap<String, (String, u64)>>,
    earlier: Mutex<Earlier>,
    pending_deletes: Mutex<PendingDeletes>,
}

/// The nodes of a service are listed again for a new instance once the list is so old.
const LIST_TIME: Duration = Duration::from_secs(5);

/// The nodes of other programs, by service.
type Earlier = HashMap<String, (Instant, Arc<OnceCell<Nodes>>)>;
/// Nodes by the ID of their instances.
type Nodes = Mutex<HashMap<String, Vec<String>>>;

/// Why there is no connection.
enum ConnectError {
    /// The session has expired.
    Session,
    Other(Error),
}

impl Session {
    pub(super) fn new(servers: Arc<Servers>, timeout: Duration) -> Arc<Session> {
        Arc::new(Session {
            servers,
            timeout,
            link: tokio::sync::Mutex::default(),
            nodes: Mutex::default(),
            earlier: Mutex::default(),
            pending_deletes: Mutex::default(),
        })
    }

    /// The current connection, or a new one.
    pub(super) async fn link(&self) -> Result<Arc<ServerConnection>, Error> {
        let mut link = self.link.lock().await;
        let known = match &*link {
            Some(link) if link.is_up() => {
                self.servers.refresh();
                return Ok(link.clone());
            }
            Some(link) => link.close(),
            None => None,
        };
        let was_known = known.is_some();
        let mut made = self.connect(known).await;
        if was_known && matches!(made, Err(ConnectError::Session)) {
            made = self.connect(None).await;
        }
        let new = match made {
            Ok(new) => Arc::new(new),
            Err(ConnectError::Session) => {
                return Err(self.servers.unreachable("it closes new sessions immediately"));
            }
            Err(ConnectError::Other(error)) => return Err(error),
        };
        if link.as_ref().is_none_or(|old| old.id() != new.id()) {
            self.nodes().clear();
            self.earlier.lock().unwrap_or_else(PoisonError::into_inner).clear();
        }
        *link = Some(new.clone());
        Ok(new)
    }

    async fn connect(&self, known: Option<SessionInfo>) -> Result<ServerConnection, ConnectError> {
        let servers = self.servers.list().await.map_err(ConnectError::Other)?;
        let mut connector = Client::connector()
            .with_session_timeout(self.timeout)
            .with_connection_timeout((self.timeout * 2 / 5).min(SILENCE))
            .with_fail_eagerly();
        if let Some(login) = self.servers.login() {
            connector = connector.with_auth("digest", login.as_bytes());
        }
        if let Some(known) = known {
            connector = connector.with_session(known);
        }
        let (spawner, list) = (Spawner::default(), servers.join(","));
        let mut connecting = pin!(connector.connect(&list));
        let connected = poll_fn(|cx| {
            let _scope = spawns_core::enter(&spawner);
            connecting.as_mut().poll(cx)
        });
        let client = match connected.await {
            Ok(client) => client,
            Err(Reason::SessionExpired) => return Err(ConnectError::Session),
            Err(Reason::NoHosts | Reason::Timeout) => {
                return Err(ConnectError::Other(self.servers.silent(&servers).await));
            }
            Err(reason) => return Err(ConnectError::Other(self.servers.error("/", reason))),
        };
        // This server may lag behind the previous one. The next request waits for the sync.
        drop(client.sync("/"));
        let task = spawner.task().take();
        Ok(ServerConnection { client, task, is_open: Mutex::new(true) })
    }

    fn nodes(&self) -> MutexGuard<'_, HashMap<String, (String, u64)>> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The node of an instance, if it was put there on this session.
    pub(super) fn node(&self, instance: &str) -> Option<String> {
        self.nodes().get(instance).map(|(path, _)| path.clone())
    }

    /// Whether the node of an instance belongs to a registration other than `registration`.
    pub(super) fn is_handed_over(&self, instance: &str, registration: u64) -> bool {
        self.nodes().get(instance).is_some_and(|(_, owner)| *owner != registration)
    }

    pub(super) fn set_node(&self, instance: &str, path: &str, registration: u64) {
        self.nodes().insert(instance.to_owned(), (path.to_owned(), registration));
    }

    /// The nodes that other programs created for an instance. The list is cached for a few seconds, since a program may
    /// register thousands of instances.
    pub(super) async fn take_earlier(
        &self,
        link: &ServerConnection,
        layout: Layout,
        parent: &str,
        id: &str,
    ) -> Result<Vec<String>, Reason> {
        let earlier = {
            let mut services = self.earlier.lock().unwrap_or_else(PoisonError::into_inner);
            services.retain(|_, (listed, _)| listed.elapsed() < LIST_TIME);
            let new = || (Instant::now(), Arc::default());
            services.entry(parent.to_owned()).or_insert_with(new).1.clone()
        };
        let list = async {
            let names = match link.client.list_children(parent).await {
                Err(Reason::NoNode) => Vec::new(),
                names => names?,
            };
            let mut earlier: HashMap<String, Vec<String>> = HashMap::new();
            for name in &names {
                if let Some(id) = layout.id(name) {
                    earlier.entry(id.to_owned()).or_default().push(format!("{parent}/{name}"));
                }
            }
            Ok::<_, Reason>(Mutex::new(earlier))
        };
        let mut earlier =
            earlier.get_or_try_init(|| list).await?.lock().unwrap_or_else(PoisonError::into_inner);
        Ok(earlier.remove(id).unwrap_or_default())
    }

    pub(super) fn forget_node(&self, instance: &str, path: &str) {
        let mut nodes = self.nodes();
        if nodes.get(instance).is_some_and(|(node, _)| node == path) {
            nodes.remove(instance);
        }
    }

    pub(super) fn pending_deletes(&self) -> MutexGuard<'_, PendingDeletes> {
        self.pending_deletes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A connection of a session.
pub(super) struct ServerConnection {
    pub(super) client: Client,
    task: Option<AbortHandle>,
    /// The client panics if a watch is polled after its task has ended.
    is_open: Mutex<bool>,
}

impl ServerConnection {
    /// The session's number.
    pub(super) fn id(&self) -> i64 {
        self.client.session_id().0
    }

    fn is_up(&self) -> bool {
        use zookeeper_client::SessionState::{ConnectedReadOnly, SyncConnected};
        // The task may have ended silently, together with the runtime.
        let is_served = self.task.as_ref().is_some_and(|task| !task.is_finished());
        is_served && *self.open() && matches!(self.client.state(), SyncConnected | ConnectedReadOnly)
    }

    fn open(&self) -> MutexGuard<'_, bool> {
        self.is_open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Leaves the connection without ending the session, which is returned if it may go on.
    fn close(&self) -> Option<SessionInfo> {
        *self.open() = false;
        if let Some(task) = &self.task {
            task.abort();
        }
        (!self.client.state().is_terminated()).then(|| self.client.session().clone())
    }

    /// Waits for a watch notification. `None`: the connection was lost.
    pub(super) async fn notified<T>(&self, event: impl Future<Output = T>) -> Option<T> {
        let (mut states, mut event) = (self.client.state_watcher(), pin!(event));
        while self.is_up() {
            let event = poll_fn(|cx| {
                let is_open = self.open();
                if *is_open { event.as_mut().poll(cx).map(Some) } else { Poll::Ready(None) }
            });
            tokio::select! {
                biased;
                _ = states.changed() => {}
                event = event => return event,
            }
        }
        None
    }

    /// Deletes a node, if it is there, is of this session, and is still unused once the server has said so.
    pub(super) async fn delete(&self, path: &str, is_unused: impl Fn() -> bool) -> Result<(), Reason> {
        let owner = self.client.check_stat(path).await?.map(|stat| stat.ephemeral_owner);
        if owner != Some(self.id()) || !is_unused() {
            return Ok(());
        }
        match self.client.delete(path, None).await {
            Err(Reason::NoNode) => Ok(()),
            deleted => deleted,
        }
    }
}

/// Runs the client's task where it can be ended.
#[derive(Default)]
struct Spawner(Mutex<Option<AbortHandle>>);

impl Spawner {
    fn task(&self) -> MutexGuard<'_, Option<AbortHandle>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Spawn for Spawner {
    fn spawn(&self, task: Task) {
        *self.task() = Some(tokio::spawn(Box::into_pin(task.future)).abort_handle());
    }
}
