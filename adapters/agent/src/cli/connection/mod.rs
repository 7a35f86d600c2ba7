//! How commands reach an agent, over RPC or HTTP (`adapters/agent/docs/control.md#connect-a-command-to-an-agent`).

pub(crate) mod client;
pub(crate) mod connect_hint;
mod control;
mod options;
pub(crate) mod rpc;
pub(crate) mod token_file;
pub(crate) mod web;
