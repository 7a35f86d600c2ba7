//! The lasting faults of a run, and the paths that they leave.

use std::time::Duration;

use tidings_core::{Config, Time};

use crate::faults::LastingFault::{
    self, Leak, NoBatches, NoTcp, NoTcpIn, NoTcpOut, NoUdp, NoUdpIn, NoUdpOut, Partition, Pauses, Reboot,
    RejectedTcp, ShortRetention, SlowLoop, SmallMtu, SmallMtuIn, Tunnel, UnlimitedLeak,
};
use crate::faults::{Fault, FaultKind, Pick};
use crate::net::HostId;

/// `records_bytes_max` in runs with a leak.
pub(super) const SMALL_CATALOG: usize = 400_000;
/// How long members remember departed members, and deletions, in runs with a short retention.
pub(super) const DEPARTURES_KEPT: Duration = Duration::from_secs(45);
pub(super) const DELETIONS_KEPT: Duration = Duration::from_secs(90);
/// The time that a cluster has to notice that a host has become unreachable, or reachable again.
pub(super) const REACHABILITY_DEADLINE: Duration = Duration::from_secs(20);
/// The time that a partition has to heal. Members try to reconnect only every 30 s.
pub(super) const HEALING_DEADLINE: Duration = Duration::from_secs(75);
/// How long a run keeps watching for flapping and old news. It includes a push/pull of every small cluster's members.
const WATCH: Duration = Duration::from_secs(35);
/// Clients stop this long before a reboot, because nobody can say whether an unconfirmed write survives it.
const LAST_WRITE: Duration = Duration::from_secs(3);

const NO_UDP: [LastingFault; 3] = [NoUdp, NoUdpIn, NoUdpOut];
const NO_TCP_IN: [LastingFault; 3] = [NoTcp, NoTcpIn, RejectedTcp];

#[derive(Clone, Debug)]
pub(super) struct Planned {
    pub(super) kind: LastingFault,
    hosts: Pick,
    pub(super) start: Time,
    /// [`Time::MAX`] if the fault never ends.
    pub(super) end: Time,
}

impl Planned {
    pub(super) fn selects(&self, host: HostId) -> bool {
        match &self.hosts {
            Pick::These(hosts) => hosts.contains(&host),
            _ => true,
        }
    }

