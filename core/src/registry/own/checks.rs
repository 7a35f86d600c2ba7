//! The checks registered at this agent: by ID, by instance, and by the number of their deadlines.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use core::time::Duration;

use crate::collections::id_map::IdMap;
use crate::interface::input::CheckId;
use crate::interface::time::Time;
use crate::registry::check::{CheckSpec, Health};
use crate::registry::check_state::CheckState;
use crate::registry::service::Text;

/// A health check registered on this node, with its full definition and latest result.
#[derive(Clone, Copy, Debug)]
pub struct OwnCheck<'a> {
    /// The check as it was registered.
    pub spec: &'a Arc<CheckSpec>,
    /// The check's current status.
    pub status: Health,
    /// The text that came with the check's latest result, such as a script's output.
    pub output: &'a Text,
}

/// A check and the number that its deadlines have.
#[derive(Clone, Debug)]
pub(super) struct Tracked {
    pub(super) number: u64,
    pub(super) state: CheckState,
    pub(super) backoff: OutputBackoff,
}

/// The second of two outputs in a row waits for so long, each further one [`SLOWER`] times as long.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
const SLOWER: u32 = 4;

/// Rate limit for gossiping a new output with an unchanged status: at once after a quiet period, and with growing
/// pauses if it changes with every probe.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct OutputBackoff {
    /// When the check's record was written last.
    written: Option<Time>,
    pause: Duration,
}

impl OutputBackoff {
    /// How long a new output has to wait, if none waits longer than `longest`.
    pub(super) fn wait(&self, now: Time, longest: Duration) -> Duration {
        let passed = self.written.map_or(Duration::MAX, |written| now.since(written));
        self.pause.min(longest).saturating_sub(passed)
    }

    pub(super) fn mark_sent(&mut self, now: Time, longest: Duration) {
        let quiet = self.written.is_none_or(|written| now.since(written) >= 2 * longest);
        self.pause = if quiet {
            FIRST_PAUSE
        } else {
            (self.pause * SLOWER).clamp(FIRST_PAUSE, longest.max(FIRST_PAUSE))
        };
        self.written = Some(now);
    }
}

impl Tracked {
    fn shown(&self) -> OwnCheck<'_> {
        let CheckState { spec, status, output, .. } = &self.state;
        OwnCheck { spec, status: *status, output }
    }
}

/// All checks. The first three maps hold the same ones.
#[derive(Clone, Debug, Default)]
pub(super) struct Checks {
    by_id: BTreeMap<Text, Tracked>,
    by_number: IdMap<u64, Text>,
    /// The IDs of the checks of each instance; under the empty ID, those of the node.
    by_instance: BTreeMap<Text, BTreeSet<Text>>,
    /// The checks that have been probed, by their latest probe.
    by_run: IdMap<CheckId, Text>,
    next_number: u64,
    next_run: u64,
}

impl Checks {
    /// Adds a check under a new number. There must be none with its ID.
    pub(super) fn insert(&mut self, state: CheckState) {
        let number = self.next_number;
        self.next_number += 1;
        let CheckSpec { id, service_id, .. } = &*state.spec;
        self.by_number.insert(number, id.clone());
        self.by_run.extend(state.run.map(|run| (run, id.clone())));
        self.by_instance.entry(service_id.clone()).or_default().insert(id.clone());
        let before =
            self.by_id.insert(id.clone(), Tracked { number, state, backoff: OutputBackoff::default() });
        debug_assert!(before.is_none(), "a check is removed before another one takes its ID");
    }

    pub(super) fn remove(&mut self, id: &str) -> Option<Tracked> {
        let removed = self.by_id.remove(id)?;
        self.by_number.remove(&removed.number);
        if let Some(run) = removed.state.run {
            self.by_run.remove(&run);
        }
        let instance = &removed.state.spec.service_id;
        if let Some(checks) = self.by_instance.get_mut(instance) {
            checks.remove(id);
            if checks.is_empty() {
                self.by_instance.remove(instance);
            }
        }
        Some(removed)
    }

    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(super) fn get(&self, id: &str) -> Option<&Tracked> {
        self.by_id.get(id)
    }

    /// The check with an ID that the caller has from this table.
    pub(super) fn known(&self, id: &str) -> Option<&Tracked> {
        let tracked = self.by_id.get(id);
        debug_assert!(tracked.is_some(), "a check is followed from its registration to its removal");
        tracked
    }

    pub(super) fn get_mut(&mut self, id: &str) -> Option<&mut Tracked> {
        self.by_id.get_mut(id)
    }

    /// The ID of the check with this number; `None` once it is removed or replaced.
    pub(super) fn id_of(&self, number: u64) -> Option<Text> {
        self.by_number.get(&number).cloned()
    }

    /// Assigns an ID to a new probe of a check, and invalidates the ID of the previous probe.
    pub(super) fn start_run(&mut self, id: &Text) -> Option<CheckId> {
        let run = CheckId(self.next_run);
        self.next_run += 1;
        if let Some(previous) = self.by_id.get_mut(id)?.state.run.replace(run) {
            self.by_run.remove(&previous);
        }
        self.by_run.insert(run, id.clone());
        Some(run)
    }

    /// The ID of the check whose latest probe is `run`.
    pub(super) fn id_of_run(&self, run: CheckId) -> Option<Text> {
        self.by_run.get(&run).cloned()
    }

    /// The IDs of the checks of an instance.
    pub(super) fn of_instance(&self, service_id: &str) -> impl Iterator<Item = &Text> {
        self.by_instance.get(service_id).into_iter().flatten()
    }

    pub(super) fn show(&self, id: &str) -> Option<OwnCheck<'_>> {
        self.by_id.get(id).map(Tracked::shown)
    }

    /// All checks by ID.
    pub(super) fn show_all(&self) -> impl Iterator<Item = OwnCheck<'_>> {
        self.by_id.values().map(Tracked::shown)
    }
}

#[cfg(test)]
mod tests {
    use std::vec::Vec;

    use super::*;

    /// A check whose output changes each second, and rests for an hour in between.
    #[test]
    fn an_output_is_sent_at_once_and_then_with_back_off() {
        let (mut backoff, longest) = (OutputBackoff::default(), Duration::from_secs(300));
        let mut sent = Vec::new();
        for second in (0..1100).chain(5000..5005) {
            let now = Time::ZERO + Duration::from_secs(second);
            if backoff.wait(now, longest).is_zero() {
                backoff.mark_sent(now, longest);
                sent.push(second);
            }
        }
        assert_eq!(sent, [0, 2, 10, 42, 170, 470, 770, 1070, 5000, 5002]);
    }
}
