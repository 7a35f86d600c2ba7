//! Serves the requests that other agents forward to this one.

pub(crate) mod channel;
pub(crate) mod limits;
