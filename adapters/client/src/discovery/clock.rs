//! Time and randomness for the core's state machines.

use tidings_core::Time;
use tokio::time::Instant;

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

pub(super) fn random() -> u64 {
    let mut bytes = [0; 8];
    bytes.copy_from_slice(&seed()[..8]);
    u64::from_ne_bytes(bytes)
}

/// A new RNG seed. Only jitter depends on it; if the OS has no randomness, it is the same in all processes.
pub(super) fn seed() -> [u8; 32] {
    let mut seed = [0; 32];
    let _ = getrandom::fill(&mut seed);
    seed
}
