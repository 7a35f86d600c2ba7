//! The steps of an `eventually` once its running observers have reached the state.

use std::time::Duration;

use tidings_core::Time;

use super::{Finding, Track};
use crate::expect::absent::{Absentees, BRIEF_DOWNTIME};
use crate::expect::observe::Observers;
use crate::net::HostId;
use crate::rider::Rider;
use crate::world::World;

impl Track {
    /// All running observers have reached the state. The others are checked when they are back.
    pub(super) fn on_reached<R: Rider>(&mut self, world: &World<R>, observers: &mut Observers, at: Time) {
        let seen_since = self.streaks.right_since().unwrap_or(self.start());
        let mut absentees = Absentees::new((self.start(), self.end()), seen_since, at);
        if self.is_about_running() {
            self.briefly_down(world, at).for_each(|(host, since)| absentees.add_subject(host, since));
        }
        for (host, machine) in world.hosts().iter().enumerate() {
            if let (None, Some(since)) = (machine.node(), self.crashed.get(&host)) {
                absentees.add_crashed(host, machine, *since, at);
            }
            if !observers.could_include(world, &self.expected, host) {
                continue;
            }
            if machine.frozen > 0 && self.sees_wrong(world, observers, host) {
                absentees.add_frozen(host, machine, at);
            } else {
                self.checked.insert(host);
            }
        }
        self.absentees = Some(absentees);
        self.finish_if_all_are_back(world, observers);
    }

    /// The members that an `eventually` still counts as running although they are down, and since when they are.
    pub(super) fn briefly_down<R: Rider>(
        &self,
        world: &World<R>,
        now: Time,
    ) -> impl Iterator<Item = (HostId, Time)> {
        self.stopped.iter().map(|(host, since)| (*host, *since)).filter(move |(host, since)| {
            self.expected.eventually.is_some()
                && world.host(*host).node().is_none()
                && now < *since + BRIEF_DOWNTIME
        })
    }

    /// Reads the observers after the running ones have reached the state. If that turns out not to count, returns the length of
    /// the absence that caused it.
    pub(super) fn check_absentees<R: Rider>(
        &mut self,
        world: &World<R>,
        observers: &mut Observers,
        at: Time,
        stepped: Option<&[HostId]>,
    ) -> Option<Duration> {
        let mut absentees = self.absentees.take()?;
        if let Some(away) = absentees.brief_absence(world) {
            return Some(away);
        }
        for host in stepped.map_or_else(|| Vec::from_iter(0..world.hosts().len()), <[_]>::to_vec) {
            if !self.has_changed(world, host) || !observers.includes(world, &self.expected, host) {
                continue;
            }
            let is_right = !self.sees_wrong(world, observers, host);
            absentees.on_read(at, host, is_right);
            if is_right {
                self.checked.insert(host);
            }
        }
        if let Some(away) = absentees.brief_absence(world) {
            return Some(away);
        }
        absentees.accept_returned(world, observers, &self.expected);
        self.absentees = Some(absentees);
        self.finish_if_all_are_back(world, observers);
        None
    }

    pub(super) fn read_streaks<R: Rider>(
        &mut self,
        world: &World<R>,
        observers: &mut Observers,
        at: Time,
        stepped: Option<&[HostId]>,
    ) {
        let hosts = stepped.map_or_else(
            || self.streaks.hosts(),
            |stepped| stepped.iter().copied().filter(|host| self.streaks.follows(*host)).collect(),
        );
        let mut streaks = std::mem::take(&mut self.streaks);
        for host in hosts {
            if let Some(state) = self.state_of(world, host) {
                streaks.read(at, host, state, || !self.sees_wrong(world, observers, host));
            }
        }
        self.streaks = streaks;
    }

    pub(super) fn finish_if_all_are_back<R: Rider>(&mut self, world: &World<R>, observers: &Observers) {
        if let Some(absentees) = self.absentees.take_if(|it| it.is_empty()) {
            self.finding = Finding::Reached(absentees.longest_time());
            self.note_unchecked(world, observers);
        }
    }
}
