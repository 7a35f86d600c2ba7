//! Nodes, instances and checks as the API shows them (`adapters/agent/docs/http.md#catalog`).
//!
//! They are serialised directly from the catalog, so an uncached look-up costs little more than copying its strings.

mod check;
mod node;
mod parts;
mod service;

pub use self::check::{
    CheckEntry, aggregated_check, all_checks, checks_of_service, checks_with_status, health, own_check,
};
pub use self::node::{NodeEntry, NodeMeta, datacenter, meta, node};
pub use self::parts::{Entry, coordinate, value};
pub use self::service::{ServiceEntry, catalog_service, own_service, service};
