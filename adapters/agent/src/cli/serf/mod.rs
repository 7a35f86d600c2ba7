//! The commands that Serf has too, with Serf's flags and output.

pub(crate) mod event;
pub(crate) mod force_leave;
pub(crate) mod go_value;
pub(crate) mod info;
pub(crate) mod join;
pub(crate) mod keygen;
pub(crate) mod keys;
pub(crate) mod leave;
pub(crate) mod members;
pub(crate) mod monitor;
pub(crate) mod query;
pub(crate) mod reachability;
pub(crate) mod rotate;
pub(crate) mod rtt;
pub(crate) mod tags;
