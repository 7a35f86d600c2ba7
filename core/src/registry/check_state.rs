//! The state machine of one check at its owner: when it is due, and what its results make of its status.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::sync::Arc;
use core::time::Duration;

use super::check::{CheckSpec, Health, OUTPUT_MAX, Probe, cut};
use super::service::Text;
use crate::interface::input::CheckId;
use crate::interface::time::{Time, nanos};
use crate::rng::Rng;

/// How long after its time-out a probe may still report that it timed out.
const GRACE: Duration = Duration::from_secs(1);
/// Bytes of output that an adapter may pass beyond the limit, for its own prefix.
const OUTPUT_SLACK: usize = 1024;
/// Probes that must fail in a row before an instance is deregistered. A status says nothing about the time between two
/// probes, so a timeout alone would let one lost packet remove a healthy instance.
const FAILURES_BEFORE_REMOVAL: u32 = 3;
/// Time for a service to start before failed probes can remove it. This is Consul's minimum, which many registrations
/// rely on.
const STARTUP_TIME: Duration = Duration::from_secs(60);
/// Starts the output of an expired TTL check, as in Consul.
const EXPIRED: &str = "TTL expired";

#[derive(Clone, Debug)]
pub(crate) struct CheckState {
    pub(crate) spec: Arc<CheckSpec>,
    pub(crate) status: Health,
    pub(crate) output: Text,
    /// Set by [`discard_output`](crate::config::Registry::discard_output).
    pub(crate) silent: bool,
    pub(crate) critical_since: Option<Time>,
    phase: Phase,
    /// Identifies the latest probe. Results of earlier ones are ignored.
    pub(crate) run: Option<CheckId>,
    /// The regular time of the first probe, if an extra one runs before it.
    regular: Option<Time>,
    /// The latest results in a row that agree; `None` before the first one.
    streak: Option<Streak>,
    /// Number of probes that have failed since the last success, or since the check was registered or restored.
    failures: u32,
    /// The end of the [`STARTUP_TIME`] of a check that probes, until a probe has made it pass.
    pub(crate) starting_until: Option<Time>,
    /// The running probe started before the latest registration. It may have reached the service's previous process, so
    /// it decides the status, but not whether the instance is removed.
    is_run_inherited: bool,
    /// Set from a change of the probe until the next result. A further change after this time makes the check critical,
    /// or constant changes could cancel every probe of a hung service.
    result_due: Option<Time>,
}

/// What a check waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// Nothing: its status is fixed, or its TTL has expired.
    Idle,
    /// A report of a TTL check.
    Report { until: Time },
    /// The time of the next probe.
    Probe { at: Time },
    /// The result of the probe under way.
    Result { until: Time },
}

#[derive(Clone, Copy, Debug)]
struct Streak {
    failing: bool,
    len: u32,
}

/// What is to be done for a check whose time has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Due {
    /// It is to be probed.
    Probe,
    /// It has changed by itself.
    Changed,
    Nothing,
}

impl CheckState {
    /// A check that was just registered. `before` is the one that it replaces: a check of the same kind keeps
    /// its status unless the new one comes with a status. One that is probed keeps it in any case, since a
    /// probe's result is more reliable than the client's claim.
    pub(crate) fn new(spec: Arc<CheckSpec>, before: Option<&CheckState>, now: Time, rng: &mut Rng) -> Self {
        let given = spec.status.is_some() && !matches!(spec.probe, Probe::Run { .. });
        let kept = before.filter(|old| !given && old.spec.probe.kind() == spec.probe.kind());
        let status = kept.map_or_else(|| spec.status.unwrap_or_default(), |old| old.status);
        let output = kept.map(|old| old.output.clone()).unwrap_or_default();
        let phase = match &spec.probe {
            Probe::Ttl(ttl) => Phase::Report { until: now + *ttl },
            // At a random time within the interval, so that checks registered together are not probed together.
            Probe::Run { interval, .. } => Phase::Probe { at: now + rng.part_of(*interval) },
            Probe::Fixed | Probe::Maintenance => Phase::Idle,
        };
        // A registration shows that the program is alive, so the deregistration time-out restarts.
        let critical_since = (status == Health::Critical).then_some(now);
        let starting_until = matches!(spec.probe, Probe::Run { .. }).then(|| now + STARTUP_TIME);
        let mut state = CheckState {
            spec,
            status,
            output,
            silent: false,
            critical_since,
            phase,
            run: None,
            regular: None,
            streak: None,
            failures: 0,
            starting_until,
            is_run_inherited: false,
            result_due: None,
        };
        if let Some(old) = kept {
            state.continue_probing(old, now);
        }
        state
    }

    /// Takes over from a check of the same kind, so that repeated registration cannot postpone a failure.
    fn continue_probing(&mut self, old: &CheckState, now: Time) {
        let Probe::Run { interval, timeout, .. } = self.spec.probe else { return };
        if old.spec.probe == self.spec.probe {
            (self.phase, self.run, self.regular) = (old.phase, old.run, old.regular);
            (self.streak, self.result_due) = (old.streak, old.result_due);
            self.is_run_inherited = matches!(old.phase, Phase::Result { .. });
            return;
        }
        let due = old.result_due.unwrap_or(now + interval + timeout + GRACE);
        self.result_due = Some(due);
        if due < now {
            self.set(now, Health::Critical, "the check keeps changing before a probe can finish".into());
        }
    }

    /// Applies the check's thresholds to its first result too, because its status is known to be current.
    pub(crate) fn resume_thresholds(&mut self) {
        self.streak = Some(Streak { failing: self.status == Health::Critical, len: 0 });
    }

