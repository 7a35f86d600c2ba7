//! The version of this program, and those of other agents (`adapters/agent/docs/process.md#versions`).

use std::sync::OnceLock;

use tidings_core::registry::{RegistryView, VERSION_PROPERTY};
use tidings_tokio::{Error, Handle};

pub const VERSION: &str = env!("CARGO_PKG_VERSION");
static COMMIT: OnceLock<&str> = OnceLock::new();
/// Bytes of another member's version; a longer one counts as unknown.
const BYTES_MAX: usize = 128;

/// Only the first call counts. A constant here would rebuild the whole agent whenever the commit changes.
pub fn set_commit(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}

/// Empty if it is unknown.
pub fn commit() -> &'static str {
    COMMIT.get().copied().unwrap_or_default()
}

/// The version, and the commit if it is known: `0.2.0 (1f0c3b7a9d2e)`.
pub fn with_commit() -> String {
    if commit().is_empty() { VERSION.to_owned() } else { format!("{VERSION} ({})", commit()) }
}

/// Replicates this agent's version to all members with a registry.
///
/// # Errors
/// The property could not be set.
pub async fn publish(node: &Handle) -> Result<(), Error> {
    node.set_property(VERSION_PROPERTY, with_commit()).await
}

/// The version that a member has published. Serf agents, older releases and members without a registry have none.
pub fn of<'a>(registry: &'a RegistryView, member: &str) -> Option<&'a str> {
    registry.property(member, VERSION_PROPERTY).filter(|version| version.len() <= BYTES_MAX)
}

/// The major and minor number of the version that a member has published.
pub fn release_of(registry: &RegistryView, member: &str) -> Option<(u32, u32)> {
    let mut numbers = of(registry, member)?.split('.').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

/// The version of Consul whose API Tidings serves. Clients compare it with the one that they need.
pub const CONSUL_VERSION: &str = "1.8.7";
