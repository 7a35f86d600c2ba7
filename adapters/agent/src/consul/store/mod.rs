//! Endpoints of the store: keys, sessions, transactions and backups.

pub(crate) mod kv;
pub(crate) mod session;
pub(crate) mod snapshot;
pub(crate) mod snapshot_slots;
pub(crate) mod store_host;
pub(super) mod tenancy;
pub(crate) mod txn;
pub(crate) mod txn_registry;
