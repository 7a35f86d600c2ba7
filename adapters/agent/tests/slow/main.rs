//! Tests that wait for real time most of theirs: in one program, so that they wait side by side.

mod alone;
mod backup;
mod clients;
mod cluster;
mod commands;
mod consistency;
mod discovery;
mod drill;
mod etcd;
mod kills;
mod leading;
mod moved;
mod replicated;
mod restarts;
#[path = "../support/mod.rs"]
mod support;
