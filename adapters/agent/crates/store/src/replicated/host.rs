//! Gives a replica this agent's disk, network and gossip.

use std::io;
use std::ops::RangeInclusive;
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use tidings_agent_access::Gate;
use tidings_agent_catalog::LiveCatalog;
use tidings_agent_runtime::counters::histogram::Histogram;
use tidings_agent_runtime::env;
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::util::mutex::lock;
use tidings_core::registry::REPLICA_PROPERTY;
use tidings_core::store::{Change, Store};
use tidings_replica::{Advert, BoxFuture, Cluster, File, Host, Keep, Lane, Level};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::files::ReplicaFiles;
use super::seal::Seal;
use super::transport::Transport;
use crate::announce::{self, HostedStore};
use crate::holders::Since;
use crate::indexes::Indexes;
use crate::tracker::StoreTracker;
use crate::types::first_index;

/// Pause before a failed announcement is retried.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

pub(super) struct AgentHost {
    pub(super) files: ReplicaFiles,
    pub(super) transport: Transport,
    pub(super) advert: watch::Sender<Advert>,
    /// Follows the replica's contents with a short delay.
    pub(super) indexes: Mutex<Indexes>,
    pub(super) disk_writes: Mutex<Histogram>,
    /// Set before the replica runs.
    agent: OnceLock<(LiveCatalog, StoreTracker)>,
    log: Log,
}

impl AgentHost {
    pub(super) fn new(files: ReplicaFiles, seal: Seal, log: Log) -> AgentHost {
        AgentHost {
            files,
            transport: Transport::new(seal, log.clone()),
            advert: watch::Sender::default(),
            indexes: Mutex::default(),
            disk_writes: Mutex::default(),
            agent: OnceLock::new(),
            log,
        }
    }

    /// The returned future publishes the replica's adverts, and announces its store.
    pub(super) fn attach(
        &self,
        catalog: LiveCatalog,
        tracker: StoreTracker,
        gate: Gate,
    ) -> impl Future<Output = ()> + use<> {
        let (node, log) = (catalog.node().clone(), self.log.clone());
        self.agent.get_or_init(|| (catalog, tracker));
        let (mut adverts, mut stores) = (self.advert.subscribe(), self.advert.subscribe());
        async move {
            let publish = async {
                while adverts.changed().await.is_ok() {
                    let json = serde_json::to_string(&*adverts.borrow_and_update());
                    let json = json.expect("it has only strings and numbers");
                    // The property is not stored, so this fails only if the node has stopped.
                    let _ = node.set_property(REPLICA_PROPERTY, json).await;
                }
            };
            // Separate, because an announcement waits for the disk.
            let announce = async {
                let mut announced = None;
                while stores.changed().await.is_ok() {
                    let store = HostedStore::of_replica(&stores.borrow_and_update());
                    if announced.as_ref() == Some(&store) {
                        continue;
                    }
                    match announce::publish(&node, store.as_ref(), gate.mode(), None).await {
                        Ok(()) => announced = Some(store),
                        Err(error) => {
                            log.error(
                                "store",
                                format_args!("Failed to announce the store to other agents: {error}"),
                            );
                            sleep(RETRY_PAUSE).await;
                            stores.mark_changed();
                        }
                    }
                }
            };
            tokio::join!(publish, announce);
        }
    }

    fn agent(&self) -> &(LiveCatalog, StoreTracker) {
        self.agent.get().expect("it is attached before the replica runs")
    }
}

impl Host for AgentHost {
    fn call<'a>(&'a self, node: &'a str, lane: Lane, message: Bytes) -> BoxFuture<'a, io::Result<Bytes>> {
        Box::pin(self.transport.call(self.agent().0.node(), self.agent().1.tls(), node, lane, message))
    }

    fn since_disconnect(&self, node: &str) -> Option<Duration> {
        self.transport.since_disconnect(node)
    }

    fn read(&self, file: File) -> BoxFuture<'_, io::Result<Option<Bytes>>> {
        Box::pin(self.files.read(file))
    }

    fn append(&self, bytes: Bytes) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let start = Instant::now();
            self.files.append(bytes).await?;
            lock(&self.disk_writes).record(start.elapsed());
            Ok(())
        })
    }

    fn replace(&self, file: File, parts: Vec<Bytes>) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(self.files.replace(file, parts))
    }

    fn reuse_log(&self, len: u64) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(self.files.reuse_log(len))
    }

    fn capacity(&self) -> BoxFuture<'_, Option<u64>> {
        Box::pin(self.files.capacity())
    }

    fn clear(&self, keep: Keep) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(self.files.clear(keep))
    }

    fn has_set_aside(&self) -> bool {
        self.files.has_set_aside()
    }

    fn diverged_copies(&self) -> BoxFuture<'_, Option<usize>> {
        Box::pin(self.files.diverged_copies())
    }

    fn has_joined(&self) -> bool {
        !self.agent().0.is_alone()
    }

    fn has_left(&self, node: &str) -> bool {
        self.agent().1.has_left(node)
    }

    fn cluster(&self) -> Cluster {
        self.agent().1.replica_cluster()
    }

    fn advertise(&self, advert: &Advert) {
        self.advert.send_replace(advert.clone());
        self.agent().1.on_own_advert();
    }

    fn on_loaded(&self, store: &Store) {
        let indexes = Indexes::of(store);
        lock(&self.indexes).reset(indexes);
    }

    fn on_changes(&self, changes: &[Change], is_recent: bool) {
        lock(&self.indexes).follow(changes, if is_recent { Since::At } else { Since::Before });
    }

    fn on_emptied(&self, keys: &RangeInclusive<Bytes>) {
        lock(&self.indexes).follow_emptied(keys);
    }

    fn on_applied(&self, sessions_index: u64) {
        lock(&self.indexes).finish_commit(sessions_index);
    }

    fn offload(&self, work: Box<dyn FnOnce() + Send>) {
        // A replica that is dropped with its runtime has nothing left to protect from delays.
        if tokio::runtime::Handle::try_current().is_ok() {
            env::spawn_blocking(work);
        }
    }

    fn random(&self) -> u64 {
        env::random()
            .map(u64::from_le_bytes)
            .expect("the agent has generated its node ID from the same source")
    }

    fn first_index(&self) -> u64 {
        first_index()
    }

    #[cfg(feature = "simulation")]
    fn has_bug(&self, bug: tidings_replica::Bug) -> bool {
        crate::simulation::HOOKS.get().is_some_and(|hooks| (hooks.replica_has_bug)(bug))
    }

    #[cfg(feature = "simulation")]
    fn proposal_fate(&self) -> tidings_replica::ProposalFate {
        crate::simulation::HOOKS
            .get()
            .map_or(tidings_replica::ProposalFate::Accepted, |hooks| (hooks.proposal_fate)())
    }

    fn log(&self, level: Level, message: &str) {
        match level {
            Level::Info => self.log.info("store", format_args!("{message}")),
            Level::Warn => self.log.warn("store", format_args!("{message}")),
            Level::Error => self.log.error("store", format_args!("{message}")),
        }
    }
}
