//! How commands reach an agent, over RPC or HTTP (`adapters/agent/docs/control.md#connect-a-command-to-an-agent`).

pub mod client;
pub mod connect_hint;
mod control;
mod installed;
mod options;
pub mod rpc;
pub mod token_file;
pub mod web;
