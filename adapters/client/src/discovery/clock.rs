//! Time and randomness for the core's state machines.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use tidings_core::Time;
use tokio::time::Instant;

use super::store::Store;

/// Time as the core counts it, on tokio's clock.
#[derive(Clone, Copy, Debug)]
pub(super) struct Clock(Instant);

impl Clock {
    pub(super) fn start() -> Clock {
        Clock(Instant::now())
    }

    pub(super) fn now(&self) -> Time {
        Time::ZERO + self.0.elapsed()
    }

    pub(super) fn instant(&self, time: Time) -> Instant {
        self.0 + time.since(Time::ZERO)
    }
}

pub(super) fn random(store: &dyn Store) -> u64 {
    let mut bytes = [0; 8];
    bytes.copy_from_slice(&seed(store)[..8]);
    u64::from_le_bytes(bytes)
}

/// A new seed for jitter or an ID. It comes from the store if that can be simulated, and otherwise from the OS.
pub(super) fn seed(store: &dyn Store) -> [u8; 32] {
    let Some(number) = store.next_seed() else { return system_seed() };
    let mut seed = [0; 32];
    for (word, index) in seed.chunks_exact_mut(8).zip(0_u8..) {
        word.copy_from_slice(
            &BuildHasherDefault::<DefaultHasher>::new().hash_one((number, index)).to_le_bytes(),
        );
    }
    seed
}

/// If the OS has no randomness, it is the same in all processes.
#[expect(clippy::disallowed_methods, reason = "only for stores on a real network")]
pub(super) fn system_seed() -> [u8; 32] {
    let mut seed = [0; 32];
    let _ = getrandom::fill(&mut seed);
    seed
}
