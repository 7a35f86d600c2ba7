//! The definitions of event handlers and watches (`adapters/agent/docs/handlers.md`).

pub(crate) mod filter;
pub(crate) mod http_url;
pub(crate) mod plan;
pub(crate) mod query;
pub(crate) mod watch;

pub(crate) const SHELL: &str = "/bin/sh";
/// Maximum number of watches in the configuration.
pub(crate) const WATCHES_MAX: usize = 4096;
