//! TTL checks count the time in which the agent is down.
//!
//! The log records when the agent last ran. That is written with reports, but at most once per [`EVERY`], since most
//! reports change nothing else. So a TTL may expire up to that much late, but never early.

use core::time::Duration;

use super::LocalRecords;
use crate::context::Context;
use crate::registry::check::{CheckSpec, Probe};

/// The time of day is written again after so long.
const EVERY: Duration = Duration::from_secs(10);

impl LocalRecords {
    /// The wall-clock time in milliseconds, provided that the generation is the start time.
    pub(super) fn time_of_day(&self, cx: &Context) -> u64 {
        let runs = cx.now.since(self.started).as_millis();
        cx.config.registry.generation.saturating_add(u64::try_from(runs).unwrap_or(u64::MAX))
    }

    /// Called for each report of a TTL check.
    pub(super) fn record_running(&mut self, cx: &Context) {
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
