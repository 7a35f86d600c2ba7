//! Draws the lasting faults of a seed.

use std::time::Duration;

use super::setup::{DELETIONS_KEPT, DEPARTURES_KEPT, Setup};
use crate::faults::LastingFault::{
    self, NoBatches, Partition, Pauses, Reboot, ShortRetention, SlowLoop, Tunnel, UnreachablePair,
};
use crate::faults::{Fault, FaultKind, Pick};
use crate::net::HostId;
use crate::rng::SeededRng;

/// Draws up to three different faults that leave paths between most members, and at least four. A suspension comes with
/// departures of other members.
pub(crate) fn draw(members: usize, onset: Duration, rng: &mut SeededRng) -> Vec<Fault> {
    let kinds = [
        &LastingFault::OF_HOSTS[..],
        &LastingFault::OF_APPLICATIONS,
        &LastingFault::UNREACHABLE,
        &LastingFault::SUSPENSIONS,
        &[LastingFault::None, Tunnel, UnreachablePair, Reboot, Partition],
    ]
    .concat();
    loop {
        let mut draw = Draw { members, onset, rng, faults: Vec::new() };
        let count = 1 + draw.rng.index(3);
        for index in draw.rng.choose(kinds.len(), count) {
            draw.add(kinds[index]);
        }
        if draw.rng.chance(0.3) {
            let host = draw.hosts(1);
            draw.push(NoBatches, host, onset, None);
        }
        if Setup::of(&draw.faults, members).is_some_and(|setup| has_right_answers(&setup)) {
            return draw.faults;
        }
    }
}

struct Draw<'a> {
    members: usize,
    onset: Duration,
    rng: &'a mut SeededRng,
    faults: Vec<Fault>,
}

impl Draw<'_> {
    fn add(&mut self, kind: LastingFault) {
        let several = (self.members / 4).max(2);
        let hosts = match self.rng.below(4) {
            _ if kind == UnreachablePair => self.hosts(2),
            2 if LastingFault::OF_HOSTS.contains(&kind) => self.hosts(several),
            3 if LastingFault::OF_HOSTS.contains(&kind) => Pick::All,
            2 | 3 if kind == Partition => self.hosts(several),
            2 if kind.needs_bystanders() => self.hosts(2),
            _ => self.hosts(1),
        };
        // The first fault marks the onset.
        let is_later = kind.is_absence() && !self.faults.is_empty();
        let at = self.onset + if is_later { self.seconds(0, 8) } else { Duration::ZERO };
        if LastingFault::SUSPENSIONS.contains(&kind) {
            return self.add_suspension(kind, hosts, at);
        }
        let lasts = if kind.is_temporary() {
            Some(self.seconds(1, 60))
        } else {
            (LastingFault::UNREACHABLE.contains(&kind) && self.rng.chance(0.5)).then(|| self.seconds(10, 60))
        };
        self.push(kind, hosts, at, lasts);
    }

    /// A suspension outlasts a suspicion, the gossip to the dead and a push/pull, the memory of departed members, or that
    /// of deletions.
    fn add_suspension(&mut self, kind: LastingFault, hosts: Pick, at: Duration) {
        let retention = [None, None, None, Some(DEPARTURES_KEPT), Some(DELETIONS_KEPT)][self.rng.index(5)];
        // Departures, their detection and reaping all take time.
        let lasts = retention.map_or(self.seconds(5, 80), |kept| kept + self.seconds(20, 60));
        self.push(kind, hosts, at, Some(lasts));
        if retention.is_some() {
            self.push(ShortRetention, Pick::All, self.onset, None);
        }
        for _ in 0..self.rng.index(4) {
            let kind = LastingFault::DEPARTURES[self.rng.index(LastingFault::DEPARTURES.len())];
            let (host, at) = (self.hosts(1), at + self.seconds(0, 10));
            self.push(kind, host, at, None);
        }
    }

    fn push(&mut self, kind: LastingFault, members: Pick, at: Duration, lasts: Option<Duration>) {
        self.faults.push(Fault { at, lasts, stream: None, what: FaultKind::Lasting { kind, members } });
    }

    fn hosts(&mut self, count: usize) -> Pick {
        Pick::These(self.rng.choose(self.members, count))
    }

    /// A duration in steps of 100 ms.
    fn seconds(&mut self, min: u64, max: u64) -> Duration {
        Duration::from_millis(1000 * min + 100 * self.rng.below(10 * (max - min) + 1))
    }
}

/// Whether enough members can know the truth under these faults.
fn has_right_answers(setup: &Setup) -> bool {
    let hosts = || 0..setup.members;
    let connected = || hosts().filter(|host| setup.has_path(*host) && !setup.departs(*host));
    let absences = |host: HostId| setup.faults_of(host).filter(|it| it.kind.is_absence());
    // Only a comparison over TCP brings the changes that a member has missed or forgotten.
    let can_catch_up = hosts()
        .all(|host| absences(host).all(|it| !it.kind.is_temporary() || setup.can_sync(host)))
        && (!setup.includes(Partition) && !setup.includes(ShortRetention)
            || connected().all(|it| setup.has_tcp(it)));
    // The sides of a partition that have forgotten each other need an operator.
    let can_heal = !(setup.includes(Partition) && setup.includes(ShortRetention));
    // Two schedules of pauses could keep a process from ever running.
    let is_pausing_twice = setup.includes(Pauses) && setup.includes(SlowLoop);
    let has_clean_hub = setup.named_hosts().all(|hosts| !hosts.contains(&setup.hub));
    connected().count() > (setup.members / 2).max(3)
        && hosts().all(|host| absences(host).count() <= 1)
        && has_clean_hub
        && can_catch_up
        && can_heal
        && !is_pausing_twice
}
