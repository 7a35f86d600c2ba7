//! The state that all handlers share.

use std::sync::{Arc, Mutex};

use tidings_agent_acl::Acls;
use tidings_agent_catalog::LiveCatalog;
use tidings_agent_config::{HttpConfig, RegistryConfig};
use tidings_agent_member::control::Control;
use tidings_agent_member::dns_status::counts::Counts;
use tidings_agent_member::federation::Federation;
use tidings_agent_member::lookup::Lookups;
use tidings_agent_store::service::StoreService;
use tidings_agent_web::Rules;

use super::agent::latest_overview::LatestResponse;
use super::catalog::cache::Cache;
use super::catalog::entry_cache::EntryCache;
use super::event_log::EventLog;
use super::history::History;
use super::traffic::Traffic;
use crate::control_api::{Operator, Process};

/// The state that all handlers share.
pub struct ConsulApi {
    pub(super) config: HttpConfig,
    /// The rules of the last reload. A request must pass both these and the ones in `config`.
    pub(super) reloaded_rules: Mutex<Rules>,
    pub(super) registry: RegistryConfig,
    pub(super) catalog: LiveCatalog,
    pub(super) control: Control,
    pub(super) dns_port: Option<u16>,
    pub(super) dns_counts: Arc<Counts>,
    pub(super) events: EventLog,
    pub(super) history: History,
    pub(super) latest_overview: LatestResponse,
    pub(super) cache: Cache,
    pub(super) entry_cache: EntryCache,
    pub(super) lookups: Arc<Lookups>,
    pub(super) store: Arc<StoreService>,
    pub(super) acls: Arc<Acls>,
    pub(super) federation: Federation,
    pub(super) traffic: Traffic,
    pub(super) process: Process,
    /// `None`: the server runs on a bare node, without an agent.
    pub(super) operator: Option<Operator>,
}

impl ConsulApi {
    pub(super) fn name(&self) -> &str {
        &self.catalog.node().config().name
    }
}
