//! Classifies failure events by the member's real condition.
//!
//! A member is declared failed because a probe failed and it did not refute the suspicion in time. An event is
//! therefore classified by the entire time since that probe began. It is a false positive (FP) if the member was
//! running and reachable throughout, and never stalled for half of the probe timeout.

use std::collections::BTreeMap;

use tidings_core::{Cause, Decision, Incarnation, Node, State, Time};

use super::names::Names;
use crate::machine::host::Host;
use crate::net::HostId;
use crate::rider::Rider;
use crate::world::World;

/// Whether a member that a node reported as failed was really down, or was only slow, unreachable or even healthy.
///
/// The classification covers the time from the unanswered ping that first made the member a suspect until the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Alarm {
    /// A true positive: the member reported as failed really was down, although it may have restarted before the
    /// report. A restart at the same address within half of the probe timeout does not count.
    True,
    /// The member reported as failed was running, but an injected fault had frozen it, slowed it or blocked its I/O
    /// for at least half of the probe timeout.
    Anomalous,
    /// The member reported as failed was running, but a network fault made it unreachable from the reporting node or
    /// from another node that pinged it.
    CutOff,
    /// A false positive: the member reported as failed was healthy. The reporting node was itself frozen, slow or
    /// blocked on I/O, or had a faulty clock.
    False,
    /// A false positive in which both the member reported as failed and the reporter were healthy (called FP− in the
    /// Lifeguard paper).
    FalseByHealthy,
}

impl Alarm {
    /// All variants.
    pub const ALL: [Alarm; 5] =
        [Alarm::True, Alarm::CutOff, Alarm::Anomalous, Alarm::False, Alarm::FalseByHealthy];

    /// Returns the label used in reports, such as `"crashed"`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::True => "crashed",
            Self::Anomalous => "hampered by a fault",
            Self::CutOff => "cut off",
            Self::False => "false, by a hampered member",
            Self::FalseByHealthy => "false, by a healthy member",
        }
    }

    /// Returns whether this is a false positive, in which a healthy member was reported as failed.
    #[must_use]
    pub const fn is_false(self) -> bool {
        matches!(self, Self::False | Self::FalseByHealthy)
    }
}

/// An event that told an application that a member had failed.
#[derive(Clone, Debug)]
pub struct FailureEvent {
    /// The virtual time at which the application received the event.
    pub at: Time,
    /// The name of the member that reported the failure to its application.
    pub by: String,
    /// The member reported as failed.
    pub about: String,
    /// The start of the failure detection: the time at which a node sent the ping that went unanswered and first made
    /// the member a suspect.
    pub since: Time,
    /// Whether the member had really failed.
    pub alarm: Alarm,
}

/// Tracks what is needed to classify failure events.
#[derive(Debug, Default)]
pub(crate) struct AlarmClassifier {
    /// When each host's last probe began.
    probing: Vec<Time>,
    /// Start time of the probe that first accused each host at each incarnation.
    accused: BTreeMap<(HostId, Incarnation), Time>,
    /// When each host last restarted.
    began: Vec<Option<Time>>,
    /// When each host last stopped, and when it last came back from a downtime that can explain a missed probe.
    stopped: Vec<Time>,
    outage_ended: Vec<Option<Time>>,
    /// When a prober was last found to be cut off from the host.
    cut: Vec<Option<Time>>,
}

impl AlarmClassifier {
    pub(crate) fn on_stop(&mut self, now: Time, host: HostId) {
        *entry(&mut self.stopped, host) = now;
    }

    pub(crate) fn on_start<R: Rider>(&mut self, world: &World<R>, host: HostId) {
        let now = world.now();
        *entry(&mut self.began, host) = Some(now);
        if now.since(*entry(&mut self.stopped, host)) >= world.host(host).config().probe.timeout / 2 {
            *entry(&mut self.outage_ended, host) = Some(now);
        }
    }

