//! The data with which replicas show each other that they agree. [`permissions`](crate::permissions) draws the conclusions.

pub(crate) mod history;
pub(crate) mod notes;
pub(crate) mod renames;
pub(crate) mod report;
