//! The agent as a process among processes: clusters shared with Serf's agent, and abuse.
//!
//! Tests that need Serf are skipped with a message when there is no `serf` to run, unless the variable `CI` is set: then
//! they fail.

mod accidents;
mod addresses;
mod bad_gossip;
mod bad_rpc;
mod bad_start;
mod conflict;
mod datacenters;
mod doctor;
mod encryption;
mod events;
mod harness;
mod hostile;
mod join;
mod keys;
mod large;
mod leave;
mod messages;
mod network;
mod quiet;
mod recorded;
mod recorded_snapshots;
mod removal;
mod replaced;
mod routes;
mod services;
mod templates;
mod unreachable;
mod walk_through;
