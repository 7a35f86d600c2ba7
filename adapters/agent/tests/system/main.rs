//! Tests of real agents that need other programs or root, or that wait for long timers.
//!
//! Plain `cargo test` leaves them out. Run them with `cargo test --workspace --test system`.

mod alone;
mod availability;
mod backup;
mod clients;
mod cluster;
mod consistency;
mod containers;
mod datacenters;
mod discovery;
mod dns;
mod doctor;
mod drill;
mod drop_in;
mod etcd;
mod guides;
mod http_limits;
mod https;
mod json_logs;
mod kills;
#[path = "../support/kit/mod.rs"]
mod kit;
mod leading;
mod limits;
mod mdns;
mod moved;
mod page;
mod remote_commands;
mod replicated;
mod serf;
mod snapshot;
mod start;
#[path = "../support/mod.rs"]
mod support;
mod tls;
mod watching;
