//! Agents within the test's process, recorded talks replayed against them, and the real program.
#![allow(dead_code, unused_imports, reason = "each test uses a part")]

mod agents;
pub(crate) mod differences;
mod program;
pub(crate) mod recordings;
pub(crate) mod store;
mod talk;
pub(crate) mod unrecorded;
pub(crate) mod web;

pub(crate) use agents::{Cluster, Spec, agent, cluster};
pub(crate) use program::{start_alpha, start_tidings};
pub(crate) use talk::{Talk, VERSIONS};
pub(crate) use tidings_test_support::loopback::{many_ips_or_skip, own_addr, own_ip};
pub(crate) use tidings_test_support::process::{Process, ps_column};
pub(crate) use tidings_test_support::server::{Host, Server};
pub(crate) use tidings_test_support::skip::{is_here, skipped};
pub(crate) use tidings_test_support::wait::until;
