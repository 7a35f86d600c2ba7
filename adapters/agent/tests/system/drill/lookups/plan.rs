//! What a run does and when: up to three faults, and the changes to instances while the faults last.

mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use fastrand::Rng;

use super::TAGS;
use super::fault::Fault;
use super::ledger::Instance;
use crate::drill::expectations::Port;

/// The first host is everyone's seed, and Consul's server. It has only those faults that affect all hosts.
pub(super) const HOSTS: usize = 5;
pub(super) const SERVICE: &str = "web";
/// Seconds for which a generated change lasts, which is longer than its deadline.
const HOLD: u64 = 14;

/// The instances of each host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Slot {
    /// Has an HTTP check on localhost.
    Probed,
    /// Has a long TTL check, which the plan updates.
    Updated,
    /// Has a short TTL check, which the application keeps renewing. The plan never changes it.
    Renewed,
    /// Like `Updated`, but is not registered at the start.
    Spare,
}

impl Slot {
    pub(super) const INITIAL: [Slot; 3] = [Slot::Probed, Slot::Updated, Slot::Renewed];

    pub(super) const fn on(self, owner: usize) -> Instance {
        Instance { service: SERVICE, owner, port: 1000 + 10 * owner as Port + self as Port }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Register {
        tags: usize,
    },
    /// Repeats the registration of an instance that is registered.
    RegisterAgain,
    Deregister,
    /// Stops the server of a probed instance, or fails a TTL check with this many bytes of output.
    Fail {
        output_len: usize,
    },
    Recover,
    Hang,
    Flap {
        is_healthy: bool,
    },
    Drain,
    Undrain,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Begin(Fault),
    End(Fault),
    Change(Slot, Change),
}

/// A fault on a host. The times are seconds after the initial registrations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Planned {
    pub(super) host: usize,
    pub(super) fault: Fault,
    pub(super) begin: u64,
    pub(super) end: Option<u64>,
}

impl Planned {
    fn times(self) -> impl Iterator<Item = u64> {
        [self.begin].into_iter().chain(self.end)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) faults: Vec<Planned>,
    changes: Vec<(Duration, usize, Slot, Change)>,
}

impl Plan {
    pub(super) fn draw(seed: u64) -> Plan {
        let (mut rng, mut plan) = (Rng::with_seed(seed), Plan::default());
        let first =
            schedule(Fault::ALL[(seed % Fault::ALL.len() as u64) as usize], rng.usize(1..HOSTS), &mut rng);
        plan.faults.push(first);
        let count = [1, 2, 2, 3, 3, 3][rng.usize(..6)];
        while plan.faults.len() < count {
            let next = follow_up(first, &mut rng).filter(|_| rng.bool()).unwrap_or_else(|| {
                let host = if rng.u8(..3) == 0 { first.host } else { rng.usize(1..HOSTS) };
                schedule(Fault::ALL[rng.usize(..Fault::ALL.len())], host, &mut rng)
            });
            if plan.has_room_for(next) {
                plan.faults.push(next);
            }
        }
        let end = plan.faults.iter().flat_map(|it| it.times()).fold(48, |end, time| end.max(time + 6));
        plan.draw_changes(end, &mut rng);
        plan.add_repeated_changes(end);
        plan
    }

    pub(super) fn with_fault(mut self, host: usize, fault: Fault, begin: u64, end: Option<u64>) -> Plan {
        self.faults.push(Planned { host, fault, begin, end });
        self
    }

    pub(super) fn with_change(mut self, at: u64, host: usize, slot: Slot, change: Change) -> Plan {
        self.changes.push((Duration::from_secs(at), host, slot, change));
        self
    }

    /// All steps with their times and hosts, in order.
    pub(super) fn steps(&self) -> Vec<(Duration, usize, Step)> {
        let mut steps = Vec::new();
        for &Planned { host, fault, begin, end } in &self.faults {
            steps.push((Duration::from_secs(begin), host, Step::Begin(fault)));
            steps.extend(end.map(|end| (Duration::from_secs(end), host, Step::End(fault))));
        }
        steps.extend(
            self.changes.iter().map(|&(at, host, slot, change)| (at, host, Step::Change(slot, change))),
        );
        steps.sort_by_key(|(at, ..)| *at);
        steps
    }

    pub(super) fn faults_of(&self, host: usize) -> impl Iterator<Item = Fault> {
        self.faults.iter().filter(move |it| it.host == host).map(|it| it.fault)
    }

    pub(super) fn has(&self, fault: Fault) -> bool {
        self.faults.iter().any(|it| it.fault == fault)
    }

    /// Faults begin and end a few seconds apart, so that their order does not depend on the machine's speed.
    fn has_room_for(&self, next: Planned) -> bool {
        let is_apart = |other: &Planned| other.times().all(|a| next.times().all(|b| a.abs_diff(b) >= 3));
        self.faults.iter().all(is_apart) && self.faults_of(next.host).all(|it| it.combines_with(next.fault))
    }

