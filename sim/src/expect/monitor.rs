//! Checks expectations while a cluster runs.
//!
//! Observers are read at the end of every instant in which their state has changed, so a wrong answer is caught however
//! short it is. The monitor schedules no events, so a run has the same digest with and without it.

use std::collections::BTreeSet;
use std::time::Duration;

use tidings_core::registry::command::RegistryCommand;
use tidings_core::{Command, Event, Input, Member, MemberEventKind, Output, Time};

use super::describe::Events;
use super::observe::Observers;
use super::track::{Excused, Finding, Track};
use super::{Condition, Expectation, Topic};
use crate::net::HostId;
use crate::report::alarm::AlarmClassifier;
use crate::report::names::Names;
use crate::rider::Rider;
use crate::watch::{Observation, Violation};
use crate::world::World;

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

impl Monitor {
    /// `members` and `time` are the script's. `topics` has the services and events in the script's tasks.
    pub(crate) fn new(
        expected: &[Expectation],
        (members, time): (usize, Duration),
        topics: BTreeSet<Topic>,
    ) -> Self {
        let has_limit = expected.iter().any(|it| it.false_failures_max.is_some());
        Monitor {
            tracks: expected.iter().map(Track::new).collect(),
            observers: Observers::new(members, Time::ZERO + time),
            topics,
            instant: Time::ZERO,
            stepped: Vec::new(),
            has_cluster_changed: false,
            alarms: has_limit.then(|| (AlarmClassifier::default(), Names::default())),
        }
    }

    pub(crate) fn findings(&self) -> Vec<Finding> {
        self.tracks.iter().map(|track| track.finding.clone()).collect()
    }

    pub(crate) fn excused(&self) -> Vec<Excused> {
        self.tracks.iter().map(|track| track.excused.clone()).collect()
    }

    /// From now on, only these hosts count as running.
    pub(crate) fn set_core(&mut self, core: &[HostId]) {
        self.observers.core = Some(core.iter().copied().collect());
        self.has_cluster_changed = true;
    }

    /// When the next expectation starts or ends. The cluster must stop at that time, and call [`poll`](Self::poll).
    pub(crate) fn next_time(&self) -> Option<Time> {
        let next = |track: &Track| match track.finding {
            Finding::Waiting => Some(track.start()),
            Finding::Active => Some(track.end().min(track.next_look)),
            _ => None,
        };
        self.tracks.iter().filter_map(next).min()
    }

    /// Starts and ends the expectations that are due.
    pub(crate) fn poll<R: Rider>(&mut self, world: &World<R>) -> Result<(), Violation> {
        self.settle(world)?;
        let now = world.now();
        for track in &mut self.tracks {
            if track.finding == Finding::Waiting && track.start() <= now {
                track.begin(world, &self.observers);
                track.check(world, &mut self.observers, &self.topics, now, None)?;
            }
            if track.finding == Finding::Active && track.next_look <= now {
                track.require_observer(world, &self.observers)?;
            }
            if track.finding == Finding::Active && track.end() <= now {
                track.check(world, &mut self.observers, &self.topics, now, None)?;
                // That check may have moved the deadline.
                if track.end() <= now {
                    track.conclude(world, &mut self.observers, &self.topics)?;
                }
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
                        classifier.on_start(world, host);
                    }
                }
            }
            Observation::Stopped => {
                for track in self
                    .tracks
                    .iter_mut()
                    .filter(|track| matches!(track.finding, Finding::Waiting | Finding::Active))
                {
                    track.on_stop(world, &mut self.observers, host);
                }
                if let Some((classifier, _)) = &mut self.alarms {
                    classifier.on_stop(world.now(), host);
                }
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
        let (alarm, _) = classifier.classify(world, names, host, (member.name(), member.incarnation()));
        let mut active = self.tracks.iter_mut().filter(|track| track.finding == Finding::Active);
        active.try_for_each(|track| {
            track.on_failure(world, &self.observers, (host, names.host(member.name())), (member, alarm))
        })
    }
}
