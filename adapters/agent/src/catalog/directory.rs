//! The catalog that HTTP and DNS read. It follows the node, and wakes requests that wait for a change of a
//! part of it.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tidings_core::Status;
use tidings_core::registry::catalog::{Catalog, Changes};
use tidings_core::registry::service::Text;
use tidings_tokio::Handle;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// A part of the catalog whose changes a request can wait for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Watch {
    /// The list of nodes.
    Nodes,
    /// Which instances there are.
    Services,
    /// How all checks fare.
    Checks,
    /// What a look-up of one service shows, its name in small letters.
    Service(Text),
    /// Everything on one node, its name in any letter case.
    Node(Text),
}

impl Watch {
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
    catalog: RwLock<Catalog>,
    /// Requests that wait, by the part they wait for. The value is the catalog's index at its last change.
    waiting: Mutex<HashMap<Watch, watch::Sender<u64>>>,
    /// Whether the catalog may be told.
    settled: watch::Sender<bool>,
    started: Instant,
    touched: Arc<Touched>,
    touched_services: Arc<Touched>,
}

/// The names of the nodes, or of the services, that have changed since they were asked for last.
#[derive(Default)]
pub(crate) struct Touched {
    /// `None`: nobody asks.
    names: Mutex<Option<BTreeSet<Text>>>,
    more: Notify,
}

impl Touched {
    /// Waits until there are any. For one reader.
    pub(crate) async fn next(&self) -> BTreeSet<Text> {
        loop {
            let names = self.names.lock().unwrap_or_else(PoisonError::into_inner).replace(BTreeSet::new());
            if let Some(names) = names.filter(|names| !names.is_empty()) {
                return names;
            }
            self.more.notified().await;
        }
    }

    /// Collects names from now on.
    fn subscribe(self: &Arc<Self>) -> Arc<Self> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert_default();
        Arc::clone(self)
    }

    fn add(&self, names: impl IntoIterator<Item = Text>) {
        if let Some(touched) = &mut *self.names.lock().unwrap_or_else(PoisonError::into_inner) {
            touched.extend(names);
            self.more.notify_one();
        }
    }
}

/// How long after its start an agent that cannot join tells nothing of the catalog, and any agent does not know what
/// exists nowhere.
const PATIENCE: Duration = Duration::from_secs(5);
/// How often it looks whether it knows what others know.
const LOOK: Duration = Duration::from_millis(10);

