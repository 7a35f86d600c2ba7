//! Repairs what gossip has missed, by comparing records with one member at a time.

pub(crate) mod baseline;
mod bulk;
pub(crate) mod fallback;
pub(crate) mod frames;
pub(crate) mod handover;
pub(crate) mod reachability;
pub(crate) mod receipt;
mod stuck;
pub(crate) mod sync;
