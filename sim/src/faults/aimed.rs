//! Crashes and power losses that are aimed at writes and replies.
//!
//! A write takes a millisecond, so a crash at a random time almost never interrupts one. These faults wait for a write
//! or a reply, stall the disk, and end the process a moment later. Messages that were sent too early can arrive in that
//! moment, as they do while a real disk syncs.

use std::time::Duration;

use tidings_core::Time;

use super::inject::Injector;
use super::plan::{Faults, Undo};
use super::{FaultKind, Pick, RestartMode};
use crate::net::HostId;

/// RNG substreams for the moments of crashes, and for how much of a write survives.
const MOMENTS: u64 = 1 << 38;
const TEARS: u64 = 1 << 39;
/// Maximum time from the trigger to the crash.
const DELAY_MAX: Duration = Duration::from_millis(20);
/// The chance that a process ends at once, before its last messages have arrived.
const IMMEDIATE: f64 = 0.25;
/// The chance that hosts which write at the same moment share their fate, like replicas in one rack.
const CORRELATED: f64 = 0.5;

/// What an aimed fault waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trigger {
    Write,
    Reply,
}

/// A host that an aimed fault watches.
#[derive(Clone, Debug)]
pub(super) struct Target {
    fault: usize,
    trigger: Trigger,
    rate: f64,
    /// The last process, by its number of restarts, for which a crash was scheduled.
    hit: Option<u32>,
}

/// A crash to schedule, as a step of a fault.
pub(crate) struct Hit {
    pub(crate) fault: usize,
    pub(crate) step: u32,
    pub(crate) after: Duration,
}

impl Faults {
    /// Decides whether a write or a reply leads to a crash. The decision depends on the time, and not on earlier
    /// triggers, so that shrinking can remove calls without changing it.
    pub(crate) fn aim(&mut self, host: HostId, life: u32, trigger: Trigger, now: Time) -> Option<Hit> {
        let (index, mut rng) = self.targets.get(&host)?.iter().enumerate().find_map(|(index, target)| {
            let is_armed =
                target.trigger == trigger && target.hit != Some(life) && !self.planned[target.fault].over;
            let slot = now.as_nanos() / DELAY_MAX.as_nanos() as u64;
            let mut shared = self.draw(target.fault).part(MOMENTS).part(slot);
            let mut rng = shared.part(host as u64);
            let decides = if shared.chance(CORRELATED) { &mut shared } else { &mut rng };
            (is_armed && decides.chance(target.rate)).then_some((index, rng))
        })?;
        let target = &mut self.targets.get_mut(&host)?[index];
        target.hit = Some(life);
        let after =
            if rng.chance(IMMEDIATE) { Duration::ZERO } else { rng.between(Duration::ZERO, DELAY_MAX) };
        Some(Hit { fault: target.fault, step: 2 * host as u32, after })
    }
}

impl<R> Injector<'_, R> {
    pub(super) fn start_aiming(&mut self, members: &Pick, trigger: Trigger, rate: f64) {
        for host in self.pick(members) {
            self.faults.targets.entry(host).or_default().push(Target {
                fault: self.number,
                trigger,
                rate,
                hit: None,
            });
        }
    }

    /// Step `2 * host` crashes a host, and the next one restarts it.
    pub(super) fn crash_or_restart(&mut self, step: u32, down: Duration, power_loss: bool) {
        let host = step as usize / 2;
        if step % 2 == 1 {
            let undo = &mut self.planned().undo;
            if let Some(index) =
                undo.iter().position(|it| matches!(it, Undo::Restart { host: of, .. } if *of == host))
            {
                let restart = undo.remove(index);
                self.undo(restart);
            }
            return;
        }
        if power_loss {
            let share =
                self.draw().part(TEARS + host as u64).part(self.now.as_nanos() / 1_000_000_000).unit();
            self.hosts[host].disk.tear(share);
        }
        self.crash(host, RestartMode::WithState, !power_loss);
        self.step_later(down, step + 1);
    }
}

impl FaultKind {
    pub(crate) const fn is_aimed(&self) -> bool {
        matches!(self, Self::CrashAtWrite { .. } | Self::CrashAtReply { .. })
    }
}