    /// Schedules an extra probe within this time: a client that has just registered a service should not wait a long
    /// interval for the first result.
    pub(crate) fn probe_within(&mut self, window: Duration, now: Time) {
        let (Phase::Probe { at }, Probe::Run { interval, .. }) = (self.phase, &self.spec.probe) else {
            return;
        };
        if window < *interval {
            // The same fraction of the window as the regular probe has of the interval.
            let part = u128::from(nanos(at.since(now))) * window.as_nanos() / interval.as_nanos();
            self.regular = Some(at);
            self.phase = Phase::Probe { at: now + Duration::from_nanos(part as u64) };
        }
    }

    /// When [`on_due`](Self::on_due) is to be called.
    pub(crate) fn next(&self) -> Option<Time> {
        match self.phase {
            Phase::Idle => None,
            Phase::Report { until } | Phase::Result { until } => Some(until),
            Phase::Probe { at } => Some(at),
        }
    }

    /// A TTL check waits for its next report until then, and no longer.
    pub(crate) fn report_is_due(&mut self, at: Time) {
        if let Phase::Report { until } = &mut self.phase {
            *until = at;
        }
    }

    pub(crate) fn on_due(&mut self, now: Time) -> Due {
        match (self.phase, &self.spec.probe) {
            (Phase::Report { until }, _) if until <= now => {
                self.phase = Phase::Idle;
                let output = match &*self.output {
                    "" => EXPIRED.into(),
                    // A check expires again after a registration or a restart.
                    last if last.starts_with(EXPIRED) => self.output.clone(),
                    last => format!("{EXPIRED} (last output before timeout follows): {last}").into(),
                };
                self.set(now, Health::Critical, output);
                Due::Changed
            }
            (Phase::Probe { at }, Probe::Run { timeout, .. }) if at <= now => {
                self.phase = Phase::Result { until: now + *timeout + GRACE };
                Due::Probe
            }
            (Phase::Result { until }, Probe::Run { timeout, .. }) if until <= now => {
                let output = format!("the check timed out after {timeout:?}");
                if self.on_result(now, Health::Critical, &output) { Due::Changed } else { Due::Nothing }
            }
            _ => Due::Nothing,
        }
    }

    /// A probe has ended. Returns whether the status or the output changed. A result that comes too late is
    /// ignored.
    pub(crate) fn on_result(&mut self, now: Time, status: Health, output: &str) -> bool {
        let (Phase::Result { .. }, Probe::Run { interval, .. }) = (self.phase, &self.spec.probe) else {
            return false;
        };
        let regular = self.regular.take().filter(|regular| *regular > now);
        self.phase = Phase::Probe { at: regular.unwrap_or(now + *interval) };
        let failing = status == Health::Critical;
        let is_inherited = core::mem::take(&mut self.is_run_inherited);
        self.failures = if failing && !is_inherited { self.failures.saturating_add(1) } else { 0 };
        self.result_due = None;
        let needed =
            if failing { self.spec.failures_before_critical } else { self.spec.success_before_passing };
        let len = match self.streak {
            // The first result counts at once: nothing is known yet that it could contradict.
            None => needed,
            Some(streak) if streak.failing == failing => streak.len.saturating_add(1),
            Some(_) => 1,
        };
        self.streak = Some(Streak { failing, len });
        if !failing && !is_inherited && len >= needed {
            self.starting_until = None;
        }
        let warns = failing && self.spec.failures_before_warning().is_some_and(|threshold| len >= threshold);
        let status = match (len >= needed, warns) {
            (true, _) => status,
            // A failure must not improve a check that is still critical.
            (false, true) => self.status.max(Health::Warning),
            (false, false) => return false,
        };
        self.set(now, status, cut(output, self.output_max() + OUTPUT_SLACK).into())
    }

    /// Takes in a report, and returns whether the status or the output changed; `None` if this is no TTL
    /// check.
    pub(crate) fn on_report(&mut self, now: Time, status: Health, output: &str) -> Option<bool> {
        let Probe::Ttl(ttl) = &self.spec.probe else { return None };
        self.phase = Phase::Report { until: now + *ttl };
        let (size, max) = (output.len(), self.output_max());
        let output = match cut(output, max) {
            kept if kept.len() < size => format!("{kept} ... (captured {} of {size} bytes)", kept.len()),
            complete => complete.to_owned(),
        };
        Some(self.set(now, status, output.as_str().into()))
    }

    /// When its instance is to be deregistered if the check stays critical, unless the instance is still starting.
    pub(crate) fn deregister_at(&self) -> Option<Time> {
        let after = self.spec.deregister_after;
        let has_evidence = match self.spec.probe {
            Probe::Run { .. } => self.failures >= FAILURES_BEFORE_REMOVAL,
            Probe::Ttl(_) | Probe::Fixed => true,
            Probe::Maintenance => false,
        };
        (has_evidence && !after.is_zero() && !self.spec.service_id.is_empty())
            .then(|| Some(self.critical_since? + after))
            .flatten()
    }

    fn output_max(&self) -> usize {
        if self.spec.output_max == 0 { OUTPUT_MAX } else { self.spec.output_max }
    }

    pub(super) fn set(&mut self, now: Time, status: Health, output: Text) -> bool {
        let output = if self.silent { Text::from("") } else { output };
        if status != Health::Critical {
            self.critical_since = None;
        } else if self.critical_since.is_none() {
            self.critical_since = Some(now);
        }
        let changed = self.status != status || self.output != output;
        self.status = status;
        self.output = output;
        changed
    }
}

#[cfg(test)]
mod tests;
