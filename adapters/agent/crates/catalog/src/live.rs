//! The catalog that HTTP and DNS read. It follows the node, and wakes requests that wait for a change of a
//! part of it.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, RwLockReadGuard};
use std::time::Duration;

use tidings_agent_runtime::threads::NodeThread;
use tidings_agent_runtime::threads::bulk;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::unix_time;
use tidings_agent_runtime::{env, task};
use tidings_core::registry::catalog::Node;
use tidings_core::registry::catalog::{Catalog, Changes};
use tidings_core::registry::record::Record;
use tidings_core::registry::service::Text;
use tidings_core::{Member, Status};
use tidings_tokio::Handle;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::Instant;

use super::join_state::{JoinState, NotJoined, Readiness};
use super::snapshots::Snapshots;

/// A part of the catalog whose changes a request can wait for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Watch {
    /// The list of nodes.
    Nodes,
    /// The set of instances.
    Services,
    /// The status of all checks.
    Checks,
    /// The look-up result for one service, by its lower-case name.
    Service(Text),
    /// Everything on one node, its name in any letter case.
    Node(Text),
}

impl Watch {
    /// Whether reading this part is large work.
    #[doc(hidden)]
    pub fn is_large(&self, catalog: &Catalog) -> bool {
        catalog.size() > bulk::ITEMS
            && match self {
                Watch::Nodes => catalog.nodes().nth(bulk::ITEMS).is_some(),
                Watch::Services | Watch::Checks => true,
                Watch::Service(name) => catalog.instance_count(name) > bulk::ITEMS,
                Watch::Node(name) => node_named(catalog, name)
                    .is_some_and(|node| node.services().chain(node.checks()).nth(bulk::ITEMS).is_some()),
            }
    }

    fn node(name: &str) -> Watch {
        Watch::Node(name.to_lowercase().as_str().into())
    }
}

/// A catalog that follows a node. Clones share it.
#[derive(Clone)]
pub struct LiveCatalog(Arc<Inner>);

#[doc(hidden)]
pub use self::LiveCatalog as Directory;

struct Inner {
    node: Handle,
    catalog: Snapshots,
    /// Exclusive during a large update, so that other tasks wait for it without blocking their threads.
    updating: tokio::sync::RwLock<()>,
    /// Blocking queries, by the part that they watch. The value is the catalog's index at its last change.
    waiting: Mutex<HashMap<Watch, watch::Sender<u64>>>,
    /// Whether the first sync has ended or timed out.
    settled: watch::Sender<bool>,
    /// Set for as long as lookups must fail because the agent is not ready.
    awaited_join: Mutex<Option<Arc<JoinState>>>,
    started: Instant,
    touched: Arc<Touched>,
    touched_services: Arc<Touched>,
}

/// The names of the nodes, or services, that have changed since the last read.
#[derive(Default)]
pub struct Touched {
    /// `None` without a subscriber.
    names: Mutex<Option<BTreeSet<Text>>>,
    more: Notify,
}

impl Touched {
    /// Waits for changed names. Supports one reader.
    pub async fn next(&self) -> BTreeSet<Text> {
        loop {
            let names = lock(&self.names).replace(BTreeSet::new());
            if let Some(names) = names.filter(|names| !names.is_empty()) {
                return names;
            }
            self.more.notified().await;
        }
    }

    /// Collects names from now on.
    fn subscribe(self: &Arc<Self>) -> Arc<Self> {
        lock(&self.names).get_or_insert_default();
        Arc::clone(self)
    }

    fn add(&self, names: impl IntoIterator<Item = Text>) {
        if let Some(touched) = &mut *lock(&self.names) {
            touched.extend(names);
            self.more.notify_one();
        }
    }
}

