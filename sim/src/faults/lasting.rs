//! The kinds of lasting faults, and what they do to hosts and links (`sim/docs/scripts.md#lasting-faults`).

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::inject::{Effect, Injector};
use super::plan::Undo;
use super::{FaultKind, LinkPick, Pick, RestartMode, Shape};
use crate::net::condition::Change;
use crate::net::{LinkFault, Links};

/// The largest packet that a small MTU lets through, in bytes.
const MTU: usize = 1280;

/// A fault for [`FaultKind::Lasting`]. Most never heal. Network faults affect all links of the selected hosts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum LastingFault {
    /// [`Script::expand`](crate::Script::expand) draws up to three faults and their hosts, and decides whether the
    /// cluster uses batches and encryption.
    #[default]
    Random,
    /// No fault. The run has the same workload and deadlines.
    None,
    /// UDP is blocked in both directions.
    NoUdp,
    /// The hosts receive no datagrams.
    NoUdpIn,
    /// The hosts' datagrams are dropped.
    NoUdpOut,
    /// TCP is blocked in both directions.
    NoTcp,
    /// Attempts to connect to the hosts time out.
    NoTcpIn,
    /// The hosts' attempts to connect time out.
    NoTcpOut,
    /// Attempts to connect to the hosts are rejected.
    RejectedTcp,
    /// Datagrams above 1,280 bytes are dropped in both directions.
    SmallMtu,
    /// The hosts receive no datagrams above 1,280 bytes.
    SmallMtuIn,
    /// 10% of all packets are lost.
    Loss,
    /// The processes are paused for 1.3 s of every 1.6 s.
    Pauses,
    /// The processes run once a second.
    SlowLoop,
    /// Health probes hang, while a client registers their instance again every second.
    HungProbes,
    /// A client keeps registering large instances, and all members have a small `records_bytes_max`.
    Leak,
    /// Like `Leak`, but the leaking hosts have a higher limit than their peers, so they accept every registration.
    UnlimitedLeak,
    /// A check changes its status three times a second.
    Flapping,
    /// The hosts do not support batches, which turns batches off in the whole cluster.
    NoBatches,
    /// All packets above 1,280 bytes are dropped in both directions, so a connection hangs at its first large write.
    Tunnel,
    /// Two hosts cannot reach each other. Their other links work.
    UnreachablePair,
    /// UDP is blocked in both directions, and attempts to connect to the hosts time out.
    OnlyTcpOut,
    /// UDP is blocked in both directions, and attempts to connect to the hosts are rejected.
    OnlyTcpOutRejecting,
    /// Nothing reaches the hosts at their advertised addresses. They send from other addresses, which do work.
    WrongAddress,
    /// Like `WrongAddress`, but the other addresses only get responses on the connections that the hosts open.
    LostAddress,
    /// Like `WrongAddress`, but UDP is lost too, as if its socket were bound to the old address.
    ChangedAddress,
    /// The machines are suspended, and neither queue packets nor accept connections. Their monotonic clocks stand
    /// still, and their wall clocks are right when they resume.
    Suspend,
    /// Like `Suspend`, but the wall clocks stand still too.
    SuspendClocksStop,
    /// Like `Suspend`, but the monotonic clocks count the suspension too.
    SuspendClocksJump,
    /// The machines lose power, and start again with their disks when the fault ends.
    Reboot,
    /// The hosts are cut off from all others until the fault ends.
    Partition,
    /// The machines lose power for good.
    PowerLoss,
    /// The processes crash for good.
    Crash,
    /// The members leave the cluster.
    GracefulLeave,
    /// Members remember failed and left members for 45 s instead of 24 hours, and deletions for 90 s instead of 72 hours.
    ShortRetention,
}

impl LastingFault {
    /// The faults that can affect any number of hosts.
    pub(crate) const OF_HOSTS: [Self; 12] = [
        Self::NoUdp,
        Self::NoUdpIn,
        Self::NoUdpOut,
        Self::NoTcp,
        Self::NoTcpIn,
        Self::NoTcpOut,
        Self::RejectedTcp,
        Self::SmallMtu,
        Self::SmallMtuIn,
        Self::Loss,
        Self::Pauses,
        Self::SlowLoop,
    ];
    /// The faults of a single application.
    pub(crate) const OF_APPLICATIONS: [Self; 4] =
        [Self::HungProbes, Self::Leak, Self::UnlimitedLeak, Self::Flapping];

    /// The faults that leave a host able to call out, although nobody can call it.
    pub(crate) const UNREACHABLE: [Self; 5] = [
        Self::OnlyTcpOut,
        Self::OnlyTcpOutRejecting,
        Self::WrongAddress,
        Self::LostAddress,
        Self::ChangedAddress,
    ];
    pub(crate) const SUSPENSIONS: [Self; 3] =
        [Self::Suspend, Self::SuspendClocksStop, Self::SuspendClocksJump];
    pub(crate) const DEPARTURES: [Self; 3] = [Self::PowerLoss, Self::Crash, Self::GracefulLeave];

    /// Whether the fault takes its hosts away for a time, so that it needs a duration.
    pub(crate) fn is_temporary(self) -> bool {
        Self::SUSPENSIONS.contains(&self) || matches!(self, Self::Reboot | Self::Partition)
    }

    /// Whether the fault takes its hosts away, for a time or for good. Such a fault may begin after the others.
    pub(crate) fn is_absence(self) -> bool {
        self.is_temporary() || Self::DEPARTURES.contains(&self)
    }

