//! Follows the observers of an `eventually` that were frozen or down when the others reached the state.
//!
//! Skipping them would let a freeze of a millisecond turn a failure into a pass. Each one therefore has to reach the state
//! after its return, and its deadline moves by the time that it was away. If an absence turns out to be too short to explain
//! anything, the state does not count as reached after all.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidings_core::Time;

use super::Expectation;
use super::observe::Observers;
use crate::machine::host::Host;
use crate::net::HostId;
use crate::rider::Rider;
use crate::world::World;

/// The shortest time between two looks at an observer that is still away.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// An observer that is still away this long after the faults have ended is not coming back.
const GRACE: Duration = Duration::from_secs(1);
/// A process that is down for less than this still counts as running.
pub(super) const BRIEF_DOWNTIME: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Absentees {
    /// The start and the deadline of the expectation.
    period: (Time, Time),
    /// Since when the running observers have seen the state, and when one of them last stopped seeing it, unless all see it again.
    seen_since: Time,
    lost: Option<Time>,
    /// The running observers saw the state from the start, perhaps only because they had not yet noticed the absence.
    was_already_met: bool,
    /// The running observers that no longer see the state.
    wrong: BTreeSet<HostId>,
    /// The longest time that an observer has needed, without the time that it was away.
    longest: Duration,
    next_deadline: Time,
    hosts: BTreeMap<HostId, Absentee>,
    /// The members that a condition about the running members would select, but for a crash a moment ago, and its time.
    subjects: BTreeMap<HostId, Time>,
}

#[derive(Debug, Default)]
struct Absentee {
    /// The host's total time frozen before this absence.
    frozen_before: Duration,
    /// The time that it has been down, without the current crash.
    down: Duration,
    down_since: Option<Time>,
    /// The part of `down` that was before the deadline.
    down_in_time: Duration,
    /// Whether it sees the state now, and whether it has since its return.
    is_right: bool,
    was_right: bool,
}

impl Absentee {
    fn time_down(&self, now: Time) -> Duration {
        self.down + self.down_since.map(|since| now.since(since)).unwrap_or_default()
    }

    fn time_down_before(&self, deadline: Time) -> Duration {
        self.down_in_time + self.down_since.map(|since| deadline.since(since)).unwrap_or_default()
    }

    fn time_away<R>(&self, host: &Host<R>, now: Time) -> Duration {
        host.stalls.time_frozen(now).saturating_sub(self.frozen_before) + self.time_down(now)
    }
}

impl Absentees {
    pub(super) fn new(period: (Time, Time), seen_since: Time, reached: Time) -> Self {
        let (longest, next_deadline) = (reached.since(period.0), period.1);
        let (wrong, hosts, subjects) = Default::default();
        let was_already_met = longest.is_zero();
        Absentees {
            period,
            seen_since,
            lost: None,
            was_already_met,
            wrong,
            longest,
            next_deadline,
            hosts,
            subjects,
        }
    }

    pub(super) fn add_frozen<R>(&mut self, id: HostId, host: &Host<R>, now: Time) {
        let frozen_before =
            host.stalls.time_frozen(now) - host.stalls.current_freeze(now).min(now.since(self.period.0));
        self.hosts.insert(id, Absentee { frozen_before, ..Absentee::default() });
    }

    pub(super) fn add_crashed<R>(&mut self, id: HostId, host: &Host<R>, since: Time, now: Time) {
        self.add_frozen(id, host, now);
        self.on_stop(since, id);
    }

    pub(super) fn add_subject(&mut self, id: HostId, since: Time) {
        self.subjects.insert(id, since);
        self.next_deadline = self.next_deadline.min(since + BRIEF_DOWNTIME);
    }

    /// Whether an absence was at least half as long as the others saw the state, if they no longer do.
    fn has_outlasted(&self, away: Duration) -> bool {
        self.lost.is_some_and(|at| 2 * away >= at.since(self.seen_since))
    }

