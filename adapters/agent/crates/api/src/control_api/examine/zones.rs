//! Findings about availability zones: a replicated store that would not survive the loss of one, and nodes that have none.

use std::collections::{BTreeMap, BTreeSet};

use tidings_agent_member::lookup::zones::zone_of;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::quote::Quoted;
use tidings_agent_store::announce::RESERVED;
use tidings_core::registry::catalog::{Catalog, Node};
use tidings_core::registry::check::Health;

use super::Operator;
use super::finding::{Finding, LISTED_MAX};
use super::results::Results;

/// With fewer zones, one of them always has a majority.
const ZONES_MIN: usize = 3;

pub(super) fn finding(Operator { control, local, .. }: &Operator) -> Option<Finding> {
    let key = lock(&local.zone_key).clone()?;
    let catalog = local.catalog()?;
    let replication = control.store().location().replication?;
    let members = &replication.leader.as_ref()?.quorum.as_ref()?.members;
    let voters = Vec::from_iter(members.iter().filter(|it| it.is_voter).map(|it| &it.node));
    let mut by_zone = BTreeMap::<_, Vec<String>>::new();
    for &voter in &voters {
        if let Some(zone) = catalog.node(voter).and_then(|it| zone_of(it, &key)) {
            by_zone.entry(zone).or_default().push(voter.clone());
        }
    }
    let (zone, majority) = by_zone.into_iter().find(|(_, it)| it.len() > 1 && 2 * it.len() > voters.len())?;
    let agents = catalog.nodes().filter(|it| it.member().is_some());
    let zones = BTreeSet::from_iter(agents.filter_map(|it| zone_of(it, &key))).len();
    let seen = format!(
        "Zone {} has {} of the store's {} voters, although the cluster has {zones} zones. If that zone fails, all KV, \
         session and lock requests fail.",
        Quoted(zone),
        majority.len(),
        voters.len()
    );
    let advice =
        "Start a server in the zone with the fewest voters, and then run `tidings leave` on one of these.";
    (zones >= ZONES_MIN).then(|| Finding::new("store-zone", majority, seen, advice))
}

/// One finding for each key that a member's DNS uses, if its absence on a node changes any lookup.
pub(super) fn missing(Operator { local, .. }: &Operator, members: &Results) -> Vec<Finding> {
    let Some(catalog) = local.catalog() else { return Vec::new() };
    let mut users = BTreeMap::<&str, BTreeSet<&str>>::new();
    for (name, check) in members.iter() {
        if let Some(key) = check.as_ref().ok().and_then(|it| it.zone_key.as_deref()) {
            users.entry(key).or_default().insert(name);
        }
    }
    users.iter().take(LISTED_MAX).filter_map(|(key, users)| missing_key(&catalog, key, users)).collect()
}

/// `users` are the members whose DNS uses the key.
fn missing_key(catalog: &Catalog, key: &str, users: &BTreeSet<&str>) -> Option<Finding> {
    let live = catalog.nodes().filter(|it| it.membership() != Some(Health::Critical));
    let (zoned, unzoned): (Vec<_>, Vec<_>) = live.partition(|it| zone_of(it, key).is_some());
    let zoned_services: BTreeSet<String> = zoned.into_iter().flat_map(service_names).collect();
    let is_affected = |node: &&Node| {
        users.contains(&**node.name()) || service_names(node).any(|name| zoned_services.contains(&name))
    };
    let names = Vec::from_iter(unzoned.into_iter().filter(is_affected).map(|it| it.name().to_string()));
    let seen = format!(
        "The node metadata lacks {}, which `dns_config.zone_key` names. DNS omits the instances on such a node while \
         a client's zone has enough others, and the node's own DNS prefers no zone.",
        Quoted(key)
    );
    let advice =
        "Add the key to `node_meta` and run `tidings reload`. For an external node, add it to `NodeMeta`.";
    (!names.is_empty()).then(|| Finding::new("zone-missing", names, seen, advice))
}

/// The services that clients have registered on a node, in lowercase.
fn service_names(node: &Node) -> impl Iterator<Item = String> {
    let names = node.services().filter_map(|it| Some(it.record().service()?.name.to_lowercase()));
    names.filter(|name| !RESERVED.contains(&name.as_str()))
}
