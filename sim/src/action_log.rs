//! Logs a test's actions other than faults, for export as a script.

use std::collections::BTreeSet;

use tidings_core::Time;

use crate::faults::{Fault, FaultKind, Pick, RestartMode};
use crate::net::HostId;
use crate::workload::{Task, Work};

/// The setup and actions of a test.
#[derive(Clone, Debug, Default)]
pub(crate) struct ActionLog {
    /// The hosts started alone, and whether they joined through the first at once.
    pub(crate) alone: bool,
    pub(crate) joined: bool,
    pub(crate) shuffle_ties: bool,
    pub(crate) crashes: Vec<(HostId, Fault)>,
    pub(crate) work: Vec<Work>,
    /// What scripts cannot express.
    pub(crate) beyond: BTreeSet<&'static str>,
}

impl ActionLog {
    pub(crate) fn crashes(&mut self, now: Time, host: HostId) {
        let members = Pick::These(vec![host]);
        let what = FaultKind::Crash { members, comes_back: RestartMode::Never, rolling: false };
        let at = now.since(Time::ZERO);
        self.crashes.push((host, Fault { at, lasts: None, stream: None, what }));
    }

    pub(crate) fn restarts(&mut self, now: Time, host: HostId) {
        let open = self.crashes.iter_mut().rev().find(|(of, fault)| *of == host && fault.lasts.is_none());
        let Some((_, fault)) = open else { return };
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
        self.work.push(Work { at: now.since(Time::ZERO), every: None, times: 1, stream: None, what });
    }
}
