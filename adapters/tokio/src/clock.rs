//! The runtime's monotonic time as the core's, and the one timer on it.

use std::fmt;
use std::time::{Duration, Instant};

use tidings_core::Time;

use crate::runtime::{Alarm, Runtime};

/// A runtime's time as the core's.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    origin: Instant,
}

impl Clock {
    pub(crate) fn start(runtime: &impl Runtime) -> Self {
        Clock { origin: runtime.now() }
    }

    pub(crate) fn now(self, runtime: &impl Runtime) -> Time {
        Time::ZERO + runtime.now().saturating_duration_since(self.origin)
    }

    fn instant(self, time: Time) -> Option<Instant> {
        self.origin.checked_add(time.since(Time::ZERO))
    }
}

/// Notices when the wall clock is stepped, by comparing it with the monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct StepDetector {
    /// Both clocks at the last step.
    last: Option<(Time, Duration)>,
}

impl StepDetector {
    const STEP_MIN: Duration = Duration::from_secs(1);

    /// The first reading counts as a step.
    pub(crate) fn is_step(&mut self, now: Time, wall: Duration) -> bool {
        let expected = self.last.map(|(then, wall_then)| wall_then.saturating_add(now.since(then)));
        let is_step = expected.is_none_or(|expected| expected.abs_diff(wall) >= Self::STEP_MIN);
        if is_step {
            self.last = Some((now, wall));
        }
        is_step
    }
}

/// The same clock for handles, which do not know the type of the runtime.
pub(crate) struct SharedClock(Box<dyn Fn() -> Time + Send + Sync>);

impl SharedClock {
    pub(crate) fn new(clock: Clock, runtime: impl Runtime) -> Self {
        SharedClock(Box::new(move || clock.now(&runtime)))
    }

    pub(crate) fn now(&self) -> Time {
        (self.0)()
    }
}

impl fmt::Debug for SharedClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedClock").finish_non_exhaustive()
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
