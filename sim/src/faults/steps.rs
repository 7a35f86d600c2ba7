//! Faults that act over time: what each of their steps does.

use std::time::Duration;

use tidings_core::Time;

use super::inject::{Effect, Injector};
use super::plan::Undo;
use super::{FaultKind, Pick, Replacement, Shape};
use crate::net::condition::Change;
use crate::net::{HostId, Latency, Links};

/// RNG substreams for the durations of naps, and for the order of reconnection.
const NAPS: u64 = 1 << 35;
const MENDED: u64 = 1 << 36;
/// Assumed duration of a fault whose end is unknown.
const USUAL: Duration = Duration::from_secs(30);

impl<R> Injector<'_, R> {
    /// Runs one step of a fault that acts over time.
    pub(crate) fn step(&mut self, step: u32) {
        let planned = &self.faults.planned[self.number];
        if let FaultKind::Replace { .. } = planned.fault.what {
            return self.follow_up(step);
        }
        if planned.over {
            return;
        }
        let (what, hosts) = (planned.fault.what.clone(), planned.hosts.clone());
        let begun = Time::ZERO + planned.fault.at;
        let to_the_end = || self.faults.end.map_or(USUAL, |end| end.since(begun));
        let lasts = planned.fault.lasts.unwrap_or_else(to_the_end);
        let next = step + 1;
        match what {
            FaultKind::Flap { shape, every } => {
                if step % 2 == 1 {
                    self.undo_all();
                } else {
                    self.partition(&shape);
                }
                self.step_later(every, next);
            }
            FaultKind::Pauses { on, off, .. } => {
                if step % 2 == 1 {
                    self.undo_all();
                } else {
                    for host in hosts {
                        self.freeze(host);
                    }
                }
                self.step_later(if step % 2 == 1 { off } else { on }, next);
            }
            FaultKind::Naps { on, off, .. } => self.nap(&hosts, (on, off), step),
            FaultKind::Mend { shape, stages } => self.mend(&shape, (step, stages), lasts),
            FaultKind::SwizzleClog { over, .. } => self.swizzle(&hosts, over, step),
            FaultKind::Hostile { every, lies, .. } => {
                for host in hosts {
                    self.send_forgery(host, step, &lies);
                }
                self.step_later(every, next);
            }
            FaultKind::ReuseAddress { .. } => {
                self.effects
                    .extend(hosts.into_iter().map(|host| Effect::Replace(host, Replacement::Stranger)));
            }
            FaultKind::CrashAt { comes_back, .. } => {
                if let Some(host) = hosts.get(step as usize) {
                    self.crash(*host, comes_back, true);
                }
            }
            FaultKind::CrashAtWrite { down, power_loss, .. }
            | FaultKind::CrashAtReply { down, power_loss, .. } => {
                self.crash_or_restart(step, down, power_loss);
            }
            FaultKind::FreezeAt { .. } => {
                if let Some(host) = hosts.get(step as usize) {
                    self.freeze(*host);
                }
            }
            FaultKind::Crash { comes_back, .. } => {
                // Rolling crash: restart the previous host, then crash the next.
                self.undo_all();
                if let Some(host) = hosts.get(step as usize) {
                    self.crash(*host, comes_back, true);
                    self.step_later(lasts / (hosts.len() as u32 + 1), next);
                }
            }
            _ => {}
        }
    }

    /// Clogs one more member's links or, once all are clogged, releases one member's links.
    fn swizzle(&mut self, hosts: &[HostId], over: Duration, step: u32) {
        let count = hosts.len() as u32;
        if let Some(host) = hosts.get(step as usize) {
            self.impose(Links::Touching([*host].into()), Change::Hold);
        } else {
            let left = self.planned().undo.len();
            let mut draw = self.draw().part(2 + u64::from(step));
            if left == 0 {
                return;
            }
            let undo = self.planned().undo.swap_remove(draw.index(left));
            self.undo(undo);
        }
        self.step_later(over / (2 * count).max(1), step + 1);
    }

    /// Freezes a host's process until this fault ends or resumes it.
    fn freeze(&mut self, host: HostId) {
        self.hosts[host].stall(self.now, 1, 0);
        self.planned().undo.push(Undo::Thaw(host));
    }

    pub(super) fn partition(&mut self, shape: &Shape) {
        let links = shape.links(self.hosts.len(), self.net, &mut self.faults.picks(self.number));
        self.impose(links, Change::Block { datagrams: true, streams: true });
    }

    /// Starts every member awake, each with its own sequence of steps.
    pub(super) fn start_naps(&mut self, members: &Pick) {
        let hosts = self.pick(members);
        let count = hosts.len() as u32;
        self.planned().hosts = hosts;
        for index in 0..count {
            self.step(count + index);
        }
    }

    /// Freezes or resumes one member. Steps go round robin, and each member alternates between the two.
    fn nap(&mut self, hosts: &[HostId], (on, off): (Duration, Duration), step: u32) {
        let count = hosts.len() as u32;
        let host = hosts[(step % count) as usize];
        let sleeps = (step / count).is_multiple_of(2);
        if sleeps {
            self.freeze(host);
        } else {
            let undo = &mut self.planned().undo;
            if let Some(index) = undo.iter().position(|undo| matches!(undo, Undo::Thaw(of) if *of == host)) {
                let thaw = undo.swap_remove(index);
                self.undo(thaw);
            }
        }
        let time = Latency::Exponential { min: Duration::ZERO, mean: if sleeps { on } else { off } };
        let rng = self.draw().part(NAPS).nth(step.into());
        self.step_later(time.delay(rng), step + count);
    }

    /// Partitions the network, except for the members reconnected by this stage.
    fn mend(&mut self, shape: &Shape, (stage, stages): (u32, u32), lasts: Duration) {
        self.undo_all();
        let n = self.hosts.len();
        let cut = shape.links(n, self.net, &mut self.faults.picks(self.number));
        let mended = self.draw().part(MENDED).choose(n, n * stage as usize / stages as usize);
        let links = Links::Except(Box::new(cut), mended.into_iter().collect());
        self.impose(links, Change::Block { datagrams: true, streams: true });
        if stage + 1 < stages {
            self.step_later(lasts / stages, stage + 1);
        }
    }
}
