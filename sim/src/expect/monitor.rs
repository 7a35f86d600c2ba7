//! Checks expectations while a cluster runs.
//!
//! Observers are read at the end of every instant in which their state has changed, so a wrong answer is caught however
//! short it is. The monitor schedules no events, so a run has the same digest with and without it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidings_core::registry::command::RegistryCommand;
use tidings_core::{Command, Event, Incarnation, Input, Member, MemberEventKind, Output, Time};

use super::describe::{Cause, Events, Explanation, Reason};
use super::observe::{Observers, Seen};
use super::{Condition, Expectation, Hosts, INVARIANT, InstanceStatus, MemberStatus, Topic};
use crate::net::HostId;
use crate::report::alarm::AlarmClassifier;
use crate::report::names::Names;
use crate::rider::Rider;
use crate::watch::{Observation, Violation};
use crate::world::World;

/// Maximum number of false failures that an explanation lists.
const FALSE_FAILURES_LISTED: usize = 5;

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

#[derive(Debug)]
pub(crate) struct Monitor {
    tracks: Vec<Track>,
    observers: Observers,
    topics: BTreeSet<Topic>,
    /// The instant whose changes have yet to be checked, and the hosts that took a step in it.
    instant: Time,
    stepped: Vec<HostId>,
    /// A process or a fault has started or ended in that instant, so all observers must be read.
    has_cluster_changed: bool,
    /// Only if an expectation limits false failures.
    alarms: Option<(AlarmClassifier, Names)>,
}

#[derive(Debug)]
struct Track {
    expected: Expectation,
    finding: Finding,
    events: Events,
    /// An observer has seen something that the expectation is about.
    is_observed: bool,
    /// An observer that has yet to reach the state. Until it has, the others need not be read.
    straggler: Option<HostId>,
    /// The digests of each observer's state when it was last read.
    last_read: BTreeMap<HostId, (u64, u64, usize)>,
    false_failures: BTreeMap<(String, Incarnation), (Time, HostId)>,
}

impl Monitor {
    /// `topics` has the services and events in the script's tasks.
    pub(crate) fn new(expected: &[Expectation], members: usize, topics: BTreeSet<Topic>) -> Self {
        let track = |expected: &Expectation| Track {
            expected: expected.clone(),
            finding: Finding::Waiting,
            events: Events::default(),
            is_observed: false,
            straggler: None,
            last_read: BTreeMap::new(),
            false_failures: BTreeMap::new(),
        };
        Monitor {
            tracks: expected.iter().map(track).collect(),
            observers: Observers::new(members),
            topics,
            instant: Time::ZERO,
            stepped: Vec::new(),
            has_cluster_changed: false,
            alarms: expected.iter().any(|it| it.false_failures_max.is_some()).then(Default::default),
        }
    }

    pub(crate) fn findings(&self) -> Vec<Finding> {
        self.tracks.iter().map(|track| track.finding.clone()).collect()
    }

    /// From now on, only these hosts count as running.
    pub(crate) fn set_core(&mut self, core: &[HostId]) {
        self.observers.core = Some(core.iter().copied().collect());
        self.has_cluster_changed = true;
    }

    /// When the next expectation starts or ends. The cluster must stop at that time, and call [`poll`](Self::poll).
    pub(crate) fn next_time(&self) -> Option<Time> {
        let next = |track: &Track| match track.finding {
            Finding::Waiting => Some(Time::ZERO + track.expected.at),
            Finding::Active => Some(track.end()),
            _ => None,
        };
        self.tracks.iter().filter_map(next).min()
    }

    /// Starts and ends the expectations that are due.
    pub(crate) fn poll<R: Rider>(&mut self, world: &World<R>) -> Result<(), Violation> {
        self.settle(world)?;
        let now = world.now();
        for track in &mut self.tracks {
            if track.finding == Finding::Waiting && Time::ZERO + track.expected.at <= now {
                track.finding = Finding::Active;
                track.check(world, &mut self.observers, &self.topics, now, None)?;
            }
            if track.finding == Finding::Active && track.end() <= now {
                track.check(world, &mut self.observers, &self.topics, now, None)?;
                track.conclude(world, &mut self.observers, &self.topics)?;
            }
        }
        Ok(())
    }

