//! L15 to L18: how long a lookup may differ from the truth while faults last.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tidings_core::registry::catalog::{self, Catalog, Instance};
use tidings_core::registry::check::Health;
use tidings_core::{Node, Time};

use super::SETTLING;
use super::clients::{LARGE, NOISE, PROBE_INTERVAL, PROBED};
use super::setup::Setup;
use crate::faults::LastingFault::{HungProbes, UnlimitedLeak};
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::Violation;
use crate::world::World;

/// What last happened to an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Change {
    Failure,
    /// It was registered or updated, or has recovered.
    Arrival,
    Deregistration,
    Hang,
    Crash,
}

impl Change {
    /// The invariant, its deadline, and a description of the event.
    fn rule(self) -> (&'static str, Duration, &'static str) {
        let secs = Duration::from_secs;
        match self {
            Self::Failure => ("L15 failure arrives", secs(3), "a check failed"),
            Self::Arrival => ("L16 change arrives", secs(10), "it was registered or recovered"),
            Self::Deregistration => ("L16 change arrives", secs(10), "it was deregistered"),
            Self::Hang => ("L17 hung probe fails", 2 * PROBE_INTERVAL + secs(3), "its probes began to hang"),
            Self::Crash => ("L18 crash is noticed", secs(30), "its owner crashed"),
        }
    }
}

#[derive(Clone, Debug)]
struct Truth {
    /// The port with which lookups must offer the instance, or `None` if they must not offer it.
    port: Option<i64>,
    change: Change,
    since: Time,
    /// The readers whose answer differs, each with the time from which its deadline counts.
    wrong: BTreeMap<HostId, Time>,
}

pub(super) struct Deadlines<'a> {
    setup: &'a Setup,
    catalogs: Vec<Catalog>,
    /// When each host that has a path became a member.
    readers: BTreeMap<HostId, Time>,
    /// By owner and ID.
    instances: BTreeMap<HostId, BTreeMap<Arc<str>, Truth>>,
    /// The longest time for which an answer was wrong, for each kind of change that made one wrong during the faults.
    pub(super) slowest: BTreeMap<Change, Duration>,
}

impl<'a> Deadlines<'a> {
    pub(super) fn new<R: Rider>(setup: &'a Setup, world: &World<R>, owners: &[HostId]) -> Self {
        let owners = owners.iter().filter(|owner| setup.has_path(**owner));
        Deadlines {
            setup,
            catalogs: vec![world.catalog(setup.hub); world.hosts().len()],
            readers: BTreeMap::new(),
            instances: owners.map(|owner| (*owner, BTreeMap::new())).collect(),
            slowest: BTreeMap::new(),
        }
    }

    pub(super) fn are_met(&self) -> bool {
        self.instances.values().flat_map(BTreeMap::values).all(|truth| truth.wrong.is_empty())
    }

    /// Compares the answers with the truth, and returns a missed deadline if there is one.
    pub(super) fn poll<R: Rider>(&mut self, world: &World<R>) -> Option<Violation> {
        let changed = self.update_catalogs(world);
        let (now, setup, mut found) = (world.now(), self.setup, None);
        for (&owner, instances) in &mut self.instances {
            let name = world.host(owner).name();
            update_truth(instances, setup, world, owner, &self.catalogs[owner]);
            for (id, truth) in instances {
                let mut readers: Vec<HostId> = truth.wrong.keys().copied().collect();
                if truth.since == now {
                    readers.extend(self.readers.keys());
                }
                readers.extend(changed.iter().filter(|(_, nodes)| nodes.contains(name)).map(|(it, _)| *it));
                for reader in readers {
                    let node = self.catalogs[reader].node(name);
                    let offered = node.and_then(|node| offered_port(node, id));
                    // Lookups are right to omit the instances of a member that the reader considers failed.
                    let may_omit = node.is_some_and(|node| node.membership() == Some(Health::Critical))
                        || **id == *LARGE && !(setup.has_tcp(owner) && setup.has_tcp(reader))
                        || setup.has(owner, &[UnlimitedLeak]);
                    let is_right = offered == truth.port || truth.port.is_some() && may_omit;
                    let Some(&joined) = self.readers.get(&reader).filter(|_| !is_right) else {
                        truth.wrong.remove(&reader);
                        continue;
                    };
                    // Offering a failed instance again does not start a new deadline.
                    let start = if truth.port.is_some() { now } else { truth.since.max(joined) };
                    let start = (*truth.wrong.entry(reader).or_insert(start)).max(setup.onset + SETTLING);
                    if now < start {
                        continue;
                    }
                    let slowest = self.slowest.entry(truth.change).or_default();
                    *slowest = now.since(start).max(*slowest);
                    let (invariant, deadline, event) = truth.change.rule();
                    world.exercised.add(invariant);
                    let deadline = deadline + setup.allowance(owner, reader);
                    if now.since(start) >= deadline && found.is_none() {
                        let answer =
                            offered.map_or("omit".to_owned(), |port| format!("offer port {port} of"));
                        let since = truth.since;
                        let what = format!(
                            "lookups still {answer} {id} on {name}, although {event} at {since} (deadline: {deadline:?})"
                        );
                        let members = vec![world.host(reader).name().to_owned(), name.to_owned()];
                        found = Some(Violation { invariant: invariant.into(), at: now, members, what });
                    }
                }
            }
        }
        found
    }

