//! A host's local clock.

use std::time::Duration;

use tidings_core::Time;

use crate::rng::SeededRng;

/// A simulated host's local clock, which can deviate from *world time*, the simulation's true time.
///
/// The host's process sees only this clock. Faults can make it jump, drift or stop. It has two readings: a monotonic
/// time, like Rust's `Instant`, and a time of day. Setting the clock back makes the time of day jump back. The
/// monotonic time cannot decrease, so it stands still for the same duration instead.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Clock {
    /// Whether the clock was ever changed. Until then it shows world time, a fast path because every event reads it.
    touched: bool,
    /// The world time of the last change. `shown` is what the clock read at that time.
    since: Time,
    shown: Time,
    /// Drift in parts per million. Positive is fast, and negative is slow.
    drift_ppm: i64,
    /// Timers fire only at multiples of this duration, in world time. Zero means that timers are exact.
    grain: Duration,
    /// Maximum timer delay, and the RNG that draws each delay.
    late: Option<(SeededRng, Duration)>,
    stopped: bool,
    /// Local time that must still pass before the clock advances again after being set back.
    behind: Duration,
    /// Total amount by which the clock has been set back.
    set_back: Duration,
    /// Total amount by which the time of day has been set ahead.
    ahead: Duration,
}

/// Maximum drift in parts per million, which keeps the rate between 0.5 and 1.5 times the true rate.
pub(crate) const DRIFT_MAX: i64 = 500_000;
const MILLION: i128 = 1_000_000;

impl Clock {
    /// Returns this clock's monotonic reading. `now` is the simulation's true time.
    #[must_use]
    #[inline]
    pub fn local(&self, now: Time) -> Time {
        if self.touched { self.local_of_touched(now) } else { now }
    }

    fn local_of_touched(&self, now: Time) -> Time {
        self.shown + self.ran(now).saturating_sub(self.behind)
    }

    /// Returns whether timers fire on time: they are neither [rounded up](Self::coarsen) nor
    /// [delayed](Self::delay_timers), and the clock is not standing still after being set back.
    #[must_use]
    pub fn is_punctual(&self, now: Time) -> bool {
        self.grain.is_zero() && self.late.is_none() && self.behind <= self.ran(now)
    }

    /// How late a timer may fire now.
    pub(crate) fn timer_error(&self) -> Duration {
        self.grain.saturating_add(self.late.as_ref().map(|(_, most)| *most).unwrap_or_default())
    }

    /// Returns the host's wall-clock time at the world time `now`, as a duration since the start of the run.
    #[must_use]
    pub fn time_of_day(&self, now: Time) -> Duration {
        (now.since(Time::ZERO) + self.ahead).saturating_sub(self.set_back)
    }

    /// Local time elapsed since the last change.
    fn ran(&self, now: Time) -> Duration {
        if self.stopped {
            return Duration::ZERO;
        }
        let passed = now.since(self.since);
        if self.drift_ppm == 0 {
            return passed;
        }
        let ran = passed.as_nanos() as i128 * (MILLION + i128::from(self.drift_ppm)) / MILLION;
        Duration::from_nanos(ran as u64)
    }

    /// Returns the true simulation time at which a timer fires, or `None` if this clock is stopped. `local` is the
    /// timer's deadline according to this clock.
    #[must_use]
    #[inline]
    pub fn world(&self, local: Time) -> Option<Time> {
        if self.touched { self.world_of_touched(local) } else { Some(local) }
    }

    fn world_of_touched(&self, local: Time) -> Option<Time> {
        if self.stopped {
            return None;
        }
        let mut ahead = local.since(self.shown);
        if !ahead.is_zero() {
            ahead += self.behind;
        }
        let ahead = if self.drift_ppm == 0 {
            ahead
        } else {
            let rate = MILLION + i128::from(self.drift_ppm);
            let nanos = (ahead.as_nanos() as i128 * MILLION + rate - 1) / rate;
            Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
        };
        let mut at = self.since + ahead;
        let grain = self.grain.as_nanos() as u64;
        if grain > 0 {
            at = Time::from_nanos(at.as_nanos().div_ceil(grain).saturating_mul(grain));
        }
        if let Some((draw, most)) = &self.late {
            // Depends only on the timer's deadline, so repeated calls agree.
            at += draw.part(local.as_nanos()).between(Duration::ZERO, *most);
        }
        Some(at)
    }

    /// Makes the monotonic time jump forward. `by` is the size of the jump, and `now` is the simulation's true time.
    pub fn jump(&mut self, now: Time, by: Duration) {
        self.settle(now);
        self.shown += by.saturating_sub(self.behind);
        self.behind = self.behind.saturating_sub(by);
    }

    /// Jumps forward, together with the time of day.
    pub(crate) fn set_ahead(&mut self, now: Time, by: Duration) {
        self.jump(now, by);
        self.ahead += by;
    }

    /// Makes the time of day jump back. `by` is the size of the jump. The monotonic time cannot decrease, so it stands
    /// still for that long instead.
    pub fn set_back(&mut self, now: Time, by: Duration) {
        self.settle(now);
        self.behind += by;
        self.set_back += by;
    }

