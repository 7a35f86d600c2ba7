//! Forks a running world.

use std::rc::Rc;

use tidings_core::ViewPool;

use super::World;
use crate::rider::Rider;

impl<R: Rider + Clone> World<R> {
    /// Returns a copy of the world in its current state; see [`Cluster::fork`](crate::Cluster::fork).
    #[must_use]
    pub fn fork(&self) -> Self {
        World {
            seed: self.seed,
            schedule: self.schedule.clone(),
            hosts: self.hosts.clone(),
            slots: self.slots.clone(),
            traffic: self.traffic.clone(),
            faults: self.faults.clone(),
            jobs: self.jobs.clone(),
            check_luck: self.check_luck,
            keep_events: self.keep_events,
            answer_queries: self.answer_queries,
            watchers: self.watchers.iter().map(|watcher| watcher.fork()).collect(),
            violations: self.violations.clone(),
            make_rider: Rc::clone(&self.make_rider),
            // Existing views stay shared. Later views would rarely match across worlds, so each gets its own pool.
            pool: ViewPool::new(),
            digest: self.digest,
            tally: self.tally,
            tokens: self.tokens,
            wakes_at_once: self.wakes_at_once,
            exercised: self.exercised.clone(),
            riders: self.riders,
            script_clock: self.script_clock,
            timeline: self.timeline.clone(),
        }
    }
}
