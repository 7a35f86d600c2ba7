//! Clocks that run up to a tenth wrong.

use tidings_core::Time;
use tidings_sim::SeededRng;

/// The share by which a clock may run fast or slow.
const WRONG_MAX: f64 = 0.1;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    rate: f64,
}

impl Clock {
    /// Half of all clocks are as wrong as they may be.
    pub(crate) fn of(draw: &mut SeededRng) -> Self {
        let wrong = match draw.below(4) {
            0 => -1.0,
            1 => 1.0,
            _ => 2.0 * draw.unit() - 1.0,
        };
        Clock { rate: 1.0 + WRONG_MAX * wrong }
    }

    /// What it shows at a moment of the simulation.
    pub(crate) fn read(self, now: Time) -> Time {
        Time::from_nanos((now.as_nanos() as f64 * self.rate) as u64)
    }

    /// The moment at which it shows this.
    pub(crate) fn moment(self, time: Time) -> Time {
        // Rounding must not make it a moment too early.
        Time::from_nanos(((time.as_nanos() as f64 / self.rate).ceil() as u64).saturating_add(2))
    }
}