/// Time after start-up for which an agent that cannot join delays look-ups, and no agent treats its catalog as
/// complete.
const SYNC_TIMEOUT: Duration = Duration::from_secs(5);
/// Time after start-up for which the catalog is incomplete while it lacks the records of a live member. It covers two
/// push/pull intervals of the `lan` profile.
const RECORDS_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between checks for the first sync.
const SYNC_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Interval between checks for readiness once that sync has timed out.
const READY_POLL_INTERVAL: Duration = Duration::from_millis(100);

impl LiveCatalog {
    /// Creates the catalog of a running node. It is up to date only after [`refresh`](Self::refresh), and follows the
    /// node while [`follow`](Self::follow) runs.
    #[must_use]
    pub fn new(node: Handle) -> Self {
        let catalog = Snapshots::new(Catalog::new(unix_time::millis()));
        let settled = watch::Sender::new(true);
        let directory = LiveCatalog(Arc::new(Inner {
            node,
            catalog,
            updating: tokio::sync::RwLock::default(),
            waiting: Mutex::default(),
            settled,
            awaited_join: Mutex::default(),
            started: Instant::now(),
            touched: Arc::default(),
            touched_services: Arc::default(),
        }));
        directory.refresh();
        directory
    }

    /// Delays look-ups until the first anti-entropy sync with another member. An agent that has just started has an
    /// empty catalog, and its clients would treat every service as removed.
    #[doc(hidden)]
    pub fn delay_until_synced(&self) {
        self.0.settled.send_replace(false);
        let directory = self.clone();
        task::spawn(async move {
            let compared = || directory.node().inspect(|node| node.is_synced());
            let all = async {
                while let Ok(false) = compared().await {
                    tokio::time::sleep(SYNC_POLL_INTERVAL).await;
                }
            };
            let _ = tokio::time::timeout(SYNC_TIMEOUT, all).await;
            directory.catch_up().await;
            directory.0.settled.send_replace(true);
        });
    }

    /// Makes lookups fail until the agent is ready.
    #[doc(hidden)]
    pub fn require_join(&self, state: Arc<JoinState>) {
        *lock(&self.0.awaited_join) = Some(state);
    }

    /// Whether [`check_ready`](Self::check_ready) is known to succeed without waiting.
    #[doc(hidden)]
    pub fn is_ready(&self) -> bool {
        *self.0.settled.borrow() && lock(&self.0.awaited_join).is_none()
    }

    /// Whether [`check_ready`](Self::check_ready) has stopped waiting for the first sync, and has not succeeded yet.
    #[doc(hidden)]
    pub fn may_reject_lookups(&self) -> bool {
        *self.0.settled.borrow() && lock(&self.0.awaited_join).is_some()
    }

    /// Must precede every lookup across nodes. It waits for the first sync, so that a quick restart causes no errors.
    ///
    /// # Errors
    /// The agent is still joining or syncing.
    #[doc(hidden)]
    pub async fn check_ready(&self) -> Result<(), NotJoined> {
        self.synced().await;
        let Some(state) = lock(&self.0.awaited_join).clone() else { return Ok(()) };
        // Boxed, because it would enlarge the future of every lookup.
        if Box::pin(state.readiness(self.node())).await != Readiness::Ready {
            return Err(NotJoined);
        }
        Box::pin(self.catch_up()).await;
        *lock(&self.0.awaited_join) = None;
        Ok(())
    }

    /// Waits until lookups may be served, however long that takes.
    #[doc(hidden)]
    pub async fn ready(&self) {
        while self.check_ready().await.is_err() {
            tokio::time::sleep(READY_POLL_INTERVAL).await;
        }
    }

    /// Waits for the first sync, for [`SYNC_TIMEOUT`] at most. This is for the parts that also work on an agent that has not
    /// joined: the store, registrations and the web UI.
    #[doc(hidden)]
    pub async fn synced(&self) {
        let _ = self.0.settled.subscribe().wait_for(|settled| *settled).await;
    }

    /// Whether gossip knows no other live member.
    #[doc(hidden)]
    pub fn is_alone(&self) -> bool {
        self.0.node.view().iter().filter(|member| member.status() == Status::Alive).nth(1).is_none()
    }

