//! All faults of a run: which are scheduled, which are active, and how each is undone.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_core::{Output, Time};

use super::aimed::Target;
use super::crash_point::{CrashPoint, Doomed};
use super::operator::Retired;
use super::severity::{DELAY_DIVISOR, DUTY_DIVISOR, SMALL_FAULTS_MAX, Severity};
use super::{Fault, FaultKind, Replacement, RestartMode};
use crate::harness::action_log::ScriptClock;
use crate::machine::host::Host;
use crate::net::{ConditionId, HostId, Net};
use crate::rng::{Purpose, SeededRng};
use crate::streams;

/// RNG substream that selects a fault's targets.
const PICKS: u64 = 0;

/// What is undone when a fault ends.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Undo {
    Lift(ConditionId),
    Restart { host: HostId, comes_back: RestartMode, contacts: Vec<HostId> },
    Replace(HostId, Replacement),
    // The number is an index into `Faults::retired`.
    StartSuccessor(HostId, u32),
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
    DiskSpeed(HostId, Duration),
    Address(HostId),
}

impl Undo {
    /// The affected host, or `None` if the action applies to the network.
    pub(super) const fn host(&self) -> Option<HostId> {
        match self {
            Self::Lift(_) => None,
            Self::Restart { host, .. }
            | Self::Replace(host, _)
            | Self::StartSuccessor(host, _)
            | Self::Thaw(host)
            | Self::UnblockIo(host)
            | Self::Service(host, _)
            | Self::Queue(host, _)
            | Self::Drift(host, _)
            | Self::Grain(host, _)
            | Self::Lateness(host, _)
            | Self::SetBack(host)
            | Self::ResumeClock(host)
            | Self::DiskSpeed(host, _)
            | Self::Address(host)
            | Self::DiskSpace(host) => Some(*host),
        }
    }
}

/// A scheduled fault and its progress.
#[derive(Clone, Debug)]
pub(super) struct Planned {
    pub(super) fault: Fault,
    /// The fault's RNG stream.
    stream: u64,
    pub(super) undo: Vec<Undo>,
    /// The fault with its targets resolved when it began.
    struck: FaultKind,
    begun: bool,
    /// What the fault can explain while it is active.
    severity: Severity,
    /// The start and end times that a script must use to reproduce the run. `None` means as planned.
    script_times: (Option<Time>, Option<Time>),
    pub(super) over: bool,
    pub(super) fired: bool,
    /// The hosts that the fault steps through, in order.
    pub(super) hosts: Vec<HostId>,
}

impl Planned {
    const fn severity_of_change(&self) -> Severity {
        if self.fault.what.is_outage() { Severity::Severe } else { self.severity }
    }
}

/// All faults of a run, by number.
#[derive(Clone, Debug)]
pub(crate) struct Faults {
    seed: u64,
    pub(super) planned: Vec<Planned>,
    /// The number of active faults of each severity.
    active: [usize; 3],
    /// What the latest start or end of a fault can explain.
    last_change: Severity,
    /// The earliest time at which another fault can count as brief.
    next_brief: Time,
    /// Hosts whose processes wait for a crash point.
    doomed: Vec<Doomed>,
    /// Hosts whose writes and replies may lead to a crash.
    pub(super) targets: BTreeMap<HostId, Vec<Target>>,
    pub(super) retired: Vec<Retired>,
    /// When faults without a duration end, if known.
    pub(super) end: Option<Time>,
}

impl Faults {
    pub(crate) const fn new(seed: u64) -> Self {
        Faults {
            seed,
            planned: Vec::new(),
            active: [0; 3],
            last_change: Severity::Severe,
            next_brief: Time::ZERO,
            doomed: Vec::new(),
            targets: BTreeMap::new(),
            retired: Vec::new(),
            end: None,
        }
    }

