//! Consul's HTTP API, Serf's RPC, the control API and the web UI.
//!
//! This crate is internal to the `tidings` agent, and has no stable API.
#![forbid(unsafe_code)]
#![allow(rustdoc::private_intra_doc_links)]

pub mod blued;
pub mod consul;
pub mod control_api;
pub mod member_requests;
pub mod rpc;
mod ui;
