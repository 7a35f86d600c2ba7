//! What hosts from `tidings setup` show of their bundles, and the finding about a server that the bundles no longer list.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidings_agent_config::GENERATION_META;
use tidings_agent_member::control::Control;
use tidings_core::Status;
use tidings_core::registry::RegistryView;

use super::finding::Finding;
use super::node_ids::node_info;

const ID_META: &str = "tidings-bundle";
const REQUIRES_META: &str = "tidings-requires-bundle";
const SERVERS_SINCE_META: &str = "tidings-servers-since";

/// The node metadata that `setup` writes. A bundle in format 1 has only the generation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Stamp {
    pub generation: u32,
    /// The ID of the generation.
    pub id: Option<String>,
    /// On a server, the ID of the last generation that replaced the tokens or removed a CA.
    pub requires: Option<String>,
    /// On a server, the generation after which no server was removed.
    pub servers_since: Option<u32>,
}

impl Stamp {
    /// `None` for a host without a bundle.
    pub fn read<'a>(meta: impl Fn(&str) -> Option<&'a str>) -> Option<Stamp> {
        Some(Stamp {
            generation: meta(GENERATION_META)?.parse().ok()?,
            id: meta(ID_META).map(str::to_owned),
            requires: meta(REQUIRES_META).map(str::to_owned),
            servers_since: meta(SERVERS_SINCE_META).and_then(|it| it.parse().ok()),
        })
    }

    pub fn into_meta(self) -> impl Iterator<Item = (&'static str, String)> {
        let values = [
            (GENERATION_META, Some(self.generation.to_string())),
            (ID_META, self.id),
            (REQUIRES_META, self.requires),
            (SERVERS_SINCE_META, self.servers_since.map(|it| it.to_string())),
        ];
        values.into_iter().filter_map(|(key, value)| Some((key, value?)))
    }
}

pub(super) fn stamp_of(registry: &RegistryView, name: &str) -> Option<Stamp> {
    let meta = &node_info(registry, name)?.meta;
    Stamp::read(|wanted| meta.iter().find(|(key, _)| &**key == wanted).map(|(_, value)| &**value))
}

pub(super) fn is_server_from_setup(control: &Control) -> bool {
    control.backend().is_some()
        && stamp_of(&control.node().registry(), &control.node().config().name).is_some()
}

/// The live replicas and spares of the store, with their bundles.
pub(crate) fn live_servers(control: &Control) -> BTreeMap<String, Option<Stamp>> {
    let (view, registry) = (control.node().view(), control.node().registry());
    let replication = control.store().location().replication;
    let servers = replication.iter().flat_map(|it| it.replicas.iter().chain(&it.spares));
    let live = servers.filter(|name| view.get(name).is_some_and(|it| it.status() == Status::Alive));
    live.map(|name| (name.clone(), stamp_of(&registry, name))).collect()
}

/// A removed server gets no further bundle, so it stays at a generation from before its removal.
pub(super) fn finding(control: &Control) -> Option<Finding> {
    let servers = live_servers(control);
    let latest = servers.values().flatten().max_by_key(|it| it.generation)?;
    let since = latest.servers_since.unwrap_or(latest.generation);
    let is_older = |stamp: &Option<Stamp>| stamp.as_ref().is_some_and(|it| it.generation < since);
    let names = Vec::from_iter(servers.iter().filter(|(_, it)| is_older(it)).map(|(name, _)| name.clone()));
    let seen = format!(
        "These servers run a bundle from before generation {since}, so the bundles may no longer list them. A removed \
         server that still runs can get a copy of the store, with all its tokens."
    );
    let advice = "If a server still has a bundle in the cluster's directory, install it with `tidings setup`. Otherwise, \
                  run `tidings leave` on that server, disable its service, and wipe its disk.";
    (!names.is_empty()).then(|| Finding::new("unlisted-server", names, seen, advice))
}
