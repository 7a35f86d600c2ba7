//! Tracks which agent hosts the cluster's store (`adapters/agent/docs/store.md#store-outages`).
//!
//! A store exists from the moment an agent uses it until `leave` or `force-leave` removes it. In between, requests that
//! cannot reach it fail with a retryable error, and no other store is accepted in its place.

mod context;
mod dev;
mod duplicates;
mod locate;
mod memory;
mod removal;
mod replicas;
mod saved;
mod servers;
mod state;
mod strays;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use tidings_agent_access::Mode;
use tidings_agent_catalog::join_state::JoinState;
use tidings_agent_catalog::{LiveCatalog, Watch};
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::mutex::lock;
use tidings_core::registry::REPLICA_PROPERTY;
use tidings_core::{Event, MemberEventKind, Status};
use tidings_tokio::{Events, Notice};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

use self::context::Context;
pub(crate) use self::context::OwnBackend;
pub use self::dev::DevStore;
use self::dev::Offer;
pub use self::locate::Location;
use self::locate::Tracking;
use self::replicas::CLAIM_TIME;
pub(crate) use self::replicas::{Claim, Replication};
pub use self::saved::FILE;
use self::saved::Saved;
use self::servers::Servers;
pub use self::state::StoreState;
pub use self::strays::{Stray, StrayKind};
use super::announce::{self, HostedStore, SERVICE};
use crate::backup::schedule::Backups;
use crate::statement::MEMORY_PROPERTY;
use crate::tls::StoreTls;

/// An election normally ends within this time, so requests wait this long for the leader's successor.
pub const FAILOVER_TIME: Duration = Duration::from_secs(2);
/// An update reads a property of every member. It is followed by a pause this many times as long as it took, which bounds
/// its share of the CPU in a large cluster.
const PAUSE_FACTOR: u32 = 20;
/// Maximum length of that pause. An update seems to take very long if the process is suspended in the middle of it.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Interval at which an agent that has not found the store checks whether its catalog is complete.
const STARTING_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Interval at which an agent checks what it has published about the contents of its own store, and whether it
/// has waited long enough for the lock holders of a lost one.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which an agent checks whether a member has refuted its `force-leave`.
const REFUTATION_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How many replicas and spares that have left are remembered. It exceeds the number of voters.
const LEFT_PEERS_MAX: usize = 16;

/// The problem of a [`DevStore::Unshared`] in a cluster, and what to do about it.
pub const UNSHARED: &str = "This -dev agent has its own store, so the other members do not see its keys and \
    locks, and two clients can hold the same lock";
pub const UNSHARED_ADVICE: &str = "To share one store, start every -dev agent with -dev-share-store, which opens \
    the keys to any host that can join. To keep the stores apart, use -dev-share-store=false";

/// Clones share the state.
#[derive(Clone, Default)]
pub struct StoreTracker(Arc<Inner>);

#[derive(Default)]
struct Inner {
    context: OnceLock<Context>,
    tracking: Mutex<Tracking>,
    /// `None` until the agent has synced its catalog.
    location: watch::Sender<Option<Location>>,
    saved: watch::Sender<Saved>,
    /// Requests an update.
    outdated: Notify,
    tls: StoreTls,
    backups: Backups,
}

impl StoreTracker {
    /// Loads the previous run's memory from `file`. The returned future does the tracking, until it is dropped.
    pub fn start(
        &self,
        (catalog, join_state): (LiveCatalog, Arc<JoinState>),
        backend: Option<Arc<dyn OwnBackend>>,
        single: Option<HostedStore>,
        dev: Option<DevStore>,
        file: Option<PathBuf>,
        log: Log,
    ) -> impl Future<Output = ()> + use<> {
        let (events, node) = (catalog.node().subscribe_without_decisions(), catalog.node().clone());
        let is_shared = single.is_some() || matches!(dev, Some(DevStore::Shared { .. }));
        let is_private = !is_shared && backend.as_ref().is_some_and(|it| it.advert().is_none());
        let backend = backend.as_ref().map(Arc::downgrade);
        let file = file.filter(|_| !is_private);
        let mut saved = file.as_deref().map(|file| Saved::load(file, &log)).unwrap_or_default();
        let written = saved.clone();
        let single = single.map(|store| {
            let node_id = node.config().registry.node.as_ref().map_or("", |info| &info.id);
            HostedStore {
                renames: saved.memory.start_hosting(&store.id, &node.config().name, node_id),
                ..store
            }
        });
        let context = self.0.context.get_or_init(|| Context {
            catalog,
            has_seeds: join_state.is_join_expected(),
            join_state,
            backend,
            single,
            dev,
            is_private,
            servers: Servers::new(self.tls().clone(), log.clone()),
            log: log.clone(),
        });
        saved.memory.dev.offer = context.offered_id().map(|id| Offer::new(id.to_owned()));
        lock(&self.0.tracking).saved = saved.clone();
        self.0.saved.send_replace(saved);
        let (tracker, changes) = (self.clone(), self.0.saved.subscribe());
        async move {
            // Separate, so that a slow disk delays no request.
            tokio::join!(tracker.follow(events), saved::write_changes(written, changes, file, node, log));
        }
    }

