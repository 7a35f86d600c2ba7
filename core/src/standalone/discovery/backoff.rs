//! Exponential back-off with jitter.

use core::time::Duration;

use crate::Time;
use crate::rng::Rng;

/// The first pause.
const FIRST: Duration = Duration::from_millis(100);
/// The longest pause, before jitter.
const LONGEST: Duration = Duration::from_millis(3500);

/// When to retry: 0.1 s after an attempt, doubling up to 3.5 s, with 20 % jitter so that the clients of a recovering
/// store do not all retry at once.
///
/// A pause counts from when the attempt began. So no two attempts are more than 4.2 s apart, however long they wait for
/// an answer, if they end within 4 s; and less than 5 s also by a clock that is a tenth slow.
#[derive(Clone, Debug)]
pub struct Backoff {
    /// How often the first pause was doubled.
    doubled: u32,
    rng: Rng,
}

impl Backoff {
    /// Creates a back-off with this RNG seed for its jitter.
    #[must_use]
    pub fn new(seed: [u8; 32]) -> Self {
        Backoff { doubled: 0, rng: Rng::new(seed) }
    }

    /// An attempt that began at `begun` has failed: the moment of the next one.
    pub fn retry(&mut self, begun: Time) -> Time {
        let pause = LONGEST.min(FIRST * (1 << self.doubled));
        if pause < LONGEST {
            self.doubled += 1;
        }
        begun + pause * 4 / 5 + self.rng.part_of(pause * 2 / 5)
    }

    /// Whether the last attempt has failed.
    pub(super) fn has_failed(&self) -> bool {
        self.doubled > 0
    }

    /// Resets the pause after a successful attempt.
    pub fn reset(&mut self) {
        self.doubled = 0;
    }
}
