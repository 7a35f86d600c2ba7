//! The definitions of event handlers and watches (`adapters/agent/docs/handlers.md`).

pub mod filter;
pub mod http_url;
pub mod plan;
pub mod query;
pub mod watch;

pub const SHELL: &str = "/bin/sh";
/// Maximum number of watches in the configuration.
pub(crate) const WATCHES_MAX: usize = 4096;
