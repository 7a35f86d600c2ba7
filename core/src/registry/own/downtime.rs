//! TTL checks count the time in which the agent is down.
//!
//! The log records when the agent last ran. That is written with reports, but at most once per [`EVERY`], since most
//! reports change nothing else. So a TTL may expire up to that much late, but never early.
//!
//! The next run compares the saved times with its own wall clock. They are therefore written again whenever the clock is
//! stepped, or the step would count as downtime.

use core::time::Duration;

use super::LocalRecords;
use crate::context::Context;
use crate::registry::check::{CheckSpec, Probe};

/// The time of day is written again after so long.
const EVERY: Duration = Duration::from_secs(10);
/// A smaller change of the wall clock, in milliseconds, is not worth a write.
const STEP_MIN: u64 = 500;

/// How the wall clock has moved against the monotonic clock, in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ClockSteps {
    /// The difference at the first reading. It is not zero if the generation is not the start time.
    first_offset: Option<i64>,
    /// The sum of all steps since then.
    total: i64,
}

impl LocalRecords {
    /// The wall-clock time in milliseconds, provided that the generation is the start time. It ignores steps of the clock.
    pub(super) fn time_of_day(&self, cx: &Context) -> u64 {
        let runs = cx.now.since(self.started).as_millis();
        cx.config.registry.generation.saturating_add(u64::try_from(runs).unwrap_or(u64::MAX))
    }

    /// Converts a [`time_of_day`](Self::time_of_day) to the wall clock as it is set now.
    pub(crate) const fn on_stepped_clock(&self, time: u64) -> u64 {
        time.saturating_add_signed(self.clock_steps.total)
    }

    /// Takes a reading of the wall clock.
    pub(crate) fn on_clock(&mut self, cx: &Context, wall: Duration) {
        let wall = u64::try_from(wall.as_millis()).unwrap_or(u64::MAX);
        let offset = wall.wrapping_sub(self.time_of_day(cx)).cast_signed();
        let total = offset.wrapping_sub(*self.clock_steps.first_offset.get_or_insert(offset));
        if total.abs_diff(self.clock_steps.total) >= STEP_MIN {
            self.clock_steps.total = total;
            self.awake_unsaved |= self.last_running > 0;
            self.heartbeat_unsaved = true;
        }
    }

    /// Called for each report of a TTL check, and for a new one that starts healthy.
    pub(super) fn record_running(&mut self, cx: &Context) {
        let now = self.time_of_day(cx);
        if Duration::from_millis(now.abs_diff(self.last_running)) >= EVERY {
            self.last_running = now;
            self.awake_unsaved = true;
        }
    }

    /// How long a restored TTL check may still wait for a report, if an earlier run was last known to be awake at
    /// `awake`; `None` for other checks.
    pub(super) fn time_left(&self, cx: &Context, spec: &CheckSpec, awake: Option<u64>) -> Option<Duration> {
        let Probe::Ttl(ttl) = spec.probe else { return None };
        let (now, awake) = (self.time_of_day(cx), awake?);
        // If the clock was set back while the agent was down, the downtime is unknown, so the step counts instead. A
        // program's own generation may be a mere counter, which is always behind.
        let is_wall_clock = cx.config.registry.has_assigned_generation();
        let off = if is_wall_clock { now.abs_diff(awake) } else { now.saturating_sub(awake) };
        Some((ttl + EVERY).saturating_sub(Duration::from_millis(off)).min(ttl))
    }
}