    /// Returns the readers whose catalogs have changed, with the names of the changed nodes.
    fn update_catalogs<R: Rider>(&mut self, world: &World<R>) -> Vec<(HostId, BTreeSet<Arc<str>>)> {
        let mut changed = Vec::new();
        for (host, catalog) in self.catalogs.iter_mut().enumerate() {
            let is_reader = |node: &&Node| node.members().all().len() > 1 && self.setup.has_path(host);
            let Some(node) = world.host(host).node().filter(is_reader) else {
                self.readers.remove(&host);
                continue;
            };
            let mut nodes = catalog.update(node.members(), node.registry().records()).nodes;
            self.readers.entry(host).or_insert_with(|| {
                nodes.extend(self.instances.keys().map(|owner| Arc::from(world.host(*owner).name())));
                world.now()
            });
            changed.extend((!nodes.is_empty()).then_some((host, nodes)));
        }
        changed
    }
}

/// Like DNS, this offers instances that pass or have a warning.
fn offered_port(node: &catalog::Node, id: &str) -> Option<i64> {
    let shown = node.service(id)?;
    let instance = Instance { node, shown, service: shown.record().service()? };
    (instance.health() != Health::Critical).then_some(instance.service.port)
}

/// Reads an owner's instances from its catalog, and their health from the checks that it runs.
fn update_truth<R: Rider>(
    instances: &mut BTreeMap<Arc<str>, Truth>,
    setup: &Setup,
    world: &World<R>,
    owner: HostId,
    catalog: &Catalog,
) {
    let (now, host) = (world.now(), world.host(owner));
    let Some(own) = catalog.node(host.name()) else { return };
    let truth_of = |port, change| Truth { port, change, since: now, wrong: BTreeMap::new() };
    for shown in own.services().filter(|it| !it.id().starts_with(NOISE)) {
        instances.entry(shown.id().clone()).or_insert_with(|| truth_of(None, Change::Failure));
    }
    let checks = host.node().into_iter().flat_map(Node::checks);
    let failing: Vec<&str> =
        checks.filter(|it| it.status == Health::Critical).map(|it| &*it.spec.service_id).collect();
    let hangs = now >= setup.onset && setup.has(owner, &[HungProbes]);
    for (id, truth) in instances {
        let (port, change) = match own.service(id).and_then(|it| it.record().service()) {
            _ if host.node().is_none() => (None, Change::Crash),
            None => (None, Change::Deregistration),
            Some(_) if hangs && **id == *PROBED => (None, Change::Hang),
            Some(_) if failing.iter().any(|it| it.is_empty() || **it == **id) => (None, Change::Failure),
            Some(service) => (Some(service.port), Change::Arrival),
        };
        // An owner may crash before it has sent its last change.
        if port != truth.port || change == Change::Crash && truth.change != change {
            *truth = truth_of(port, change);
        }
    }
}
