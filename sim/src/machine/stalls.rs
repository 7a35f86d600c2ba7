//! Records how long faults have kept a process from working, so that a check excuses only what they can explain.

use std::time::Duration;

use tidings_core::Time;

use crate::util::sliding_max::SlidingMax;

/// Delays within this time share one entry, which limits the memory for a slow CPU.
const RESOLUTION: Duration = Duration::from_millis(250);

#[derive(Clone, Debug, Default)]
pub(crate) struct Stalls {
    /// Since when the process has been frozen, and since when it has been frozen or blocked.
    frozen_since: Option<Time>,
    stalled_since: Option<Time>,
    /// The last time that its I/O was blocked, or [`Time::MAX`] if it still is.
    blocked_until: Option<Time>,
    /// The length of all freezes that have ended.
    frozen: Duration,
    /// The lengths of earlier stalls, by their ends.
    ended: SlidingMax<Time, Duration>,
    /// The sum of all delays so far, and of those before each period. A period starts with its first delay.
    lost: Duration,
    lost_before: Vec<(Time, Duration)>,
    /// How far the clock has jumped in all, and its largest drift in parts per million.
    clock_steps: Duration,
    drift_ppm: u64,
}

impl Stalls {
    /// Call this after each change of either state.
    pub(crate) fn update(&mut self, now: Time, is_frozen: bool, is_blocked: bool) {
        self.frozen = self.time_frozen(now) - self.current_freeze(now) * u32::from(is_frozen);
        self.frozen_since = is_frozen.then(|| self.frozen_since.unwrap_or(now));
        self.blocked_until =
            if is_blocked { Some(Time::MAX) } else { self.blocked_until.map(|it| it.min(now)) };
        if is_frozen || is_blocked {
            self.stalled_since.get_or_insert(now);
        } else if let Some(since) = self.stalled_since.take() {
            self.add_wait(now, now.since(since));
            self.add_delay(now, now.since(since));
        }
    }

    /// Records that an input had to wait this long.
    pub(crate) fn add_wait(&mut self, now: Time, length: Duration) {
        self.ended.put(now, length);
    }

    /// Records that a fault may have made timers later by this much.
    pub(crate) fn add_delay(&mut self, now: Time, length: Duration) {
        if self.lost_before.last().is_none_or(|(start, _)| now.since(*start) >= RESOLUTION) {
            self.lost_before.push((now, self.lost));
        }
        self.lost = self.lost.saturating_add(length);
    }

    pub(crate) const fn add_clock_step(&mut self, by: Duration) {
        self.clock_steps = self.clock_steps.saturating_add(by);
    }

    pub(crate) fn add_drift(&mut self, ppm: i64) {
        self.drift_ppm = self.drift_ppm.max(ppm.unsigned_abs());
    }

    /// The longest stall that had not ended before `since`.
    pub(crate) fn longest(&self, since: Time, now: Time) -> Duration {
        self.ended.since(since).max(self.current_stall(now))
    }

    /// The sum of the stalls and other delays that had not ended before `since`.
    pub(super) fn time_lost(&self, since: Time, now: Time) -> Duration {
        let first = self.lost_before.partition_point(|(start, _)| *start + RESOLUTION <= since);
        let earlier = self.lost_before.get(first).map_or(self.lost, |(_, sum)| *sum);
        (self.lost - earlier).saturating_add(self.current_stall(now))
    }

    pub(crate) fn was_blocked_since(&self, time: Time) -> bool {
        self.blocked_until.is_some_and(|until| until >= time)
    }

    /// How far faults may have moved the clock, in either direction, since the start of the run.
    pub(crate) fn clock_error(&self, now: Time) -> Duration {
        let drift = now.since(Time::ZERO).mul_f64(self.drift_ppm.min(1_000_000) as f64 / 1e6);
        self.clock_steps.saturating_add(drift)
    }

    fn current_stall(&self, now: Time) -> Duration {
        self.stalled_since.map(|since| now.since(since)).unwrap_or_default()
    }

    pub(crate) fn current_freeze(&self, now: Time) -> Duration {
        self.frozen_since.map(|since| now.since(since)).unwrap_or_default()
    }

    /// The total since the start of the run.
    pub(crate) fn time_frozen(&self, now: Time) -> Duration {
        self.frozen + self.current_freeze(now)
    }
}
