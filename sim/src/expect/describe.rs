//! Explains an unmet expectation: who saw what, and what was really the case.

use std::collections::{BTreeMap, BTreeSet};

use super::observe::{Observers, Seen, instance_status};
use super::{Condition, Expectation, InstanceStatus, Topic, word};
use crate::net::HostId;
use crate::report::alarm::apart;
use crate::rider::Rider;
use crate::world::World;

/// Maximum number of names in a list, and of lines in an explanation.
const LISTED_MAX: usize = 12;

/// Why an expectation failed, without names and times. Shrinking must preserve it: without its crash, a script would
/// still fail to detect that crash, but the member would no longer really be down.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Reason(pub(super) Cause);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    Saw(Seen, Truth),
    /// Whether any selected observer was running.
    Unobserved(bool),
    Unused(Topic),
    FalseFailures,
}

/// What was really the case, from an observer's position in the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Truth {
    Down,
    Hampered,
    CutOff,
    Reachable,
    /// The owner is reachable, and has this status for its instance.
    Instance(InstanceStatus),
    /// The number of reachable members with a healthy instance.
    Healthy(usize),
    Events {
        sent: usize,
        is_cut_off: bool,
    },
}

#[derive(Debug)]
pub(super) struct Explanation {
    pub(super) lines: Vec<String>,
    /// The first observer, and a member that it is wrong about.
    pub(super) hosts: Vec<HostId>,
    pub(super) reasons: Vec<Reason>,
}

impl Explanation {
    pub(super) fn of(cause: Cause, line: String) -> Self {
        Explanation { lines: vec![line], hosts: Vec::new(), reasons: vec![Reason(cause)] }
    }
}

/// The user events with an expectation's name, since its start.
#[derive(Debug, Default)]
pub(super) struct Events {
    pub(super) sent: BTreeMap<HostId, usize>,
    pub(super) received: BTreeMap<HostId, usize>,
}

impl Events {
    pub(super) fn at(&self, host: HostId) -> (HostId, usize) {
        (host, self.received.get(&host).copied().unwrap_or(0))
    }
}

impl Observers {
    /// Describes the observers that contradict an expectation now, if there are any.
    pub(super) fn explain<R: Rider>(
        &mut self,
        world: &World<R>,
        expected: &Expectation,
        events: &Events,
    ) -> Option<Explanation> {
        let (condition, all) = (expected.condition()?, 0..world.hosts().len());
        let status = |this: &mut Self, at, of| match condition {
            Condition::Service { name, .. } | Condition::Health { service: name, .. } => {
                instance_status(this.catalog(world, at), name, world.host(of).name())
            }
            _ => InstanceStatus::Absent,
        };
        let own = Vec::from_iter(all.clone().map(|host| status(self, host, host)));
        let (mut groups, mut hosts) = (BTreeMap::<_, Vec<HostId>>::new(), Vec::new());
        for observer in Vec::from_iter(all.clone().filter(|host| self.includes(world, expected, *host))) {
            let is_healthy = |host: &HostId| {
                own[*host] < InstanceStatus::Critical && truth(world, observer, *host) == Truth::Reachable
            };
            let mut wrong = BTreeMap::<_, Vec<HostId>>::new();
            for it in self.sightings(world, expected, events.at(observer)).filter(|it| !it.is_right) {
                let truth = match (it.seen, it.subject.map(|host| (truth(world, observer, host), host))) {
                    (Seen::Instance(_), Some((Truth::Reachable, host))) => Truth::Instance(own[host]),
                    (_, Some((truth, _))) => truth,
                    (Seen::Service { .. }, None) => Truth::Healthy(all.clone().filter(is_healthy).count()),
                    (_, None) => Truth::Events {
                        sent: events.sent.values().sum(),
                        is_cut_off: events.sent.keys().any(|sender| apart(world, observer, *sender)),
                    },
                };
                wrong.entry((it.seen, truth)).or_default().extend(it.subject);
            }
            if let (true, Some(subjects)) = (hosts.is_empty(), wrong.values().next()) {
                let is_misjudged = |host: &HostId| {
                    is_healthy(host) != (status(self, observer, *host) < InstanceStatus::Critical)
                };
                let subject = subjects
                    .first()
                    .or(events.sent.keys().next())
                    .copied()
                    .or_else(|| all.clone().find(is_misjudged));
                hosts.extend([observer].into_iter().chain(subject.filter(|host| *host != observer)));
            }
            wrong.into_iter().for_each(|group| groups.entry(group).or_default().push(observer));
        }
        let reasons =
            BTreeSet::from_iter(groups.keys().map(|((seen, truth), _)| Reason(Cause::Saw(*seen, *truth))));
        let mut lines =
            Vec::from_iter(groups.iter().take(LISTED_MAX).map(|(((seen, truth), subjects), observers)| {
                format!(
                    "{} {} ({})",
                    names(world, observers),
                    seen.describe(&names(world, subjects)),
                    truth.describe()
                )
            }));
        lines.extend(
            (groups.len() > LISTED_MAX).then(|| format!("... and {} more lines", groups.len() - LISTED_MAX)),
        );
        (!groups.is_empty()).then(|| Explanation { lines, hosts, reasons: Vec::from_iter(reasons) })
    }
}

fn truth<R: Rider>(world: &World<R>, observer: HostId, subject: HostId) -> Truth {
    match world.host(subject) {
        host if host.node().is_none() => Truth::Down,
        _ if apart(world, observer, subject) => Truth::CutOff,
        host if host.is_hampered() => Truth::Hampered,
        _ => Truth::Reachable,
    }
}

impl Seen {
    fn describe(self, subjects: &str) -> String {
        match self {
            Self::Member(status) => format!("saw {subjects} as {}", word(status)),
            Self::Instance(status) => format!("saw the service on {subjects} as {}", word(status)),
            Self::Service { instances, healthy } => {
                format!("saw {instances} registered and {healthy} healthy instances")
            }
            Self::Events(count) => format!("received {count}"),
        }
    }
}

impl Truth {
    fn describe(self) -> String {
        match self {
            Self::Down => "actually down".into(),
            Self::Hampered => "actually frozen, blocked or slow".into(),
            Self::CutOff => "actually running, but cut off".into(),
            Self::Reachable => "actually running and reachable".into(),
            Self::Instance(status) => format!("actually {}", word(status)),
            Self::Healthy(count) => format!("actually healthy and reachable: {count}"),
            Self::Events { sent, is_cut_off: false } => format!("sent in this period: {sent}"),
            Self::Events { sent, is_cut_off: true } => {
                format!("sent in this period: {sent}; a sender is cut off")
            }
        }
    }
}

pub(crate) fn names<R: Rider>(world: &World<R>, hosts: &[HostId]) -> String {
    list(hosts.iter().map(|host| world.host(*host).name().to_owned()))
}

/// Joins words as in "a, b and c".
pub(crate) fn list(words: impl ExactSizeIterator<Item = String>) -> String {
    let more = words.len().checked_sub(LISTED_MAX).filter(|more| *more > 0);
    match Vec::from_iter(words.take(LISTED_MAX).chain(more.map(|more| format!("{more} more")))).as_slice() {
        [rest @ .., last] if !rest.is_empty() => format!("{} and {last}", rest.join(", ")),
        few => few.concat(),
    }
}
