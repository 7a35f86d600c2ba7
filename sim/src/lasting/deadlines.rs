//! L15 to L18, L21 and L24: how long a lookup may differ from the truth while faults last.
//!
//! A deadline counts from the change of the truth. An answer that turns wrong after it fails the run at once, so answers
//! cannot flap.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tidings_core::registry::catalog::{self, Catalog, Instance};
use tidings_core::registry::check::Health;
use tidings_core::{Node, Time};

use super::SETTLING;
use super::clients::{LARGE, PROBE_INTERVAL};
use super::setup::{REACHABILITY_DEADLINE, Setup};
use super::truth::{Change, Ledger, Received};
use crate::faults::LastingFault::{self, ShortRetention, UnlimitedLeak};
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::Violation;
use crate::world::World;

/// An invariant, its deadline, and a description of the event.
type Rule = (&'static str, Duration, &'static str);

const RESUMED: Rule = (invariant!(L24), Duration::from_secs(3), "its owner went away");

fn rule(change: Change) -> Rule {
    let secs = Duration::from_secs;
    match change {
        Change::Failure => (invariant!(L15), secs(3), "a check failed"),
        Change::Arrival => (invariant!(L16), secs(10), "it was registered or recovered"),
        Change::Deregistration => (invariant!(L16), secs(10), "it was deregistered"),
        Change::Leave => (invariant!(L16), secs(10), "its owner left"),
        Change::Hang => (invariant!(L17), 2 * PROBE_INTERVAL + secs(3), "its probes began to hang"),
        Change::Crash => (invariant!(L18), secs(30), "its owner went away"),
        Change::Unreachable => (invariant!(L21), REACHABILITY_DEADLINE, "its owner became unreachable"),
    }
}

#[derive(Clone, Debug)]
struct Truth {
    /// The port with which lookups must offer the instance, or `None` if they must not offer it.
    port: Option<i64>,
    change: Change,
    since: Time,
    /// No reader's answer has been compared with it yet.
    is_new: bool,
    /// The readers whose answer differs.
    wrong: BTreeSet<HostId>,
    /// When all readers first had the right answer.
    agreed: Option<Time>,
}

impl Truth {
    /// The rule for a reader that has been a member since `joined`, and the time from which its deadline counts.
    fn rule(&self, setup: &Setup, owner: HostId, reader: HostId, joined: Time, now: Time) -> (Rule, Time) {
        let has_resumed = joined > setup.onset && setup.has(reader, &LastingFault::SUSPENSIONS);
        if has_resumed && self.change.is_departure() && self.agreed.is_some_and(|at| at < joined) {
            return (RESUMED, joined);
        }
        let settling = if self.change == Change::Unreachable { Duration::ZERO } else { SETTLING };
        let start = self.since.max(joined).max(setup.onset + settling);
        // Members that have reaped an owner have forgotten its deletions, so it has to repeat them after a host resumes.
        let may_be_reaped = setup.includes(ShortRetention) && setup.has(owner, &LastingFault::SUSPENSIONS);
        let is_forgotten = may_be_reaped && self.change == Change::Deregistration;
        let start = if is_forgotten { start.max(setup.last_resumption(now)) } else { start };
        let (invariant, deadline, event) = rule(self.change);
        // No deadline ends before the hosts have had time to recover from a fault that has ended.
        let reachable = setup.unreachable_until(owner).filter(|end| *end <= now && self.port.is_some());
        let recovered = setup.healed_by(owner, now).max(setup.healed_by(reader, now));
        let recovered = reachable.map_or(recovered, |end| recovered.max(end + REACHABILITY_DEADLINE));
        ((invariant, deadline.max(recovered.since(start)), event), start)
    }
}

#[derive(Debug, Default)]
struct Owner {
    ledger: Ledger,
    instances: BTreeMap<Arc<str>, Truth>,
}

impl Owner {
    fn update_truth<R: Rider>(&mut self, setup: &Setup, world: &World<R>, owner: HostId) {
        let Some(instances) = self.ledger.truth(setup, world, owner) else { return self.instances.clear() };
        for (id, port, change) in instances {
            // An owner may go away before it has sent its last change, so that starts a new deadline too.
            let is_current = |it: &Truth| {
                it.port == port && (it.change == change || !it.change.is_of_host() && !change.is_of_host())
            };
            if !self.instances.get(id).is_some_and(is_current) {
                let since = match change {
                    Change::Unreachable => setup.unreachable_since(owner, world.now()),
                    _ => world.now(),
                };
                let truth = Truth { port, change, since, is_new: true, wrong: BTreeSet::new(), agreed: None };
                self.instances.insert(id.clone(), truth);
            }
        }
    }
}

