//! Endpoints of the store: keys, sessions, transactions and backups.

pub(crate) mod authorize;
pub(crate) mod kv;
pub(crate) mod locks;
pub(crate) mod session;
pub(crate) mod snapshot;
pub(crate) mod snapshot_slots;
pub(crate) mod store_host;
pub(crate) mod tenancy;
pub(crate) mod txn;
pub(crate) mod txn_catalog;
