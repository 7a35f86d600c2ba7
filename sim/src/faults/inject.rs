//! Fault injection: starts, steps and ends faults.
//!
//! An [`Injector`] modifies machines and the network directly. Anything that involves a node or the schedule is
//! returned as an ordered list of [`Effect`]s for the world to perform.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::{Command, StreamId, Time};

use super::plan::{Faults, Planned, Undo};
use super::sort::sort;
use super::{FaultKind, LinkPick, Pick, Replacement, Trigger};
use crate::machine::host::{Host, HostInput};
use crate::net::condition::Change;
use crate::net::stream::Part;
use crate::net::{ConditionId, HostId, Latency, LinkFault, Links, Net};
use crate::rng::SeededRng;

/// RNG substream for link faults.
const PACKETS: u64 = 1;
/// RNG substream for timer delays, by host.
const TIMERS: u64 = 1 << 34;

/// An action that the world performs for a fault.
#[derive(Debug)]
pub(crate) enum Effect {
    /// A process ends. If `powered`, its machine keeps running and resets the process's streams.
    Stop { host: HostId, powered: bool },
    /// A member leaves gracefully, and then its process ends.
    Leave(HostId),
    /// A running member joins through `contacts`.
    Join { host: HostId, contacts: Vec<HostId> },
    /// A node receives a command.
    Command(HostId, Command),
    /// A process receives an input.
    Input(HostId, HostInput),
    /// The output that a process produced while it was blocked is sent.
    Flush(HostId),
    /// A process handles its queued inputs.
    Resume(HostId),
    /// A host's wake-ups are rescheduled.
    Rearm(HostId),
    /// A stopped host restarts and joins through `contacts`.
    Restart { host: HostId, contacts: Vec<HostId> },
    /// Another process starts on a host.
    Replace(HostId, Replacement),
    /// The open streams of a host are reset.
    ResetStreams(HostId),
    /// A link fault ends, and releases the packets that it delayed.
    Lift(ConditionId),
    /// A link fault continues, but releases the delayed packets between these hosts.
    Release(ConditionId, Rc<BTreeSet<HostId>>),
    /// A forged datagram arrives after this time.
    Datagram { from: HostId, to: HostId, after: Duration, payload: Bytes },
    /// A forged stream delivers these parts, each at the given time.
    Stream { from: HostId, to: HostId, id: StreamId, parts: [(Time, Part); 3] },
    /// The fault's next step runs after this time.
    Step(Duration, u32),
}

/// Applies one fault.
pub(crate) struct Injector<'a, R> {
    pub(crate) faults: &'a mut Faults,
    pub(crate) number: usize,
    pub(crate) now: Time,
    pub(crate) hosts: &'a mut [Host<R>],
    pub(crate) net: &'a mut Net,
    /// What the world has to do, in this order.
    pub(crate) effects: Vec<Effect>,
}

