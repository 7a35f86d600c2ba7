//! The state that all handlers share.

use std::sync::Arc;

use super::agent::latest_overview::LatestResponse;
use super::catalog::cache::Cache;
use super::catalog::entry_cache::EntryCache;
use super::event_log::EventLog;
use super::history::History;
use super::traffic::Traffic;
use super::unsupported;
use crate::catalog::LiveCatalog;
use crate::config::{HttpConfig, RegistryConfig, StoreConfig};
use crate::control::Control;
use crate::dns::Counts;
use crate::federation::Federation;
use crate::lookup::Lookups;
use crate::operations::{Operator, Process};
use crate::store::StoreBackend;
use crate::store::api::snapshot_slots::Snapshots;
use crate::store::forward::Forwarder;
use crate::store::replicated::Replicated;
use crate::web::Response;

/// The state that all handlers share.
pub(crate) struct ConsulApi {
    pub(crate) config: HttpConfig,
    pub(crate) registry: RegistryConfig,
    pub(crate) catalog: LiveCatalog,
    pub(crate) control: Control,
    pub(crate) dns_port: Option<u16>,
    pub(crate) dns_counts: Arc<Counts>,
    pub(crate) events: EventLog,
    pub(crate) history: History,
    pub(crate) latest_overview: LatestResponse,
    pub(crate) cache: Cache,
    pub(crate) entry_cache: EntryCache,
    pub(crate) lookups: Arc<Lookups>,
    /// The store, if this agent has one.
    pub(crate) store_backend: Option<Arc<StoreBackend>>,
    /// Forwards requests to the agent that hosts the store.
    pub(crate) forwarder: Forwarder,
    pub(crate) federation: Federation,
    pub(crate) traffic: Traffic,
    pub(crate) snapshots: Snapshots,
    pub(crate) process: Process,
    /// `None`: the server runs on a bare node, without an agent.
    pub(crate) operator: Option<Operator>,
}

impl ConsulApi {
    pub(crate) fn name(&self) -> &str {
        &self.catalog.node().config().name
    }

    /// Whether this agent hosts the cluster's store, or is one of its replicas or spares.
    pub(crate) fn announces(&self) -> bool {
        self.store_backend.is_some() && self.registry.store.as_ref().is_some_and(StoreConfig::is_on_disk)
    }

    /// This agent's part in a replicated store.
    pub(crate) fn replica(&self) -> Option<&Replicated> {
        self.store_backend.as_deref()?.replicated()
    }

    /// This agent's store, unless it is a replica that does not lead at the moment.
    pub(crate) fn serving_backend(&self) -> Option<&StoreBackend> {
        self.store_backend.as_deref().filter(|backend| backend.is_serving())
    }

    /// This agent's store.
    ///
    /// # Errors
    /// The response to send if it has none.
    pub(crate) fn store_backend(&self) -> Result<&StoreBackend, Response> {
        self.store_backend.as_deref().ok_or_else(|| unsupported::store(self))
    }
}
