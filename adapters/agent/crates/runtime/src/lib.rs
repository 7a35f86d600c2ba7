//! Tasks, threads, logging, metrics and operating system calls.
//!
//! This crate is internal to the `tidings` agent, and has no stable API.
#![forbid(unsafe_code)]
#![allow(rustdoc::private_intra_doc_links)]

#[cfg(not(unix))]
compile_error!(
    "the Tidings agent runs on Linux and macOS. On Windows, use WSL, or embed a member with the `tidings-tokio` crate"
);

pub mod counters;
pub mod env;
pub mod files;
pub mod log;
pub mod os;
#[cfg(feature = "simulation")]
pub mod simulation;
pub mod task;
pub mod threads;
pub mod util;
pub mod version;
