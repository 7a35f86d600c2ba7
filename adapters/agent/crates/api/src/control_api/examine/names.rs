//! Finds nodes whose names differ only in case, which DNS does not distinguish.

use std::collections::BTreeMap;

use tidings_core::registry::check::Health;

use super::Operator;
use super::finding::{Finding, LISTED_MAX};

pub(super) fn findings(Operator { local, .. }: &Operator) -> Vec<Finding> {
    let Some(catalog) = local.catalog() else { return Vec::new() };
    let mut by_name = BTreeMap::<_, Vec<String>>::new();
    // A failed member may be the former name of a live one.
    for node in catalog.nodes().filter(|it| it.membership() != Some(Health::Critical)) {
        by_name.entry(node.name().to_ascii_lowercase()).or_default().push(node.name().to_string());
    }
    let seen = "These node names differ only in case. DNS ignores case, so a lookup by node name can return the wrong host.";
    let advice = "Rename all but one of these nodes.";
    let clashes = by_name.into_values().filter(|names| names.len() > 1).take(LISTED_MAX);
    clashes.map(|names| Finding::new("name-case", names, seen, advice)).collect()
}
