//! Finds live members with the same node ID, as clones of a host have if its image included the data directory.

use std::collections::BTreeMap;

use tidings_agent_member::control::Control;
use tidings_core::Status;
use tidings_core::registry::RegistryView;
use tidings_core::registry::node::NodeInfo;
use tidings_core::registry::record::{Key, Kind};

use super::finding::{Finding, LISTED_MAX};

const SEEN: &str = "These members have the same node ID, probably because their data directories are copies of one. \
                    Lookups and sessions that use the ID can reach the wrong host.";
const ADVICE: &str = "On all but one of them, stop the agent, delete `node-id` from its data directory, and start it \
                      again. If `node_id` is configured, change that instead. Deregister any services that came with \
                      the copy, and leave the data directory out of machine images.";

/// What a member has registered about itself.
pub(super) fn node_info<'a>(registry: &'a RegistryView, name: &str) -> Option<&'a NodeInfo> {
    registry.get(&Key { owner: name.into(), node: name.into(), kind: Kind::Node, id: "".into() })?.node()
}

pub(super) fn findings(control: &Control) -> Vec<Finding> {
    let (view, registry) = (control.node().view(), control.node().registry());
    let mut by_id = BTreeMap::<&str, Vec<_>>::new();
    for member in view.iter().filter(|it| it.status() == Status::Alive) {
        if let Some(info) = node_info(&registry, member.name()).filter(|it| !it.id.is_empty()) {
            by_id.entry(&info.id).or_default().push(member);
        }
    }
    // The former name of a renamed host counts as alive for a moment, at the same address.
    let shared =
        by_id.into_values().filter(|members| members.iter().any(|it| it.addr() != members[0].addr()));
    let finding = |members: Vec<&tidings_core::Member>| {
        let mut names = Vec::from_iter(members.iter().map(|it| it.name().to_owned()));
        names.sort();
        Finding::new("shared-id", names, SEEN, ADVICE)
    };
    shared.take(LISTED_MAX).map(finding).collect()
}
