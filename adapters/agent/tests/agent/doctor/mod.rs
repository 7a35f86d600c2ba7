//! What `doctor`, `/v1/agent/problems` and the readiness endpoint say about agents that are real processes.

mod access;
mod catalog;
mod dev;
mod join;
mod members;
mod nodes;
mod renames;
pub(crate) mod settings;
mod store;
