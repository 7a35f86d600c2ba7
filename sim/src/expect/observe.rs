//! Reads what one member, the observer, sees of a condition.

use std::collections::{BTreeMap, BTreeSet};

use tidings_core::registry::catalog::Catalog;
use tidings_core::registry::check::Health;
use tidings_core::{Member, State, Status, Time};

use super::{Condition, Expectation, Hosts, InstanceStatus, MemberStatus};
use crate::faults::{Pick, is_stranger};
use crate::net::HostId;
use crate::rider::Rider;
use crate::world::World;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Seen {
    Member(MemberStatus),
    Instance(InstanceStatus),
    Service { instances: usize, healthy: usize },
    Events(usize),
}

/// What an observer sees of one member, or of the whole cluster if there is no `subject`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sighting {
    pub(super) subject: Option<HostId>,
    pub(super) seen: Seen,
    /// Whether this is what the expectation requires.
    pub(super) is_right: bool,
}

#[derive(Debug)]
pub(super) struct Observers {
    /// The number of hosts that the script starts with.
    pub(super) members: usize,
    /// The script's `time`.
    pub(super) faults_end: Time,
    /// The hosts that recover, once the faults of a script with a `core` have ended.
    pub(super) core: Option<BTreeSet<HostId>>,
    catalogs: BTreeMap<HostId, Catalog>,
}

impl Observers {
    pub(super) fn new(members: usize, faults_end: Time) -> Self {
        Observers { members, faults_end, core: None, catalogs: BTreeMap::new() }
    }

    pub(super) fn selects<R: Rider>(&self, world: &World<R>, hosts: &Hosts, host: HostId) -> bool {
        let Hosts::Listed(picks) = hosts else {
            let machine = world.host(host);
            let is_member = machine.member(machine.name()).is_some_and(|it| it.status() == Status::Alive);
            return is_member
                && !is_stranger(machine)
                && self.core.as_ref().is_none_or(|core| core.contains(&host));
        };
        host < self.members
            && picks.iter().any(|pick| match pick {
                Pick::These(hosts) => hosts.contains(&host),
                Pick::Zone(zone) => world.net().zone(host) == *zone,
                _ => true,
            })
    }

    /// Whether a host is selected as an observer, and could respond to a lookup now.
    pub(super) fn includes<R: Rider>(&self, world: &World<R>, expected: &Expectation, host: HostId) -> bool {
        world.host(host).frozen == 0 && self.could_include(world, expected, host)
    }

    /// The same, but also true for a frozen host.
    pub(super) fn could_include<R: Rider>(
        &self,
        world: &World<R>,
        expected: &Expectation,
        host: HostId,
    ) -> bool {
        let machine = world.host(host);
        let has_data =
            machine.config().registry.enabled || !expected.condition().is_some_and(Condition::needs_catalog);
        machine.node().is_some() && has_data && self.selects(world, &expected.seen_by, host)
    }

    /// Whether the condition asks an observer anything. A member is not asked about itself.
    pub(super) fn has_subject<R: Rider>(
        &self,
        world: &World<R>,
        expected: &Expectation,
        observer: HostId,
    ) -> bool {
        match expected.condition() {
            Some(Condition::Membership { members, .. }) => {
                (0..world.hosts().len()).any(|it| it != observer && self.selects(world, members, it))
            }
            _ => true,
        }
    }

    /// Brings a host's catalog up to date, and returns it.
    pub(super) fn catalog<R: Rider>(&mut self, world: &World<R>, host: HostId) -> &Catalog {
        let catalog = self.catalogs.entry(host).or_insert_with(|| Catalog::new(1));
        if let Some(node) = world.host(host).node() {
            catalog.update(node.members(), node.registry().records());
        }
        catalog
    }

    pub(super) fn forget(&mut self, host: HostId) {
        self.catalogs.remove(&host);
    }

    /// What `observer` sees. `events` is the number of matching events that it has received.
    pub(super) fn sightings<'a, R: Rider>(
        &'a mut self,
        world: &'a World<R>,
        expected: &'a Expectation,
        (observer, events): (HostId, usize),
    ) -> impl Iterator<Item = Sighting> + 'a {
        let condition = expected.condition();
        if condition.is_some_and(Condition::needs_catalog) {
            self.catalog(world, observer);
        }
        let members = condition.and_then(Condition::members);
        (0..members.map_or(1, |_| world.hosts().len())).filter_map(move |host| {
            if members.is_some_and(|members| !self.selects(world, members, host)) {
                return None;
            }
            let (seen, matches) = match condition? {
                // A member always considers itself alive.
                Condition::Membership { .. } if host == observer => return None,
                Condition::Membership { status, .. } => {
                    let seen = member_status(world.host(observer).member(world.host(host).name()));
                    (
                        Seen::Member(seen),
                        seen == *status || (seen, *status) == (MemberStatus::Suspect, MemberStatus::Alive),
                    )
                }
                Condition::Health { service, status, .. } => {
                    let seen = instance_status(&self.catalogs[&observer], service, world.host(host).name());
                    (Seen::Instance(seen), seen == *status)
                }
                Condition::Service { name, instances: all, healthy: offered } => {
                    let catalog = &self.catalogs[&observer];
                    let instances = catalog.service(name).count();
                    let healthy = catalog.service(name).filter(|it| it.health() != Health::Critical).count();
                    let matches = all.is_none_or(|it| it.contains(instances))
                        && offered.is_none_or(|it| it.contains(healthy));
                    (Seen::Service { instances, healthy }, matches)
                }
                Condition::Event { count, .. } => (Seen::Events(events), count.contains(events)),
            };
            Some(Sighting {
                subject: members.map(|_| host),
                seen,
                is_right: matches == expected.never.is_none(),
            })
        })
    }
}

fn member_status(member: Option<&Member>) -> MemberStatus {
    match member.map(|it| (it.status(), it.state())) {
        Some((Status::Alive, State::Suspect)) => MemberStatus::Suspect,
        Some((Status::Alive, _)) => MemberStatus::Alive,
        Some((Status::Failed, _)) => MemberStatus::Failed,
        Some((Status::Leaving, _)) => MemberStatus::Leaving,
        Some((Status::Left, _)) => MemberStatus::Left,
        Some((Status::None, _)) | None => MemberStatus::Absent,
    }
}

/// The worst health among a node's instances of a service.
pub(super) fn instance_status(catalog: &Catalog, service: &str, node: &str) -> InstanceStatus {
    match catalog.service(service).filter(|it| **it.node.name() == *node).map(|it| it.health()).max() {
        Some(Health::Passing) => InstanceStatus::Passing,
        Some(Health::Warning) => InstanceStatus::Warning,
        Some(Health::Critical) => InstanceStatus::Critical,
        None => InstanceStatus::Absent,
    }
}
