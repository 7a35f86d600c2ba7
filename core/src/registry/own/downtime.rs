//! The time of TTL checks goes on while the agent is off.
//!
//! Its log says when the agent was last known to run. That is written along with reports, of which most change
//! nothing else, and only now and then: so a check may be believed for up to [`EVERY`] too long, never too short.

use core::time::Duration;

use super::LocalRecords;
use crate::context::Context;
use crate::registry::check::{CheckSpec, Probe};

/// The time of day is written again after so long.
const EVERY: Duration = Duration::from_secs(10);

impl LocalRecords {
    /// The time of day in milliseconds, if the configuration says what it was at the start.
    pub(super) fn time_of_day(&self, cx: &Context) -> u64 {
        let runs = cx.now.since(self.started).as_millis();
        cx.config.registry.generation.saturating_add(u64::try_from(runs).unwrap_or(u64::MAX))
    }

    /// Somebody has reported.
    pub(super) fn is_awake(&mut self, cx: &Context) {
        let now = self.time_of_day(cx);
        if Duration::from_millis(now.saturating_sub(self.last_running)) >= EVERY {
            self.last_running = now;
            self.awake_unsaved = true;
        }
    }

    /// How long a restored TTL check may still wait for a report, if an earlier run was last known to be awake at
    /// `awake`; `None` for other checks.
    pub(super) fn time_left(&self, cx: &Context, spec: &CheckSpec, awake: Option<u64>) -> Option<Duration> {
        let Probe::Ttl(ttl) = spec.probe else { return None };
        let off = Duration::from_millis(self.time_of_day(cx).saturating_sub(awake?));
        Some((ttl + EVERY).saturating_sub(off).min(ttl))
    }
}
