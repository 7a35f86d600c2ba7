//! FOLDER

pub mod coalesce;
pub mod dedup;
pub mod delivered;
pub(crate) mod delivery;
pub(crate) mod reorder;
pub(crate) mod user_event;
