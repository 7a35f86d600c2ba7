//! `migrate`: moves a running Consul datacenter to Tidings (`adapters/agent/docs/migrate.md`).

mod acl_import;
pub(super) mod acls;
mod agents;
mod api;
pub(super) mod catalog;
mod consul_acl;
mod instance;
mod key_state;
pub(super) mod keys;
pub(super) mod mirror;
mod mirror_heartbeats;
mod mirror_plan;
mod mirror_reading;
mod report;
pub(super) mod services;
mod tenancy;
pub(super) mod verify;
