//! All faults of a run: which are planned, which are under way, and how each is undone.

use std::time::Duration;

use tidings_core::{Output, Time};

use super::crash_point::{CrashPoint, Doomed};
use super::{Fault, FaultKind, RestartMode};
use crate::net::{ConditionId, HostId, Net};
use crate::rng::{Purpose, SeededRng};
use crate::streams;

/// Part of a fault's stream: whom it strikes.
const PICKS: u64 = 0;

/// What is undone when a fault ends.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Undo {
    Lift(ConditionId),
    Restart { host: HostId, comes_back: RestartMode, contacts: Vec<HostId> },
    Thaw(HostId),
    UnblockIo(HostId),
    Service(HostId, Duration),
    Queue(HostId, usize),
    Drift(HostId, i64),
    Grain(HostId, Duration),
    Lateness(HostId, (SeededRng, Duration)),
    SetBack(HostId),
    ResumeClock(HostId),
    DiskSpace(HostId),
}

impl Undo {
    /// The host it concerns; `None`: it is about the network.
    pub(super) const fn host(&self) -> Option<HostId> {
        match self {
            Self::Lift(_) => None,
            Self::Restart { host, .. }
            | Self::Thaw(host)
            | Self::UnblockIo(host)
            | Self::Service(host, _)
            | Self::Queue(host, _)
            | Self::Drift(host, _)
            | Self::Grain(host, _)
            | Self::Lateness(host, _)
            | Self::SetBack(host)
            | Self::ResumeClock(host)
            | Self::DiskSpace(host) => Some(*host),
        }
    }
}

/// A fault of a run and what became of it.
#[derive(Clone, Debug)]
pub(super) struct Planned {
    pub(super) fault: Fault,
    /// The random stream it draws from.
    stream: u64,
    pub(super) undo: Vec<Undo>,
    /// The same trouble with those named whom it picked when it began.
    struck: FaultKind,
    begun: bool,
    pub(super) over: bool,
    /// Hosts it steps through, in order.
    pub(super) hosts: Vec<HostId>,
}

/// All faults of a run, by number.
#[derive(Clone, Debug)]
pub(crate) struct Faults {
    seed: u64,
    pub(super) planned: Vec<Planned>,
    /// How many are under way.
    active: usize,
    /// Hosts whose processes are to end, or to freeze, at some moment.
    doomed: Vec<Doomed>,
    /// When all end that do not say how long they last, if that is known.
    pub(super) end: Option<Time>,
}

impl Faults {
    pub(crate) const fn new(seed: u64) -> Self {
        Faults { seed, planned: Vec::new(), active: 0, doomed: Vec::new(), end: None }
    }

    /// Takes a fault in; returns its number.
    pub(crate) fn add(&mut self, fault: Fault) -> usize {
        let taken: Vec<u64> = self.planned.iter().map(|other| other.stream).collect();
        let usual = || streams::own(streams::usual(&fault.what, fault.at), &taken);
        let stream = fault.stream.unwrap_or_else(usual);
        let (struck, undo, hosts) = (fault.what.clone(), Vec::new(), Vec::new());
        self.planned.push(Planned { fault, stream, undo, struck, begun: false, over: false, hosts });
        taken.len()
    }

    /// Faults that do not say how long they last end at this time.
    pub(crate) const fn end_by(&mut self, end: Time) {
        self.end = Some(end);
    }

    pub(crate) const fn len(&self) -> usize {
        self.planned.len()
    }

    /// Whether none is under way.
    pub(crate) const fn are_over(&self) -> bool {
        self.active == 0
    }

    /// All of them, as they were planned; of those that have ended, with the time they lasted.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Fault> {
        self.planned.iter().map(|planned| &planned.fault)
    }

    /// Those under way, with those named whom they have picked.
    pub(crate) fn under_way(&self) -> impl Iterator<Item = &FaultKind> {
        let planned = self.planned.iter().filter(|planned| planned.begun && !planned.over);
        planned.map(|planned| &planned.struck)
    }

    /// The number of a fault's random stream.
    pub(crate) fn stream(&self, number: usize) -> u64 {
        self.planned[number].stream
    }

    pub(super) fn draw(&self, number: usize) -> SeededRng {
        SeededRng::of(self.seed, Purpose::Fault, self.planned[number].stream)
    }

    /// The part of it that says whom the fault strikes.
    pub(super) fn picks(&self, number: usize) -> SeededRng {
        self.draw(number).part(PICKS)
    }

    /// A fault begins among `n` hosts, unless it is over already: what it does, with those named whom it
    /// strikes, and how long it is to last.
    pub(crate) fn begin(
        &mut self,
        number: usize,
        n: usize,
        net: &Net,
    ) -> Option<(FaultKind, Option<Duration>)> {
        let mut picks = self.picks(number);
        let planned = &mut self.planned[number];
        if planned.over {
            return None;
        }
        planned.begun = true;
        self.active += 1;
        planned.struck = planned.fault.what.struck(n, net, &mut picks);
        Some((planned.struck.clone(), planned.fault.lasts))
    }

    /// A fault ends, or will never begin, unless it is over already: what it did.
    pub(crate) fn end(&mut self, number: usize, now: Time) -> Option<FaultKind> {
        let planned = &mut self.planned[number];
        if planned.over {
            return None;
        }
        planned.over = true;
        if planned.begun {
            let begun = Time::ZERO + planned.fault.at;
            planned.fault.lasts.get_or_insert(now.since(begun));
            self.active -= 1;
        }
        self.doomed.retain(|doomed| doomed.fault != number);
        Some(planned.struck.clone())
    }

    /// These hosts' processes will end or freeze, each when its moment comes.
    pub(super) fn doom(&mut self, fault: usize, hosts: &[HostId], moment: CrashPoint) {
        let doomed = hosts.iter().zip(0..).map(|(host, place)| Doomed { host: *host, moment, fault, place });
        self.doomed.extend(doomed);
    }

    /// Whether a fault waits for something that a host puts out.
    pub(crate) const fn awaits_outputs(&self) -> bool {
        !self.doomed.is_empty()
    }

    /// Whether this output is the moment at which a fault strikes the host: the fault, and its step.
    pub(crate) fn strike(&mut self, host: HostId, name: &str, output: &Output) -> Option<(usize, u32)> {
        let due = |doomed: &Doomed| doomed.host == host && doomed.moment.has_come(name, output);
        let place = self.doomed.iter().position(due)?;
        let Doomed { fault, place, .. } = self.doomed.swap_remove(place);
        Some((fault, place))
    }

    /// What another fault that is under way still does, if one does such a thing: the latest of them.
    pub(super) fn still<T>(&self, of: impl Fn(&Undo) -> Option<T>) -> Option<T> {
        let under_way = self.planned.iter().rev().filter(|planned| !planned.over);
        under_way.flat_map(|planned| &planned.undo).find_map(of)
    }

    pub(super) fn still_does(&self, undo: &Undo) -> bool {
        self.still(|other| (other == undo).then_some(())).is_some()
    }
}
