//! Independent RNG streams, derived from the seed and a purpose.

use std::time::Duration;

/// What the simulator uses a stream of random numbers ([`SeededRng`]) for. Streams of different purposes are
/// independent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u64)]
pub enum Purpose {
    /// Seeding each node's own random number generator. Every start of every host gets a different seed.
    Node = 1,
    /// Choosing the network delay of each message. Each sending host has a separate stream.
    Latency = 2,
    /// Making an injected fault's random choices, such as which packets to drop. Each fault has a separate stream.
    Fault = 3,
    /// Making a workload's random choices, such as which member sends an event. Each task has a separate stream.
    Work = 4,
    /// Generating the faults, workloads and settings that a script's `[random]` section asks for.
    Script = 5,
    /// Shuffling simulation events that are scheduled for the same time.
    Ties = 6,
    /// Seeding the hash function that nodes use to store their member lists. All nodes share this seed.
    Views = 7,
    /// Making random setup choices, such as which members get the settings of a script's `[[variant]]` section.
    Settings = 8,
    /// Choosing which simulated health probes fail or hang. Each host has a separate stream.
    Checks = 9,
}

/// A reproducible stream of random numbers (splitmix64).
///
/// A stream is determined by the run's seed, a [`Purpose`], and an index such as a host ID. Drawing from one stream
/// never affects another, so adding a fault to a simulation does not change the numbers that other faults get.
///
/// ```
/// use tidings_sim::{Draw, Purpose};
///
/// let mut stream = Draw::of(7, Purpose::Work, 0);
/// let same = stream.clone();
/// assert_eq!((stream.u64(), stream.u64()), (same.nth(0), same.nth(1)));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeededRng {
    key: u64,
    drawn: u64,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `SeededRng`")]
pub type Draw = SeededRng;

const GOLDEN: u64 = 0x9e37_79b9_7f4a_7c15;

const fn scramble(z: u64) -> u64 {
    let z = (z ^ z >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let z = (z ^ z >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ z >> 31
}

impl SeededRng {
    /// Creates a stream from the run's `seed`. `index` distinguishes streams with the same `purpose`: for example, pass
    /// a host ID to give each host a separate stream.
    #[must_use]
    pub const fn of(seed: u64, purpose: Purpose, index: u64) -> Self {
        let key = scramble(seed.wrapping_add(GOLDEN));
        let key = scramble(key ^ (purpose as u64).wrapping_mul(GOLDEN));
        SeededRng { key: scramble(key ^ index.wrapping_mul(0xd6e8_feb8_6659_fd93)), drawn: 0 }
    }

    /// Derives an independent stream from this one. The same `index` always gives the same stream.
    #[must_use]
    pub const fn part(&self, index: u64) -> Self {
        SeededRng {
            key: scramble(self.key ^ index.wrapping_add(1).wrapping_mul(0xd6e8_feb8_6659_fd93)),
            drawn: 0,
        }
    }

    /// Returns the `n`-th number of the stream, counting from 0, without advancing the stream.
    #[must_use]
    pub const fn nth(&self, n: u64) -> u64 {
        scramble(self.key.wrapping_add(n.wrapping_add(1).wrapping_mul(GOLDEN)))
    }

    /// Returns the next 64 random bits.
    pub const fn u64(&mut self) -> u64 {
        let number = self.nth(self.drawn);
        self.drawn += 1;
        number
    }

    /// Returns a uniformly random number in `0..n`, or 0 if `n` is 0. The bias is below `n / 2^64`.
    pub fn below(&mut self, n: u64) -> u64 {
        ((u128::from(self.u64()) * u128::from(n)) >> 64) as u64
    }

    /// Returns a random index into a collection of length `n`.
    pub fn index(&mut self, n: usize) -> usize {
        self.below(n as u64) as usize
    }

    /// Returns a uniformly random number in `[0, 1)`.
    pub fn unit(&mut self) -> f64 {
        unit(self.u64())
    }

    /// Returns `true` with this probability.
    pub fn chance(&mut self, probability: f64) -> bool {
        self.unit() < probability
    }

    /// Returns a uniformly random duration from `low` to `high`, inclusive.
    pub fn between(&mut self, low: Duration, high: Duration) -> Duration {
        let (low, high) = (low.as_nanos() as u64, high.as_nanos() as u64);
        Duration::from_nanos(low + self.below(high.saturating_sub(low) + 1))
    }

    /// Shuffles a slice (Fisher-Yates).
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.index(last + 1));
        }
    }

    /// Returns `count` distinct numbers from `0..n` in random order, or all of them if `n` is less than `count`.
    pub fn choose(&mut self, n: usize, count: usize) -> Vec<usize> {
        let mut all: Vec<usize> = (0..n).collect();
        self.shuffle(&mut all);
        all.truncate(count);
        all
    }

    /// Returns 32 random bytes, for seeding a node's RNG.
    pub fn seed(&mut self) -> [u8; 32] {
        let mut seed = [0; 32];
        for part in seed.chunks_exact_mut(8) {
            part.copy_from_slice(&self.u64().to_le_bytes());
        }
        seed
    }
}

/// Maps a number to a fraction in `[0, 1)`, with 53 bits of precision.
#[must_use]
pub(crate) fn unit(number: u64) -> f64 {
    (number >> 11) as f64 / (1u64 << 53) as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_of_different_purposes_and_indices_differ() {
        let mut firsts: Vec<u64> = (0..100)
            .flat_map(|index| {
                [Purpose::Node, Purpose::Latency, Purpose::Fault]
                    .map(|purpose| SeededRng::of(1, purpose, index).u64())
            })
            .collect();
        firsts.sort_unstable();
        firsts.dedup();
        assert_eq!(firsts.len(), 300);
    }

    #[test]
    fn numbers_are_uniform() {
        let mut draw = SeededRng::of(3, Purpose::Work, 0);
        let mut counts = [0u32; 10];
        for _ in 0..100_000 {
            counts[draw.index(10)] += 1;
        }
        // Chi-square with 9 degrees of freedom: 27.9 is exceeded once in a thousand times.
        let chi: f64 = counts.iter().map(|c| (f64::from(*c) - 1e4).powi(2) / 1e4).sum();
        assert!(chi < 27.9, "{counts:?}");
        let mean: f64 = (0..100_000).map(|_| draw.unit()).sum::<f64>() / 1e5;
        assert!((mean - 0.5).abs() < 0.005, "{mean}");
    }

    #[test]
    fn a_choice_has_no_one_twice() {
        let mut chosen = SeededRng::of(1, Purpose::Fault, 9).choose(20, 12);
        assert_eq!(chosen.len(), 12);
        chosen.sort_unstable();
        chosen.dedup();
        assert_eq!(chosen.len(), 12);
        assert_eq!(SeededRng::of(1, Purpose::Fault, 9).choose(3, 12).len(), 3);
    }
}
