//! R3 and R4 at the owner: a TTL expires when its time is over, and not before.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tidings_core::registry::check::{CheckSpec, Health, Probe};
use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::record::Record;
use tidings_core::{Node, Time};

use crate::check::context::CheckContext;
use crate::watch::{Violation, exercised};

/// The start of the output of an expired TTL check.
const EXPIRED: &str = "TTL expired";

/// One host's TTL checks.
#[derive(Clone, Debug, Default)]
pub(super) struct Ttls {
    checks: BTreeMap<Arc<str>, Ttl>,
    /// The expiry time of each check that has not expired yet.
    due: BTreeSet<(Time, Arc<str>)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Ttl {
    time: Duration,
    /// When the check was last refreshed, by the host's clock.
    refreshed: Time,
    /// `refreshed` is the host's start time, so part or all of the TTL may have passed already.
    restored: bool,
}

impl Ttl {
    fn ends(self) -> Time {
        self.refreshed + self.time
    }
}

impl Ttls {
    /// Records the checks restored when a host starts. Each has at most its full TTL left.
    pub(super) fn begin(&mut self, node: &Node, now: Time) {
        for check in node.checks() {
            self.register(check.spec, now);
        }
        self.checks.values_mut().for_each(|ttl| ttl.restored = true);
    }

    fn register(&mut self, spec: &CheckSpec, now: Time) {
        match spec.probe {
            Probe::Ttl(time) => self.refresh(&spec.id, time, now),
            _ => self.forget(&spec.id),
        }
    }

    fn refresh(&mut self, id: &Arc<str>, time: Duration, now: Time) {
        let ttl = Ttl { time, refreshed: now, restored: false };
        self.forget(id);
        self.checks.insert(id.clone(), ttl);
        self.due.insert((ttl.ends(), id.clone()));
    }

    fn forget(&mut self, id: &Arc<str>) {
        if let Some(before) = self.checks.remove(id) {
            self.due.remove(&(before.ends(), id.clone()));
        }
    }

    /// Records a request that was executed at `at`.
    pub(super) fn on_request(&mut self, at: Time, command: &RegistryCommand, node: &Node) {
        match command {
            RegistryCommand::Register { checks, .. } => {
                checks.iter().for_each(|spec| self.register(spec, at))
            }
            RegistryCommand::RegisterCheck(spec) => self.register(spec, at),
            RegistryCommand::Report { check, .. } => {
                if let Some(Ttl { time, .. }) = self.checks.get(check).copied() {
                    self.refresh(check, time, at);
                }
            }
            _ => {}
        }
        let deleted: Vec<Arc<str>> =
            self.checks.keys().filter(|id| node.check(id).is_none()).cloned().collect();
        deleted.iter().for_each(|id| self.forget(id));
    }

    /// R3: checks a change to one of the host's own records, made by the input that arrived at `last`.
    pub(super) fn changed(
        &self,
        cx: CheckContext<'_>,
        last: Time,
        old: Option<&Record>,
        new: &Record,
    ) -> Option<Violation> {
        let check = new.check().filter(|_| *new.key().owner == *cx.name && *new.key().node == *cx.name)?;
        let expired = |record: &Record| {
            record.check().is_some_and(|it| it.status == Health::Critical && it.output.starts_with(EXPIRED))
        };
        if !expired(new) || old.is_some_and(expired) {
            return None;
        }
        let ttl = self.checks.get(&new.key().id)?;
        exercised!(cx, R3);
        (last < ttl.ends() && !ttl.restored).then(|| {
            let what = format!(
                "check {} of service {} expired at {last}, only {:?} after it was last refreshed, although its TTL is \
                 {:?}",
                new.key().id,
                check.service_id,
                last.since(ttl.refreshed),
                ttl.time
            );
            cx.violation(invariant!(R3), "", what)
        })?
    }

    /// R4 at the owner: checks whose TTL ended by `last` must be critical.
    pub(super) fn overdue(&mut self, cx: CheckContext<'_>, last: Time, node: &Node) -> Option<Violation> {
        while let Some((ends, id)) = self.due.first().filter(|(ends, _)| *ends <= last).cloned() {
            self.due.pop_first();
            let Some(check) = node.check(&id) else { continue };
            exercised!(cx, R4);
            if check.status != Health::Critical {
                let what = format!(
                    "check {id} is still {} at {last}, but it should be critical because its TTL expired at \
                         {ends}",
                    check.status
                );
                return cx.violation(invariant!(R4), "", what);
            }
        }
        None
    }
}
