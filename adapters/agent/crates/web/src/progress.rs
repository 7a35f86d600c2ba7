//! How long a client may take to send a request.

use std::time::Duration;

use tokio::time::Instant;

/// The minimum average rate, in bytes per second.
const RATE_MIN: u64 = 500;

/// The progress of an upload. It may take long on a slow link, but must neither stall nor trickle for ever.
#[derive(Clone, Copy, Debug)]
pub(super) struct Progress {
    /// The longest pause, and the grace period of the average rate.
    pause_max: Duration,
    begun: Instant,
    last: Instant,
    bytes: u64,
}

impl Progress {
    /// Starts the clock.
    pub(super) fn new(pause_max: Duration) -> Self {
        let now = Instant::now();
        Progress { pause_max, begun: now, last: now, bytes: 0 }
    }

    /// Records received bytes.
    pub(super) fn add(&mut self, bytes: usize) {
        self.last = Instant::now();
        self.bytes += bytes as u64;
    }

    /// When the upload times out, unless more bytes arrive.
    pub(super) fn deadline(&self) -> Instant {
        let earned = Duration::from_millis(self.bytes.saturating_mul(1000 / RATE_MIN));
        (self.last + self.pause_max).min(self.begun + self.pause_max + earned)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_standstill_and_a_trickle_end_it() {
        let pause_max = Duration::from_secs(10);
        let begun = Instant::now();
        // Bytes, the second at which the last of them came, and the second at which it ends.
        for (bytes, last, end) in [
            (0, 0, 10),
            // Ahead of the minimum rate.
            (450_000, 15, 25),
            (450_000, 0, 10),
            // 500 bytes a second are enough, and a byte in each is not.
            (50_000, 100, 110),
            (49, 49, 10),
            (5_000, 19, 20),
        ] {
            let at = |secs| begun + Duration::from_secs(secs);
            let progress = Progress { pause_max, begun, last: at(last), bytes };
            let deadline = progress.deadline();
            assert!(deadline >= at(end) && deadline < at(end + 1), "{bytes} bytes until {last}: {end}");
        }
    }
}
