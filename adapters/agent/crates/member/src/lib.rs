//! The data directory, health checks, event handlers and lookups of a member.
//!
//! This crate is internal to the `tidings` agent, and has no stable API.
#![forbid(unsafe_code)]
#![allow(rustdoc::private_intra_doc_links)]

pub mod checks;
pub mod control;
pub mod dns_status;
pub mod event_hub;
pub mod federation;
pub mod handlers;
pub mod lookup;
pub mod persist;
