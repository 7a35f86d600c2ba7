//! Follows one expectation through a run.

mod eventually;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidings_core::{Incarnation, Member, Time};

use super::absent::{Absentees, BRIEF_DOWNTIME};
use super::describe::{Cause, Events, Explanation, Reason};
use super::observe::{Observers, Seen};
use super::streaks::{StateDigest, Streaks};
use super::{Condition, Expectation, Hosts, INVARIANT, InstanceStatus, MemberStatus, Topic};
use crate::net::HostId;
use crate::report::alarm::Alarm;
use crate::rider::Rider;
use crate::watch::Violation;
use crate::world::World;

/// Maximum number of false failures that an explanation lists.
const FALSE_FAILURES_LISTED: usize = 5;
/// An `always` fails if all of its observers are frozen for this long.
const FROZEN_MAX: Duration = Duration::from_secs(1);

/// The progress of an expectation in one run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Finding {
    Waiting,
    Active,
    /// The members reached the state after this time.
    Reached(Duration),
    Held {
        false_failures: usize,
    },
    /// The expectation is about the running members, and there were too few.
    Skipped,
    Failed(Vec<Reason>),
}

/// What faults have kept an expectation from checking in one run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Excused {
    /// The observers that were never, or hardly, checked.
    pub(crate) observers: BTreeSet<HostId>,
    /// They are more than half of those that the script names.
    pub(crate) is_majority: bool,
    /// Failures of running members that do not count as false.
    pub(crate) failures: BTreeSet<(String, Incarnation)>,
}

#[derive(Debug)]
pub(super) struct Track {
    pub(super) expected: Expectation,
    pub(super) finding: Finding,
    pub(super) excused: Excused,
    pub(super) events: Events,
    /// An observer has seen something that the expectation is about.
    is_observed: bool,
    /// An observer that has yet to reach the state. Until it has, the others need not be read.
    straggler: Option<HostId>,
    /// The digests of each observer's state when it was last read.
    last_read: BTreeMap<HostId, StateDigest>,
    false_failures: BTreeMap<(String, Incarnation), (Time, HostId)>,
    /// The named observers that were running at some point, or that had reached the state of an `eventually`.
    checked: BTreeSet<HostId>,
    /// When each observer of an `eventually` has crashed, if it had yet to reach the state.
    crashed: BTreeMap<HostId, Time>,
    /// When each running member last stopped, from shortly before the start on.
    stopped: BTreeMap<HostId, Time>,
    /// How long each host had been frozen when the expectation started, if at all.
    frozen_before: BTreeMap<HostId, Duration>,
    /// The observers of an `eventually` at its start.
    first_observers: BTreeSet<HostId>,
    streaks: Streaks,
    /// How much brief absences have moved the deadline of an `eventually`.
    extension: Duration,
    /// Set once all running observers have reached the state, if others were frozen or down.
    absentees: Option<Absentees>,
    /// The earliest time at which all observers of an `always` can have been frozen for too long.
    pub(super) next_look: Time,
}

impl Track {
    pub(super) fn new(expected: &Expectation) -> Self {
        Track {
            expected: expected.clone(),
            finding: Finding::Waiting,
            excused: Excused::default(),
            events: Events::default(),
            is_observed: false,
            straggler: None,
            last_read: BTreeMap::new(),
            false_failures: BTreeMap::new(),
            checked: BTreeSet::new(),
            crashed: BTreeMap::new(),
            stopped: BTreeMap::new(),
            frozen_before: BTreeMap::new(),
            first_observers: BTreeSet::new(),
            streaks: Streaks::default(),
            extension: Duration::ZERO,
            absentees: None,
            next_look: if expected.always.is_some() {
                Time::ZERO + expected.at + FROZEN_MAX
            } else {
                Time::MAX
            },
        }
    }

    pub(super) fn start(&self) -> Time {
        Time::ZERO + self.expected.at
    }

    /// When the expectation must next be [concluded](Self::conclude).
    pub(super) fn end(&self) -> Time {
        self.absentees
            .as_ref()
            .map_or(Time::ZERO + self.expected.end() + self.extension, Absentees::next_deadline)
    }

