//! Decides whether the probe results that an earlier run saved can still be trusted.
//!
//! That depends on how long the agent was down. A crash leaves no time behind, so the log gets a heartbeat for as long as
//! any probed check is not critical.
//!
//! The heartbeat is written every 4 s, and once more with `Command::AnnounceRestart`. If the last one is more than 10 s
//! old at startup, or is older than `registry.host_uptime_secs`, probe checks are critical until their first result.
//! Otherwise, their results and thresholds keep applying. If the system clock was stepped while the agent was down, the
//! step counts as downtime.

use core::time::Duration;

use super::{LocalRecords, Recovered};
use crate::context::Context;
use crate::context::timers::Key;
use crate::registry::check::{CheckSpec, Health, Probe};
use crate::registry::record::Kind;
use crate::registry::service::Text;
use crate::registry::table::Table;

/// Maximum age of the last heartbeat for which saved results are trusted.
const DOWNTIME_MAX: Duration = Duration::from_secs(10);
/// The downtime after a crash is overestimated by up to this much. Each heartbeat costs a disk write.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(4);
/// The interval after a failed write, because every attempt then rewrites the whole log.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of discarded results that are gossiped on joining. Anti-entropy delivers the rest.
const ANNOUNCED_MAX: usize = 256;
/// The output of a check whose saved result was discarded.
const AWAITING_PROBE: &str = "Waiting for the first probe after the agent started";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Freshness {
    Fresh,
    Stale,
    /// The log is from 0.3.0 or earlier, and has no heartbeat. Its results are kept until the first probe, or every
    /// upgrade would interrupt the services and end the sessions that depend on their checks.
    Unknown,
}

impl LocalRecords {
    pub(super) fn freshness(&self, cx: &Context, recovered: &Recovered) -> Freshness {
        // A time in the future means that the clock was set back, as on a host that boots without a hardware clock.
        let distance = |time| Duration::from_millis(self.time_of_day(cx).abs_diff(time));
        let last_seen = distance(recovered.heartbeat.unwrap_or(recovered.generation));
        match recovered.heartbeat {
            _ if bug!(cx, TrustsSavedResults) => Freshness::Fresh,
            _ if Duration::from_secs(cx.config.registry.host_uptime_secs.into()) < last_seen => {
                Freshness::Stale
            }
            Some(_) if last_seen > DOWNTIME_MAX => Freshness::Stale,
            Some(_) => Freshness::Fresh,
            None => Freshness::Unknown,
        }
    }

    /// Starts a check that probes, with the status in `spec` and this saved output.
    pub(super) fn restore_probed_check(
        &mut self,
        cx: &mut Context,
        table: &mut Table,
        spec: CheckSpec,
        output: Text,
        freshness: Freshness,
    ) {
        let (id, is_critical) = (spec.id.clone(), spec.status == Some(Health::Critical));
        if freshness == Freshness::Stale && !is_critical {
            self.start_check(
                cx,
                CheckSpec { status: Some(Health::Critical), ..spec },
                None,
                AWAITING_PROBE.into(),
            );
            self.write_health(cx, table, &id);
            if self.unannounced.len() < ANNOUNCED_MAX {
                self.unannounced.push(self.key(Kind::Check, &id));
            }
            return;
        }
        let has_result = !is_critical || !["", AWAITING_PROBE].contains(&&*output);
        self.start_check(cx, spec, None, output);
        if let Some(tracked) =
            self.checks.get_mut(&id).filter(|_| freshness == Freshness::Fresh && has_result)
        {
            tracked.state.resume_thresholds();
        }
    }

    /// Called when a probed check is not critical. Restoring a check does not count, or an agent that keeps crashing before
    /// its first probe would trust the saved result forever.
    pub(super) fn start_heartbeat(&mut self, cx: &mut Context) {
        if cx.config.registry.durable && !cx.timers.is_set(&Key::Heartbeat) {
            self.record_heartbeat(cx, HEARTBEAT_INTERVAL);
        }
    }

    pub(crate) fn on_heartbeat(&mut self, cx: &mut Context, has_write_failed: bool) {
        if self.checks().any(|it| it.status != Health::Critical && matches!(it.spec.probe, Probe::Run { .. }))
        {
            self.record_heartbeat(cx, if has_write_failed { RETRY_INTERVAL } else { HEARTBEAT_INTERVAL });
        }
    }

    fn record_heartbeat(&mut self, cx: &mut Context, next: Duration) {
        (self.heartbeat, self.heartbeat_unsaved) = (self.time_of_day(cx), true);
        cx.timers.set(Key::Heartbeat, cx.now + next);
    }
}
