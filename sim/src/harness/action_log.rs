//! Logs a test's actions other than faults, for export as a script.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidings_core::Time;

use crate::faults::{Fault, FaultKind, Pick, RestartMode};
use crate::net::HostId;
use crate::workload::{Task, Work};

/// The times at which a script repeats the actions of a test.
///
/// A test acts after all that happens at a moment, and the faults of a script come before it. So a fault that
/// followed a step of a host at the same moment is written down a nanosecond later, and so is what follows it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ScriptClock {
    /// When a node or a rider last handled an input.
    acted_at: Time,
    /// The last moment whose actions are written down later.
    late_at: Option<Time>,
}

impl ScriptClock {
    pub(crate) const fn host_acts(&mut self, now: Time) {
        self.acted_at = now;
    }

    /// The time in a script of what the test does now.
    pub(crate) fn time(&self, now: Time) -> Time {
        now + Duration::from_nanos(u64::from(self.late_at == Some(now)))
    }

    /// As [`time`](Self::time), for what must follow the steps that hosts have taken at this moment.
    pub(crate) fn time_after_hosts(&mut self, now: Time) -> Time {
        // Processes start before the first faults of a script too.
        if self.acted_at == now && now > Time::ZERO {
            self.late_at = Some(now);
        }
        self.time(now)
    }
}

/// The setup and actions of a test.
#[derive(Clone, Debug, Default)]
pub(crate) struct ActionLog {
    /// The hosts started alone, and whether they joined through the first at once.
    pub(crate) alone: bool,
    pub(crate) joined: bool,
    pub(crate) shuffle_ties: bool,
    pub(crate) crashes: Vec<Fault>,
    /// The index of the crash of each host that has not restarted since.
    crashed: BTreeMap<HostId, usize>,
    pub(crate) work: Vec<Work>,
    /// What scripts cannot express.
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

    /// A script's `start` joins through the same hosts but reads no snapshot; the end of a crash does the opposite.
    pub(crate) fn restarts(&mut self, now: Time, host: HostId, via: &[HostId], only_snapshot: bool) {
        if only_snapshot {
            self.beyond.insert("how a host with a snapshot restarts: through which members it joins");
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
            // A script does this by itself.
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
            Task::Leave { .. } => _ = self.beyond.insert("that a process goes on running after its leave"),
            _ => {}
        }
        self.work.push(Work { at: now.since(Time::ZERO), every: None, times: 1, stream: None, what });
    }
}
