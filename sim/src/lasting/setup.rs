//! The lasting faults of a run, and the paths that they leave.

use std::time::Duration;

use tidings_core::{Config, Time};

use crate::faults::LastingFault::{
    self, Leak, NoBatches, NoTcp, NoTcpIn, NoTcpOut, NoUdp, NoUdpIn, NoUdpOut, Pauses, RejectedTcp, SlowLoop,
    SmallMtu, SmallMtuIn, UnlimitedLeak,
};
use crate::faults::{Fault, FaultKind, Pick};
use crate::net::HostId;
use crate::rng::SeededRng;

/// `records_bytes_max` in runs with a leak.
pub(super) const SMALL_CATALOG: usize = 400_000;

#[derive(Clone, Debug)]
pub(crate) struct Setup {
    faults: Vec<(LastingFault, Pick)>,
    pub(super) members: usize,
    /// When the faults begin.
    pub(super) onset: Time,
    /// A host with the fewest faults. A fault affects all links of a host, so no other host is easier to reach.
    pub(super) hub: HostId,
}

impl Setup {
    /// `None` if none of an expanded script's faults is lasting.
    pub(crate) fn of(faults: &[Fault], members: usize) -> Option<Setup> {
        let onset = Time::ZERO + faults.first()?.at;
        let lasting = faults.iter().map(|fault| match &fault.what {
            FaultKind::Lasting { kind, members } => Some((*kind, members.clone())),
            _ => None,
        });
        Some(Setup::new(lasting.collect::<Option<_>>()?, members, onset))
    }

    fn new(faults: Vec<(LastingFault, Pick)>, members: usize, onset: Time) -> Setup {
        let count = |host: &HostId| faults.iter().filter(|(_, pick)| selects(pick, *host)).count();
        let hub = (0..members).min_by_key(count).unwrap_or(0);
        Setup { faults, members, onset, hub }
    }

    /// Draws up to three different faults that leave paths between most members, and at least four.
    pub(crate) fn draw(members: usize, rng: &mut SeededRng) -> Vec<(LastingFault, Pick)> {
        let kinds =
            [&LastingFault::OF_HOSTS[..], &LastingFault::OF_APPLICATIONS, &[LastingFault::None]].concat();
        loop {
            let count = 1 + rng.index(3);
            let faults = rng.choose(kinds.len(), count).into_iter().map(|index| {
                let pick = match rng.below(if index < LastingFault::OF_HOSTS.len() { 4 } else { 1 }) {
                    0 | 1 => Pick::These(rng.choose(members, 1)),
                    2 => Pick::These(rng.choose(members, (members / 4).max(2))),
                    _ => Pick::All,
                };
                (kinds[index], pick)
            });
            let setup = Setup::new(faults.collect(), members, Time::ZERO);
            let connected = (0..members).filter(|host| setup.has_path(*host)).count();
            // Two schedules of pauses could keep a process from ever running.
            let is_pausing_twice = setup.includes(Pauses) && setup.includes(SlowLoop);
            let has_clean_hub = setup.named_hosts().all(|hosts| !hosts.contains(&setup.hub));
            if connected > (members / 2).max(3) && has_clean_hub && !is_pausing_twice {
                return setup.faults;
            }
        }
    }

    pub(crate) fn configure(&self, host: HostId, config: &mut Config) {
        config.suspicion.fast &= !self.has(host, &[NoBatches]);
        if (self.includes(Leak) || self.includes(UnlimitedLeak)) && !self.has(host, &[UnlimitedLeak]) {
            config.registry.records_bytes_max = SMALL_CATALOG;
        }
    }

    fn includes(&self, kind: LastingFault) -> bool {
        self.faults.iter().any(|(it, _)| *it == kind)
    }

    /// Whether the host has any of these faults.
    pub(super) fn has(&self, host: HostId, kinds: &[LastingFault]) -> bool {
        self.faults.iter().any(|(kind, pick)| kinds.contains(kind) && selects(pick, host))
    }

    /// The hosts of each fault that affects only some hosts.
    pub(super) fn named_hosts(&self) -> impl Iterator<Item = &[HostId]> {
        self.faults.iter().filter_map(|(kind, pick)| match pick {
            Pick::These(hosts) if *kind != NoBatches => Some(&hosts[..]),
            _ => None,
        })
    }

    fn can_dial(&self, from: HostId, to: HostId) -> bool {
        !self.has(from, &[NoTcp, NoTcpOut]) && !self.has(to, &[NoTcp, NoTcpIn, RejectedTcp])
    }

    /// Whether the host has full-size UDP in both directions, or can open TCP connections.
    pub(super) fn has_path(&self, host: HostId) -> bool {
        !self.has(host, &[NoUdp, NoUdpIn, NoUdpOut, SmallMtu, SmallMtuIn]) || self.can_dial(host, self.hub)
    }

    /// Whether the host can exchange records that do not fit in a datagram.
    pub(super) fn has_tcp(&self, host: HostId) -> bool {
        self.can_dial(host, self.hub) || self.can_dial(self.hub, host)
    }

    /// The time that pauses may add between two hosts: two pauses, or four turns of a slow loop (an exchange over TCP),
    /// for each end and for the members in between.
    pub(super) fn allowance(&self, owner: HostId, reader: HostId) -> Duration {
        let millis = |host| {
            2600 * u64::from(self.has(host, &[Pauses])) + 4000 * u64::from(self.has(host, &[SlowLoop]))
        };
        Duration::from_millis(millis(owner) + millis(self.hub) + millis(reader))
    }
}

fn selects(pick: &Pick, host: HostId) -> bool {
    match pick {
        Pick::These(hosts) => hosts.contains(&host),
        _ => true,
    }
}
