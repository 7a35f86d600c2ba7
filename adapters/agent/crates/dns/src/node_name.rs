//! Decides whether a response may refer to a node by its name (`adapters/agent/docs/dns.md#node-names`).
//!
//! Node names are case-sensitive and may contain any character. A client that follows an SRV target must nevertheless
//! arrive at the same host, even if a resolver changes the case of the name.

use super::answer::Lookup;
use super::host::Host;
use super::name::Name;

/// Whether common resolvers accept a name. The C library and Go reject other characters, and Go also rejects these hyphens.
fn is_hostname(name: &str) -> bool {
    name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.'))
        && name.split('.').all(|label| !label.starts_with('-') && !label.ends_with('-'))
}

impl Lookup<'_> {
    /// `NODE.node.DC.consul`, if a lookup of that name is certain to find this host.
    pub(super) fn node_name(&self, host: Host<'_>) -> Option<Name> {
        let name = host.name();
        // A lowercase name takes precedence over all other spellings.
        let is_found = !name.bytes().any(|byte| byte.is_ascii_uppercase())
            || match host {
                // This agent does not know which other spellings a remote datacenter has.
                Host::Listed(node) if node.datacenter != self.zone.datacenter => false,
                _ => {
                    let found = self.catalog.node_in_any_spelling(&name.to_ascii_lowercase());
                    found.is_some_and(|node| **node.name() == *name)
                }
            };
        if is_found && is_hostname(name) { self.domain.node(name) } else { None }
    }
}
