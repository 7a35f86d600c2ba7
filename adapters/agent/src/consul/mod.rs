//! Consul's API over HTTP (`adapters/agent/docs/http.md`): registrations in, the catalog out.
//!
//! A request goes from `web` to `dispatch`, which finds its row in `routes` and calls the handler there. A new
//! endpoint is a row and a function.
//!
//! | file | purpose |
//! |---|---|
//! | `routes` | the table: method, path, right, handler, and what of the catalog a look-up depends on |
//! | `dispatch` | finds the row; runs blocking queries, or answers from `cache`, which is assembled from `entry_cache` |
//! | `agent`, `agent_service`, `catalog`, `catalog_write`, `coordinates`, `events`, `host`, `kv`, `metrics`, `overview`, `overview_feed`, `problems`, `query`, `session`, `snapshot`, `status`, `txn`, `txn_registry` | handlers, by path |
//! | `judge`, `acl` | access control: the right of a row, what handlers judge; the tokens in force |
//! | `store_host` | asks the store host what its ACLs say about a token |
//! | `control` | the operations that RPC offers too |
//! | `forwarded` | requests of other agents: for the store, and for other datacentres |
//! | `across`, `from_across` | requests for other datacentres, and from them |
//! | `unsupported` | Consul endpoints that this agent lacks |
//! | `ui` | the web UI under `/ui/` |
//! | `catalog_read`, `near`, `json` | shared by handlers: filters, sorting by distance, the JSON of nodes, services and checks |
//! | `event_log`, `history`, `query_store`, `external_coordinates` | state that only this API has |
//! | `query_execute`, `query_sync`, `template` | prepared queries: their execution, their place in the store, templates |

mod acl;
mod across;
mod agent;
mod agent_service;
mod cache;
mod catalog;
mod catalog_read;
mod catalog_write;
mod control;
mod coordinates;
mod dispatch;
mod entry_cache;
mod event_log;
mod events;
mod forwarded;
mod from_across;
pub(crate) mod fuzz;
mod history;
mod host;
mod judge;
mod kv;
mod metrics;
mod overview;
mod overview_feed;
mod problems;
mod query;
mod query_execute;
mod query_sync;
mod routes;
mod server;
mod session;
mod snapshot;
mod status;
mod store_host;
mod txn;
mod txn_registry;
mod ui;
mod unsupported;

use std::sync::Arc;

pub(crate) use self::acl::{Permission, TokenInfo};
use self::cache::Cache;
use self::entry_cache::EntryCache;
use self::event_log::EventLog;
use self::history::History;
pub(crate) use self::overview::LockInfo;
use self::overview_feed::LatestResponse;
pub(crate) use self::server::{Bound, MemberRequests, load_certificates};
pub use self::server::{Server, Setup};
use self::snapshot::Snapshots;
use crate::catalog::LiveCatalog;
use crate::config::{HttpConfig, RegistryConfig, StoreConfig};
use crate::control::Control;
use crate::dns::Counts;
use crate::federation::Federation;
use crate::lookup::Lookups;
pub use crate::operations::ReloadRequest;
use crate::operations::{Operator, Process};
use crate::store::StoreBackend;
use crate::store::forward::Forwarder;
use crate::web::Answer;

/// The state that all handlers share.
pub(crate) struct ConsulApi {
    config: HttpConfig,
    registry: RegistryConfig,
    catalog: LiveCatalog,
    control: Control,
    dns_port: Option<u16>,
    dns_counts: Arc<Counts>,
    events: EventLog,
    history: History,
    latest_overview: LatestResponse,
    cache: Cache,
    entry_cache: EntryCache,
    lookups: Arc<Lookups>,
    /// The store, if this agent has one.
    store_backend: Option<Arc<StoreBackend>>,
    /// Forwards requests to the agent that hosts the store.
    forwarder: Forwarder,
    federation: Federation,
    snapshots: Snapshots,
    process: Process,
    /// `None`: the server runs on a bare node, without an agent.
    operator: Option<Operator>,
}

impl ConsulApi {
    fn name(&self) -> &str {
        &self.catalog.node().config().name
    }

    /// Whether this agent hosts the cluster's store.
    fn announces(&self) -> bool {
        self.store_backend.is_some() && self.registry.store == Some(StoreConfig::Disk)
    }

    /// This agent's store.
    ///
    /// # Errors
    /// The response to send if it has none.
    fn store_backend(&self) -> Result<&StoreBackend, Answer> {
        self.store_backend.as_deref().ok_or_else(unsupported::store)
    }

    /// Refuses a write whose body names another datacentre. An empty name means the local one.
    fn check_datacenter(&self, datacenter: &str) -> Result<(), Answer> {
        let name = datacenter.to_lowercase();
        if name.is_empty() || name == self.registry.datacenter {
            Ok(())
        } else if self.federation.knows(&name) {
            Err(across::stays_at_home("A change of the catalog", &name, None))
        } else {
            Err(across::no_path(self, &name))
        }
    }
}