    pub(crate) fn see<R: Rider>(
        &mut self,
        world: &World<R>,
        host: HostId,
        observed: &Observation<'_>,
    ) -> Result<(), Violation> {
        match observed {
            Observation::Input(_) | Observation::Stopped | Observation::Fault { .. }
                if world.now() > self.instant =>
            {
                self.settle(world)?
            }
            _ => {}
        }
        match observed {
            Observation::Input(input) => {
                self.stepped.push(host);
                if let Input::Command { command, .. } = input {
                    self.on_command(world.now(), host, command);
                }
            }
            Observation::Started => {
                (self.instant, self.has_cluster_changed) = (world.now(), true);
                if let Some((classifier, names)) = &mut self.alarms {
                    names.learn(world.host(host).name(), host);
                    if world.host(host).life() > 0 {
                        classifier.on_start(world.now(), host);
                    }
                }
            }
            Observation::Stopped => {
                self.observers.forget(host);
                self.has_cluster_changed = true;
            }
            Observation::Fault { .. } => self.has_cluster_changed = true,
            Observation::Output(Output::Trace(trace)) => {
                if let Some((classifier, names)) = &mut self.alarms {
                    classifier.on_decision(world, names, host, (&trace.decision, &trace.cause));
                }
            }
            Observation::Output(Output::Event(Event::User(event))) => {
                self.events_named(world.now(), &event.name)
                    .for_each(|it| *it.received.entry(host).or_default() += 1);
            }
            Observation::Output(Output::Event(Event::Members(event)))
                if event.kind == MemberEventKind::Failed =>
            {
                event.members.iter().try_for_each(|member| self.on_failure(world, host, member))?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks the state in which the last instant has left the cluster.
    fn settle<R: Rider>(&mut self, world: &World<R>) -> Result<(), Violation> {
        let at = std::mem::replace(&mut self.instant, world.now());
        let stepped = (!std::mem::take(&mut self.has_cluster_changed)).then_some(&*self.stepped);
        for track in self.tracks.iter_mut().filter(|track| matches!(track.finding, Finding::Active)) {
            track.check(world, &mut self.observers, &self.topics, at, stepped)?;
        }
        self.stepped.clear();
        Ok(())
    }

    fn on_command(&mut self, now: Time, host: HostId, command: &Command) {
        match command {
            Command::UserEvent { name, .. } => {
                self.has_cluster_changed |= self.topics.insert(Topic::Event(name.clone()));
                self.events_named(now, name).for_each(|it| *it.sent.entry(host).or_default() += 1);
            }
            Command::Registry(command) => {
                let service = match &**command {
                    RegistryCommand::Register { service, .. } => Some(service),
                    RegistryCommand::Write(write) => write.service.as_ref().map(|(_, service)| service),
                    _ => None,
                };
                self.has_cluster_changed |=
                    service.is_some_and(|it| self.topics.insert(Topic::Service(it.name.to_string())));
            }
            Command::Leave => self.has_cluster_changed = true,
            _ => {}
        }
    }

    fn events_named(&mut self, now: Time, event: &str) -> impl Iterator<Item = &mut Events> {
        let counts = move |it: &Expectation| {
            Time::ZERO + it.at <= now
                && matches!(it.condition(), Some(Condition::Event { name, .. }) if name == event)
        };
        self.tracks.iter_mut().filter(move |track| counts(&track.expected)).map(|track| &mut track.events)
    }

    fn on_failure<R: Rider>(
        &mut self,
        world: &World<R>,
        host: HostId,
        member: &Member,
    ) -> Result<(), Violation> {
        let Some((classifier, names)) = &self.alarms else { return Ok(()) };
        if !classifier.classify(world, names, host, (member.name(), member.incarnation())).0.is_false() {
            return Ok(());
        }
        for track in self.tracks.iter_mut().filter(|track| track.finding == Finding::Active) {
            let Some(most) = track.expected.false_failures_max else { continue };
            if self.observers.includes(world, &track.expected, host) {
                // All members report the same failure, so it counts once.
                track
                    .false_failures
                    .entry((member.name().to_owned(), member.incarnation()))
                    .or_insert((world.now(), host));
            }
            if track.false_failures.len() > most {
                let mut all =
                    Vec::from_iter(track.false_failures.iter().map(|((name, _), (at, by))| (at, by, name)));
                all.sort();
                let mut why =
                    Explanation::of(Cause::FalseFailures, format!("false failures so far: {}", all.len()));
                why.lines.extend(all[all.len().saturating_sub(FALSE_FAILURES_LISTED)..].iter().map(
                    |(at, by, name)| {
                        format!(
                            "{} saw {name} as failed at {at} (actually running and reachable)",
                            world.host(**by).name()
                        )
                    },
                ));
                why.hosts.extend([host].into_iter().chain(names.host(member.name())));
                return track.fail(world, world.now(), why);
            }
        }
        Ok(())
    }
}

impl Track {
    fn end(&self) -> Time {
        Time::ZERO + self.expected.end()
    }

    fn unused_topic(&self, topics: &BTreeSet<Topic>) -> Option<Topic> {
        self.expected.condition()?.topic().filter(|topic| !topics.contains(topic))
    }

    /// Checks the state at the time `at`. `stepped` has the hosts that may have changed, or is `None` for all.
    fn check<R: Rider>(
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
                self.finding = Finding::Reached(at.since(Time::ZERO + self.expected.at));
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
        if self.expected.always.is_some() && stepped.is_none() && !self.has_observer(world, observers) {
            return self.fail(world, at, unobserved(false));
        }
        Ok(())
    }

    fn has_observer<R: Rider>(&self, world: &World<R>, observers: &Observers) -> bool {
        (0..world.hosts().len()).any(|host| observers.includes(world, &self.expected, host))
    }

    /// Whether a host's state differs from when this was last asked.
    fn has_changed<R: Rider>(&mut self, world: &World<R>, host: HostId) -> bool {
        let Some(node) = world.host(host).node().filter(|_| world.host(host).frozen == 0) else {
            return false;
        };
        let state =
            (node.members().all().digest(), node.registry().records().digest(), self.events.at(host).1);
        self.last_read.insert(host, state) != Some(state)
    }

    fn is_wrong<R: Rider>(&mut self, world: &World<R>, observers: &mut Observers, host: HostId) -> bool {
        let Track { expected, events, is_observed, .. } = self;
        if !observers.includes(world, expected, host) {
            return false;
        }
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
    fn conclude<R: Rider>(
        &mut self,
        world: &World<R>,
        observers: &mut Observers,
        topics: &BTreeSet<Topic>,
    ) -> Result<(), Violation> {
        if self.finding != Finding::Active {
            return Ok(());
        }
        let is_about_running =
            self.expected.condition().and_then(Condition::members) == Some(&Hosts::Running);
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
            return Ok(());
        } else if is_about_running && running < 2 {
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