    pub fn tls(&self) -> &StoreTls {
        &self.0.tls
    }

    pub fn backups(&self) -> &Backups {
        &self.0.backups
    }

    /// Whether this agent holds, sees or remembers a store of the cluster.
    pub(crate) fn knows_store(&self) -> bool {
        self.hosted().is_some() || self.used_id().is_some() || self.location().id.is_some()
    }

    /// How far a server authorizes forwarded requests.
    pub(crate) fn acl_mode_of(&self, catalog: &LiveCatalog, host: &str) -> Mode {
        let context = self.0.context.get().filter(|_| self.tls().is_required());
        context
            .and_then(|it| it.servers.acl_mode_of(host))
            .unwrap_or_else(|| announce::mode_of(catalog, host))
    }

    /// Never waits.
    pub fn state(&self) -> StoreState {
        self.location().state
    }

    pub fn location(&self) -> Location {
        let location = self.0.location.borrow().clone();
        let mut location = location.unwrap_or(Location::of(StoreState::Starting));
        if let StoreState::Here { write_error } = &mut location.state {
            *write_error = self.backend().and_then(|it| it.write_error());
        }
        location
    }

    /// Waits until the state reflects the first sync of the catalog.
    pub async fn synced(&self) {
        // Cannot fail: `self` holds the sender.
        let _ = self.changes().wait_for(Option::is_some).await;
    }

    /// Waits until the state is no longer [`StoreState::Starting`].
    pub(super) async fn started(&self) {
        let _ = self
            .changes()
            .wait_for(|it| it.as_ref().is_some_and(|it| it.state != StoreState::Starting))
            .await;
    }

    /// Notifies of changes of the state, except for those of `write_error`.
    pub fn changes(&self) -> watch::Receiver<Option<Location>> {
        self.0.location.subscribe()
    }

    /// Waits until the state has met `condition` for `duration` without interruption.
    pub async fn wait_for_lasting(&self, duration: Duration, condition: impl Fn(&StoreState) -> bool) {
        let is_met = |it: &Option<Location>| it.as_ref().is_some_and(|it| condition(&it.state));
        let mut changes = self.changes();
        while changes.wait_for(is_met).await.is_ok()
            && timeout(duration, changes.wait_for(|it| !is_met(it))).await.is_ok()
        {}
    }

    fn backend(&self) -> Option<Arc<dyn OwnBackend>> {
        self.0.context.get()?.backend()
    }

    /// The store that this agent holds for the cluster.
    pub fn hosted(&self) -> Option<HostedStore> {
        self.0.context.get()?.hosted()
    }

    /// Whether this agent holds a store that is neither the one with this ID nor its successor.
    pub(crate) fn hosts_other_store(&self, id: &str) -> bool {
        self.hosted().is_some_and(|own| own.id != id && !own.predecessors.iter().any(|it| it == id))
            || self.0.context.get().and_then(Context::offered_id).is_some_and(|own| own != id)
    }

    /// Whether this is a `-dev` agent that offers its store to the cluster.
    pub fn shares_dev_store(&self) -> bool {
        self.0.context.get().and_then(Context::offered_id).is_some()
    }

    /// Whether this is a `-dev` agent in a cluster that keeps its store to itself for lack of a setting.
    pub fn has_unshared_dev_store(&self) -> bool {
        self.0.context.get().is_some_and(|it| it.dev == Some(DevStore::Unshared) && it.has_other_agents())
    }

    /// Whether the store in use is in the memory of a `-dev` agent that shares it.
    pub fn uses_dev_store(&self) -> bool {
        lock(&self.0.tracking).saved.memory.dev.used.is_some()
    }

    /// Waits until this `-dev` agent no longer uses its own store.
    pub(super) async fn dev_store_displaced(&self) {
        let is_displaced = |it: &Location| it.state != StoreState::Private;
        let _ = self.changes().wait_for(|it| it.as_ref().is_some_and(is_displaced)).await;
    }

    /// Takes a leader's response, unless one with a later term is known.
    pub(crate) fn on_claim(&self, claim: Claim) {
        let known = &mut lock(&self.0.tracking).claim;
        if known.as_ref().is_none_or(|known| known.store_id != claim.store_id || known.term <= claim.term) {
            *known = Some(claim);
            self.0.outdated.notify_one();
        }
    }