impl<R> Injector<'_, R> {
    pub(super) fn planned(&mut self) -> &mut Planned {
        &mut self.faults.planned[self.number]
    }

    /// The fault's RNG stream.
    pub(super) fn draw(&self) -> SeededRng {
        self.faults.draw(self.number)
    }

    /// The fault's targets; the same on every call.
    pub(super) fn pick(&self, pick: &Pick) -> Vec<HostId> {
        pick.of(self.hosts.len(), self.net, &mut self.faults.picks(self.number))
    }

    pub(crate) fn start(&mut self) {
        let what = self.planned().fault.what.clone();
        if let Some((links, change)) = self.change(&what) {
            return self.impose(links, change);
        }
        match &what {
            FaultKind::Partition { shape } => self.partition(shape),
            FaultKind::Flap { .. } | FaultKind::Mend { .. } => self.step(0),
            FaultKind::ResetStreams { members, rate } => {
                let hosts = self.pick(members);
                self.impose(Links::Touching(hosts.iter().copied().collect()), Change::Reset(*rate));
                self.effects.extend(hosts.into_iter().map(Effect::ResetStreams));
            }
            FaultKind::SwizzleClog { members, .. }
            | FaultKind::Pauses { members, .. }
            | FaultKind::Hostile { members, .. }
            | FaultKind::Crash { members, rolling: true, .. } => {
                self.planned().hosts = self.pick(members);
                self.step(0);
            }
            FaultKind::Reject { links } => {
                let links = links.of(self.hosts.len(), self.net, &mut self.faults.picks(self.number));
                self.activate(LinkFault::firewall(links, self.draw()));
            }
            FaultKind::Lasting { kind, members } => self.start_lasting(*kind, members),
            FaultKind::RestartAlone { members, retry } => self.start_restart_alone(members, *retry),
            FaultKind::ReuseAddress { members, after } => self.start_address_reuse(members, *after),
            FaultKind::Replace { members, crash } => self.retire(members, *crash),
            FaultKind::CrashAtWrite { members, rate, .. } => {
                self.start_aiming(members, Trigger::Write, *rate)
            }
            FaultKind::CrashAtReply { members, rate, .. } => {
                self.start_aiming(members, Trigger::Reply, *rate)
            }
            FaultKind::Naps { members, .. } => self.start_naps(members),
            FaultKind::CrashAt { members, moment, .. } | FaultKind::FreezeAt { members, moment } => {
                let hosts = self.pick(members);
                self.faults.doom(self.number, &hosts, *moment);
                self.planned().hosts = hosts;
            }
            FaultKind::Crash { members, comes_back, .. } | FaultKind::PowerLoss { members, comes_back } => {
                for host in self.pick(members) {
                    self.crash(host, *comes_back, matches!(what, FaultKind::Crash { .. }));
                }
            }
            other => self.hamper(other),
        }
    }

    /// Applies faults that degrade machines without ending their processes.
    pub(super) fn hamper(&mut self, fault_kind: &FaultKind) {
        let now = self.now;
        let (FaultKind::Freeze { members }
        | FaultKind::BlockIo { members }
        | FaultKind::SlowCpu { members, .. }
        | FaultKind::ClockJump { members, .. }
        | FaultKind::ClockBack { members, .. }
        | FaultKind::ClockDrift { members, .. }
        | FaultKind::CoarseTimers { members, .. }
        | FaultKind::LateTimers { members, .. }
        | FaultKind::Suspend { members }
        | FaultKind::SlowDisk { members, .. }
        | FaultKind::FullDisk { members }) = fault_kind
        else {
            return;
        };
        let timers = self.draw().part(TIMERS);
        for host in self.pick(members) {
            let machine = &mut self.hosts[host];
            let undo = match fault_kind {
                FaultKind::Freeze { .. } => {
                    machine.stall(now, 1, 0);
                    Undo::Thaw(host)
                }
                FaultKind::BlockIo { .. } => {
                    machine.stall(now, 0, 1);
                    self.effects.push(Effect::Input(host, HostInput::Stalled(true)));
                    Undo::UnblockIo(host)
                }
                FaultKind::SlowCpu { service, queue_bytes, .. } => {
                    if let Some(bytes) = queue_bytes {
                        machine.cramped.push(*bytes);
                        self.faults.planned[self.number].undo.push(Undo::Queue(host, *bytes));
                    }
                    machine.machine.service += *service;
                    Undo::Service(host, *service)
                }
                FaultKind::ClockDrift { ppm, .. } => {
                    machine.clock.drift(now, *ppm);
                    machine.stalls.add_drift(*ppm);
                    machine.clock_wrong_until = Some(Time::MAX);
                    Undo::Drift(host, *ppm)
                }
                FaultKind::CoarseTimers { grain, .. } => {
                    machine.stalls.add_delay(now, machine.timer_delay());
                    machine.clock.coarsen(*grain);
                    machine.clock_wrong_until = Some(Time::MAX);
                    Undo::Grain(host, *grain)
                }
                FaultKind::LateTimers { by, .. } => {
                    let late = (timers.part(host as u64), *by);
                    machine.stalls.add_delay(now, machine.timer_delay());
                    machine.clock.delay_timers(Some(late.clone()));
                    machine.clock_wrong_until = Some(Time::MAX);
                    Undo::Lateness(host, late)
                }
                FaultKind::ClockBack { by, .. } => {
                    machine.clock.set_back(now, *by);
                    machine.stalls.add_clock_step(*by);
                    machine.clock_wrong_until = Some(Time::MAX);
                    Undo::SetBack(host)
                }
                FaultKind::Suspend { .. } => {
                    machine.stall(now, 1, 0);
                    machine.clock.stop(now, true);
                    Undo::ResumeClock(host)
                }
                FaultKind::FullDisk { .. } => {
                    machine.disk.set_full(true);
                    Undo::DiskSpace(host)
                }
                FaultKind::SlowDisk { write, .. } => {
                    machine.disk.delay += *write;
                    Undo::DiskSpeed(host, *write)
                }
                FaultKind::ClockJump { by, .. } => {
                    machine.clock.jump(now, *by);
                    machine.stalls.add_clock_step(*by);
                    machine.stalls.add_delay(now, *by);
                    machine.clock_wrong_until = machine.clock_wrong_until.max(Some(now));
                    self.effects.push(Effect::Rearm(host));
                    continue;
                }
                _ => continue,
            };
            self.planned().undo.push(undo);
            self.effects.push(Effect::Rearm(host));
        }
    }

    /// For a packet or link fault, the affected links and the change to apply to them.
    fn change(&self, fault_kind: &FaultKind) -> Option<(Links, Change)> {
        let (links, change): (&LinkPick, Change) = match fault_kind {
            FaultKind::Loss { rate, links } => (links, Change::Loss(*rate)),
            FaultKind::Burst { enter, leave, rate, links } => {
                (links, Change::Burst { enter: *enter, leave: *leave, loss: *rate })
            }
            FaultKind::Duplicate { rate, later, links } => (links, Change::Duplicate(*rate, *later)),
            FaultKind::Reorder { rate, later, links } => (links, Change::Reorder(*rate, *later)),
            FaultKind::Replay { rate, after, until, links } => (links, Change::Replay(*rate, *after, *until)),
            FaultKind::Corrupt { rate, links } => (links, Change::Corrupt(*rate)),
            FaultKind::Truncate { rate, links } => (links, Change::Truncate(*rate)),
            FaultKind::DropType { message, links } => (links, Change::Drop(sort(message)?)),
            FaultKind::DropNth { nth, links } => (links, Change::DropNth(*nth)),
            FaultKind::Delay { min, mean, links } => {
                (links, Change::Delay(Latency::Exponential { min: *min, mean: *mean }))
            }
            FaultKind::Rate { bytes_per_second, queue_bytes, links } => {
                (links, Change::Rate { bytes_per_second: *bytes_per_second, queue_bytes: *queue_bytes })
            }
            FaultKind::Mtu { bytes, links } => (links, Change::Mtu(*bytes)),
            FaultKind::Block { datagrams, streams, links } => {
                (links, Change::Block { datagrams: *datagrams, streams: *streams })
            }
            FaultKind::SlowStreams { bytes_per_second, links } => {
                (links, Change::StreamRate(*bytes_per_second))
            }
            FaultKind::Clog { links } => (links, Change::Hold),
            _ => return None,
        };
        let mut draw = self.faults.picks(self.number);
        Some((links.of(self.hosts.len(), self.net, &mut draw), change))
    }

    pub(super) fn impose(&mut self, links: Links, change: Change) {
        let draw = self.draw().part(PACKETS);
        self.activate(LinkFault::new(links, change, draw));
    }

    pub(super) fn activate(&mut self, mut fault: LinkFault) {
        fault.unfired = Some(self.number);
        fault.lasts = self.planned().fault.lasts.unwrap_or(Duration::MAX);
        let condition = self.net.impose(fault);
        self.planned().undo.push(Undo::Lift(condition));
    }

    pub(super) fn step_later(&mut self, after: Duration, step: u32) {
        self.effects.push(Effect::Step(after, step));
    }

    pub(crate) fn undo_all(&mut self) {
        for undo in std::mem::take(&mut self.planned().undo) {
            self.undo(undo);
        }
    }

    /// Undoes the fault for the hosts in `core`. Its current effect remains for the other hosts.
    pub(crate) fn undo_within(&mut self, core: &Rc<BTreeSet<HostId>>) {
        self.planned().over = true;
        for undo in std::mem::take(&mut self.planned().undo) {
            let within = match &undo {
                Undo::Lift(condition) => {
                    self.effects.push(Effect::Release(*condition, Rc::clone(core)));
                    false
                }
                undo => undo.host().is_some_and(|host| core.contains(&host)),
            };
            if within {
                self.undo(undo);
            } else {
                self.planned().undo.push(undo);
            }
        }
    }

    pub(super) fn undo(&mut self, undo: Undo) {
        let now = self.now;
        match undo {
            Undo::Lift(condition) => self.effects.push(Effect::Lift(condition)),
            Undo::Restart { host, comes_back, contacts } => self.bring_back(host, comes_back, contacts),
            Undo::Replace(host, replacement) => self.effects.push(Effect::Replace(host, replacement)),
            Undo::StartSuccessor(host, index) => self.start_successor(host, index),
            Undo::Thaw(host) => {
                self.hosts[host].stall(now, -1, 0);
                self.hosts[host].eased = Some(now);
                self.effects.push(Effect::Resume(host));
            }
            Undo::UnblockIo(host) => {
                self.hosts[host].stall(now, 0, -1);
                self.hosts[host].eased = Some(now);
                if self.hosts[host].blocked == 0 {
                    self.effects.push(Effect::Flush(host));
                    self.effects.push(Effect::Input(host, HostInput::Stalled(false)));
                    self.effects.push(Effect::Resume(host));
                }
            }
            Undo::Service(host, added) => {
                self.hosts[host].machine.service -= added;
                self.hosts[host].eased = Some(now);
            }
            Undo::Queue(host, bytes) => {
                let cramped = &mut self.hosts[host].cramped;
                if let Some(index) = cramped.iter().position(|known| *known == bytes) {
                    cramped.swap_remove(index);
                }
            }
            Undo::Drift(host, _) => {
                let other = self.faults.still(|undo| match undo {
                    Undo::Drift(of, ppm) if *of == host => Some(*ppm),
                    _ => None,
                });
                self.hosts[host].clock.drift(now, other.unwrap_or_default());
                self.clock_eased(host);
            }
            Undo::Grain(host, _) => {
                let other = self.faults.still(|undo| match undo {
                    Undo::Grain(of, grain) if *of == host => Some(*grain),
                    _ => None,
                });
                let machine = &mut self.hosts[host];
                machine.stalls.add_delay(now, machine.timer_delay());
                machine.clock.coarsen(other.unwrap_or_default());
                self.clock_eased(host);
            }
            Undo::Lateness(host, _) => {
                let other = self.faults.still(|undo| match undo {
                    Undo::Lateness(of, late) if *of == host => Some(late.clone()),
                    _ => None,
                });
                let machine = &mut self.hosts[host];
                machine.stalls.add_delay(now, machine.timer_delay());
                machine.clock.delay_timers(other);
                self.clock_eased(host);
            }
            Undo::SetBack(host) => {
                if !self.faults.still_does(&Undo::SetBack(host)) {
                    self.hosts[host].clock.go_on(now);
                }
                self.clock_eased(host);
            }
            Undo::ResumeClock(host) => {
                if !self.faults.still_does(&Undo::ResumeClock(host)) {
                    self.hosts[host].clock.stop(now, false);
                }
                self.undo(Undo::Thaw(host));
            }
            Undo::Address(host) => self.net.restore_address(host),
            Undo::DiskSpeed(host, write) => self.hosts[host].disk.delay -= write,
            Undo::DiskSpace(host) => {
                let full = self.faults.still_does(&Undo::DiskSpace(host));
                self.hosts[host].disk.set_full(full);
            }
        }
    }

    /// Called when one of a host's clock faults ends. Others may still be active.
    fn clock_eased(&mut self, host: HostId) {
        let wrong = self.faults.still(|undo| match undo {
            Undo::Drift(of, _) | Undo::Grain(of, _) | Undo::Lateness(of, _) | Undo::SetBack(of) => {
                (*of == host).then_some(Time::MAX)
            }
            _ => None,
        });
        self.hosts[host].clock_wrong_until = Some(wrong.unwrap_or(self.now));
        self.effects.push(Effect::Rearm(host));
    }
}
