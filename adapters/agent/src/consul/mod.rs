//! Consul's API over HTTP (`adapters/agent/docs/http.md`): registrations in, the catalog out.
//!
//! A request goes from `web` to `router`, which finds its row in `routes` and calls the handler there. A new
//! endpoint is a row and a function.
//!
//! | file | purpose |
//! |---|---|
//! | `routes` | the table: method, path, handler, and what of the catalog a look-up depends on |
//! | `router` | finds the row; look-ups wait for a change, or are answered from the `cache`, whose answers are put together of `parts` |
//! | `agent`, `agent_service`, `catalog`, `catalog_write`, `coordinates`, `events`, `host`, `kv`, `metrics`, `overview`, `query`, `session`, `status`, `txn`, `txn_registry` | handlers, by path |
//! | `control` | the agent itself, which can be commanded as by RPC |
//! | `passed_on` | requests about the store that other agents were asked |
//! | `absent` | what Consul has and this agent has not |
//! | `page` | the web page under `/ui/` |
//! | `reading`, `near`, `json` | what handlers share: filters, order by distance, the JSON of nodes, services and checks |
//! | `event_log`, `query_store`, `positions` | what the API keeps itself |
//! | `template` | prepared queries for many names |

mod agent;
mod agent_service;
mod cache;
mod catalog;
mod catalog_read;
mod catalog_write;
mod control;
mod coordinates;
mod entry_cache;
mod event_log;
mod events;
mod external_coordinates;
mod forwarded;
pub(crate) mod fuzz;
mod host;
pub(crate) mod json;
mod kv;
mod metrics;
mod near;
mod overview;
mod query;
mod query_store;
mod router;
mod routes;
mod server;
mod session;
mod status;
mod template;
mod txn;
mod txn_registry;
mod ui;
mod unsupported;

use std::sync::Arc;

use self::cache::Cache;
use self::entry_cache::EntryCache;
use self::event_log::EventLog;
use self::external_coordinates::ExternalCoordinates;
use self::query_store::Queries;
pub(crate) use self::server::{Bound, load_certificates};
pub use self::server::{Server, Setup};
use crate::catalog::LiveCatalog;
use crate::config::{HttpConfig, RegistryConfig, StoreConfig};
use crate::control::Control;
use crate::dns::Counts;
pub use crate::operations::ReloadRequest;
use crate::operations::{Operator, Process};
use crate::store::StoreBackend;
use crate::store::forward::Forwarder;
use crate::web::Answer;

/// What all handlers work with.
pub(crate) struct ConsulApi {
    config: HttpConfig,
    registry: RegistryConfig,
    directory: LiveCatalog,
    control: Control,
    dns_port: Option<u16>,
    dns_counts: Arc<Counts>,
    events: EventLog,
    cache: Cache,
    parts: EntryCache,
    queries: Queries,
    positions: ExternalCoordinates,
    /// Where keys and sessions are kept; `None`: not by this agent.
    keeper: Option<Arc<StoreBackend>>,
    /// To the agent that keeps them for all.
    forwarder: Forwarder,
    process: Process,
    /// What the agent can do; `None`: there is a node alone.
    operator: Option<Operator>,
}

impl ConsulApi {
    fn name(&self) -> &str {
        &self.directory.node().config().name
    }

    /// Whether this agent keeps keys and sessions for all others, too.
    fn announces(&self) -> bool {
        self.keeper.is_some() && self.registry.store == Some(StoreConfig::Disk)
    }

    /// Where keys and sessions are kept.
    ///
    /// # Errors
    /// The answer of an agent that keeps none.
    fn keeper(&self) -> Result<&StoreBackend, Answer> {
        self.keeper.as_deref().ok_or_else(unsupported::store)
    }

    /// The refusal of a request that is for another data centre than this one; an empty name is this one.
    fn refuse_datacenter(&self, datacenter: &str) -> Option<Answer> {
        let elsewhere = !datacenter.is_empty() && datacenter != self.registry.datacenter;
        elsewhere.then(|| Answer::refused("No path to datacenter"))
    }
}
