//! How commands reach an agent, over RPC or HTTP.

pub(crate) mod connect_hint;
pub(crate) mod rpc;
pub(crate) mod token_file;
pub(crate) mod web;
