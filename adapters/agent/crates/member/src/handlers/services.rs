//! Changes of services as events for handlers (`adapters/agent/docs/handlers.md#react-to-service-changes`).

use std::collections::{BTreeSet, HashMap};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tidings_agent_catalog::LiveCatalog;
use tidings_agent_catalog::json;
use tidings_agent_config::handlers::filter::EventFilter;
use tidings_agent_runtime::task;
use tidings_agent_runtime::threads::bulk;
use tidings_agent_store::announce::is_reserved;
use tidings_core::registry::catalog::Catalog;
use tidings_core::registry::service::Text;
use tokio::sync::watch;

use super::input::Trigger;
use super::queue::{Queue, QueuedEvent};

/// Changes within this time are one event. An instance and its checks are separate records, which may arrive apart.
const COALESCE: Duration = Duration::from_millis(100);

/// A service after a change.
pub(super) struct ServiceChange {
    /// In lower case.
    pub(super) name: Text,
    /// All instances, as `/v1/health/service/NAME` lists them.
    pub(super) instances: Value,
}

/// A handler, and the services that it runs for.
#[derive(Clone)]
pub(super) struct Subscription {
    /// In lower case; an empty name stands for all.
    names: BTreeSet<Text>,
    queue: Arc<Queue>,
}

impl Subscription {
    /// `None`: none of the filters is about services.
    pub(super) fn new(filters: &[EventFilter], queue: &Arc<Queue>) -> Option<Subscription> {
        let names: BTreeSet<Text> = filters.iter().filter_map(EventFilter::service).map(Text::from).collect();
        (!names.is_empty()).then(|| Subscription { names, queue: Arc::clone(queue) })
    }

    fn covers(&self, name: &str) -> bool {
        self.names.contains(name) || self.names.contains("") && !is_reserved(name)
    }
}

/// Queues an event for each change of a service that a handler subscribes to, until the handlers are dropped.
pub(super) async fn follow(
    directory: LiveCatalog,
    datacenter: String,
    mut subscriptions: watch::Receiver<Vec<Subscription>>,
) {
    // Most agents have no such handler, and need not track changes.
    if subscriptions.wait_for(|all| !all.is_empty()).await.is_err() {
        return;
    }
    subscriptions.mark_changed();
    // Until it has joined, the agent would report the instances of other nodes as missing.
    directory.ready().await;
    let touched = directory.touched_services();
    let mut follower =
        Follower { directory, datacenter, subscriptions: Vec::new(), fingerprints: HashMap::new() };
    loop {
        task::select! {
            changed = subscriptions.changed() => match changed {
                Ok(()) => {
                    let subscriptions = subscriptions.borrow_and_update().clone();
                    bulk::run_now(|| follower.resubscribe(subscriptions));
                }
                Err(_) => return,
            },
            names = touched.next() => {
                tokio::time::sleep(COALESCE).await;
                bulk::run_now(|| names.iter().for_each(|name| follower.publish(name, |_| false)));
            }
        }
    }
}

struct Follower {
    directory: LiveCatalog,
    datacenter: String,
    subscriptions: Vec<Subscription>,
    /// What was last published of each service that has instances and a subscriber.
    fingerprints: HashMap<Text, u64>,
}

impl Follower {
    /// Gives each handler the present state of the services that are new to it.
    fn resubscribe(&mut self, subscriptions: Vec<Subscription>) {
        self.fingerprints.retain(|name, _| subscriptions.iter().any(|it| it.covers(name)));
        let mut names: BTreeSet<Text> = subscriptions.iter().flat_map(|it| &it.names).cloned().collect();
        if names.remove("") {
            names.extend(self.directory.snapshot().services().keys().map(|name| name.to_lowercase().into()));
        }
        let before = std::mem::replace(&mut self.subscriptions, subscriptions);
        for name in &names {
            self.publish(name, |it| {
                !before.iter().any(|old| Arc::ptr_eq(&old.queue, &it.queue) && old.covers(name))
            });
        }
    }

    /// Queues the state of a service for all its subscribers if it has changed, and otherwise for new ones. Of those,
    /// only the ones that name it are interested in a service without instances.
    fn publish(&mut self, name: &Text, is_new: impl Fn(&Subscription) -> bool) {
        let mut subscribers: Vec<_> = self.subscriptions.iter().filter(|it| it.covers(name)).collect();
        if subscribers.is_empty() {
            return;
        }
        let (node, catalog) = (self.directory.node(), self.directory.snapshot());
        let Some(own) = node.view().get(&node.config().name).cloned() else { return };
        let now = fingerprint(&catalog, name);
        let before = match now {
            Some(now) => self.fingerprints.insert(name.clone(), now),
            None => self.fingerprints.remove(name),
        };
        subscribers.retain(|it| now != before || is_new(it) && (now.is_some() || it.names.contains(name)));
        if subscribers.is_empty() {
            return;
        }
        let instances =
            catalog.service(name).map(|it| json::value(&json::health(&it, &self.datacenter))).collect();
        let trigger = Arc::new(Trigger::Service(ServiceChange { name: name.clone(), instances }));
        for subscriber in subscribers {
            subscriber.queue.push(QueuedEvent {
                trigger: Arc::clone(&trigger),
                own: own.clone(),
                reply: None,
            });
        }
    }
}

/// A hash of the instances, their addresses and their health, but not of the output of checks. `None`: there are none.
fn fingerprint(catalog: &Catalog, name: &str) -> Option<u64> {
    let mut instances = catalog.service(name).peekable();
    instances.peek()?;
    let mut hasher = DefaultHasher::new();
    instances.for_each(|it| (it.shown.record().digest(), it.address(), it.health() as u8).hash(&mut hasher));
    Some(hasher.finish())
}