    /// Adds a fault; returns its number.
    pub(crate) fn add(&mut self, mut fault: Fault) -> usize {
        if let FaultKind::Lasting { kind, members } = &fault.what
            && let Some(ordinary) = kind.ordinary(members.clone())
        {
            fault.what = ordinary;
        }
        let taken: Vec<u64> = self.planned.iter().map(|other| other.stream).collect();
        let usual = || streams::own(streams::usual(&fault.what, fault.at), &taken);
        let stream = fault.stream.unwrap_or_else(usual);
        let (struck, undo, hosts) = (fault.what.clone(), Vec::new(), Vec::new());
        self.planned.push(Planned {
            fault,
            stream,
            undo,
            struck,
            begun: false,
            severity: Severity::Severe,
            script_times: (None, None),
            over: false,
            fired: false,
            hosts,
        });
        taken.len()
    }

    /// Sets when faults without a duration end.
    pub(crate) const fn end_by(&mut self, end: Time) {
        self.end = Some(end);
    }

    pub(crate) const fn len(&self) -> usize {
        self.planned.len()
    }

    pub(crate) const fn are_over(&self) -> bool {
        matches!(self.active, [0, 0, 0])
    }

    /// What the active faults can explain.
    pub(crate) const fn severity(&self) -> Severity {
        match self.active {
            [_, 0, 0] => Severity::Negligible,
            [_, _, 0] => Severity::Lossy,
            _ => Severity::Severe,
        }
    }

    /// What the start or end of a fault that watchers are observing can explain.
    pub(crate) const fn last_change(&self) -> Severity {
        self.last_change
    }

    /// Rates a fault that is about to begin.
    fn rate<R>(&mut self, number: usize, now: Time, hosts: &[Host<R>]) -> Severity {
        let probe_timeout = hosts.iter().map(|host| host.config.probe.timeout).min().unwrap_or_default();
        let packet_size = hosts.iter().map(|host| host.config.packet.size).max().unwrap_or_default();
        let (fault, limit) = (&self.planned[number].fault, probe_timeout / DELAY_DIVISOR);
        if fault.what.is_outage() {
            return Severity::Negligible;
        }
        let mut severity = fault.what.severity(limit, packet_size);
        if let Some(lasts) = fault.lasts.filter(|lasts| *lasts <= limit && now >= self.next_brief)
            && fault.what.severity_if_brief() < severity
        {
            (severity, self.next_brief) = (fault.what.severity_if_brief(), now + lasts * DUTY_DIVISOR);
        }
        let is_small = |it: &&Planned| it.begun && !it.over && it.severity_of_change() < Severity::Severe;
        let has_room =
            severity < Severity::Severe && self.planned.iter().filter(is_small).count() < SMALL_FAULTS_MAX;
        if has_room { severity } else { Severity::Severe }
    }

    /// All faults, with the times and RNG streams that a script needs to reproduce them.
    pub(crate) fn for_script(&self) -> impl Iterator<Item = Fault> {
        self.planned.iter().map(|Planned { fault, stream, script_times: (begins, ends), .. }| {
            let planned = Time::ZERO + fault.at;
            let begins = begins.unwrap_or(planned);
            let ends = ends.or(fault.lasts.map(|lasts| planned + lasts));
            let (at, lasts) = (begins.since(Time::ZERO), ends.map(|ends| ends.since(begins)));
            Fault { at, lasts, stream: Some(*stream), what: fault.what.clone() }
        })
    }

    /// The active faults of at least this severity, with their targets resolved.
    pub(crate) fn under_way(&self, least: Severity) -> impl Iterator<Item = &FaultKind> {
        let active = self.planned.iter().filter(|planned| planned.begun && !planned.over);
        active.filter(move |planned| planned.severity_of_change() >= least).map(|planned| &planned.struck)
    }

    /// The script time of the first fault that has begun and was not negligible.
    pub(crate) fn first_notable(&self) -> Option<Duration> {
        let notable =
            self.planned.iter().filter(|it| it.begun && it.severity_of_change() > Severity::Negligible);
        notable.map(|it| it.fault.at).min()
    }