pub(super) struct Deadlines<'a> {
    setup: &'a Setup,
    catalogs: Vec<Catalog>,
    /// When each host that has a path became a member, or came back.
    readers: BTreeMap<HostId, Time>,
    owners: BTreeMap<HostId, Owner>,
    /// The longest time for which an answer was wrong, for each kind of change that made one wrong during the faults.
    pub(super) slowest: BTreeMap<Change, Duration>,
}

impl<'a> Deadlines<'a> {
    pub(super) fn new<R: Rider>(setup: &'a Setup, world: &World<R>, owners: &[HostId]) -> Self {
        Deadlines {
            setup,
            catalogs: vec![world.catalog(setup.hub); world.hosts().len()],
            readers: BTreeMap::new(),
            owners: owners.iter().map(|owner| (*owner, Owner::default())).collect(),
            slowest: BTreeMap::new(),
        }
    }

    pub(super) fn are_met(&self) -> bool {
        self.owners.values().flat_map(|it| it.instances.values()).all(|truth| truth.wrong.is_empty())
    }

    /// Compares the answers with the truth, and returns a missed deadline if there is one.
    pub(super) fn poll<R: Rider>(&mut self, world: &World<R>, received: Received) -> Option<Violation> {
        let changed = self.update_catalogs(world);
        let (now, setup, mut found) = (world.now(), self.setup, None);
        for (host, token, command) in received.0 {
            // A member rejects a command at once, but confirms it only after a write to its disk.
            let is_rejected = world.reply(host, token).is_some_and(Result::is_err);
            if let Some(owner) = self.owners.get_mut(&host).filter(|_| !is_rejected) {
                owner.ledger.apply(&command);
                owner.update_truth(setup, world, host);
            }
        }
        for (&owner, state) in &mut self.owners {
            let name = world.host(owner).name();
            state.update_truth(setup, world, owner);
            for (id, truth) in &mut state.instances {
                let mut readers = std::mem::take(&mut truth.wrong);
                if std::mem::take(&mut truth.is_new) {
                    readers.extend(self.readers.keys());
                }
                readers.extend(changed.iter().filter(|(_, nodes)| nodes.contains(name)).map(|(it, _)| *it));
                for reader in readers {
                    let offered = self.catalogs[reader].node(name).and_then(|node| offered_port(node, id));
                    let may_omit = || {
                        **id == *LARGE && !(setup.has_tcp(owner) && setup.has_tcp(reader))
                            || setup.has(owner, &[UnlimitedLeak])
                    };
                    let is_right = offered == truth.port || truth.port.is_some() && may_omit();
                    let Some(&joined) = self.readers.get(&reader).filter(|_| !is_right) else { continue };
                    truth.wrong.insert(reader);
                    let ((invariant, deadline, event), start) = truth.rule(setup, owner, reader, joined, now);
                    if now < start {
                        continue;
                    }
                    let slowest = self.slowest.entry(truth.change).or_default();
                    *slowest = now.since(start).max(*slowest);
                    world.exercised.add(invariant);
                    let deadline = deadline + setup.allowance(owner, reader);
                    if now.since(start) >= deadline && found.is_none() {
                        let answer =
                            offered.map_or("omit".to_owned(), |port| format!("offer port {port} of"));
                        let (since, again) = (
                            truth.since,
                            if truth.agreed.is_some_and(|at| at > joined) { "again" } else { "still" },
                        );
                        let what = format!(
                            "lookups {again} {answer} {id} on {name}, although {event} at {since} (deadline: \
                             {deadline:?} after {start})"
                        );
                        let members = vec![world.host(reader).name().to_owned(), name.to_owned()];
                        found = Some(Violation { invariant: invariant.into(), at: now, members, what });
                    }
                }
                if truth.wrong.is_empty() {
                    truth.agreed.get_or_insert(now);
                }
            }
        }
        found
    }

    /// Returns the readers whose catalogs have changed, with the names of the changed nodes.
    fn update_catalogs<R: Rider>(&mut self, world: &World<R>) -> Vec<(HostId, BTreeSet<Arc<str>>)> {
        let mut changed = Vec::new();
        for (host, catalog) in self.catalogs.iter_mut().enumerate() {
            let is_present = self.setup.has_path(host) && self.setup.absence(host, world.now()).is_none();
            let has_joined =
                |node: &&Node| node.members().all().len() > 1 || self.readers.contains_key(&host);
            let Some(node) = world.host(host).node().filter(|node| is_present && has_joined(node)) else {
                self.readers.remove(&host);
                continue;
            };
            let mut nodes = catalog.update(node.members(), node.registry().records()).nodes;
            self.readers.entry(host).or_insert_with(|| {
                nodes.extend(self.owners.keys().map(|owner| Arc::from(world.host(*owner).name())));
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