    /// Whether the fault needs other hosts that do not have it.
    pub(crate) fn needs_bystanders(self) -> bool {
        self.is_absence()
            || Self::UNREACHABLE.contains(&self)
            || matches!(self, Self::Tunnel | Self::UnreachablePair)
    }

    /// The links that a network fault of these hosts affects.
    fn links(self, members: Pick) -> LinkPick {
        match self {
            Self::NoUdpIn | Self::NoTcpIn | Self::RejectedTcp | Self::SmallMtuIn => {
                LinkPick { from: Pick::All, to: members, both: false }
            }
            Self::NoUdpOut | Self::NoTcpOut => LinkPick { from: members, to: Pick::All, both: false },
            _ => LinkPick { from: members, to: Pick::All, both: true },
        }
    }

    /// The ordinary fault with the same effect, if there is one.
    pub(super) fn ordinary(self, members: Pick) -> Option<FaultKind> {
        let (links, ms) = (self.links(members.clone()), Duration::from_millis);
        Some(match self {
            Self::NoUdp | Self::NoUdpIn | Self::NoUdpOut => {
                FaultKind::Block { datagrams: true, streams: false, links }
            }
            Self::NoTcp => FaultKind::Block { datagrams: false, streams: true, links },
            Self::RejectedTcp => FaultKind::Reject { links },
            Self::SmallMtu | Self::SmallMtuIn => FaultKind::Mtu { bytes: MTU, links },
            Self::Loss => FaultKind::Loss { rate: 0.1, links },
            Self::Pauses => FaultKind::Pauses { members, on: ms(1300), off: ms(300) },
            Self::SlowLoop => FaultKind::Pauses { members, on: ms(999), off: ms(1) },
            Self::Reboot => FaultKind::PowerLoss { members, comes_back: RestartMode::WithState },
            Self::Partition => FaultKind::Partition { shape: Shape::Apart(members) },
            Self::PowerLoss => FaultKind::PowerLoss { members, comes_back: RestartMode::Never },
            Self::Crash => FaultKind::Crash { members, comes_back: RestartMode::Never, rolling: false },
            _ => return None,
        })
    }
}

impl<R> Injector<'_, R> {
    /// Starts a lasting fault that has no ordinary equivalent.
    pub(super) fn start_lasting(&mut self, kind: LastingFault, members: &Pick) {
        let hosts: BTreeSet<_> = self.pick(members).into_iter().collect();
        let everything = Change::Block { datagrams: true, streams: true };
        match kind {
            LastingFault::NoTcpIn | LastingFault::NoTcpOut => {
                let links = self.links_of(kind, members);
                self.activate(LinkFault::silent_firewall(links, self.draw()));
            }
            LastingFault::HungProbes => {
                for host in hosts {
                    self.hosts[host].probes_hang = true;
                }
            }
            LastingFault::Tunnel => {
                self.activate(LinkFault::tunnel(Links::Touching(hosts), MTU, self.draw()))
            }
            LastingFault::UnreachablePair => {
                self.impose(Links::Between { from: hosts.clone(), to: hosts, both: true }, everything);
            }
            LastingFault::OnlyTcpOut => {
                self.block_udp(LastingFault::NoUdp, members);
                self.start_lasting(LastingFault::NoTcpIn, members);
            }
            LastingFault::OnlyTcpOutRejecting => {
                self.block_udp(LastingFault::NoUdp, members);
                let links = self.links_of(LastingFault::RejectedTcp, members);
                self.activate(LinkFault::firewall(links, self.draw()));
            }
            LastingFault::WrongAddress => {
                for host in hosts {
                    self.net.misaddress(host, self.hosts[host].addr().port());
                    self.planned().undo.push(Undo::Address(host));
                }
            }
            LastingFault::LostAddress => {
                self.start_lasting(LastingFault::WrongAddress, members);
                self.start_lasting(LastingFault::NoTcpIn, members);
                self.block_udp(LastingFault::NoUdpIn, members);
            }
            LastingFault::ChangedAddress => {
                self.start_lasting(LastingFault::WrongAddress, members);
                self.block_udp(LastingFault::NoUdp, members);
            }
            LastingFault::Suspend | LastingFault::SuspendClocksStop | LastingFault::SuspendClocksJump => {
                if kind == LastingFault::SuspendClocksStop {
                    // The process cannot read its clock before it resumes, so it loses all of the time at once.
                    let lasts = self.planned().fault.lasts.unwrap_or_default();
                    for &host in &hosts {
                        self.hosts[host].clock.delay_time_of_day(lasts);
                    }
                }
                // The links must be back before the process, which sends as soon as it resumes.
                self.impose(Links::Touching(hosts), everything);
                let members = members.clone();
                self.hamper(&match kind {
                    LastingFault::SuspendClocksJump => FaultKind::Freeze { members },
                    _ => FaultKind::Suspend { members },
                });
            }
            LastingFault::GracefulLeave => self.effects.extend(hosts.into_iter().map(Effect::Leave)),
            // The workload or the members' settings implement the others.
            _ => {}
        }
    }

    fn links_of(&self, kind: LastingFault, members: &Pick) -> Links {
        kind.links(members.clone()).of(self.hosts.len(), self.net, &mut self.faults.picks(self.number))
    }

    /// Drops the datagrams on the links that a fault of this kind affects.
    fn block_udp(&mut self, kind: LastingFault, members: &Pick) {
        self.impose(self.links_of(kind, members), Change::Block { datagrams: true, streams: false });
    }
}
