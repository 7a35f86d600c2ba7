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
mod api;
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
mod latest_overview;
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
mod snapshot_slots;
mod status;
mod store_host;
mod txn;
mod txn_registry;
mod ui;
mod unsupported;

pub(crate) use self::acl::{Permission, TokenInfo};
pub(crate) use self::overview::LockInfo;
pub(crate) use self::server::{Bound, MemberRequests, load_certificates};
pub use self::server::{Server, Setup};
pub use crate::operations::ReloadRequest;
