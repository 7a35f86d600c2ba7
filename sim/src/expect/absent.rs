//! Follows the observers of an `eventually` that were frozen or down when the others reached the state.
//!
//! Skipping them would let a freeze of a millisecond turn a failure into a pass. Each one therefore has to reach the state
//! after its return, and its deadline moves by the time that it was away.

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

#[derive(Debug)]
pub(super) struct Absentees {
    /// The start and the deadline of the expectation.
    period: (Time, Time),
    /// When the running observers reached the state, and when one of them first stopped seeing it.
    reached: Time,
    lost: Option<Time>,
    /// The longest time that an observer has needed, without the time that it was away.
    longest: Duration,
    next_deadline: Time,
    hosts: BTreeMap<HostId, Absentee>,
}

#[derive(Debug)]
struct Absentee {
    /// The host's total time frozen before this absence.
    frozen_before: Duration,
    /// The time that it has been down, without the current crash.
    down: Duration,
    down_since: Option<Time>,
}

impl Absentee {
    fn time_down(&self, now: Time) -> Duration {
        self.down + self.down_since.map(|since| now.since(since)).unwrap_or_default()
    }

    fn time_away<R>(&self, host: &Host<R>, now: Time) -> Duration {
        host.stalls.time_frozen(now).saturating_sub(self.frozen_before) + self.time_down(now)
    }
}

impl Absentees {
    pub(super) fn new(period: (Time, Time), reached: Time) -> Self {
        let (longest, next_deadline) = (reached.since(period.0), period.1);
        Absentees { period, reached, lost: None, longest, next_deadline, hosts: BTreeMap::new() }
    }

    pub(super) fn add_frozen<R>(&mut self, id: HostId, host: &Host<R>, now: Time) {
        let frozen_before =
            host.stalls.time_frozen(now) - host.stalls.current_freeze(now).min(now.since(self.period.0));
        self.hosts.insert(id, Absentee { frozen_before, down: Duration::ZERO, down_since: None });
    }

    pub(super) fn add_crashed<R>(&mut self, id: HostId, host: &Host<R>, since: Time, now: Time) {
        self.add_frozen(id, host, now);
        self.on_stop(since, id);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.hosts.is_empty()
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
        }
    }

    /// A running observer was read.
    pub(super) fn on_read<R>(&mut self, now: Time, id: HostId, host: &Host<R>, is_right: bool) {
        let Some(absentee) = self.hosts.get_mut(&id) else {
            self.lost = self.lost.or((!is_right).then_some(now));
            return;
        };
        (absentee.down, absentee.down_since) = (absentee.time_down(now), None);
        if is_right {
            self.longest =
                self.longest.max(now.since(self.period.0).saturating_sub(absentee.time_away(host, now)));
            self.hosts.remove(&id);
        }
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
        self.next_deadline = Time::MAX;
        for (id, absentee) in std::mem::take(&mut self.hosts) {
            let (host, is_back) = (world.host(id), observers.includes(world, expected, id));
            let away = absentee.time_away(host, now);
            // A restarted member has not heard what happened while it was down, and need not ever.
            let has_missed_it = 2 * absentee.time_down(now) >= end.since(self.period.0);
            let has_outlasted_it = self.lost.is_some_and(|at| 2 * away >= at.since(self.reached));
            if has_missed_it || has_outlasted_it && now >= end + away || !is_back && now >= last_return {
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