    fn is_active(&self, now: Time) -> bool {
        self.start <= now && now < self.end
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Setup {
    faults: Vec<Planned>,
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
        let planned = faults.iter().map(|fault| {
            let FaultKind::Lasting { kind, members } = &fault.what else { return None };
            let start = Time::ZERO + fault.at;
            let end = fault.lasts.map_or(Time::MAX, |lasts| start + lasts);
            Some(Planned { kind: *kind, hosts: members.clone(), start, end })
        });
        let faults: Vec<Planned> = planned.collect::<Option<_>>()?;
        let rank = |host: &HostId| {
            let own = faults.iter().filter(|it| it.selects(*host));
            (own.clone().any(|it| it.kind.needs_bystanders()), own.count())
        };
        let hub = (0..members).min_by_key(rank).unwrap_or(0);
        Some(Setup { faults, members, onset, hub })
    }

    pub(crate) fn configure(&self, host: HostId, config: &mut Config) {
        config.suspicion.fast &= !self.has(host, &[NoBatches]);
        if (self.includes(Leak) || self.includes(UnlimitedLeak)) && !self.has(host, &[UnlimitedLeak]) {
            config.registry.records_bytes_max = SMALL_CATALOG;
        }
        if self.has(host, &[ShortRetention]) {
            config.members.reconnect_timeout = DEPARTURES_KEPT;
            config.members.tombstone_timeout = DEPARTURES_KEPT;
            config.registry.tombstone_for = DELETIONS_KEPT;
        }
    }

    pub(super) fn includes(&self, kind: LastingFault) -> bool {
        self.faults.iter().any(|it| it.kind == kind)
    }

    pub(super) fn faults_of(&self, host: HostId) -> impl Iterator<Item = &Planned> {
        self.faults.iter().filter(move |it| it.selects(host))
    }

    /// Whether the host has any of these faults at some time.
    pub(super) fn has(&self, host: HostId, kinds: &[LastingFault]) -> bool {
        self.faults_of(host).any(|it| kinds.contains(&it.kind))
    }

    /// The hosts of each fault that affects only some hosts.
    pub(super) fn named_hosts(&self) -> impl Iterator<Item = &[HostId]> {
        self.faults.iter().filter_map(|fault| match &fault.hosts {
            Pick::These(hosts) if fault.kind != NoBatches => Some(&hosts[..]),
            _ => None,
        })
    }

    fn can_dial(&self, from: HostId, to: HostId) -> bool {
        !self.has(from, &[NoTcp, NoTcpOut])
            && !self.has(to, &NO_TCP_IN)
            && !self.has(to, &LastingFault::UNREACHABLE)
    }

    /// Whether the host can open connections that carry any amount of data.
    pub(super) fn can_sync(&self, host: HostId) -> bool {
        self.can_dial(host, self.hub) && !self.has(host, &[Tunnel])
    }

    /// Whether small datagrams pass in both directions.
    pub(super) fn has_udp(&self, host: HostId) -> bool {
        !self.has(host, &NO_UDP) && !self.has(host, &LastingFault::UNREACHABLE)
    }

    /// Whether the host has UDP in both directions, or can open TCP connections. Only a tunnel may limit that UDP.
    pub(super) fn has_path(&self, host: HostId) -> bool {
        self.has_udp(host) && !self.has(host, &[SmallMtu, SmallMtuIn]) || self.can_sync(host)
    }

    /// Whether the host can exchange records that do not fit in a datagram.
    pub(super) fn has_tcp(&self, host: HostId) -> bool {
        (self.can_dial(host, self.hub) || self.can_dial(self.hub, host)) && !self.has(host, &[Tunnel])
    }

    /// When the packets of peers arrive at the host's advertised address again, by either protocol. `None` if they
    /// always do. Otherwise they do not from the onset.
    pub(super) fn unreachable_until(&self, host: HostId) -> Option<Time> {
        let has_no_tcp = self.has(host, &NO_TCP_IN) || self.has(self.hub, &[NoTcp, NoTcpOut]);
        let has_no_udp = self.has(host, &[NoUdp, NoUdpIn]) || self.has(self.hub, &[NoUdp, NoUdpOut]);
        if has_no_udp && has_no_tcp {
            return Some(Time::MAX);
        }
        self.faults_of(host).filter(|it| LastingFault::UNREACHABLE.contains(&it.kind)).map(|it| it.end).max()
    }

    pub(super) fn is_unreachable(&self, host: HostId, now: Time) -> bool {
        now >= self.onset && self.unreachable_until(host).is_some_and(|end| now < end)
    }

    /// Whether no probe of the host gets a response, even if it arrives.
    pub(super) fn is_mute(&self, host: HostId, now: Time) -> bool {
        self.is_unreachable(host, now)
            || now >= self.onset && self.has(host, &NO_UDP) && self.has(host, &NO_TCP_IN)
    }

    /// Since when an unreachable host has been able to find that out: the onset, or its return from an absence.
    pub(super) fn unreachable_since(&self, host: HostId, now: Time) -> Time {
        let returns = self.faults_of(host).filter(|it| it.kind.is_absence() && it.end <= now);
        returns.map(|it| it.end).max().unwrap_or(self.onset)
    }

    /// The fault that keeps the host away from the hub now.
    pub(super) fn absence(&self, host: HostId, now: Time) -> Option<&Planned> {
        self.faults_of(host).find(|it| it.kind.is_absence() && it.is_active(now))
    }

    pub(super) fn departs(&self, host: HostId) -> bool {
        self.has(host, &LastingFault::DEPARTURES)
    }

    pub(super) fn first_suspension(&self) -> Option<Time> {
        self.faults.iter().filter(|it| LastingFault::SUSPENSIONS.contains(&it.kind)).map(|it| it.start).min()
    }

    pub(super) fn last_resumption(&self, now: Time) -> Time {
        let suspensions = self.faults.iter().filter(|it| LastingFault::SUSPENSIONS.contains(&it.kind));
        suspensions.map(|it| it.end).filter(|end| *end <= now).max().unwrap_or(Time::ZERO)
    }

    /// Whether applications on the host use their member now.
    pub(super) fn has_clients(&self, host: HostId, now: Time) -> bool {
        self.faults_of(host).filter(|it| it.kind.is_absence()).all(|it| match it.kind {
            Partition => true,
            Reboot => now + LAST_WRITE < it.start || now >= it.end,
            _ => !it.is_active(now),
        })
    }

    /// When the host must be in touch with the cluster again, after the partitions that have ended by now.
    pub(super) fn healed_by(&self, host: HostId, now: Time) -> Time {
        let partitions = self.faults_of(host).filter(|it| it.kind == Partition && it.end <= now);
        partitions.map(|it| it.end + HEALING_DEADLINE).max().unwrap_or(Time::ZERO)
    }

    /// The time until which a run must watch to see all consequences of the faults.
    pub(super) fn watch_until(&self) -> Time {
        let absences = self.faults.iter().filter(|it| it.kind.is_absence());
        let absences = absences.map(|it| if it.end == Time::MAX { it.start } else { it.end });
        let unreachable = (0..self.members).filter_map(|host| self.unreachable_until(host));
        let unreachable =
            unreachable.map(|end| if end == Time::MAX { self.onset + REACHABILITY_DEADLINE } else { end });
        absences.chain(unreachable).map(|last| last + WATCH).max().unwrap_or(Time::ZERO)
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
