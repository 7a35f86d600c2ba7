//! Startup, joining, reloads and shutdown.
//!
//! This crate is internal to the `tidings` agent, and has no stable API.
#![forbid(unsafe_code)]
#![allow(rustdoc::private_intra_doc_links)]

pub mod agent;
pub mod joining;
pub mod start;
