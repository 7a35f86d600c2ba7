//! Sorts by the round-trip times that network coordinates estimate, nearest first.

use std::collections::HashMap;

use tidings_core::registry::service::Text;

use super::ConsulApi;
use super::catalog_write::as_spelt;
use crate::web::params::Params;

/// The order requested with `near`.
pub(super) struct Near(HashMap<String, f64>);

impl Near {
    /// The distances to the node in `near`; `_agent` is this one. Empty without the parameter, or for an unknown node.
    pub(super) async fn of(api: &ConsulApi, params: &Params) -> Near {
        Near::to(api, params.get("near").unwrap_or_default()).await
    }

    /// The distances to a node; empty for an empty name.
    pub(super) async fn to(api: &ConsulApi, near: &str) -> Near {
        if near.is_empty() {
            return Near(HashMap::new());
        }
        let origin =
            if near == "_agent" { api.name().to_owned() } else { as_spelt(api, near.into()).to_string() };
        let names: Vec<Text> = api.catalog.catalog().nodes().map(|node| node.name().clone()).collect();
        let external = api.external_coordinates.all();
        let distances = api.catalog.node().inspect(move |node| {
            let of = |name: &str| node.coordinate(name).or_else(|| external.get(name).copied());
            let origin = of(&origin)?;
            let distance = |name: &Text| Some((name.to_string(), origin.distance(&of(name)?).as_secs_f64()));
            Some(names.iter().filter_map(distance).collect())
        });
        Near(distances.await.ok().flatten().unwrap_or_default())
    }

    /// Sorts a list. Nodes without a coordinate come last, in their previous order.
    pub(super) fn sort<T>(&self, list: &mut [T], node: impl Fn(&T) -> &Text) {
        if !self.0.is_empty() {
            let distance = |it: &T| self.0.get(&**node(it)).copied().unwrap_or(f64::INFINITY);
            list.sort_by(|a, b| distance(a).total_cmp(&distance(b)));
        }
    }
}
