//! How changes to records spread by gossip, and how they are merged.

pub(crate) mod batches;
pub(crate) mod fetches;
pub(crate) mod held_back;
pub(crate) mod merge;
pub(crate) mod messages;
pub(crate) mod overdue;
pub(crate) mod spread;
mod status;
