//! R8 and R9 at the owner: only repeated failures remove a probed instance, and saved results do not outlive an outage.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::registry::check::{CheckSpec, Health, Probe};
use tidings_core::registry::command::RegistryCommand;
use tidings_core::{CheckId, Node, Time};

use crate::check::context::CheckContext;
use crate::watch::{Violation, exercised};

const STALE: &str = invariant!(R9);
const FAILURES_MIN: u32 = 3;
const STARTUP_TIME: Duration = Duration::from_secs(60);
const DOWNTIME_MAX: Duration = Duration::from_secs(10);

/// One host's checks that probe.
#[derive(Clone, Debug, Default)]
pub(super) struct ProbedChecks {
    checks: BTreeMap<Arc<str>, History>,
    /// The time by which every restored check must have been probed.
    first_probes_due: Option<Time>,
}

#[derive(Clone, Debug, Default)]
struct History {
    /// When the check was registered or restored, by the host's clock.
    since: Time,
    is_restored: bool,
    /// The latest probe, and when it times out.
    probe: Option<(CheckId, Time)>,
    /// Number of probes that have started since the last success.
    unsuccessful: u32,
    has_passed: bool,
}

impl ProbedChecks {
    /// Records the restored checks. The host may underestimate its `downtime` by `clock_error`.
    pub(super) fn begin(
        &mut self,
        cx: CheckContext<'_>,
        node: &Node,
        downtime: Duration,
        clock_error: Duration,
    ) -> Option<Violation> {
        node.checks().for_each(|check| self.register(check.spec, cx.local, true));
        self.first_probes_due =
            Some(cx.local + Duration::from_millis(1000 + 10 * node.checks().count() as u64));
        let check =
            node.checks().find(|it| it.status != Health::Critical && self.checks.contains_key(&it.spec.id));
        if !self.checks.is_empty() {
            exercised!(cx, R9);
        }
        let check = check.filter(|_| downtime > DOWNTIME_MAX)?;
        if cx.exercised.excuses(invariant!(R9), downtime - DOWNTIME_MAX <= clock_error) {
            return None;
        }
        let (id, status) = (&check.spec.id, check.status);
        cx.violation(
            STALE,
            "",
            format!("check {id} is {status} without a probe, after {downtime:?} of downtime"),
        )
    }

    fn register(&mut self, spec: &CheckSpec, since: Time, is_restored: bool) {
        match spec.probe {
            Probe::Run { .. } => {
                self.checks.insert(spec.id.clone(), History { since, is_restored, ..History::default() })
            }
            _ => self.checks.remove(&spec.id),
        };
    }

    /// Records a request that was executed at `at`.
    pub(super) fn on_request(&mut self, at: Time, command: &RegistryCommand, node: &Node) {
        match command {
            RegistryCommand::Register { checks, .. } => {
                checks.iter().for_each(|it| self.register(it, at, false))
            }
            RegistryCommand::RegisterCheck(spec) => self.register(spec, at, false),
            _ => self.checks.retain(|id, _| node.check(id).is_some()),
        }
    }

    pub(super) fn on_probe(&mut self, now: Time, id: CheckId, spec: &CheckSpec) {
        if let (Some(history), Probe::Run { timeout, .. }) = (self.checks.get_mut(&spec.id), &spec.probe) {
            history.probe = Some((id, now + *timeout));
            history.unsuccessful += 1;
        }
    }

    /// `has_timers_due`: the node may remove the instance before it looks at this result.
    pub(super) fn on_success(&mut self, now: Time, id: CheckId, has_timers_due: bool) {
        for history in self.checks.values_mut() {
            let Some((_, timeout)) = history.probe.filter(|(probe, _)| *probe == id) else { continue };
            history.has_passed = true;
            if now < timeout && !has_timers_due {
                history.unsuccessful = 0;
            }
        }
    }

    /// R8: this check has removed its instance.
    pub(super) fn on_removal(&mut self, cx: CheckContext<'_>, check: &str) -> Option<Violation> {
        let History { since, unsuccessful, has_passed, .. } = self.checks.remove(check)?;
        exercised!(cx, R8);
        let age = cx.local.since(since);
        let when = if unsuccessful < FAILURES_MIN {
            format!("after only {unsuccessful} failed probes")
        } else if !has_passed && age < STARTUP_TIME {
            format!("after giving it only {age:?} to start")
        } else {
            return None;
        };
        cx.violation(invariant!(R8), "", format!("check {check} removed its instance {when}"))
    }

    /// R9: restored checks must have been probed if their time was up at `last`.
    pub(super) fn overdue(&mut self, cx: CheckContext<'_>, last: Time, node: &Node) -> Option<Violation> {
        let due = self.first_probes_due.take_if(|due| *due < last)?;
        let (id, _) = self
            .checks
            .iter()
            .find(|(id, it)| it.is_restored && it.probe.is_none() && node.check(id).is_some())?;
        cx.violation(STALE, "", format!("the restored check {id} was not probed by {due}"))
    }
}