    /// If a host is back from an absence that explains nothing, so that the observers have yet to agree, returns its length.
    pub(super) fn brief_absence<R: Rider>(&self, world: &World<R>) -> Option<Duration> {
        let (now, is_back) =
            (world.now(), |id: &HostId| world.host(*id).node().is_some() && world.host(*id).frozen == 0);
        if let Some((_, since)) = self.subjects.iter().find(|(id, _)| is_back(id)) {
            return Some(now.since(*since).min(BRIEF_DOWNTIME));
        }
        self.lost?;
        let returned = self.hosts.iter().filter(|(id, _)| is_back(id));
        returned.map(|(id, it)| it.time_away(world.host(*id), now)).find(|away| !self.has_outlasted(*away))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.hosts.is_empty() && self.subjects.is_empty()
    }

    pub(super) const fn next_deadline(&self) -> Time {
        self.next_deadline
    }

    pub(super) const fn longest_time(&self) -> Duration {
        self.longest
    }

    pub(super) fn on_stop(&mut self, now: Time, id: HostId) {
        if let Some(absentee) = self.hosts.get_mut(&id) {
            absentee.down_since.get_or_insert(now);
            absentee.is_right = false;
        }
    }

    /// A running observer was read.
    pub(super) fn on_read(&mut self, now: Time, id: HostId, is_right: bool) {
        let Some(absentee) = self.hosts.get_mut(&id) else {
            if is_right {
                self.wrong.remove(&id);
                self.lost = self.lost.filter(|_| !self.wrong.is_empty());
            } else if self.wrong.insert(id) {
                self.lost = Some(now);
            }
            return;
        };
        absentee.down_in_time = absentee.time_down_before(now.min(self.period.1));
        (absentee.down, absentee.down_since) = (absentee.time_down(now), None);
        absentee.is_right = is_right;
        absentee.was_right |= is_right;
    }

    /// Stops following the observers that are back and see the state. If it was already met at the start, the others must see it
    /// at the same moment.
    pub(super) fn accept_returned<R: Rider>(
        &mut self,
        world: &World<R>,
        observers: &Observers,
        expected: &Expectation,
    ) {
        if self.was_already_met && self.wrong.iter().any(|id| observers.includes(world, expected, *id)) {
            return;
        }
        let now = world.now();
        for (id, absentee) in self.hosts.iter().filter(|(_, it)| it.is_right) {
            let needed = now.since(self.period.0).saturating_sub(absentee.time_away(world.host(*id), now));
            self.longest = self.longest.max(needed);
        }
        self.hosts.retain(|_, it| !it.is_right);
    }

    /// Moves the observers whose faults explain their miss to `excused`. If another one is overdue, describes it.
    pub(super) fn expire<R: Rider>(
        &mut self,
        world: &World<R>,
        (observers, expected): (&Observers, &Expectation),
        excused: &mut BTreeSet<HostId>,
    ) -> Option<String> {
        let (now, end) = (world.now(), self.period.1);
        let last_return = end.max(observers.faults_end) + GRACE;
        self.accept_returned(world, observers, expected);
        // One observer can lose the state by itself, for example in a restart.
        let sees_state = |id| {
            observers.includes(world, expected, id)
                && observers.has_subject(world, expected, id)
                && !self.hosts.contains_key(&id)
                && !self.wrong.contains(&id)
        };
        let is_gone = !(0..world.hosts().len()).any(sees_state);
        self.subjects.retain(|_, since| now < *since + BRIEF_DOWNTIME);
        self.next_deadline = self.subjects.values().min().map_or(Time::MAX, |since| *since + BRIEF_DOWNTIME);
        for (id, absentee) in std::mem::take(&mut self.hosts) {
            let (host, is_back) = (world.host(id), observers.includes(world, expected, id));
            let away = absentee.time_away(host, now);
            // A restarted member has not heard what happened while it was down, and need not ever.
            let has_missed_it = 2 * absentee.time_down_before(now.min(end)) >= end.since(self.period.0);
            if has_missed_it
                || is_gone && !absentee.was_right && self.has_outlasted(away) && now >= end + away
                || !is_back && now >= last_return
            {
                excused.insert(id);
                continue;
            }
            if is_back && now >= end + away {
                let name = host.name();
                return Some(format!(
                    "{name} was frozen or down for {away:.2?}, and had that much more time"
                ));
            }
            let due =
                if is_back { end + away } else { (end + away).max(now + POLL_INTERVAL).min(last_return) };
            self.next_deadline = self.next_deadline.min(due);
            self.hosts.insert(id, absentee);
        }
        None
    }
}
