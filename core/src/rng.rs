//! The node's one source of randomness.

use core::time::Duration;

use chacha20::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng as _};

use crate::interface::time::nanos;

/// A generator made from the seed given to the node. ChaCha's stream is specified, so the same
/// seed draws the same numbers with every release and on every platform.
///
/// It keeps one block of the stream: the library's own generator keeps four, a tenth of what an idle node takes.
#[derive(Clone, Debug)]
pub(crate) struct Rng {
    seed: [u8; 32],
    /// Words of the stream before the block.
    before: u64,
    block: [u32; BLOCK],
    /// Words of the block that were drawn.
    drawn: u8,
}

/// Words of a block.
const BLOCK: usize = 16;

/// A user of random numbers that must not affect those of the protocol. The value is ChaCha's stream number.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Substream {
    Requests = 1,
    Actor = 2,
}

impl Rng {
    pub(crate) fn new(seed: [u8; 32]) -> Self {
        let mut rng = Rng { seed, before: 0, block: [0; BLOCK], drawn: 0 };
        rng.read_block();
        rng
    }

    /// An independent generator. Each call starts it from the beginning, so a user makes it once.
    pub(crate) fn substream(&self, user: Substream) -> Self {
        let (mut stream, mut seed) = (ChaCha8Rng::from_seed(self.seed), [0; 32]);
        stream.set_stream(user as u64);
        stream.fill_bytes(&mut seed);
        Rng::new(seed)
    }

    fn read_block(&mut self) {
        let mut stream = ChaCha8Rng::from_seed(self.seed);
        stream.set_word_pos(self.before.into());
        self.block.fill_with(|| stream.next_u32());
    }

    pub(crate) fn u64(&mut self) -> u64 {
        let low = self.u32();
        u64::from(self.u32()) << 32 | u64::from(low)
    }

    pub(crate) fn u32(&mut self) -> u32 {
        if usize::from(self.drawn) == BLOCK {
            self.before += BLOCK as u64;
            self.drawn = 0;
            self.read_block();
        }
        let word = self.block[usize::from(self.drawn)];
        self.drawn += 1;
        word
    }

    pub(crate) fn fill(&mut self, bytes: &mut [u8]) {
        for part in bytes.chunks_mut(4) {
            part.copy_from_slice(&self.u32().to_le_bytes()[..part.len()]);
        }
    }

    /// Uniform in `0..n` without bias (Lemire's multiplication); 0 when `n` is 0.
    pub(crate) fn below(&mut self, n: u64) -> u64 {
        if n == 0 {
            return 0;
        }
        let mut product = u128::from(self.u64()) * u128::from(n);
        if (product as u64) < n {
            let threshold = n.wrapping_neg() % n;
            while (product as u64) < threshold {
                product = u128::from(self.u64()) * u128::from(n);
            }
        }
        (product >> 64) as u64
    }

    /// Uniform in `0..n`, for ranks and indices.
    pub(crate) fn index(&mut self, n: usize) -> usize {
        self.below(n as u64) as usize
    }

    /// Uniform in `[0, 1)`, 53 bits fine.
    pub(crate) fn unit(&mut self) -> f64 {
        (self.u64() >> 11) as f64 / (1u64 << 53) as f64
    }

    /// A random part of `interval`: the first delay of a periodic task.
    pub(crate) fn part_of(&mut self, interval: Duration) -> Duration {
        Duration::from_nanos(self.below(nanos(interval)))
    }

    /// Puts a slice in random order (Fisher and Yates).
    pub(crate) fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.index(last + 1));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::vec;
    use std::vec::Vec;

    use quickcheck_macros::quickcheck;

    use super::*;

    /// What is drawn must not change with a release: runs are replayed from their seeds.
    #[quickcheck]
    fn it_draws_what_the_librarys_generator_draws(seed: u8, sizes: Vec<u8>) {
        let seed = [seed; 32];
        let (mut ours, mut theirs) = (Rng::new(seed), ChaCha8Rng::from_seed(seed));
        for size in sizes.into_iter().chain([0, 3, 64, 65]) {
            let size = usize::from(size);
            let (mut one, mut other) = (vec![0; size], vec![0; size]);
            ours.fill(&mut one);
            theirs.fill_bytes(&mut other);
            assert_eq!(one, other);
            assert_eq!((ours.u64(), ours.u32()), (theirs.next_u64(), theirs.next_u32()));
        }
    }
}
