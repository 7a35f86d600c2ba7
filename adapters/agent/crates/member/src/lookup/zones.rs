//! Availability zones (`adapters/agent/docs/dns.md#keep-traffic-in-its-zone`).

use tidings_core::registry::catalog::Node;

/// A node's value for the metadata key in `dns_config.zone_key`, unless it is missing or empty.
#[inline]
pub fn zone_of<'a>(node: &'a Node, key: &str) -> Option<&'a str> {
    let (_, zone) = node.info()?.meta.iter().find(|(it, _)| **it == *key)?;
    Some(&**zone).filter(|zone| !zone.is_empty())
}
