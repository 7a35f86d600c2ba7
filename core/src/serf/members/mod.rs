//! FOLDER

pub mod intent;
pub(crate) mod leave;
pub(crate) mod non_members;
pub(crate) mod reap;
pub(crate) mod removal;
pub(crate) mod status;
pub(crate) mod stuck_leaving;