    /// Makes only the time of day fall behind.
    pub(crate) fn delay_time_of_day(&mut self, by: Duration) {
        self.set_back += by;
    }

    /// Lets the monotonic time advance again from its current reading. Call this to cut short the pause that follows
    /// [`set_back`](Self::set_back).
    pub fn go_on(&mut self, now: Time) {
        self.settle(now);
        self.behind = Duration::ZERO;
    }

    /// Makes the clock run too fast or too slow from now on. `ppm` is the error in parts per million: positive is fast,
    /// and negative is slow. The value is clamped to ±500,000.
    pub fn drift(&mut self, now: Time, ppm: i64) {
        self.settle(now);
        self.drift_ppm = ppm.clamp(-DRIFT_MAX, DRIFT_MAX);
    }

    /// Sets the timer resolution. From now on, each deadline is rounded up to a multiple of `grain`. Zero makes timers
    /// exact again.
    pub const fn coarsen(&mut self, grain: Duration) {
        self.touched = true;
        self.grain = grain;
    }

    /// Delays each timer by a random amount. `late` holds the random number generator and the maximum delay. `None`
    /// turns the delay off.
    pub fn delay_timers(&mut self, late: Option<(SeededRng, Duration)>) {
        self.touched = true;
        self.late = late;
    }

    /// Stops the monotonic time if `stopped` is `true`, and resumes it otherwise.
    pub fn stop(&mut self, now: Time, stopped: bool) {
        self.settle(now);
        self.stopped = stopped;
    }

    fn settle(&mut self, now: Time) {
        self.touched = true;
        let ran = self.ran(now);
        self.shown = self.local(now);
        self.behind = self.behind.saturating_sub(ran);
        self.since = now;
    }
}

#[cfg(test)]
mod tests {
    use quickcheck_macros::quickcheck;

    use super::*;
    use crate::rng::Purpose;

    fn at(nanos: u64) -> Time {
        Time::from_nanos(nanos)
    }

    #[quickcheck]
    fn a_timer_fires_when_its_time_has_come_and_not_before(drift: i32, from: u32, ahead: u32) -> bool {
        let mut clock = Clock::default();
        clock.drift(at(u64::from(from)), i64::from(drift));
        let deadline = clock.local(at(u64::from(from))) + Duration::from_nanos(u64::from(ahead));
        let fires = clock.world(deadline).unwrap();
        let early = at(fires.as_nanos().saturating_sub(3));
        clock.local(fires) >= deadline
            && (ahead == 0 || clock.local(early) < deadline || early < at(from.into()))
    }

    #[test]
    fn it_drifts_jumps_and_stands_still() {
        let mut clock = Clock::default();
        clock.drift(at(1000), 100_000);
        assert_eq!(clock.local(at(2000)), at(2100));
        clock.jump(at(2000), Duration::from_nanos(50));
        assert_eq!(clock.local(at(3000)), at(3250));
        clock.stop(at(3000), true);
        assert_eq!(clock.local(at(9000)), at(3250));
        assert_eq!(clock.world(at(4000)), None);
        clock.stop(at(9000), false);
        assert_eq!(clock.local(at(9010)), at(3261));
    }

    #[test]
    fn set_back_it_stands_still_until_it_has_caught_up() {
        let mut clock = Clock::default();
        clock.set_back(at(1000), Duration::from_nanos(300));
        assert_eq!(
            [1000, 1200, 1300, 1400].map(|now| clock.local(at(now)).as_nanos()),
            [1000, 1000, 1000, 1100]
        );
        assert_eq!(clock.world(at(1001)), Some(at(1301)), "timers wait with it");
        assert_eq!(clock.world(at(900)), Some(at(1000)), "but for those that are due");
        assert_eq!(clock.time_of_day(at(1000)), Duration::from_nanos(700));
        clock.jump(at(1100), Duration::from_nanos(250));
        assert_eq!(clock.local(at(1100)), at(1050), "a jump makes up for it first");
        clock.set_back(at(1100), Duration::from_nanos(300));
        clock.go_on(at(1200));
        assert_eq!(clock.local(at(1210)), at(1060));
    }

    #[test]
    fn late_timers_fire_at_times_of_their_own() {
        let mut clock = Clock::default();
        clock.delay_timers(Some((SeededRng::of(1, Purpose::Fault, 0), Duration::from_nanos(1000))));
        let late = |clock: &Clock, due| clock.world(at(due)).unwrap().since(at(due)).as_nanos();
        let delays: Vec<u128> = (0..1000).map(|due| late(&clock, due)).collect();
        assert!(delays.iter().all(|delay| *delay <= 1000));
        let mean = delays.iter().sum::<u128>() / 1000;
        assert!((450..550).contains(&mean), "{mean}");
        assert_eq!(late(&clock, 7), delays[7], "asked again, it is the same");
        clock.delay_timers(None);
        assert_eq!(late(&clock, 7), 0);
    }

    #[test]
    fn coarse_timers_fire_late() {
        let mut clock = Clock::default();
        clock.coarsen(Duration::from_nanos(100));
        assert_eq!(clock.world(at(1)), Some(at(100)));
        assert_eq!(clock.world(at(100)), Some(at(100)));
    }
}