    pub(super) fn begin<R: Rider>(&mut self, world: &World<R>, observers: &Observers) {
        self.finding = Finding::Active;
        let all = 0..world.hosts().len();
        if self.expected.eventually.is_some() {
            self.first_observers =
                all.filter(|host| observers.could_include(world, &self.expected, *host)).collect();
            self.streaks = Streaks::of(self.first_observers.iter().copied());
        } else {
            let frozen = all.map(|host| (host, world.host(host).stalls.time_frozen(world.now())));
            self.frozen_before.extend(frozen.filter(|(_, time)| !time.is_zero()));
        }
    }

    /// A host's process is about to end.
    pub(super) fn on_stop<R: Rider>(&mut self, world: &World<R>, observers: &mut Observers, host: HostId) {
        if self.finding == Finding::Waiting && world.now() + BRIEF_DOWNTIME <= self.start() {
            return;
        }
        self.streaks.on_stop(host);
        if observers.selects(world, &Hosts::Running, host) {
            self.stopped.insert(host, world.now());
        }
        if self.expected.eventually.is_none() || !observers.could_include(world, &self.expected, host) {
            return;
        }
        if let Some(absentees) = &mut self.absentees {
            absentees.on_stop(world.now(), host);
        }
        if self.finding == Finding::Waiting || self.sees_wrong(world, observers, host) {
            self.crashed.insert(host, world.now());
        } else {
            self.crashed.remove(&host);
            self.checked.insert(host);
        }
    }

    /// `host` has reported that a member failed. `subject` is that member's host.
    pub(super) fn on_failure<R: Rider>(
        &mut self,
        world: &World<R>,
        observers: &Observers,
        (host, subject): (HostId, Option<HostId>),
        (member, alarm): (&Member, Alarm),
    ) -> Result<(), Violation> {
        let Some(most) = self.expected.false_failures_max else { return Ok(()) };
        if alarm == Alarm::True || !observers.includes(world, &self.expected, host) {
            return Ok(());
        }
        // All members report the same failure, so it counts once.
        let failure = (member.name().to_owned(), member.incarnation());
        if !alarm.is_false() {
            self.excused.failures.insert(failure);
            return Ok(());
        }
        self.false_failures.entry(failure).or_insert((world.now(), host));
        if self.false_failures.len() <= most {
            return Ok(());
        }
        let mut all = Vec::from_iter(self.false_failures.iter().map(|((name, _), (at, by))| (at, by, name)));
        all.sort();
        let mut why = Explanation::of(Cause::FalseFailures, format!("false failures so far: {}", all.len()));
        why.lines.extend(all[all.len().saturating_sub(FALSE_FAILURES_LISTED)..].iter().map(
            |(at, by, name)| {
                format!(
                    "{} saw {name} as failed at {at} (actually running and reachable)",
                    world.host(**by).name()
                )
            },
        ));
        why.hosts.extend([host].into_iter().chain(subject));
        self.fail(world, world.now(), why)
    }

    fn note_unchecked<R: Rider>(&mut self, world: &World<R>, observers: &Observers) {
        let is_running = self.expected.seen_by == Hosts::Running;
        let has_subject = |observer: HostId| observers.has_subject(world, &self.expected, observer);
        let is_named = |host: &HostId| {
            observers.selects(world, &self.expected.seen_by, *host)
                && (!is_running || observers.could_include(world, &self.expected, *host))
                && has_subject(*host)
        };
        let named = Vec::from_iter((0..world.hosts().len()).filter(is_named));
        let was_checked = |host: HostId| {
            self.checked.contains(&host)
                && (self.expected.eventually.is_some() || !self.was_mostly_away(world, host))
        };
        let unchecked = Vec::from_iter(named.iter().copied().filter(|host| !was_checked(*host)));
        // Members that have left or are still down are named, but no longer belong to `running`.
        let gone = Vec::from_iter(
            self.first_observers.iter().copied().filter(|host| !was_checked(*host) && has_subject(*host)),
        );
        self.excused.is_majority = 2 * unchecked.len() > named.len();
        self.excused.observers.extend(unchecked.into_iter().chain(gone));
    }

    /// Whether a host was frozen, or down for good, for more than nine tenths of the period that has just ended.
    fn was_mostly_away<R: Rider>(&self, world: &World<R>, host: HostId) -> bool {
        let (machine, now) = (world.host(host), world.now());
        let frozen =
            machine.stalls.time_frozen(now) - self.frozen_before.get(&host).copied().unwrap_or_default();
        let down =
            self.stopped.get(&host).filter(|_| machine.node().is_none()).map(|since| now.since(*since));
        frozen.max(down.unwrap_or_default()) > now.since(self.start()) / 10 * 9
    }

