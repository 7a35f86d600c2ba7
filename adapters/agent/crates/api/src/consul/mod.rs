//! Consul's API over HTTP (`adapters/agent/docs/http.md`): registrations in, the catalog out.
//!
//! A request goes from `web` to `dispatch`, which finds its row in `routes` and calls the handler there. A new
//! endpoint is a row and a function.
//!
//! | module | purpose |
//! |---|---|
//! | `server`, `api` | starts the server; the state that all handlers share |
//! | `routes` | the table of endpoints: method, path, permission, handler, and the part of the catalog that a lookup depends on |
//! | `dispatch` | finds the route, authorizes the request, and handles caching and blocking queries |
//! | `parameters` | the parameters and headers of Consul that are rejected by name |
//! | `authorize` | permission checks that handlers make after they have read a request |
//! | `agent`, `catalog`, `query`, `acl`, `acl_blocking`, `events`, `status`, `servers`, `raft`, `operator` | handlers, by feature |
//! | `event_log`, `history` | recent events and changes, which only this API keeps |
//! | `store` | passes requests to the store, and serves the forwarded requests that the store passes back |
//! | `remote_dc`, `gateway_server` | sends requests to remote datacenters, and serves theirs |
//! | `unsupported` | Consul endpoints that this agent lacks |

mod acl;
mod acl_blocking;
mod agent;
mod api;
mod authorize;
mod catalog;
mod dispatch;
mod event_log;
mod events;
pub mod fuzz;
mod gateway_server;
mod history;
mod operator;
mod parameters;
pub mod query;
mod raft;
mod remote_dc;
mod routes;
mod server;
mod servers;
mod status;
mod store;
mod traffic;
mod unsupported;

pub use self::acl::{Permission, TokenInfo};
#[cfg(feature = "simulation")]
pub use self::server::SIMULATED_LISTENER;
pub use self::server::{Bound, MemberRequests, load_certificates};
pub use self::server::{Server, Setup};
pub use crate::control_api::ReloadRequest;
