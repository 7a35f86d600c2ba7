//! FOLDER

pub mod restore;
pub mod snapshot;
pub(crate) mod snapshot_hooks;
