//! Faults that never heal.
//!
//! A fault that always heals hides the livelock that a permanent one would cause. So the last phase of a run
//! can heal only a [`Core`] of hosts, while the others stay dead or cut off.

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