    /// Whether an entry that the catalog lacks can be assumed not to exist. False just after start-up, even after a
    /// sync: the other member may have started at the same moment.
    #[doc(hidden)]
    pub fn is_complete(&self) -> bool {
        let view = self.0.node.view();
        let age = self.0.started.elapsed();
        if age < if self.is_alone() { SYNC_TIMEOUT } else { 2 * SYNC_TIMEOUT } {
            return false;
        }
        // Every member with a registry has a node record, so one without shows that its records have not arrived.
        let is_missing = |member: &Member| {
            member.status() == Status::Alive
                && member.identity().keeps_registry()
                && self.snapshot().node(member.name()).is_none_or(|node| node.info().is_none())
        };
        age >= RECORDS_TIMEOUT || !view.iter().any(is_missing)
    }

    /// The node that the catalog follows.
    pub fn node(&self) -> &Handle {
        &self.0.node
    }

    /// How many records this agent owns: nodes, instances and checks.
    #[doc(hidden)]
    pub fn own_records(&self) -> usize {
        let name = self.node().config().name.as_str();
        let registry = self.node().registry();
        registry.records().iter().filter(|it| *it.key().owner == *name && !it.key().is_transient()).count()
    }

    /// The current catalog. Release the guard quickly: it blocks updates. Do not read the catalog again while holding it.
    pub fn catalog(&self) -> RwLockReadGuard<'_, Catalog> {
        self.0.catalog.apply_backlog(|changes| self.wake(changes));
        self.0.catalog.read()
    }

    /// The current catalog, which can be kept without blocking updates.
    #[doc(hidden)]
    pub fn snapshot(&self) -> Arc<Catalog> {
        self.0.catalog.apply_backlog(|changes| self.wake(changes));
        self.0.catalog.latest()
    }

    /// Whether reading the whole catalog is large work.
    #[doc(hidden)]
    pub fn is_large(&self) -> bool {
        self.catalog().size() > bulk::ITEMS
    }

    /// A node's name in the catalog's letter case. Names are case-insensitive.
    #[doc(hidden)]
    pub fn canonical_name(&self, name: Text) -> Text {
        node_named(&self.snapshot(), &name).map_or(name, |node| node.name().clone())
    }

    /// Updates the catalog, and wakes the affected blocking queries. The result includes every change that the node
    /// confirmed before the call.
    ///
    /// The catalog is frozen while the node leaves, or its remaining clients would see other members' services vanish.
    pub fn refresh(&self) {
        self.0.catalog.update(&self.0.node, true, |changes| self.wake(changes));
    }

    /// As [`refresh`](Self::refresh), but a large update runs on another thread.
    #[doc(hidden)]
    pub async fn catch_up(&self) {
        let shared = self.0.updating.read().await;
        if self.0.catalog.update(&self.0.node, false, |changes| self.wake(changes)) {
            return;
        }
        drop(shared);
        let (_exclusive, catalog) = (self.0.updating.write().await, self.clone());
        // This fails only if the runtime is shutting down.
        let _ = env::spawn_blocking(move || catalog.refresh()).await;
    }

    /// As [`catch_up`](Self::catch_up), but leaves changes that nobody is waiting for to the next read.
    #[doc(hidden)]
    pub async fn catch_up_lazily(&self) {
        if !self.defer() {
            self.catch_up().await;
        }
    }

    /// Follows the node until it ends.
    pub async fn follow(self) {
        let mut changed = self.0.node.changes();
        changed.mark_changed();
        while changed.changed().await.is_ok() {
            self.catch_up().await;
        }
    }

    /// As [`follow`](Self::follow), but defers the changes that nobody is waiting for. It decides that on the node's
    /// thread, which is awake anyway.
    #[doc(hidden)]
    pub async fn follow_on_demand(self, thread: NodeThread) {
        let ((due, mut updates), catalog) = (mpsc::channel(1), self.clone());
        let mut changed = self.0.node.changes();
        let filter = thread.run(async move {
            while changed.changed().await.is_ok() {
                if !catalog.defer() {
                    // If the channel is full, an update is already due.
                    let _ = due.try_send(());
                }
            }
        });
        tokio::join!(filter, async {
            self.catch_up().await;
            while updates.recv().await.is_some() {
                self.catch_up().await;
            }
        });
    }

    /// Returns whether the node's latest changes can wait in the backlog. A client that subscribes too late for this
    /// check applies them with its first read.
    fn defer(&self) -> bool {
        let has_subscriber =
            [&self.0.touched, &self.0.touched_services].iter().any(|it| lock(&it.names).is_some());
        !has_subscriber
            && lock(&self.0.catalog.backlog)
                .defer(self.0.node.views(), |service, record| self.is_watched(service, record))
    }

    fn is_watched(&self, service: &str, record: &Record) -> bool {
        let service = Watch::Service(service.to_lowercase().into());
        let waiting = lock(&self.0.waiting);
        // An instance changes the list of checks too, if it gains or loses a placeholder check.
        [service, Watch::Checks, Watch::node(&record.key().node)]
            .iter()
            .any(|part| waiting.contains_key(part))
            || record.check().is_none() && waiting.contains_key(&Watch::Services)
    }

    /// Subscribes to changes of this part.
    #[doc(hidden)]
    pub fn watch(&self, what: Watch) -> watch::Receiver<u64> {
        let mut waiting = lock(&self.0.waiting);
        if waiting.len() == waiting.capacity() {
            // A client may wait for names that are never registered: no change would remove these.
            waiting.retain(|_, sender| sender.receiver_count() > 0);
        }
        let what = match what {
            Watch::Node(name) => Watch::node(&name),
            other => other,
        };
        waiting.entry(what).or_insert_with(|| watch::channel(0).0).subscribe()
    }

    /// Subscribes to the names of changed nodes. Supports one reader.
    #[doc(hidden)]
    pub fn touched(&self) -> Arc<Touched> {
        self.0.touched.subscribe()
    }

    /// Subscribes to the lower-case names of changed services. Supports one reader.
    #[doc(hidden)]
    pub fn touched_services(&self) -> Arc<Touched> {
        self.0.touched_services.subscribe()
    }

    /// Marks a node as changed.
    #[doc(hidden)]
    pub fn touch(&self, node: &str) {
        self.0.touched.add([node.into()]);
    }

    fn wake(&self, changes: &Changes) {
        if changes.is_empty() {
            return;
        }
        let index = self.0.catalog.read().index();
        self.0.touched.add(changes.nodes.iter().cloned());
        self.0.touched_services.add(changes.services.iter().cloned());
        let mut waiting = lock(&self.0.waiting);
        let some = |condition: bool, watch: Watch| condition.then_some(watch);
        let parts = changes.services.iter().cloned().map(Watch::Service);
        let parts = parts.chain(changes.nodes.iter().map(|name| Watch::node(name)));
        let parts = parts
            .chain(some(changes.any_node, Watch::Nodes))
            // Lists of services and checks can be filtered by the metadata of their nodes.
            .chain(some(changes.any_service || changes.any_node, Watch::Services))
            .chain(some(changes.any_check || changes.any_node, Watch::Checks));
        for part in parts {
            // Sending fails once all requests for this part have finished.
            if waiting.get(&part).is_some_and(|sender| sender.send(index).is_err()) {
                waiting.remove(&part);
            }
        }
    }
}

/// Finds a node by its exact name, or else case-insensitively, like a service.
pub fn node_named<'a>(catalog: &'a Catalog, name: &str) -> Option<&'a Node> {
    catalog.node(name).or_else(|| catalog.node_in_any_spelling(&name.to_lowercase()))
}