    pub(super) fn on_own_advert(&self) {
        self.0.outdated.notify_one();
    }

    /// What this agent's replica needs to know about the others.
    pub(super) fn replica_cluster(&self) -> tidings_replica::Cluster {
        let Some(context) = self.0.context.get() else { return tidings_replica::Cluster::default() };
        // An update changes all of these under this lock.
        let (state, is_synced, is_verifying, peers, remembers_store) = {
            let tracking = lock(&self.0.tracking);
            let is_synced = self.0.location.borrow().is_some() && context.servers.is_synced();
            (
                self.state(),
                is_synced,
                tracking.is_verifying,
                tracking.peers.clone(),
                tracking.host().is_some(),
            )
        };
        let known_store_host = match &state {
            StoreState::Here { .. } => Some(context.catalog.node().config().name.clone()),
            StoreState::Replaced(replaced) => Some(replaced.host.clone()),
            StoreState::Leaderless(hosts) => hosts.first().cloned(),
            StoreState::Several(stores) => stores.hosts().next().cloned(),
            state => state.host().map(str::to_owned),
        };
        // A host of version 0.2.0 leaves when it reboots, and agents that have started since do not remember its store.
        let known_store_host = known_store_host.or_else(|| announce::any_host(context.catalog.node()));
        let is_complete = state != StoreState::Starting && !is_verifying && context.catalog.is_complete();
        let is_standalone = is_synced && !remembers_store && context.has_nobody_to_join();
        let has_other_store = matches!(state, StoreState::Several(_) | StoreState::Replaced(_));
        tidings_replica::Cluster {
            peers,
            known_store_host,
            is_complete,
            is_synced,
            is_joining: context.is_joining(),
            is_standalone,
            has_other_store,
        }
    }

    /// Whether a replica has left the cluster or was removed from it.
    pub(super) fn has_left(&self, name: &str) -> bool {
        let status = self.0.context.get().and_then(|it| Some(it.catalog.node().view().get(name)?.status()));
        status.map_or_else(
            || lock(&self.0.tracking).left_peers.iter().any(|it| it == name),
            |it| it == Status::Left,
        )
    }

    /// The stores of other agents that this agent ignores.
    pub fn strays(&self) -> Vec<Stray> {
        lock(&self.0.tracking).strays.clone()
    }

    /// The live members that reject the store that this agent uses, each with the host of the store that it remembers.
    pub fn members_waiting_for_lost_store(&self) -> Vec<(String, String)> {
        let is_serving = matches!(self.state(), StoreState::Here { .. } | StoreState::At { .. });
        let Some(context) = self.0.context.get().filter(|_| is_serving) else { return Vec::new() };
        let (cluster, view) = (context.cluster(), context.catalog.node().view());
        let mut waiting = lock(&self.0.tracking).saved.memory.waiting_for_lost_store(&cluster);
        waiting.retain(|(name, _)| view.get(name).is_some_and(|it| it.status() == Status::Alive));
        waiting.sort();
        waiting
    }

    /// Whether a member announces a single store, even one that is not in use.
    pub fn is_single_host(&self, name: &str) -> bool {
        self.0
            .context
            .get()
            .is_some_and(|it| it.catalog.snapshot().node(name).is_some_and(announce::is_single_host))
    }

    /// The live servers in Consul mode, sorted by name.
    pub fn live_servers(&self) -> Vec<String> {
        self.0.context.get().map(|it| announce::live_servers(&it.catalog)).unwrap_or_default()
    }

    /// The ID of the store that this agent has been using, even if no member announces it anymore.
    pub(crate) fn used_id(&self) -> Option<String> {
        lock(&self.0.tracking).saved.memory.used.as_ref().map(|used| used.id.clone())
    }

    /// Whether this agent hosts a store that the cluster may depend on, as opposed to a second one started by mistake.
    pub fn hosts_needed_store(&self) -> bool {
        self.0.context.get().is_some_and(|context| {
            context.hosted().is_some_and(|store| {
                store.is_replicated
                    || !lock(&self.0.tracking).saved.memory.hosts_extra_store(&context.cluster())
            })
        })
    }

    /// Forgets this agent's own store, which leaves the cluster with it. A replica stops, and its store stays.
    pub async fn leave(&self) {
        let Some(context) = self.0.context.get() else { return };
        if let Some(backend) = self.backend() {
            backend.stop_replica().await;
        }
        let mut tracking = lock(&self.0.tracking);
        tracking.is_leaving = true;
        if tracking
            .saved
            .memory
            .used
            .as_ref()
            .is_some_and(|used| Some(&used.id) == context.single.as_ref().map(|it| &it.id))
        {
            tracking.saved.memory.used = None;
            self.0.saved.send_replace(tracking.saved.clone());
        }
    }