impl LiveCatalog {
    /// Over a running node. It is up to date only after [`refresh`](Self::refresh), and follows the
    /// node while [`follow`](Self::follow) runs.
    #[must_use]
    pub fn new(node: Handle) -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let catalog = RwLock::new(Catalog::new(u64::try_from(now.as_millis()).unwrap_or(u64::MAX / 2)));
        let settled = watch::Sender::new(true);
        let directory = LiveCatalog(Arc::new(Inner {
            node,
            catalog,
            waiting: Mutex::default(),
            settled,
            started: Instant::now(),
            touched: Arc::default(),
            touched_services: Arc::default(),
        }));
        directory.refresh();
        directory
    }

    /// The node is about to join others. Look-ups wait until it has compared its records with theirs: an
    /// agent that has just started knows of no service, and its clients would take all of them for gone.
    pub(crate) fn delay_until_synced(&self) {
        self.0.settled.send_replace(false);
        let directory = self.clone();
        tokio::spawn(async move {
            let compared = || directory.node().inspect(|node| node.has_compared_registry());
            let all = async {
                while let Ok(false) = compared().await {
                    tokio::time::sleep(LOOK).await;
                }
            };
            let _ = tokio::time::timeout(PATIENCE, all).await;
            directory.refresh();
            directory.0.settled.send_replace(true);
        });
    }

    /// Whether the catalog may be told.
    pub(crate) fn is_synced(&self) -> bool {
        *self.0.settled.borrow()
    }

    /// Waits until the catalog may be told.
    pub(crate) async fn settled(&self) {
        let _ = self.0.settled.subscribe().wait_for(|settled| *settled).await;
    }

    /// Whether what the catalog lacks exists nowhere, as far as this agent can know. Just after the start it cannot, even if
    /// it has compared its records: the other member may have started in the same moment.
    pub(crate) fn is_complete(&self) -> bool {
        let view = self.0.node.view();
        let is_alone = view.iter().filter(|member| member.status() == Status::Alive).nth(1).is_none();
        self.0.started.elapsed() >= if is_alone { PATIENCE } else { 2 * PATIENCE }
    }

    /// The node it is about.
    pub fn node(&self) -> &Handle {
        &self.0.node
    }

    /// How many records this agent owns: nodes, instances and checks.
    pub(crate) fn own_records(&self) -> usize {
        let name = self.node().config().name.as_str();
        self.node().registry().records().iter().filter(|record| *record.key().owner == *name).count()
    }

    /// The catalog as it is now. It is not brought up to date while the guard is held: be brief.
    pub fn catalog(&self) -> RwLockReadGuard<'_, Catalog> {
        self.0.catalog.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Brings the catalog up to date, and wakes the requests that wait for what changed. It holds all that
    /// the node has confirmed before the call.
    ///
    /// While the node leaves, all stays as it was before: services of others would vanish for those who still ask.
    pub fn refresh(&self) {
        if self.is_leaving() {
            return;
        }
        let (index, changes) = {
            let mut catalog = self.0.catalog.write().unwrap_or_else(PoisonError::into_inner);
            let changes = catalog.update(&self.0.node.view(), self.0.node.registry().records());
            (catalog.index(), changes)
        };
        self.wake(index, &changes);
    }

    fn is_leaving(&self) -> bool {
        let view = self.0.node.view();
        let own = view.get(&self.0.node.config().name);
        own.is_some_and(|member| matches!(member.status(), Status::Leaving | Status::Left))
    }

    /// Follows the node until it ends.
    pub async fn follow(self) {
        let mut changed = self.0.node.changes();
        self.refresh();
        while changed.changed().await.is_ok() {
            self.refresh();
        }
    }

    /// Tells when this part changes from now on.
    pub(crate) fn watch(&self, what: Watch) -> watch::Receiver<u64> {
        let mut waiting = self.0.waiting.lock().unwrap_or_else(PoisonError::into_inner);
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

    /// The nodes on which something changes from now on. For one reader.
    pub(crate) fn touched(&self) -> Arc<Touched> {
        self.0.touched.subscribe()
    }

    /// The services whose look-ups change from now on, in small letters. For one reader.
    pub(crate) fn touched_services(&self) -> Arc<Touched> {
        self.0.touched_services.subscribe()
    }

    /// Has a node looked at as if something had changed on it.
    pub(crate) fn touch(&self, node: &str) {
        self.0.touched.add([node.into()]);
    }

    fn wake(&self, index: u64, changes: &Changes) {
        if changes.is_empty() {
            return;
        }
        self.0.touched.add(changes.nodes.iter().cloned());
        self.0.touched_services.add(changes.services.iter().cloned());
        let mut waiting = self.0.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        let some = |condition: bool, watch: Watch| condition.then_some(watch);
        let parts = changes.services.iter().cloned().map(Watch::Service);
        let parts = parts.chain(changes.nodes.iter().map(|name| Watch::node(name)));
        let parts = parts
            .chain(some(changes.any_node, Watch::Nodes))
            .chain(some(changes.any_service, Watch::Services))
            .chain(some(changes.any_check, Watch::Checks));
        for part in parts {
            if let Some(sender) = waiting.get(&part) {
                sender.send_replace(index);
            }
        }
        // Requests that have ended leave nothing behind.
        waiting.retain(|_, sender| sender.receiver_count() > 0);
    }
}
