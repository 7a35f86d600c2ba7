//! L22 and L23: member events must match what has happened to the hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidings_core::{Event, MemberEventKind, Output, Status, Time};

use super::is_due;
use super::setup::{REACHABILITY_DEADLINE, Setup};
use crate::faults::LastingFault::{self, Partition};
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::{Observation, Violation, exercised};
use crate::world::World;

const FALSE_FAILURE: &str = invariant!(L22);
/// A suspicion that began while a host was away may still end in a failure for this long after its return.
const REFUTATION: Duration = Duration::from_secs(10);
/// After this time, no member may take a host that is down for alive.
const DETECTION: Duration = Duration::from_secs(35);

pub(super) struct Membership {
    setup: Setup,
    hosts: BTreeMap<String, HostId>,
    /// When each process that is not running ended.
    stopped: BTreeMap<HostId, Time>,
    /// When each observer last reported that a host has failed or left.
    departures: BTreeMap<(HostId, HostId), Time>,
    /// The hosts that no peer can reach at some time, although they have a path.
    unreachable: BTreeSet<HostId>,
    violation: Option<Violation>,
}

impl Membership {
    pub(super) fn new<R: Rider>(setup: &Setup, world: &World<R>) -> Self {
        let is_unreachable =
            |host: &HostId| setup.has_path(*host) && setup.unreachable_until(*host).is_some();
        Membership {
            setup: setup.clone(),
            hosts: world.hosts().iter().enumerate().map(|(id, host)| (host.name().to_owned(), id)).collect(),
            stopped: BTreeMap::new(),
            departures: BTreeMap::new(),
            unreachable: (0..setup.members).filter(is_unreachable).collect(),
            violation: None,
        }
    }

    pub(super) fn see<R: Rider>(&mut self, world: &World<R>, observer: HostId, observed: &Observation<'_>) {
        match observed {
            Observation::Started => _ = self.stopped.remove(&observer),
            Observation::Stopped => _ = self.stopped.insert(observer, world.now()),
            Observation::Output(Output::Event(Event::Members(event))) if self.setup.has_path(observer) => {
                for member in &event.members {
                    let Some(&host) = self.hosts.get(member.name()) else { continue };
                    let found = self.on_event(world, observer, host, event.kind);
                    self.violation = self.violation.take().or(found);
                }
            }
            _ => {}
        }
    }

    /// Returns a violation if there has been one. No event shows that an unreachable host has stayed failed.
    pub(super) fn poll<R: Rider>(&mut self, world: &World<R>) -> Option<Violation> {
        let now = world.now();
        if self.violation.is_some() || !is_due(now, 1000) {
            return self.violation.take();
        }
        let mut pairs =
            self.unreachable.iter().flat_map(|host| (0..self.setup.members).map(move |it| (it, *host)));
        let (observer, host) = pairs.find(|&(observer, host)| {
            let status = world.host(observer).member(world.host(host).name()).map(|it| it.status());
            status != Some(Status::Alive)
                && self.must_be_alive(observer, host, now)
                && self.is_back(observer, host, now)
                && now >= self.setup.healed_by(host, now).max(self.setup.healed_by(observer, now))
        })?;
        Some(violation(
            world,
            FALSE_FAILURE,
            observer,
            host,
            "is not listed as alive, although it can call out",
        ))
    }

    fn on_event<R: Rider>(
        &mut self,
        world: &World<R>,
        observer: HostId,
        host: HostId,
        kind: MemberEventKind,
    ) -> Option<Violation> {
        let now = world.now();
        if matches!(kind, MemberEventKind::Failed | MemberEventKind::Leave) {
            self.departures.insert((observer, host), now);
            exercised!(world, L22);
            let what = "was reported as gone, although it is running and has a path";
            return self
                .must_be_alive(observer, host, now)
                .then(|| violation(world, FALSE_FAILURE, observer, host, what));
        }
        let suspension =
            self.setup.absence(host, now).filter(|it| LastingFault::SUSPENSIONS.contains(&it.kind));
        let down = self.stopped.get(&host).copied().or(suspension.map(|it| it.start))?;
        exercised!(world, L23);
        let knew = self.departures.get(&(observer, host)).is_some_and(|at| *at > down);
        let is_old = now.since(down) >= DETECTION + self.setup.allowance(host, observer);
        (kind == MemberEventKind::Join && (knew || is_old)).then(|| {
            let what = format!("was reported as joined, although it has been down since {down}");
            violation(world, invariant!(L23), observer, host, &what)
        })
    }

    /// Whether no fault gives the observer a reason to consider the host failed.
    fn must_be_alive(&self, observer: HostId, host: HostId, now: Time) -> bool {
        let setup = &self.setup;
        let is_running = |it: HostId| setup.has_path(it) && !self.stopped.contains_key(&it);
        let has_settled = |it: HostId| {
            let settled =
                setup.unreachable_since(it, now) + REACHABILITY_DEADLINE + setup.allowance(host, observer);
            !self.unreachable.contains(&it) || now >= settled
        };
        // A partition excuses only failures of the other side.
        let mut partitions =
            setup.faults_of(observer).chain(setup.faults_of(host)).filter(|it| it.kind == Partition);
        let is_apart = partitions.any(|it| {
            it.selects(observer) != it.selects(host) && it.start <= now && now < it.end + DETECTION
        });
        is_running(observer)
            && is_running(host)
            && has_settled(host)
            && !is_apart
            && self.is_back(host, observer, now)
    }

    /// Whether a host is present, and has had time to get in touch with a peer since it was last suspended or down.
    fn is_back(&self, host: HostId, peer: HostId, now: Time) -> bool {
        let time = REFUTATION + self.setup.allowance(host, peer);
        let mut absences =
            self.setup.faults_of(host).filter(|it| it.kind.is_absence() && it.kind != Partition);
        absences.all(|it| now < it.start || now.since(it.end) >= time)
    }
}

fn violation<R: Rider>(
    world: &World<R>,
    invariant: &str,
    observer: HostId,
    host: HostId,
    what: &str,
) -> Violation {
    let members = [observer, host].map(|it| world.host(it).name().to_owned());
    let what = format!("{} {what}", members[1]);
    Violation { invariant: invariant.into(), at: world.now(), members: members.into(), what }
}
