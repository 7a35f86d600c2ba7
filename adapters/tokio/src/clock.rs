//! The host's monotonic time as the core's, and the one timer on it.

use std::time::Instant;

use tidings_core::Time;

use crate::runtime::Alarm;

/// Real time as the core's.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    origin: Instant,
}

impl Clock {
    pub(crate) fn start() -> Self {
        Clock { origin: Instant::now() }
    }

    pub(crate) fn now(self) -> Time {
        Time::ZERO + self.origin.elapsed()
    }

    fn instant(self, time: Time) -> Option<Instant> {
        self.origin.checked_add(time.since(Time::ZERO))
    }
}

/// The one timer, re-armed only when the deadline moves.
#[derive(Debug)]
pub(crate) struct Timer<A> {
    alarm: A,
    deadline: Option<Time>,
}

impl<A: Alarm> Timer<A> {
    pub(crate) const fn new(alarm: A) -> Self {
        Timer { alarm, deadline: None }
    }

    /// Sets or clears the deadline.
    pub(crate) fn arm(&mut self, clock: Clock, deadline: Option<Time>) {
        if self.deadline == deadline {
            return;
        }
        // A deadline beyond the clock's range never comes.
        let moment = deadline.and_then(|time| clock.instant(time));
        self.deadline = moment.and(deadline);
        if let Some(moment) = moment {
            self.alarm.set(moment);
        }
    }

    pub(crate) const fn is_armed(&self) -> bool {
        self.deadline.is_some()
    }

    /// To be called when it has fired: the next deadline may be the same one.
    pub(crate) const fn disarm(&mut self) {
        self.deadline = None;
    }

    /// Waits for the deadline. Cancel safe.
    pub(crate) async fn rings(&mut self) {
        self.alarm.rings().await;
    }
}
