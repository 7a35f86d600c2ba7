//! The state machine of one check at its owner: when it is due, and what its results make of its status.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::sync::Arc;
use core::time::Duration;

use super::check::{CheckSpec, Health, OUTPUT_MAX, Probe};
use super::service::Text;
use crate::rng::Rng;
use crate::time::{Time, nanos};

/// How long after its time-out a probe may still report that it timed out.
const GRACE: Duration = Duration::from_secs(1);
/// Bytes of output that an adapter may pass beyond the limit, for its own prefix.
const OUTPUT_SLACK: usize = 1024;

#[derive(Clone, Debug)]
pub(crate) struct CheckState {
    pub(crate) spec: Arc<CheckSpec>,
    pub(crate) status: Health,
    pub(crate) output: Text,
    /// Set by [`discard_output`](crate::config::Registry::discard_output).
    pub(crate) silent: bool,
    pub(crate) critical_since: Option<Time>,
    phase: Phase,
    /// The regular time of the first probe, if an extra one runs before it.
    regular: Option<Time>,
    /// The latest results in a row that agree; `None` before the first one.
    streak: Option<Streak>,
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
        CheckState { spec, status, output, silent: false, critical_since, phase, regular: None, streak: None }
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
                self.set(now, Health::Critical, "TTL expired".into());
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
        let needed =
            if failing { self.spec.failures_before_critical } else { self.spec.success_before_passing };
        let len = match self.streak {
            // The first result counts at once: nothing is known yet that it could contradict.
            None => needed,
            Some(streak) if streak.failing == failing => streak.len.saturating_add(1),
            Some(_) => 1,
        };
        self.streak = Some(Streak { failing, len });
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

    /// When its instance is to be deregistered if the check stays critical.
    pub(crate) fn deregister_at(&self) -> Option<Time> {
        let after = self.spec.deregister_after;
        let kind = !matches!(self.spec.probe, Probe::Maintenance);
        (kind && !after.is_zero() && !self.spec.service_id.is_empty())
            .then(|| Some(self.critical_since? + after))
            .flatten()
    }

    fn output_max(&self) -> usize {
        if self.spec.output_max == 0 { OUTPUT_MAX } else { self.spec.output_max }
    }

