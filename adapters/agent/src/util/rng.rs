//! A non-cryptographic RNG, for jitter and for shuffling the results of DNS and prepared queries.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The step of the sequence: odd, and no pattern in its bits.
const STEP: u64 = 0x9e37_79b9_7f4a_7c15;

/// A SplitMix64 generator for concurrent use.
#[derive(Debug)]
pub(crate) struct SharedRng(AtomicU64);

impl SharedRng {
    pub(crate) const fn new(seed: u64) -> SharedRng {
        SharedRng(AtomicU64::new(seed))
    }

    /// Seeds the generator from the system.
    ///
    /// # Errors
    /// The system's random source is unavailable.
    pub(crate) fn seeded() -> Result<SharedRng, getrandom::Error> {
        let mut seed = [0; 8];
        getrandom::fill(&mut seed)?;
        Ok(SharedRng::new(u64::from_le_bytes(seed)))
    }

    fn draw(&self) -> u64 {
        let mut bits = self.0.fetch_add(STEP, Ordering::Relaxed).wrapping_add(STEP);
        bits = (bits ^ bits >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ bits >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        bits ^ bits >> 31
    }

    /// A random duration below `time`.
    pub(crate) fn jitter(&self, time: Duration) -> Duration {
        Duration::from_nanos(((u128::from(self.draw()) * time.as_nanos()) >> 64) as u64)
    }

    /// Shuffles a list uniformly.
    pub(crate) fn shuffle<T>(&self, list: &mut [T]) {
        for last in (1..list.len()).rev() {
            let index = (u128::from(self.draw()) * (last as u128 + 1)) >> 64;
            list.swap(last, index as usize);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_order_comes_up_about_as_often() {
        let rng = SharedRng::new(1);
        let mut seen = std::collections::BTreeMap::<[u8; 3], u32>::new();
        for _ in 0..6000 {
            let mut list = [0, 1, 2];
            rng.shuffle(&mut list);
            *seen.entry(list).or_default() += 1;
        }
        assert_eq!(seen.len(), 6);
        assert!(seen.values().all(|count| (850..1150).contains(count)), "{seen:?}");
    }
}
