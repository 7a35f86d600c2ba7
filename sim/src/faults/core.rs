//! Faults that never heal.
//!
//! A fault that always heals hides the livelock that a permanent one would cause. So the last phase of a run
//! can heal only a [`Core`] of hosts, while the others stay dead or cut off. A [`LastingFault`] also stays in effect
//! on the hosts that the run checks.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{FaultKind, LinkPick, Pick, RestartMode};
use crate::net::{HostId, Net};
use crate::rng::{Purpose, SeededRng};

/// The RNG stream that selects the core. No fault uses this number.
const STREAM: u64 = u64::MAX;
/// The share of hosts outside the core that die under `Fate::Mixed`.
const DEAD_SHARE: f64 = 0.3;

/// The part of a cluster (the *core*) that recovers when a script's faults end. The other hosts stay down or cut off,
/// which tests that the core converges without them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Core {
    /// The hosts in the core. After the script's faults end, these hosts can communicate normally with each other.
    pub members: Pick,
    /// What happens to the hosts outside the core. Default: [`Fate::Mixed`].
    #[serde(default)]
    pub others: Fate,
}

/// What happens to the hosts that never recover in a simulation. When a script's faults end, only a chosen group of
/// hosts, the [`Core`], recovers. All other hosts get this permanent fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fate {
    /// The hosts outside the [`Core`] (the group that recovers) lose power and never restart.
    Dead,
    /// All traffic between the [`Core`] (the hosts that recover) and the other hosts is blocked.
    CutOff,
    /// The hosts that never recover can send to the recovered hosts (the [`Core`]), but receive nothing from them.
    Deaf,
    /// The hosts that never recover can receive from the recovered hosts (the [`Core`]), but cannot send to them.
    Mute,
    /// Each host outside the [`Core`] (the group that recovers) loses power with a probability of 30%. The remaining
    /// ones all get the same fault, chosen at random from `CutOff`, `Deaf` and `Mute`.
    #[default]
    Mixed,
}

impl Core {
    fn draw(seed: u64) -> SeededRng {
        SeededRng::of(seed, Purpose::Fault, STREAM)
    }

    /// The members of the core among `n` hosts, and the rest.
    pub(crate) fn among(&self, n: usize, net: &Net, seed: u64) -> (Vec<HostId>, Vec<HostId>) {
        let mut core = self.members.of(n, net, &mut Self::draw(seed));
        core.sort_unstable();
        let others = (0..n).filter(|host| core.binary_search(host).is_err()).collect();
        (core, others)
    }

    /// The faults that permanently separate the others from the core.
    pub(crate) fn partings(&self, core: &[HostId], mut others: Vec<HostId>, seed: u64) -> Vec<FaultKind> {
        let mut draw = Self::draw(seed).part(1);
        let mut dead = Vec::new();
        let mut fate = self.others;
        if fate == Fate::Mixed {
            (dead, others) = others.into_iter().partition(|_| draw.chance(DEAD_SHARE));
            fate = [Fate::CutOff, Fate::Deaf, Fate::Mute][draw.index(3)];
        }
        if fate == Fate::Dead {
            dead.append(&mut others);
        }
        let mut fault_kinds = Vec::new();
        if !dead.is_empty() {
            fault_kinds
                .push(FaultKind::PowerLoss { members: Pick::These(dead), comes_back: RestartMode::Never });
        }
        if others.is_empty() || core.is_empty() {
            return fault_kinds;
        }
        let (core, others) = (Pick::These(core.to_vec()), Pick::These(others));
        let links = match fate {
            Fate::Deaf => LinkPick { from: core, to: others, both: false },
            Fate::Mute => LinkPick { from: others, to: core, both: false },
            Fate::CutOff | Fate::Dead | Fate::Mixed => LinkPick { from: core, to: others, both: true },
        };
        fault_kinds.push(FaultKind::Block { datagrams: true, streams: true, links });
        fault_kinds
    }
}

/// A fault that never heals, for [`FaultKind::Lasting`]. Network faults affect all links of the selected hosts.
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

    /// The links that a network fault of these hosts affects.
    pub(super) fn links(self, members: Pick) -> LinkPick {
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
            Self::SmallMtu | Self::SmallMtuIn => FaultKind::Mtu { bytes: 1280, links },
            Self::Loss => FaultKind::Loss { rate: 0.1, links },
            Self::Pauses => FaultKind::Pauses { members, on: ms(1300), off: ms(300) },
            Self::SlowLoop => FaultKind::Pauses { members, on: ms(999), off: ms(1) },
            _ => return None,
        })
    }
}
