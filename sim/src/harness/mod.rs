//! The API for tests: builds and drives a cluster, and reports failures.

pub(crate) mod action_log;
pub(crate) mod capture;
pub(crate) mod cluster;
pub(crate) mod evidence;
pub(crate) mod failure;
pub(crate) mod plan;
pub(crate) mod recorded;
pub(crate) mod seeds;
pub(crate) mod sometimes;
