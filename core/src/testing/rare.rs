//! Rare branches, taken more often.
//!
//! A node takes them spontaneously: a reached limit, a busy peer, a full packet, a late timer. All are legal, so every
//! invariant must hold. Each branch is marked `rare!`. Whether it is enabled in a node, and when it fires, comes from its
//! own stream of the RNG seed: disabling one affects neither the others nor the node's own draws.

#[cfg(debug_assertions)]
use crate::collections::hash;

named! {
    /// A rare branch that a node may take.
    Rare,
    /// What happens there, in a few words.
    what: &'static str,
    /// A stream that a peer opens is rejected, as if the table were full.
    StreamsRefused = "an accepted stream is rejected",
    /// A request for an indirect probe is refused, as if the table were full.
    HelpRefused = "a request for an indirect probe is refused",
    /// A refutation skips some incarnations.
    RefutesFar = "a refutation skips some incarnations",
    /// A query is not delivered to the application, as if too many were open.
    QueryRefused = "a query is not delivered to the application",
    /// Memory is given back in the middle of work.
    MemoryReleased = "memory is given back after an input",
}

/// A set of rare branches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rares(u64);

const _: () = assert!(Rare::ALL.len() <= 64);

impl Rares {
    /// All branches.
    #[must_use]
    pub fn all() -> Self {
        Rare::ALL.iter().copied().collect()
    }

    /// Whether a branch is in the set.
    #[must_use]
    pub const fn contains(self, rare: Rare) -> bool {
        self.0 >> rare as u8 & 1 == 1
    }
}

impl FromIterator<Rare> for Rares {
    fn from_iter<I: IntoIterator<Item = Rare>>(rares: I) -> Self {
        Rares(rares.into_iter().fold(0, |set, rare| set | 1 << rare as u8))
    }
}

/// Which branches fire in one node, and when.
#[cfg(debug_assertions)]
#[derive(Clone, Debug)]
pub(crate) struct Strikes {
    seed: u64,
    awake: Rares,
    /// How often each branch was reached.
    passed: [u64; Rare::ALL.len()],
}

#[cfg(debug_assertions)]
impl Strikes {
    /// Enables about half of the branches in `allowed`.
    pub(crate) fn new(seed: &[u8; 32], allowed: Rares) -> Self {
        let seed = hash::bytes(0x7a9e, seed);
        let awake = |rare: &Rare| allowed.contains(*rare) && hash::mix(seed, 2 * *rare as u64) & 1 == 1;
        let awake = Rare::ALL.iter().copied().filter(awake).collect();
        Strikes { seed, awake, passed: [0; Rare::ALL.len()] }
    }

    /// Whether to take the branch this time. The rate varies by node and branch, from 1/2 to 1/16.
    pub(crate) fn strike(&mut self, rare: Rare) -> bool {
        if !self.awake.contains(rare) {
            return false;
        }
        let stream = hash::mix(self.seed, 2 * rare as u64 + 1);
        let passed = &mut self.passed[rare as usize];
        *passed += 1;
        let mask = (2 << (stream & 3)) - 1;
        hash::mix(stream, *passed) >> 8 & mask == 0
    }
}

#[cfg(all(test, debug_assertions))]
mod tests {
    use std::vec::Vec;

    use super::*;

    fn strikes(allowed: Rares, rare: Rare) -> Vec<bool> {
        let mut strikes = Strikes::new(&[7; 32], allowed);
        (0..200).map(|_| strikes.strike(rare)).collect()
    }

    #[test]
    fn a_branch_fires_independently_of_the_others() {
        for rare in Rare::ALL.iter().copied() {
            assert_eq!(strikes(Rares::all(), rare), strikes([rare].into_iter().collect(), rare), "{rare:?}");
            assert!(!strikes(Rares::default(), rare).contains(&true), "{rare:?}");
        }
    }

    #[test]
    fn each_branch_is_enabled_in_some_nodes_and_fires_at_times() {
        for rare in Rare::ALL.iter().copied() {
            let mut nodes = (0..64u8).map(|seed| Strikes::new(&[seed; 32], Rares::all()));
            let awake = nodes.clone().filter(|node| node.awake.contains(rare)).count();
            assert!((16..=48).contains(&awake), "{rare:?}: {awake} of 64");
            let mut node = nodes.find(|node| node.awake.contains(rare)).unwrap();
            let times = (0..1600).filter(|_| node.strike(rare)).count();
            assert!((50..=1000).contains(&times), "{rare:?}: {times} of 1600");
        }
    }
}
