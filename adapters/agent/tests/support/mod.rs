//! The harness of the `agent` and `system` test programs.
#![allow(dead_code, reason = "each program uses a part")]

pub(crate) mod access;
mod agents;
pub(crate) mod availability;
pub(crate) mod backup;
pub(crate) mod cluster;
pub(crate) mod commands;
pub(crate) mod datacenters;
pub(crate) mod differences;
pub(crate) mod dns;
pub(crate) mod doctor;
pub(crate) mod drop_in;
pub(crate) mod leading;
pub(crate) mod limits;
mod program;
pub(crate) mod recordings;
pub(crate) mod replicated;
pub(crate) mod snapshot;
pub(crate) mod start;
pub(crate) mod store;
mod talk;
pub(crate) mod tls;
pub(crate) mod unrecorded;
pub(crate) mod watching;
pub(crate) mod web;

#[allow(unused_imports)]
pub(crate) use agents::{Cluster, Spec, agent, cluster};
#[allow(unused_imports)]
pub(crate) use program::{Agent, start_alpha, start_tidings};
#[allow(unused_imports)]
pub(crate) use talk::{Talk, VERSIONS};
#[allow(unused_imports)]
pub(crate) use tidings_test_support::loopback::{many_ips_or_skip, own_addr, own_ip};
#[allow(unused_imports)]
pub(crate) use tidings_test_support::process::{Process, ps_column};
#[allow(unused_imports)]
pub(crate) use tidings_test_support::server::{Host, Server};
#[allow(unused_imports)]
pub(crate) use tidings_test_support::skip::{is_here, skipped};
#[allow(unused_imports)]
pub(crate) use tidings_test_support::wait::until;
