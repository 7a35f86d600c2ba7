//! Finds `deny` rules that are valid but probably do not match what their author meant
//! (`adapters/agent/docs/access.md#how-rules-are-matched`).
//!
//! A mistake in a rule that grants access shows up as a denied request. A mistake in a `deny` rule goes unnoticed.

use super::rules::{Level, Resource, Rule};

/// Why a `deny` rule probably misses its target, and how to correct it.
pub fn deny_mistake(rule: &Rule) -> Option<String> {
    if rule.level != Level::Deny || !rule.resource.has_names() {
        return None;
    }
    let (name, kind, is_key) = (&*rule.name, rule.resource.as_str(), rule.resource == Resource::Key);
    Some(if name.contains('*') {
        format!("'*' is not a wildcard; use {kind}_prefix without the '*' to match names by their beginning")
    } else if name.contains("${") || name.contains("{{") {
        "variables and templates are not expanded; write the name itself".to_owned()
    } else if name.trim() != name {
        "the whitespace at the start or end is part of the name; remove it".to_owned()
    } else if is_key && name.trim_start_matches('/').starts_with("v1/kv/") {
        "the URL path /v1/kv/ is not part of a KV key; remove it".to_owned()
    } else if is_key && (name.starts_with('/') || name.contains("//")) {
        "clients drop leading and repeated slashes from KV keys; remove the extra slash".to_owned()
    } else if !rule.is_prefix && name.is_empty() {
        format!("it matches only the empty name; use {kind}_prefix to match all names")
    } else if is_key && !rule.is_prefix && name.ends_with('/') {
        "it matches only that one KV key; use key_prefix to match the keys under it".to_owned()
    } else {
        return None;
    })
}
