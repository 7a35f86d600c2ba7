//! Logs a test's actions other than faults, for export as a script.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidings_core::Time;

use crate::faults::{Fault, FaultKind, Pick, RestartMode};
use crate::net::HostId;
use crate::workload::{Task, Work};

/// Maps the time of a test's action to the time at which an exported script repeats it.
///
/// A test acts after all events at a given instant, whereas a script's faults run before them. To preserve the order, a
/// fault that followed a host's step at the same instant is recorded one nanosecond later, as are the remaining actions
/// at that instant.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ScriptClock {
    /// When a node or a rider last handled an input.
    acted_at: Time,
    /// The most recent instant whose actions are recorded one nanosecond later.
    late_at: Option<Time>,
}

impl ScriptClock {
    pub(crate) const fn host_acts(&mut self, now: Time) {
        self.acted_at = now;
    }

    /// The script time for an action that the test takes now.
    pub(crate) fn time(&self, now: Time) -> Time {
        now + Duration::from_nanos(u64::from(self.late_at == Some(now)))
    }

    /// Like [`time`](Self::time), for an action that must come after the steps that hosts took at this instant.
    pub(crate) fn time_after_hosts(&mut self, now: Time) -> Time {
        // Time zero needs no shift, because a script also starts its processes before its first faults.
        if self.acted_at == now && now > Time::ZERO {
            self.late_at = Some(now);
        }
        self.time(now)
    }
}

/// The setup and actions of a test.
#[derive(Clone, Debug, Default)]
pub(crate) struct ActionLog {
    /// Whether the hosts started alone, and whether they then immediately joined through host 0.
    pub(crate) alone: bool,
    pub(crate) joined: bool,
    pub(crate) shuffle_ties: bool,
    pub(crate) crashes: Vec<Fault>,
    /// For each host that crashed and has not restarted, the index of its entry in `crashes`.
    crashed: BTreeMap<HostId, usize>,
    pub(crate) work: Vec<Work>,
    /// Descriptions of what the test did that a script cannot express.
    pub(crate) beyond: BTreeSet<&'static str>,
}

impl ActionLog {
    pub(crate) fn crashes(&mut self, now: Time, host: HostId) {
        let members = Pick::These(vec![host]);
        let what = FaultKind::Crash { members, comes_back: RestartMode::Never, rolling: false };
        let at = now.since(Time::ZERO);
        self.crashed.entry(host).or_insert(self.crashes.len());
        self.crashes.push(Fault { at, lasts: None, stream: None, what });
    }

    /// Logs a restart. A script has two ways to express one, and neither is exact for a host with a snapshot: `start`
    /// joins through the same hosts but ignores the snapshot, while ending the crash restores the snapshot but does not
    /// join through those hosts.
    pub(crate) fn restarts(&mut self, now: Time, host: HostId, via: &[HostId], only_snapshot: bool) {
        if only_snapshot {
            self.beyond.insert("the members through which a host rejoins after restarting from a snapshot");
        }
        let Some(crash) = self.crashed.remove(&host).filter(|_| only_snapshot) else {
            return self
                .does(now, Task::Start { members: Pick::These(vec![host]), via: Pick::These(via.to_vec()) });
        };
        let fault = &mut self.crashes[crash];
        fault.lasts = Some(now.since(Time::ZERO + fault.at));
        if let FaultKind::Crash { comes_back, .. } = &mut fault.what {
            *comes_back = RestartMode::WithState;
        }
    }

    pub(crate) fn joins(&mut self, now: Time, via: HostId) {
        if now == Time::ZERO && via == 0 && self.alone {
            // A script whose hosts start alone performs this join implicitly.
            self.joined = true;
        } else {
            self.does(now, Task::Join { members: Pick::All, via: Pick::These(vec![via]) });
        }
    }

    pub(crate) fn does(&mut self, now: Time, what: Task) {
        match what {
            Task::Event { .. } | Task::Query { .. } | Task::Tags { .. } => {
                self.beyond.insert("the contents of user events, queries and tags");
            }
            Task::Leave { .. } => {
                _ = self.beyond.insert("processes that keep running after leaving the cluster")
            }
            _ => {}
        }
        self.work.push(Work { at: now.since(Time::ZERO), every: None, times: 1, stream: None, what });
    }
}