    /// The number of a fault's random stream.
    pub(crate) fn stream(&self, number: usize) -> u64 {
        self.planned[number].stream
    }

    pub(super) fn draw(&self, number: usize) -> SeededRng {
        SeededRng::of(self.seed, Purpose::Fault, self.planned[number].stream)
    }

    /// The substream that selects the fault's targets.
    pub(super) fn picks(&self, number: usize) -> SeededRng {
        self.draw(number).part(PICKS)
    }

    /// Starts a fault, unless it has ended. Returns it with resolved targets, and its duration.
    pub(crate) fn begin<R>(
        &mut self,
        number: usize,
        hosts: &[Host<R>],
        net: &Net,
        script_time: Time,
    ) -> Option<(FaultKind, Option<Duration>)> {
        if self.planned[number].over {
            return None;
        }
        let (severity, mut picks) = (self.rate(number, script_time, hosts), self.picks(number));
        let planned = &mut self.planned[number];
        (planned.begun, planned.severity) = (true, severity);
        planned.script_times.0 = Some(script_time);
        self.active[severity as usize] += 1;
        self.last_change = planned.severity_of_change();
        planned.struck = planned.fault.what.struck(hosts.len(), net, &mut picks);
        Some((planned.struck.clone(), planned.fault.lasts))
    }

    /// Ends or cancels a fault, unless it has already ended. Returns it with resolved targets.
    pub(crate) fn end(&mut self, number: usize, now: Time, clock: &mut ScriptClock) -> Option<FaultKind> {
        let planned = &mut self.planned[number];
        if planned.over {
            return None;
        }
        planned.over = true;
        if planned.begun {
            let begun = Time::ZERO + planned.fault.at;
            if planned.fault.lasts.is_none() {
                planned.fault.lasts = Some(now.since(begun));
                // A frozen host has taken no steps, so its thaw need not be ordered after the hosts' steps.
                let thaws = matches!(planned.fault.what, FaultKind::Freeze { .. });
                planned.script_times.1 =
                    Some(if thaws { clock.time(now) } else { clock.time_after_hosts(now) });
            }
            self.active[planned.severity as usize] -= 1;
        }
        self.last_change = if planned.begun { planned.severity_of_change() } else { Severity::Negligible };
        self.doomed.retain(|doomed| doomed.fault != number);
        Some(planned.struck.clone())
    }

    /// Arms a crash point for these hosts.
    pub(super) fn doom(&mut self, fault: usize, hosts: &[HostId], moment: CrashPoint) {
        let doomed = hosts.iter().zip(0..).map(|(host, index)| Doomed { host: *host, moment, fault, index });
        self.doomed.extend(doomed);
    }

    /// Whether any crash point is armed.
    pub(crate) const fn awaits_outputs(&self) -> bool {
        !self.doomed.is_empty()
    }

    /// The fault and its step, if this output reaches a crash point of the host.
    pub(crate) fn strike(&mut self, host: HostId, name: &str, output: &Output) -> Option<(usize, u32)> {
        let due = |doomed: &Doomed| doomed.host == host && doomed.moment.has_come(name, output);
        let index = self.doomed.iter().position(due)?;
        let Doomed { fault, index, .. } = self.doomed.swap_remove(index);
        Some((fault, index))
    }

    /// The latest matching effect of another active fault.
    pub(super) fn still<T>(&self, of: impl Fn(&Undo) -> Option<T>) -> Option<T> {
        let under_way = self.planned.iter().rev().filter(|planned| !planned.over);
        under_way.flat_map(|planned| &planned.undo).find_map(of)
    }

    pub(super) fn still_does(&self, undo: &Undo) -> bool {
        self.still(|other| (other == undo).then_some(())).is_some()
    }
}