    /// Whether a host's agent can take a request at this second.
    fn is_running(&self, host: usize, at: u64) -> bool {
        !self.faults.iter().any(|it| {
            it.host == host
                && it.fault.is_outage()
                && at + 2 > it.begin
                && it.end.is_none_or(|end| at < end + 3)
        })
    }

    fn draw_changes(&mut self, end: u64, rng: &mut Rng) {
        // The time of each instance's last change, and the change that undoes it.
        let mut latest: BTreeMap<Instance, (u64, Option<Change>)> = BTreeMap::new();
        for at in 11..end {
            let faulty = self.faults[rng.usize(..self.faults.len())].host;
            let host = if rng.bool() { faulty } else { rng.usize(..HOSTS) };
            let slot = [Slot::Probed, Slot::Updated, Slot::Updated, Slot::Spare][rng.usize(..4)];
            let register = Change::Register { tags: [0, 0, TAGS[1]][rng.usize(..3)] };
            let initial = (0, (slot == Slot::Spare).then_some(register));
            let (since, undo) = latest.get(&slot.on(host)).copied().unwrap_or(initial);
            let is_reserved = self.faults_of(host).any(|fault| {
                matches!(
                    (fault, slot),
                    (Fault::HungService, Slot::Probed) | (Fault::FlappingCheck, Slot::Updated)
                )
            });
            if is_reserved || !self.is_running(host, at) || (since > 0 && at < since + HOLD) {
                continue;
            }
            let output_len = [20, rng.usize(1100..1200), 3000][rng.usize(..3)];
            let (change, undo) = match (undo, rng.u8(..4)) {
                (Some(undo), _) => (undo, None),
                (None, 0) => (Change::Drain, Some(Change::Undrain)),
                (None, 1) => (Change::Deregister, Some(register)),
                (None, _) => (Change::Fail { output_len }, Some(Change::Recover)),
            };
            latest.insert(slot.on(host), (at, undo));
            self.changes.push((Duration::from_millis(at * 1000 + rng.u64(..500)), host, slot, change));
        }
    }

    /// Adds the requests that make up a hung service or a flapping check.
    fn add_repeated_changes(&mut self, end: u64) {
        for Planned { host, fault, begin, .. } in self.faults.clone() {
            for (round, at) in (begin..end).step_by(6).enumerate() {
                let changes = match fault {
                    _ if !self.is_running(host, at) => Vec::new(),
                    Fault::HungService if round == 0 => vec![(Slot::Probed, Change::Hang)],
                    Fault::HungService => vec![(Slot::Probed, Change::RegisterAgain); 3],
                    Fault::FlappingCheck => {
                        let flap = |nth| (Slot::Updated, Change::Flap { is_healthy: (round + nth) % 2 == 1 });
                        (0..7).map(flap).collect()
                    }
                    _ => Vec::new(),
                };
                for (nth, (slot, change)) in (0..).zip(changes) {
                    self.changes.push((Duration::from_millis(at * 1000 + nth * 100), host, slot, change));
                }
            }
        }
    }
}

/// Chooses when a fault begins, and whether and when it ends.
fn schedule(fault: Fault, host: usize, rng: &mut Rng) -> Planned {
    let begin = match fault {
        _ if fault.is_from_start() => 0,
        Fault::LongSuspension => rng.u64(8..12),
        _ => rng.u64(8..26),
    };
    let durations: &[Option<u64>] = match fault {
        // These outlast a probe, a suspicion, a stream or a restart, and a push/pull or the gossip to the dead.
        Fault::Suspension => &[Some(3), Some(8), Some(15), Some(40)],
        Fault::LongSuspension => &[Some(65)],
        Fault::Reboot => &[Some(4), Some(15), Some(35)],
        Fault::Restart => &[Some(0)],
        Fault::Crash => &[None, Some(12)],
        Fault::CutOff | Fault::LostAddress => &[None, None, Some(15), Some(25)],
        Fault::OutgoingOnly(_) => &[None, Some(32)],
        _ => &[None],
    };
    Planned { host, fault, begin, end: durations[rng.usize(..durations.len())].map(|it| begin + it) }
}

/// A second fault that reveals the damage of the first, and that chance would rarely pair with it.
fn follow_up(first: Planned, rng: &mut Rng) -> Option<Planned> {
    let Planned { host, fault, begin, .. } = first;
    match fault {
        Fault::FullDisk | Fault::ReadOnlyDisk | Fault::ClockStep(_) => {
            let begin = begin + rng.u64(15..25);
            Some(Planned { host, fault: Fault::Restart, begin, end: Some(begin) })
        }
        Fault::Suspension | Fault::LongSuspension => {
            let fault = [Fault::PowerLoss, Fault::Leave][rng.usize(..2)];
            Some(Planned { host: rng.usize(1..HOSTS), fault, begin: begin + rng.u64(4..12), end: None })
        }
        _ => None,
    }
}
