//! Resolves a fault's targets to host numbers: a random pick in a script does not show which hosts it hit.

use super::{FaultKind, Pick, Shape};
use crate::net::{HostId, Links, Net};
use crate::rng::SeededRng;

impl FaultKind {
    pub(crate) fn picks(&mut self) -> Vec<&mut Pick> {
        match self {
            Self::Loss { links, .. }
            | Self::Burst { links, .. }
            | Self::Duplicate { links, .. }
            | Self::Reorder { links, .. }
            | Self::Replay { links, .. }
            | Self::Corrupt { links, .. }
            | Self::Truncate { links, .. }
            | Self::DropType { links, .. }
            | Self::DropNth { links, .. }
            | Self::Delay { links, .. }
            | Self::Rate { links, .. }
            | Self::Mtu { links, .. }
            | Self::Block { links, .. }
            | Self::SlowStreams { links, .. }
            | Self::Reject { links }
            | Self::Clog { links } => vec![&mut links.from, &mut links.to],
            Self::Partition { shape } | Self::Flap { shape, .. } | Self::Mend { shape, .. } => match shape {
                Shape::Apart(members) | Shape::OneWay(members) => vec![members],
                _ => Vec::new(),
            },
            Self::SwizzleClog { members, .. }
            | Self::ResetStreams { members, .. }
            | Self::Crash { members, .. }
            | Self::CrashAt { members, .. }
            | Self::CrashAtWrite { members, .. }
            | Self::CrashAtReply { members, .. }
            | Self::SlowDisk { members, .. }
            | Self::PowerLoss { members, .. }
            | Self::RestartAlone { members, .. }
            | Self::Replace { members, .. }
            | Self::Lasting { members, .. }
            | Self::ReuseAddress { members, .. }
            | Self::Freeze { members }
            | Self::FreezeAt { members, .. }
            | Self::BlockIo { members }
            | Self::Pauses { members, .. }
            | Self::Naps { members, .. }
            | Self::SlowCpu { members, .. }
            | Self::ClockJump { members, .. }
            | Self::ClockBack { members, .. }
            | Self::ClockDrift { members, .. }
            | Self::CoarseTimers { members, .. }
            | Self::LateTimers { members, .. }
            | Self::Suspend { members }
            | Self::FullDisk { members }
            | Self::Hostile { members, .. } => vec![members],
        }
    }

    /// The shape, if this fault is a partition.
    pub(crate) const fn shape_mut(&mut self) -> Option<&mut Shape> {
        match self {
            Self::Partition { shape } | Self::Flap { shape, .. } | Self::Mend { shape, .. } => Some(shape),
            _ => None,
        }
    }

    /// Returns the hosts that this fault lists by ID, with [`Pick::These`]. The result is empty if the fault selects
    /// hosts in another way, such as at random. It is also empty for partitions and forged messages
    /// ([`Hostile`](Self::Hostile)), because those can affect every host.
    #[must_use]
    pub fn members(&self) -> Vec<HostId> {
        // A partition affects both sides, and a forgery any receiver.
        if let Self::Partition { .. } | Self::Flap { .. } | Self::Mend { .. } | Self::Hostile { .. } = self {
            return Vec::new();
        }
        let mut of = self.clone();
        let named = of.picks().into_iter().map(|pick| match pick {
            Pick::These(hosts) => Some(std::mem::take(hosts)),
            // Links to or from all hosts affect every member.
            _ => None,
        });
        named.collect::<Option<Vec<_>>>().unwrap_or_default().concat()
    }

    /// This fault among `n` hosts, with random picks replaced by hosts drawn from `picks`.
    pub(super) fn struck(&self, n: usize, net: &Net, picks: &mut SeededRng) -> FaultKind {
        let mut fault_kind = self.clone();
        if let Some(shape) = fault_kind.shape_mut() {
            match shape.links(n, net, picks) {
                // A two-sided partition is fully described by one side.
                Links::Across(side) if !side.is_empty() && side.values().all(|group| *group == 1) => {
                    *shape = Shape::Apart(Pick::These(side.into_keys().collect()));
                }
                Links::Between { to: deaf, .. } => {
                    *shape = Shape::OneWay(Pick::These(deaf.into_iter().collect()));
                }
                _ => {}
            }
            return fault_kind;
        }
        for pick in fault_kind.picks() {
            if let Pick::Random(_) | Pick::Share(_) | Pick::Zone(_) = pick {
                let mut hosts = pick.of(n, net, picks);
                hosts.sort_unstable();
                *pick = Pick::These(hosts);
            }
        }
        fault_kind
    }
}
