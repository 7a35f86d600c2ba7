//! Schedules the checks registered at this agent: deadlines, probes, reports, and the updates of their records. The agent's
//! `checks` module runs the probes.
//!
//! A new, changed or restored probe check runs within 1 s, plus 10 ms for each other check on the agent. The second
//! probe runs at a random time within the interval, to spread the load. Each later probe starts one interval after the
//! previous probe ended. Registering the same probe again does not affect this schedule.

use alloc::string::ToString;
use alloc::sync::Arc;
use core::time::Duration;

use super::LocalRecords;
use super::checks::Tracked;
use super::register::check_of;
use crate::context::Context;
use crate::context::timers::Key;
use crate::interface::input::CheckId;
use crate::registry::check::{Check, CheckSpec, Health, Probe};
use crate::registry::check_state::{CheckState, Due};
use crate::registry::command::RegistryError;
use crate::registry::record::{Body, Kind, Record};
use crate::registry::service::Text;
use crate::registry::table::Table;

/// A check of which nothing is known yet is probed within this time,
const FIRST_PROBE: Duration = Duration::from_secs(1);
/// and this much more for each other one: thousands may be registered at once when an agent starts.
const FIRST_PROBE_APART: Duration = Duration::from_millis(10);

impl LocalRecords {
    /// Starts running a check. `before` is the one that it replaces; `output` is its last output, if known.
    pub(super) fn start_check(
        &mut self,
        cx: &mut Context,
        spec: CheckSpec,
        before: Option<&CheckState>,
        output: Text,
    ) {
        let id = spec.id.clone();
        let mut state = CheckState::new(Arc::new(spec), before, cx.now, &mut cx.rng);
        if before.is_none_or(|old| old.spec.probe != state.spec.probe) {
            let others = u32::try_from(self.checks.len()).unwrap_or(u32::MAX);
            state.probe_within(FIRST_PROBE.saturating_add(FIRST_PROBE_APART.saturating_mul(others)), cx.now);
        }
        state.silent = cx.config.registry.discard_output;
        if state.silent {
            state.output = Text::from("");
        } else if !output.is_empty() {
            state.output = output;
        }
        self.checks.insert(state);
        self.plan(cx, &id);
    }

    pub(super) fn stop_check(&mut self, cx: &mut Context, id: &str) -> Option<CheckState> {
        let Tracked { number, state, .. } = self.checks.remove(id)?;
        for key in [Key::Check, Key::Deregister, Key::Output] {
            cx.timers.cancel(&key(number));
        }
        Some(state)
    }

    /// Writes the record of a check that was just registered.
    pub(super) fn write_new_check(&mut self, cx: &Context, table: &mut Table, id: &Text) {
        if let Some(check) = self.new_record(table, id) {
            self.write(cx, table, self.key(Kind::Check, id), Body::Check(check.into()));
        }
    }

    /// The record of a check that was just registered.
    pub(super) fn new_record(&self, table: &Table, id: &Text) -> Option<Check> {
        let Tracked { state, .. } = self.checks.known(id)?;
        let service = self.service(table, &state.spec.service_id).cloned().unwrap_or_default();
        Some(check_of(&state.spec, state.status, &state.output, &service))
    }

    /// Writes the status and output that a check has now.
    pub(super) fn write_health(&mut self, cx: &Context, table: &mut Table, id: &Text) {
        let Some(Tracked { state, .. }) = self.checks.known(id) else { return };
        let key = self.key(Kind::Check, id);
        let Some(written) = table.get(&key).and_then(Record::check).cloned() else {
            return self.write_new_check(cx, table, id);
        };
        let check = Check { status: state.status, output: state.output.clone(), ..written };
        self.write(cx, table, key, Body::Check(check.into()));
    }

    /// Sets the deadlines of a check.
    fn plan(&self, cx: &mut Context, id: &str) {
        let Some(Tracked { number, state, .. }) = self.checks.known(id) else { return };
        for (key, at) in
            [(Key::Check(*number), state.next()), (Key::Deregister(*number), state.deregister_at())]
        {
            match at {
                Some(at) => cx.timers.set(key, at),
                None => cx.timers.cancel(&key),
            }
        }
    }

    /// Lets a restored TTL check wait for its next report for so long only.
    pub(super) fn wait_for_report(&mut self, cx: &mut Context, id: &str, time: Duration) {
        if let Some(tracked) = self.checks.get_mut(id) {
            tracked.state.report_is_due(cx.now + time);
            self.plan(cx, id);
        }
    }

    /// Gives a restored check a status that the log lacks. Its TTL keeps running.
    pub(super) fn restore_status(
        &mut self,
        cx: &mut Context,
        table: &mut Table,
        id: &Text,
        status: Health,
        output: &Text,
    ) {
        let Some(Tracked { state, .. }) = self.checks.get_mut(id) else { return };
        let before = state.status;
        let changed = state.set(cx.now, status, output.clone());
        self.on_changed(cx, table, id, before, changed);
    }

