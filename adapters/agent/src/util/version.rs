//! The version of this program, and those of other agents (`adapters/agent/docs/process.md#versions`).

use tidings_core::registry::{RegistryView, VERSION_PROPERTY};
use tidings_tokio::{Error, Handle};

pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");
/// As `build.rs` has found it; empty if it is unknown. Agents gossip it, so simulations use a fixed one, or a seed
/// would give a different run after every commit.
pub(crate) const COMMIT: &str = if cfg!(test) { "0123456789ab" } else { env!("TIDINGS_COMMIT") };
/// Bytes of another member's version; a longer one counts as unknown.
const BYTES_MAX: usize = 128;

/// The version, and the commit if it is known: `0.2.0 (1f0c3b7a9d2e)`.
pub(crate) fn with_commit() -> String {
    if COMMIT.is_empty() { VERSION.to_owned() } else { format!("{VERSION} ({COMMIT})") }
}

/// Replicates this agent's version to all members with a registry.
///
/// # Errors
/// The property could not be set.
pub(crate) async fn publish(node: &Handle) -> Result<(), Error> {
    node.set_property(VERSION_PROPERTY, with_commit()).await
}

/// The version that a member has published. Serf agents, older releases and members without a registry have none.
pub(crate) fn of<'a>(registry: &'a RegistryView, member: &str) -> Option<&'a str> {
    registry.property(member, VERSION_PROPERTY).filter(|version| version.len() <= BYTES_MAX)
}
