//! Tracks which faults have fired, which means that they have affected a packet, a write or a running process.

use tidings_core::Time;

use super::FaultKind;
use super::inject::{Effect, Injector};
use super::plan::{Faults, Undo};
use crate::net::{HostId, Net};

impl<R> Injector<'_, R> {
    /// Checks whether the fault affects a process now. Link faults and disk faults fire only with a packet or a write.
    pub(crate) fn note_fired(&mut self) {
        let planned = &self.faults.planned[self.number];
        if planned.fired {
            return;
        }
        let runs = |host: HostId| self.hosts[host].node.is_some();
        let is_instant = |effect: &Effect| match effect {
            Effect::Stop { host, .. } | Effect::Leave(host) => runs(*host),
            Effect::Rearm(host) => runs(*host) && matches!(planned.fault.what, FaultKind::ClockJump { .. }),
            Effect::ResetStreams(host) => !self.hosts[*host].streams.is_empty(),
            Effect::Datagram { .. } | Effect::Stream { .. } => true,
            _ => false,
        };
        let hampers = |undo: &Undo| !undo.is_disk() && undo.host().is_some_and(runs);
        let has_time = self.faults.end.is_none_or(|end| Time::ZERO + planned.fault.at < end);
        // The workload of a run with lasting faults implements those that need no link fault.
        let is_workload = matches!(planned.fault.what, FaultKind::Lasting { .. }) && planned.undo.is_empty();
        self.planned().fired = is_workload
            || self.effects.iter().any(is_instant)
            || has_time && planned.undo.iter().any(hampers);
    }
}

impl Undo {
    const fn is_disk(&self) -> bool {
        matches!(self, Undo::DiskSpace(_) | Undo::DiskSpeed(..))
    }
}

impl Faults {
    /// Records a write to a disk that is full or slow.
    pub(crate) fn note_write(&mut self, host: HostId) {
        for planned in self.planned.iter_mut().filter(|it| !it.fired) {
            planned.fired = planned.undo.iter().any(|undo| undo.is_disk() && undo.host() == Some(host));
        }
    }

    /// Whether each fault has fired, in the order in which they were added.
    pub(crate) fn fired(&self, net: &Net) -> Vec<bool> {
        self.planned.iter().enumerate().map(|(number, it)| it.fired || net.fired.contains(&number)).collect()
    }
}