    /// Handles a report for a TTL check.
    pub(crate) fn report(
        &mut self,
        cx: &mut Context,
        table: &mut Table,
        id: &str,
        status: Health,
        output: &str,
    ) -> Result<(), RegistryError> {
        let same = |it: &Tracked| it.state.status == status;
        if bug!(cx, IgnoresRefreshes) && self.checks.get(id).is_some_and(same) {
            return Ok(());
        }
        let tracked = self.checks.get_mut(id).ok_or_else(|| RegistryError::UnknownCheck(id.to_string()))?;
        let before = tracked.state.status;
        let reported = tracked.state.on_report(cx.now, status, output);
        let changed = reported.ok_or_else(|| RegistryError::NotTtl(id.to_string()))?;
        self.on_changed(cx, table, &Text::from(id), before, changed);
        self.record_running(cx);
        self.mark_current(&self.key(Kind::Check, id));
        Ok(())
    }

    /// A check may have changed. A new status is written at once; a new output too, unless the last one is not long
    /// ago: some change with each probe, and each write is gossiped to all.
    fn on_changed(&mut self, cx: &mut Context, table: &mut Table, id: &Text, before: Health, changed: bool) {
        let Some(Tracked { number, state, backoff }) = self.checks.known(id) else { return };
        let number = *number;
        if state.status != before {
            cx.timers.cancel(&Key::Output(number));
            self.write_health(cx, table, id);
        } else if changed && !cx.timers.is_set(&Key::Output(number)) {
            let wait = backoff.wait(cx.now, cx.config.registry.output_interval);
            if wait.is_zero() {
                self.on_output(cx, table, number);
            } else {
                let at = cx.now + wait + cx.rng.part_of(wait / 8);
                cx.timers.set(Key::Output(number), at);
            }
        }
        self.plan(cx, id);
    }

    /// The check whose deadline has passed.
    fn due(&self, number: u64) -> Option<Text> {
        let id = self.checks.id_of(number);
        debug_assert!(id.is_some(), "the deadlines of a check are cancelled with it");
        id
    }

    /// A check's time has come. Returns what is to be probed, if anything is.
    pub(crate) fn on_check(
        &mut self,
        cx: &mut Context,
        table: &mut Table,
        number: u64,
    ) -> Option<(CheckId, Arc<CheckSpec>)> {
        let id = self.due(number)?;
        if bug!(cx, OversleepsChecks) {
            return None;
        }
        let state = &mut self.checks.get_mut(&id)?.state;
        let before = state.status;
        let due = state.on_due(cx.now);
        let spec = state.spec.clone();
        self.on_changed(cx, table, &id, before, due == Due::Changed);
        if due == Due::Probe { Some((self.checks.start_run(&id)?, spec)) } else { None }
    }

    /// A probe has ended. Its check may have been removed or probed again meanwhile.
    pub(crate) fn on_result(
        &mut self,
        cx: &mut Context,
        table: &mut Table,
        run: CheckId,
        status: Health,
        output: &str,
    ) {
        let Some(id) = self.checks.id_of_run(run) else { return };
        let Some(Tracked { state, .. }) = self.checks.get_mut(&id) else { return };
        let before = state.status;
        let changed = state.on_result(cx.now, status, output);
        if state.status != Health::Critical {
            self.start_heartbeat(cx);
        }
        self.on_changed(cx, table, &id, before, changed);
    }

    /// It is time to write a check's new output.
    pub(crate) fn on_output(&mut self, cx: &Context, table: &mut Table, number: u64) {
        let Some(id) = self.due(number) else { return };
        if let Some(tracked) = self.checks.get_mut(&id) {
            tracked.backoff.mark_sent(cx.now, cx.config.registry.output_interval);
        }
        self.write_health(cx, table, &id);
    }

    /// Deregisters an instance that has been critical for too long. Returns the instance and the check.
    pub(crate) fn on_critical_too_long(
        &mut self,
        cx: &mut Context,
        table: &mut Table,
        number: u64,
    ) -> Option<(Text, Text)> {
        let check = self.due(number)?;
        let state = &self.checks.get(&check)?.state;
        state.deregister_at().filter(|at| *at <= cx.now)?;
        let service = state.spec.service_id.clone();
        if matches!(state.spec.probe, Probe::Run { .. }) && !bug!(cx, RemovesStartingServices) {
            // An instance has not passed until all of its checks have.
            let checks = self.checks.of_instance(&service).filter_map(|id| self.checks.known(id));
            let starting_until = checks.filter_map(|it| it.state.starting_until).max();
            if let Some(until) = starting_until.filter(|until| *until > cx.now) {
                cx.timers.set(Key::Deregister(number), until);
                return None;
            }
        }
        self.deregister(cx, table, &service);
        Some((service, check))
    }
}
