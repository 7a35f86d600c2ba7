//! Flags, output and agent connections for the commands.
//!
//! This crate is internal to the `tidings` agent, and has no stable API.
#![forbid(unsafe_code)]
#![allow(rustdoc::private_intra_doc_links)]

pub mod certificates;
pub mod connection;
pub mod flags;
pub mod format;
pub mod interrupt;
pub mod json;
pub mod signals;
pub mod style;
pub mod table;
pub mod terminal;