    fn is_about_running(&self) -> bool {
        self.expected.condition().and_then(Condition::members) == Some(&Hosts::Running)
    }

    fn unused_topic(&self, topics: &BTreeSet<Topic>) -> Option<Topic> {
        self.expected.condition()?.topic().filter(|topic| !topics.contains(topic))
    }

    /// Checks the state at the time `at`. `stepped` has the hosts that may have changed, or is `None` for all.
    pub(super) fn check<R: Rider>(
        &mut self,
        world: &World<R>,
        observers: &mut Observers,
        topics: &BTreeSet<Topic>,
        at: Time,
        stepped: Option<&[HostId]>,
    ) -> Result<(), Violation> {
        let all = 0..world.hosts().len();
        if stepped.is_none() {
            self.last_read.clear();
        }
        self.read_streaks(world, observers, at, stepped);
        if self.absentees.is_some() {
            let Some(away) = self.check_absentees(world, observers, at, stepped) else { return Ok(()) };
            self.extension = (self.extension + away).max(world.now().since(Time::ZERO + self.expected.end()));
            return self.check(world, observers, topics, at, None);
        }
        if self.expected.eventually.is_some() {
            if let Some(stepped) = stepped {
                let is_awaited = |straggler: Option<HostId>, host| {
                    straggler.is_none_or(|it| it == host || world.host(it).frozen > 0)
                };
                if !stepped
                    .iter()
                    .any(|host| is_awaited(self.straggler, *host) && self.has_changed(world, *host))
                {
                    return Ok(());
                }
            }
            self.is_observed = false;
            let first = self.straggler.unwrap_or(0);
            self.straggler =
                (first..all.end).chain(0..first).find(|host| self.is_wrong(world, observers, *host));
            if let Some(host) = self.straggler {
                self.has_changed(world, host);
            }
            if self.straggler.is_none() && self.is_observed && self.unused_topic(topics).is_none() {
                self.on_reached(world, observers, at);
            }
            return Ok(());
        }
        if at >= self.end() {
            return Ok(());
        }
        let mut is_wrong = |host| self.has_changed(world, host) && self.is_wrong(world, observers, host);
        let is_broken = match stepped {
            Some(stepped) => stepped.iter().copied().any(is_wrong),
            None => all.clone().any(&mut is_wrong),
        };
        if is_broken && let Some(why) = observers.explain(world, &self.expected, &self.events) {
            return self.fail(world, at, why);
        }
        let could_observe = |host| observers.could_include(world, &self.expected, host);
        if self.expected.always.is_some() && stepped.is_none() && !all.clone().any(could_observe) {
            return self.fail(world, at, unobserved(false));
        }
        Ok(())
    }

    /// Fails an `always` whose observers have all been frozen for too long. This polls, because no observation shows the
    /// single freezes of `pauses` and `naps`.
    pub(super) fn require_observer<R: Rider>(
        &mut self,
        world: &World<R>,
        observers: &Observers,
    ) -> Result<(), Violation> {
        let (now, mut shortest) = (world.now(), FROZEN_MAX);
        for host in (0..world.hosts().len()).filter(|it| observers.could_include(world, &self.expected, *it))
        {
            shortest = shortest.min(world.host(host).stalls.current_freeze(now));
            if shortest.is_zero() {
                break;
            }
        }
        self.next_look = now + (FROZEN_MAX - shortest);
        if shortest == FROZEN_MAX { self.fail(world, now, unobserved(false)) } else { Ok(()) }
    }

    fn has_observer<R: Rider>(&self, world: &World<R>, observers: &Observers) -> bool {
        (0..world.hosts().len()).any(|host| observers.includes(world, &self.expected, host))
    }

    /// Whether a host's state differs from when this was last asked.
    fn has_changed<R: Rider>(&mut self, world: &World<R>, host: HostId) -> bool {
        self.state_of(world, host).is_some_and(|state| self.last_read.insert(host, state) != Some(state))
    }

