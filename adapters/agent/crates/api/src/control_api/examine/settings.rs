//! Findings for agents that lack a setting which the others have. Such agents join without an error.

use std::collections::BTreeMap;

use tidings_agent_config::DEFAULT_DATACENTER;
use tidings_agent_member::control::Control;
use tidings_agent_runtime::version;
use tidings_agent_store::{ETCD_ADVICE, StoreBackend, announce};
use tidings_core::registry::ETCD_PROPERTY;
use tidings_core::{Member, Status, View};

use super::finding::Finding;
use super::node_ids::node_info;

fn alive(view: &View) -> impl Iterator<Item = &str> {
    view.iter().filter(|member| member.status() == Status::Alive).map(Member::name)
}

fn sorted<'a>(names: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let mut names: Vec<String> = names.into_iter().map(str::to_owned).collect();
    names.sort();
    names
}

/// Agents with different explicit datacenters reject each other, but one without the setting can join any of them.
pub(super) fn datacenter(control: &Control) -> Option<Finding> {
    let (view, registry) = (control.node().view(), control.node().registry());
    let mut hosts = BTreeMap::<&str, Vec<&str>>::new();
    for name in alive(&view) {
        if let Some(info) = node_info(&registry, name).filter(|it| !it.datacenter.is_empty()) {
            hosts.entry(&info.datacenter).or_default().push(name);
        }
    }
    let defaulted = hosts.remove(DEFAULT_DATACENTER)?;
    let (name, _) = hosts.iter().max_by_key(|(_, hosts)| hosts.len())?;
    let seen = format!(
        "`datacenter` has its default, {DEFAULT_DATACENTER:?}, but other members of this cluster are in {name:?}. \
         Lookups that name the datacenter work on only some agents."
    );
    let advice = format!("Set `datacenter` to {name:?} on every agent, and restart those that lack it.");
    Some(Finding::new("datacenter", sorted(defaulted), seen, advice))
}

/// The other agents that do not use this agent's etcd.
pub(super) fn etcd(control: &Control) -> Option<Finding> {
    let backend = control.backend()?;
    let StoreBackend::Etcd(etcd) = &*backend else { return None };
    let (view, registry) = (control.node().view(), control.node().registry());
    let agents = alive(&view).filter(|name| version::of(&registry, name).is_some());
    // Versions up to 0.3.0 do not announce etcd, but they have a record there.
    let members = sorted(
        agents.filter(|name| registry.property(name, ETCD_PROPERTY).is_none() && !etcd.is_used_by(name)),
    );
    let has_read_etcd = etcd.is_used_by(view.local_name());
    if has_read_etcd && !members.is_empty() { without_etcd(control, members) } else { None }
}

/// `None` if no agent uses etcd.
pub(super) fn without_etcd(control: &Control, members: Vec<String>) -> Option<Finding> {
    let seen =
        "`store` is not set to etcd, so local clients cannot use the cluster's KV keys, sessions and locks.";
    announce::any_uses_etcd(control.node())
        .then(|| Finding::new("store-not-configured", members, seen, format!("{ETCD_ADVICE}.")))
}
