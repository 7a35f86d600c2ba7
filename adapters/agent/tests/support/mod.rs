//! Agents within the test's process, recorded talks replayed against them, and the real program.
#![allow(dead_code, unused_imports, reason = "each test uses a part")]

mod agents;
pub(crate) mod differences;
#[path = "../../../../core/tests/loopback.rs"]
mod loopback;
mod process;
pub(crate) mod recordings;
mod server;
pub(crate) mod store;
mod talk;
pub(crate) mod unrecorded;
pub(crate) mod web;

pub(crate) use agents::{Cluster, Spec, agent, cluster};
pub(crate) use loopback::{own_addr, own_ip};
pub(crate) use process::{Process, is_here, skipped, until};
pub(crate) use server::{Host, Server};
pub(crate) use talk::{Talk, VERSIONS};