    /// `None` if the host is frozen or down.
    fn state_of<R: Rider>(&self, world: &World<R>, host: HostId) -> Option<StateDigest> {
        let node = world.host(host).node().filter(|_| world.host(host).frozen == 0)?;
        Some((node.members().all().digest(), node.registry().records().digest(), self.events.at(host).1))
    }

    /// Reads a host even if it is frozen.
    fn sees_wrong<R: Rider>(&self, world: &World<R>, observers: &mut Observers, host: HostId) -> bool {
        observers.sightings(world, &self.expected, self.events.at(host)).any(|it| !it.is_right)
    }

    /// Like [`sees_wrong`](Self::sees_wrong) for an observer that can respond, and records that it was checked.
    fn is_wrong<R: Rider>(&mut self, world: &World<R>, observers: &mut Observers, host: HostId) -> bool {
        if !observers.includes(world, &self.expected, host) {
            return false;
        }
        if self.expected.eventually.is_none() {
            self.checked.insert(host);
        }
        let Track { expected, events, is_observed, .. } = self;
        if expected.false_failures_max.is_some() && !*is_observed {
            let is_running_peer =
                |other: HostId| other != host && world.host(host).member(world.host(other).name()).is_some();
            *is_observed = world.living().into_iter().any(is_running_peer);
        }
        observers.sightings(world, expected, events.at(host)).any(|it| {
            // That a missing instance is never critical proves nothing.
            let is_absent = matches!(
                it.seen,
                Seen::Member(MemberStatus::Absent) | Seen::Instance(InstanceStatus::Absent)
            );
            *is_observed |= !is_absent || expected.never.is_none();
            !it.is_right
        })
    }

    /// Decides an expectation whose time is over.
    pub(super) fn conclude<R: Rider>(
        &mut self,
        world: &World<R>,
        observers: &mut Observers,
        topics: &BTreeSet<Topic>,
    ) -> Result<(), Violation> {
        if self.finding != Finding::Active {
            return Ok(());
        }
        if let Some(absentees) = &mut self.absentees {
            let Some(remark) =
                absentees.expire(world, (observers, &self.expected), &mut self.excused.observers)
            else {
                self.finish_if_all_are_back(world, observers);
                return Ok(());
            };
            let Some(mut why) = observers.explain(world, &self.expected, &self.events) else {
                unreachable!("an overdue observer is running, and has not reached the state")
            };
            why.lines.push(remark);
            return self.fail(world, world.now(), why);
        }
        let running =
            (0..world.hosts().len()).filter(|host| observers.selects(world, &Hosts::Running, *host)).count();
        let why = if let Some(topic) = self.unused_topic(topics) {
            let line = match &topic {
                Topic::Service(name) => {
                    format!("no member has registered a service named {name:?}; check the spelling")
                }
                Topic::Event(name) => {
                    format!("no member has sent an event named {name:?}; check the spelling")
                }
            };
            Explanation::of(Cause::Unused(topic), line)
        } else if let Some(why) =
            self.straggler.and_then(|_| observers.explain(world, &self.expected, &self.events))
        {
            why
        } else if self.is_observed {
            self.finding = Finding::Held { false_failures: self.false_failures.len() };
            self.note_unchecked(world, observers);
            return Ok(());
        } else if self.is_about_running() && running + self.briefly_down(world, world.now()).count() < 2 {
            self.finding = Finding::Skipped;
            return Ok(());
        } else {
            unobserved(self.has_observer(world, observers))
        };
        self.fail(world, self.end(), why)
    }

    fn fail<R: Rider>(&mut self, world: &World<R>, at: Time, why: Explanation) -> Result<(), Violation> {
        self.finding = Finding::Failed(why.reasons);
        Err(Violation {
            invariant: INVARIANT.into(),
            at,
            members: why.hosts.iter().map(|host| world.host(*host).name().to_owned()).collect(),
            what: format!("line {}: {}\n{}", self.expected.line, self.expected, why.lines.join("\n")),
        })
    }
}

fn unobserved(has_observer: bool) -> Explanation {
    let why = match has_observer {
        true => "the members in `seen_by` knew of no other member or instance that it selects",
        false => "every member in `seen_by` was down, was frozen or had no catalog",
    };
    Explanation::of(Cause::Unobserved(has_observer), format!("nobody could observe this: {why}"))
}
