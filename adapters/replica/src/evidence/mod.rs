//! The data with which replicas show each other that they agree. [`audit`](crate::audit) draws the conclusions.

pub(crate) mod history;
pub(crate) mod notes;
pub(crate) mod report;