    async fn follow(&self, mut events: Events) {
        let Some(context) = self.0.context.get() else { return };
        if context.is_private {
            self.0.location.send_replace(Some(Location::of(StoreState::Private)));
            while context.dev == Some(DevStore::Unshared) && events.next().await.is_some() {
                if context.has_other_agents() {
                    return context.log.warn("store", format_args!("{UNSHARED}. {UNSHARED_ADVICE}"));
                }
            }
            return;
        }
        let mut announcements = context.catalog.watch(Watch::Service(SERVICE.into()));
        let mut policies = self.tls().changes();
        let updates = async {
            context.catalog.synced().await;
            loop {
                context.catalog.catch_up().await;
                let begun = Instant::now();
                let valid_for = self.update(context);
                tokio::time::sleep(PAUSE_MAX.min(begun.elapsed() * PAUSE_FACTOR)).await;
                task::select! {
                    () = self.0.outdated.notified() => {}
                    () = context.servers.changed.notified() => {}
                    Ok(()) = policies.changed() => {}
                    Ok(()) = announcements.changed() => {}
                    () = tokio::time::sleep(STARTING_POLL_INTERVAL), if self.state() == StoreState::Starting => {}
                    () = tokio::time::sleep(valid_for.unwrap_or_default()), if valid_for.is_some() => {}
                }
            }
        };
        let notices = async {
            while let Some(notice) = events.next().await {
                let is_relevant = match notice {
                    Notice::Event(event) => {
                        // The catalog must include the event.
                        context.catalog.catch_up().await;
                        self.on_event(context, &event)
                    }
                    Notice::Missed(_) => true,
                    _ => false,
                };
                if is_relevant {
                    self.0.outdated.notify_one();
                }
            }
        };
        tokio::select! {
            // Events first, or an update would report a host that has just been removed as away.
            biased;
            () = notices => {}
            () = updates => {}
        }
    }

    /// Returns whether the event may change the state.
    fn on_event(&self, context: &Context, event: &Event) -> bool {
        let Event::Members(event) = event else {
            return matches!(event, Event::Property { key, .. } if [MEMORY_PROPERTY, REPLICA_PROPERTY].contains(&&**key));
        };
        let mut tracking = lock(&self.0.tracking);
        for name in event.members.iter().map(|member| member.name()) {
            match event.kind {
                MemberEventKind::Join => tracking.left_peers.retain(|it| it != name),
                MemberEventKind::Leave if tracking.peers.iter().any(|it| it.node == name) => {
                    tracking.left_peers.insert(0, name.to_owned());
                    tracking.left_peers.truncate(LEFT_PEERS_MAX);
                }
                _ => {}
            }
        }
        if event.members.iter().any(|member| tracking.host() == Some(member.name())) {
            match event.kind {
                MemberEventKind::Join => tracking.is_leave_forced = false,
                MemberEventKind::Failed => tracking.is_leave_forced = true,
                MemberEventKind::Leave if tracking.is_leave_forced || tracking.is_leave_explicit => {
                    tracking.saved.memory.remove_used(&context.cluster());
                }
                _ => {}
            }
        }
        true
    }

    /// Returns the time until the next update, if the result rests on something that changes without an event.
    fn update(&self, context: &Context) -> Option<Duration> {
        let mut tracking = lock(&self.0.tracking);
        if tracking.is_leaving {
            return None;
        }
        let next_request = context.servers.refresh(&context.catalog, context.advert().is_some());
        tracking.is_verifying = context.servers.is_pending();
        tracking.settle_forced_leaves(context);
        let location = tracking.locate(context);
        self.0.saved.send_if_modified(|saved| std::mem::replace(saved, tracking.saved.clone()) != *saved);
        self.0.location.send_if_modified(|known| {
            let before = known.replace(location.clone());
            let problem = before.as_ref().and_then(|it| it.state.problem());
            match (location.state.problem(), problem) {
                (Some(now), before) if Some(&now) != before.as_ref() => {
                    context.log.warn("store", format_args!("The store is unavailable: {now}"));
                }
                (None, Some(_)) if location.id.is_some() || location.state == StoreState::Private => {
                    context.log.info("store", format_args!("The store is available again"));
                }
                _ => {}
            }
            before != *known
        });
        let memory = &tracking.saved.memory;
        let is_polling =
            memory.keys.is_some() || memory.dev.offer.is_some() || tracking.dev.lost_at.is_some();
        let next_poll = is_polling.then_some(POLL_INTERVAL).or(tracking.claim.as_ref().map(|_| CLAIM_TIME));
        let next_check = tracking.awaits_refutation(context).then_some(REFUTATION_POLL_INTERVAL);
        next_poll.into_iter().chain(next_request).chain(next_check).min()
    }
}
