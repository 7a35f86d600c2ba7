//! Serves the requests that other agents forward to this one. `server` admits and executes them, whether they arrive on a
//! dedicated stream or on a `channel`.

pub(crate) mod channel;
mod limits;
pub(crate) mod server;