    fn set(&mut self, now: Time, status: Health, output: Text) -> bool {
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

/// As much of a text as fits into `max` bytes, cut between characters.
fn cut(text: &str, max: usize) -> &str {
    let mut end = max.min(text.len());
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text.get(..end).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::vec;
    use std::vec::Vec;

    use super::*;
    use crate::registry::check::Action;

    const SECOND: Duration = Duration::from_secs(1);

    fn spec(probe: Probe) -> CheckSpec {
        CheckSpec {
            id: "c".into(),
            name: "c".into(),
            service_id: "s".into(),
            probe,
            output_max: 10,
            ..CheckSpec::default()
        }
    }

    fn run() -> Probe {
        let action = Arc::new(Action::Tcp { address: "h:1".into() });
        Probe::Run { interval: 10 * SECOND, timeout: 2 * SECOND, action }
    }

    fn start(spec: CheckSpec) -> CheckState {
        CheckState::new(Arc::new(spec), None, Time::ZERO, &mut Rng::new([1; 32]))
    }

    fn at(seconds: u64) -> Time {
        Time::ZERO + Duration::from_secs(seconds)
    }

    #[test]
    fn output_is_stored_without_an_explicit_limit() {
        let probe = Probe::Ttl(5 * SECOND);
        let mut check = start(CheckSpec { probe, ..CheckSpec::default() });
        check.on_report(at(1), Health::Passing, "fine");
        assert_eq!(&*check.output, "fine");
    }

    #[test]
    fn without_a_report_in_time_it_is_critical() {
        let mut check = start(CheckSpec { status: Some(Health::Passing), ..spec(Probe::Ttl(5 * SECOND)) });
        assert_eq!((check.next(), check.on_due(at(4))), (Some(at(5)), Due::Nothing));
        assert_eq!(check.on_report(at(4), Health::Warning, "hm"), Some(true));
        assert_eq!(check.on_report(at(4), Health::Warning, "hm"), Some(false));
        assert_eq!((check.next(), check.on_due(at(9))), (Some(at(9)), Due::Changed));
        assert_eq!((check.status, &*check.output), (Health::Critical, "TTL expired"));
        assert_eq!((check.next(), check.critical_since), (None, Some(at(9))));
        assert_eq!(check.on_report(at(20), Health::Passing, ""), Some(true));
        assert_eq!((check.next(), check.critical_since), (Some(at(25)), None));
    }

    #[test]
    fn probes_follow_the_end_of_the_one_before() {
        let mut check = start(spec(run()));
        let first = check.next().unwrap();
        assert!(first < at(10));
        assert_eq!(check.on_due(first), Due::Probe);
        assert_eq!(check.next(), Some(first + 3 * SECOND));
        let end = first + SECOND;
        assert!(check.on_result(end, Health::Passing, "fine"));
        assert!(!check.on_result(end, Health::Critical, "unsolicited"));
        assert_eq!((check.status, check.next()), (Health::Passing, Some(end + 10 * SECOND)));
    }

    #[test]
    fn the_first_probe_is_early_and_the_next_on_schedule() {
        let mut check = start(spec(run()));
        let regular = check.next().unwrap();
        check.probe_within(SECOND, Time::ZERO);
        let first = check.next().unwrap();
        assert_eq!(first.as_nanos(), regular.as_nanos() / 10);
        check.on_due(first);
        check.on_result(first, Health::Passing, "");
        assert_eq!(check.next(), Some(regular));
        check.on_due(regular);
        check.on_result(regular, Health::Passing, "");
        assert_eq!(check.next(), Some(regular + 10 * SECOND));
        let mut often = start(spec(run()));
        often.probe_within(20 * SECOND, Time::ZERO);
        assert_eq!(often.next(), Some(regular), "it is soon enough already");
    }

    #[test]
    fn a_probe_that_never_ends_has_failed() {
        let mut check = start(CheckSpec { status: Some(Health::Passing), ..spec(run()) });
        let first = check.next().unwrap();
        check.on_due(first);
        let over = check.next().unwrap();
        assert_eq!((check.on_due(over), check.status), (Due::Changed, Health::Critical));
        assert_eq!(check.next(), Some(over + 10 * SECOND));
    }

    #[test]
    fn thresholds_count_results_in_a_row_but_the_first_counts_at_once() {
        use Health::{Critical, Passing, Warning};
        // success_before_passing, failures_before_critical, results, status after each.
        let cases: Vec<(u32, u32, Vec<Health>, Vec<Health>)> = vec![
            (0, 0, vec![Passing, Critical, Warning], vec![Passing, Critical, Warning]),
            (
                3,
                0,
                vec![Passing, Critical, Passing, Passing, Passing],
                vec![Passing, Critical, Critical, Critical, Passing],
            ),
            (
                0,
                2,
                vec![Passing, Critical, Passing, Critical, Critical],
                vec![Passing, Passing, Passing, Passing, Critical],
            ),
            (3, 0, vec![Critical, Warning, Passing, Warning], vec![Critical, Critical, Critical, Warning]),
            (3, 2, vec![Critical], vec![Critical]),
        ];
        for (success, failures, results, expected) in cases {
            let mut check = start(CheckSpec {
                success_before_passing: success,
                failures_before_critical: failures,
                ..spec(run())
            });
            let mut now = check.next().unwrap();
            let mut seen = Vec::new();
            for result in &results {
                assert_eq!(check.on_due(now), Due::Probe);
                check.on_result(now, *result, "");
                seen.push(check.status);
                now = check.next().unwrap();
            }
            assert_eq!(seen, expected, "{success} {failures} {results:?}");
        }
    }

    #[test]
    fn a_failing_check_warns_before_it_turns_critical() {
        use Health::{Critical as C, Passing as P, Warning as W};
        // success_before_passing, failures_before_warning, failures_before_critical, results, status after each.
        let cases = [
            (0, 2, 4, &[P, C, C, C, C, P][..], &[P, P, W, W, C, P][..]),
            (0, 1, 3, &[P, C, P, C, C, C], &[P, W, P, W, W, C]),
            (0, 3, 2, &[P, C, C, C], &[P, P, C, C]),
            (2, 1, 3, &[C, P, C, P, P], &[C, C, C, C, P]),
        ];
        for (success, warning, critical, results, expected) in cases {
            let action = Action::Udp { address: "h:1".into() }.into();
            let action = Arc::new(Action::WarnFirst { action, failures_before_warning: warning });
            let mut check = start(CheckSpec {
                success_before_passing: success,
                failures_before_critical: critical,
                ..spec(Probe::Run { interval: SECOND, timeout: SECOND, action })
            });
            for (step, (result, expected)) in results.iter().zip(expected).enumerate() {
                let now = check.next().unwrap();
                check.on_due(now);
                check.on_result(now, *result, "");
                assert_eq!(check.status, *expected, "step {step} of {results:?}");
            }
        }
    }

    #[test]
    fn an_instance_goes_when_it_has_been_critical_for_so_long() {
        let mut check = start(CheckSpec { deregister_after: 30 * SECOND, ..spec(Probe::Ttl(5 * SECOND)) });
        assert_eq!(check.deregister_at(), Some(at(30)), "it starts critical");
        check.on_report(at(1), Health::Passing, "");
        assert_eq!(check.deregister_at(), None);
        check.on_due(at(6));
        assert_eq!(check.deregister_at(), Some(at(36)));
        let of_node = CheckSpec { service_id: "".into(), ..(*check.spec).clone() };
        assert_eq!(start(of_node).deregister_at(), None);
    }

    #[test]
    fn a_check_that_is_replaced_by_its_like_keeps_its_state() {
        let mut old = start(spec(Probe::Ttl(5 * SECOND)));
        old.on_report(at(1), Health::Passing, "ok");
        let again = |old: &CheckState, spec| {
            CheckState::new(Arc::new(spec), Some(old), at(2), &mut Rng::new([1; 32]))
        };
        assert_eq!(again(&old, spec(Probe::Ttl(9 * SECOND))).status, Health::Passing);
        let with_status = CheckSpec { status: Some(Health::Warning), ..spec(Probe::Ttl(5 * SECOND)) };
        assert_eq!(again(&old, with_status).status, Health::Warning);
        assert_eq!(again(&old, spec(run())).status, Health::Critical);
        let hopeful = || CheckSpec { status: Some(Health::Passing), ..spec(run()) };
        assert_eq!(again(&old, hopeful()).status, Health::Passing, "of another kind, it is new");
        assert_eq!(
            again(&start(spec(run())), hopeful()).status,
            Health::Critical,
            "the probe's result stays"
        );
        old.on_report(at(1), Health::Critical, "ill");
        let due = CheckSpec { deregister_after: SECOND / 2, ..spec(Probe::Ttl(9 * SECOND)) };
        assert_eq!(again(&old, due).deregister_at(), Some(at(2) + SECOND / 2), "it has its time again");
    }

    #[test]
    fn output_is_cut_between_characters() {
        let mut check = start(spec(Probe::Ttl(5 * SECOND)));
        check.on_report(at(1), Health::Passing, "123456789äbc");
        assert_eq!(&*check.output, "123456789 ... (captured 9 of 13 bytes)");
        check.on_report(at(1), Health::Passing, "1234567890");
        assert_eq!(&*check.output, "1234567890");
    }
}
