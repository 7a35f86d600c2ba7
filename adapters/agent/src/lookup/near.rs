//! Sorts by the round-trip times that network coordinates estimate, nearest first.

use std::collections::HashMap;

use tidings_core::registry::service::Text;

use super::Lookups;

/// The order requested with `near`.
pub(crate) struct Near(HashMap<String, f64>);

impl Near {
    /// The distances to a node; `_agent` is this one. Empty for an empty name or an unknown node.
    pub(crate) async fn to(lookups: &Lookups, near: &str) -> Near {
        if near.is_empty() {
            return Near(HashMap::new());
        }
        let origin = if near == "_agent" {
            lookups.catalog.node().config().name.clone()
        } else {
            lookups.canonical_name(near.into()).to_string()
        };
        let names: Vec<Text> = lookups.catalog.catalog().nodes().map(|node| node.name().clone()).collect();
        let external = lookups.external_coordinates.all();
        let distances = lookups.catalog.node().inspect(move |node| {
            let of = |name: &str| node.coordinate(name).or_else(|| external.get(name).copied());
            let origin = of(&origin)?;
            let distance = |name: &Text| Some((name.to_string(), origin.distance(&of(name)?).as_secs_f64()));
            Some(names.iter().filter_map(distance).collect())
        });
        Near(distances.await.ok().flatten().unwrap_or_default())
    }

    /// Sorts a list. Nodes without a coordinate come last, in their previous order.
    pub(crate) fn sort<T>(&self, list: &mut [T], node: impl Fn(&T) -> &Text) {
        if !self.0.is_empty() {
            let distance = |it: &T| self.0.get(&**node(it)).copied().unwrap_or(f64::INFINITY);
            list.sort_by(|a, b| distance(a).total_cmp(&distance(b)));
        }
    }
}
