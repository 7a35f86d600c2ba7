//! The types that a driver and an application exchange with a node. They may carry the data of any layer, but no logic.

pub(crate) mod command;
pub(crate) mod error;
pub(crate) mod event;
pub(crate) mod evidence;
pub(crate) mod holdings;
pub(crate) mod input;
pub(crate) mod lamport;
pub(crate) mod metrics;
pub(crate) mod output;
pub(crate) mod time;
pub(crate) mod trace;
pub mod view;
