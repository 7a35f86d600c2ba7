//! What the tracker reads: this agent's own store, and what the other members announce and remember.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use tidings_agent_catalog::LiveCatalog;
use tidings_agent_catalog::join_state::{JoinMethod, JoinState};
use tidings_agent_runtime::log::Log;
use tidings_core::Status;
use tidings_replica::{Advert, BoxFuture};

use super::dev::DevStore;
use super::memory::{Cluster, Memory};
use super::servers::Servers;
use crate::announce::{self, HostedStore};
use crate::statement::{MEMORY_PROPERTY, Statements};

/// Bytes of a peer's memory; a larger one is ignored.
const MEMORY_BYTES_MAX: usize = 8 << 10;

/// What the tracker needs from this agent's own backend.
pub trait OwnBackend: Send + Sync {
    /// Why the last write to disk failed, if it did.
    fn write_error(&self) -> Option<String>;
    /// That of a replica or spare. It has no voters until the replica has read its files.
    fn advert(&self) -> Option<Advert>;
    /// The number of clients' KV keys in this agent's copy of the store, if it has one.
    fn key_count(&self) -> Option<u64>;
    /// Whether that copy has any key, session or prepared query.
    fn has_data(&self) -> bool;
    /// Stops a replica, and does nothing to any other backend.
    fn stop_replica(&self) -> BoxFuture<'_, ()>;
}

pub(super) struct Context {
    pub(super) catalog: LiveCatalog,
    pub(super) join_state: Arc<JoinState>,
    /// The agent has started with addresses to join.
    pub(super) has_seeds: bool,
    /// Weak, so that a leftover handle of a stopped agent does not keep its data directory locked.
    pub(super) backend: Option<Weak<dyn OwnBackend>>,
    /// The single store that this agent hosts for the cluster.
    pub(super) single: Option<HostedStore>,
    pub(super) dev: Option<DevStore>,
    /// This agent uses its own backend, whatever the cluster has.
    pub(super) is_private: bool,
    pub(super) servers: Arc<Servers>,
    pub(super) log: Log,
}

impl Context {
    pub(super) fn backend(&self) -> Option<Arc<dyn OwnBackend>> {
        self.backend.as_ref()?.upgrade()
    }

    pub(super) fn advert(&self) -> Option<Advert> {
        self.backend()?.advert()
    }

    pub(super) fn hosted(&self) -> Option<HostedStore> {
        self.single.clone().or_else(|| HostedStore::of_replica(&self.advert()?))
    }

    /// The ID of the store in memory that this agent offers to the cluster.
    pub(super) fn offered_id(&self) -> Option<&str> {
        if let Some(DevStore::Shared { id }) = &self.dev { Some(id) } else { None }
    }

    /// Whether this agent has no addresses to join, or they have all turned out to be its own.
    pub(super) fn has_nobody_to_join(&self) -> bool {
        // In this order, because the view changes before a join ends.
        !self.has_seeds || !self.join_state.is_join_expected() && self.catalog.node().view().len() == 1
    }

    pub(super) fn is_joining(&self) -> bool {
        let attempts = self.join_state.unsuccessful(&self.catalog.node().view());
        attempts.iter().any(|(method, _)| *method != JoinMethod::Command)
    }

    /// Whether another live member could use a store. Serf's agents cannot.
    pub(super) fn has_other_agents(&self) -> bool {
        let view = self.catalog.node().view();
        view.iter().any(|it| {
            it.name() != view.local_name() && it.status() == Status::Alive && it.identity().keeps_registry()
        })
    }

    /// Runs in time proportional to the number of members.
    pub(super) fn cluster(&self) -> Cluster {
        self.cluster_of(self.servers.verified().as_ref())
    }

    pub(super) fn cluster_of(&self, verified: Option<&Statements>) -> Cluster {
        let node = self.catalog.node();
        let (view, registry, me) = (node.view(), node.registry(), node.config().name.clone());
        // Nearly all members remember the same, so each distinct text is parsed once.
        let mut parsed: HashMap<&str, Option<Arc<Memory>>> = HashMap::new();
        let others = view.iter().filter(|member| member.name() != me && member.status() != Status::Left);
        let peers = others.filter_map(|member| {
            let text = match verified.and_then(|all| all.get(member.name())) {
                Some(statement) => statement.memory.as_deref(),
                None => registry.property(member.name(), MEMORY_PROPERTY),
            };
            let text = text.filter(|it| it.len() <= MEMORY_BYTES_MAX)?;
            let memory = parsed.entry(text).or_insert_with(|| serde_json::from_str(text).ok().map(Arc::new));
            Some((member.identity().name.clone(), memory.clone()?))
        });
        let peers = peers.collect();
        Cluster { stores: announce::all(&self.catalog, self.hosted().as_ref(), verified), peers, me }
    }
}
