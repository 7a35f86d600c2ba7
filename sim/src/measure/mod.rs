//! Experiments that the command line runs.

pub(crate) mod detection;
pub(crate) mod storm;