    pub(crate) fn on_decision<R: Rider>(
        &mut self,
        world: &World<R>,
        names: &Names,
        host: HostId,
        (decision, cause): (&Decision, &Cause),
    ) {
        let now = world.now();
        match decision {
            Decision::ProbeStarted { target, .. } => {
                *entry(&mut self.probing, host) = now;
                self.check_link(world, names, host, target);
            }
            Decision::ProbeLate { target, .. } | Decision::ProbeEnded { target, .. } => {
                self.check_link(world, names, host, target);
            }
            Decision::State {
                member, after: after @ (State::Suspect | State::Dead), incarnation, ..
            } => {
                let Some(subject) = names.host(member) else { return };
                let own = matches!(cause, Cause::Timer);
                let since = if own { *entry(&mut self.probing, host) } else { now };
                let known = self.accused.entry((subject, *incarnation)).or_insert(since);
                // A restarted member may reuse an incarnation, so replace an accusation from before the restart. A
                // suspicion that times out is no new accusation.
                let life = self.began.get(subject).copied().flatten();
                if own
                    && *after == State::Suspect
                    && life.is_some_and(|began| *known < began && began <= since)
                {
                    *known = since;
                }
            }
            _ => {}
        }
    }

    fn check_link<R: Rider>(&mut self, world: &World<R>, names: &Names, host: HostId, target: &str) {
        if world.net().is_calm() {
            return;
        }
        if let Some(subject) = names.host(target)
            && apart(world, host, subject)
        {
            *entry(&mut self.cut, subject) = Some(world.now());
        }
    }

    /// Classifies a failure event at `by`, and returns the start of the probe behind it.
    pub(crate) fn classify<R: Rider>(
        &self,
        world: &World<R>,
        names: &Names,
        by: HostId,
        (about, incarnation): (&str, Incarnation),
    ) -> (Alarm, Time) {
        let now = world.now();
        let Some(subject) = names.host(about) else { return (Alarm::True, now) };
        let since = self.accused.get(&(subject, incarnation)).copied().unwrap_or(now);
        let later = |times: &[Option<Time>], host: HostId| {
            times.get(host).copied().flatten().is_some_and(|time| time >= since)
        };
        let (machine, reporter) = (&world.hosts()[subject], &world.hosts()[by]);
        // If the host now runs under another name, the member with this name is down.
        // So is one that has left, which looks like a failure if its last message overtakes its intent to leave.
        let has_left = |node: &Node| node.members().get(about).is_some_and(|it| it.state() == State::Left);
        let runs = machine.node().is_some_and(|node| !has_left(node)) && machine.name() == about;
        let has_stalled =
            |host: &Host<R>| host.was_hampered_since(since) && host.has_stalled_since(since, now);
        let has_moved = reporter.member(about).is_some_and(|it| it.addr() != machine.addr());
        let alarm = if !runs || later(&self.outage_ended, subject) || has_moved && later(&self.began, subject)
        {
            Alarm::True
        } else if has_stalled(machine) {
            Alarm::Anomalous
        } else if apart(world, by, subject) || later(&self.cut, subject) {
            Alarm::CutOff
        } else if has_stalled(reporter) || reporter.had_wrong_clock_since(since) {
            Alarm::False
        } else {
            Alarm::FalseByHealthy
        };
        (alarm, since)
    }
}

/// Whether datagrams between two hosts are blocked or held in either direction, by a fault that lasts long enough to explain a
/// missed probe.
pub(crate) fn apart<R: Rider>(world: &World<R>, a: HostId, b: HostId) -> bool {
    let (net, time) = (world.net(), world.host(a).config().probe.timeout / 2);
    !net.is_calm() && (net.cuts_off(a, b, time) || net.cuts_off(b, a, time))
}

/// Returns the entry at `index`, growing the list if needed.
pub(super) fn entry<T: Default + Clone>(list: &mut Vec<T>, index: usize) -> &mut T {
    if list.len() <= index {
        list.resize(index + 1, T::default());
    }
    &mut list[index]
}
