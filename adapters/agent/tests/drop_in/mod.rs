//! Replacing Consul: its configuration, the features that its setups need, and the migration.

mod api;
mod configuration;
mod listeners;
mod migrate;
mod supervisor;
mod watches;
