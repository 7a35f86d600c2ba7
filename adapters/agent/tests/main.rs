//! Tests of the agent and its commands. They share one program, so that tests that wait overlap with tests that compute.

mod access;
mod availability;
mod beside_consul;
mod blued;
mod blued_process;
mod check_kinds;
mod command_line;
mod containers;
mod control;
mod datacenters;
mod dns;
mod doctor;
mod drop_in;
mod filter;
mod first_steps;
mod from_files;
mod fuzz;
mod golden;
mod guides;
mod handlers;
mod http;
mod http_clients;
mod http_cluster;
mod http_connections;
mod http_limits;
mod http_parameters;
mod http_rest;
mod https;
mod json_logs;
mod limits;
mod mdns;
mod monitoring;
mod packages;
mod page;
mod peers;
mod prepared_queries;
mod query_end;
mod registry;
mod released;
mod remote_commands;
mod routine;
mod rpc;
mod scale;
mod service_changes;
mod shared_types;
mod snapshot;
mod start;
mod store_clients;
mod stored;
mod support;
mod telemetry;
mod tls;
mod usage;
mod versions;
mod watching;

// These mostly wait. Tests start in alphabetical order, so one module for all of these would keep them apart from the rest.
#[path = "slow/alone.rs"]
mod alone;
#[path = "slow/backup/mod.rs"]
mod backup;
#[path = "slow/clients.rs"]
mod clients;
#[path = "slow/cluster/mod.rs"]
mod cluster;
#[path = "slow/commands.rs"]
mod commands;
#[path = "slow/consistency/mod.rs"]
mod consistency;
#[path = "slow/discovery/mod.rs"]
mod discovery;
#[path = "slow/drill/mod.rs"]
mod drill;
#[path = "slow/etcd/mod.rs"]
mod etcd;
#[path = "slow/kills.rs"]
mod kills;
#[path = "slow/leading.rs"]
mod leading;
#[path = "slow/moved.rs"]
mod moved;
#[path = "slow/replicated/mod.rs"]
mod replicated;
#[path = "slow/restarts.rs"]
mod restarts;
