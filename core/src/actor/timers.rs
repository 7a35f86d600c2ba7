//! The timers of an actor.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::interface::time::Time;

/// Identifies one of an actor's timers. Choose any number and pass it to
/// [`Context::set_timer`](super::Context::set_timer).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timer(pub u64);

/// Both collections contain the same timers.
#[derive(Debug, Default)]
pub(super) struct Timers {
    deadlines: BTreeMap<Timer, Time>,
    by_deadline: BTreeSet<(Time, Timer)>,
}

impl Timers {
    pub(super) fn set(&mut self, timer: Timer, at: Time) {
        self.cancel(timer);
        self.deadlines.insert(timer, at);
        self.by_deadline.insert((at, timer));
    }

    pub(super) fn cancel(&mut self, timer: Timer) {
        if let Some(at) = self.deadlines.remove(&timer) {
            self.by_deadline.remove(&(at, timer));
        }
    }

    /// The earliest deadline and its timer.
    pub(super) fn first(&self) -> Option<(Time, Timer)> {
        self.by_deadline.first().copied()
    }
}
