//! Lamport clocks (`core/docs/serf.md#lamport-clocks`).

use core::fmt;

/// A logical timestamp from a [`LamportClock`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LamportTime(pub u64);

impl LamportTime {
    /// The latest timestamp that [`LamportClock::witness`] always accepts, however far behind the clock is: half of the
    /// `u64` range. A million increments per second would take 292,000 years to get there, so a later timestamp
    /// indicates a bug or an attack.
    pub const LAST_AT_ONCE: LamportTime = LamportTime(1 << 63);

    /// The latest timestamp that a clock ever accepts: three quarters of the `u64` range. Messages with a later
    /// timestamp must be rejected.
    ///
    /// Without this limit, an attacker could forge a leave message with the time `u64::MAX`, which no newer message
    /// could override. That message would also make the clocks of members that run HashiCorp Serf wrap to zero.
    pub const LAST_CREDIBLE: LamportTime = LamportTime(3 << 62);

    /// Returns whether this time is at most [`LamportTime::LAST_CREDIBLE`]. Clocks reject later times to avoid
    /// overflow.
    #[must_use]
    pub const fn is_credible(self) -> bool {
        self.0 <= Self::LAST_CREDIBLE.0
    }

    /// Returns the time one step later; saturates at the end of the range.
    #[must_use]
    pub const fn next(self) -> LamportTime {
        LamportTime(self.0.saturating_add(1))
    }
}

impl fmt::Display for LamportTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Beyond [`LamportTime::LAST_AT_ONCE`] a clock is moved on by no more than this at once, unless it
/// has refused later times before.
const STEP_MAX: u64 = 1 << 16;
// One step from `LAST_AT_ONCE` stays credible.
const _: () = assert!(LamportTime::LAST_AT_ONCE.0 + STEP_MAX < LamportTime::LAST_CREDIBLE.0);

/// A Lamport clock, which orders messages across members. It never goes backward, and it rejects times that would bring
/// it close to overflowing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LamportClock {
    now: u64,
    /// Times up to this one are accepted; each refusal raises it.
    reach: u64,
}

impl LamportClock {
    /// Returns the current time.
    #[must_use]
    pub const fn now(self) -> LamportTime {
        LamportTime(self.now)
    }

    /// Advances the clock by one and returns the new time.
    pub const fn increment(&mut self) -> LamportTime {
        self.now = self.now.saturating_add(1);
        LamportTime(self.now)
    }

    /// Advances the clock past `time`, the timestamp of a received message, unless the clock is already past it.
    /// Returns `false` without advancing if `time` is too far ahead. The caller must then reject the message.
    ///
    /// These limits keep a forged timestamp from overflowing the clock:
    ///
    /// - A time up to [`LamportTime::LAST_AT_ONCE`] is always accepted.
    /// - A time after [`LamportTime::LAST_CREDIBLE`] never advances the clock.
    /// - A time between the two is accepted if it is at most 65,536 ahead of the clock. Each rejection in this range
    ///   allows another 65,536, so the clock catches up if other members really are that far ahead.
    pub const fn witness(&mut self, time: LamportTime) -> bool {
        if time.0 < self.now {
            return true;
        }
        if !time.is_credible() {
            return false;
        }
        let reach = self.accepts_up_to();
        if time.0 > reach {
            self.reach = reach.saturating_add(STEP_MAX);
            return false;
        }
        self.now = time.0 + 1;
        true
    }

    const fn accepts_up_to(self) -> u64 {
        let step = self.now.saturating_add(STEP_MAX);
        let reach = if step > self.reach { step } else { self.reach };
        if reach > LamportTime::LAST_AT_ONCE.0 { reach } else { LamportTime::LAST_AT_ONCE.0 }
    }

    /// Restores the clock after a restart by advancing it past `time`, a previously saved value. Does nothing if `time`
    /// is after [`LamportTime::LAST_CREDIBLE`]. Up to that limit, the clock can jump any distance, whereas
    /// [`witness`](Self::witness) restricts very large jumps.
    pub const fn resume(&mut self, time: LamportTime) {
        if time.0 >= self.now && time.is_credible() {
            self.now = time.0 + 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::vec::Vec;

    use quickcheck_macros::quickcheck;

    use super::{LamportClock, LamportTime};

    const HALF: u64 = 1 << 63;
    const LAST: u64 = 3 << 62;
    const STEP: u64 = 1 << 16;

    fn at(now: u64) -> LamportClock {
        LamportClock { now, ..LamportClock::default() }
    }

    #[test]
    fn a_clock_advances_past_a_witnessed_time() {
        for (start, seen, after) in [(0, 0, 1), (1, 0, 1), (1, 1, 2), (5, 4, 5), (5, 5, 6), (5, 9, 10)] {
            let mut clock = at(start);
            clock.witness(LamportTime(seen));
            assert_eq!(clock.now(), LamportTime(after), "{start} sees {seen}");
        }
    }

    #[test]
    fn the_first_time_of_a_new_clock_is_one() {
        assert_eq!(LamportClock::default().increment(), LamportTime(1));
    }

    #[test]
    fn how_far_a_clock_follows_at_once() {
        for (start, seen, accepted, after) in [
            (7, HALF - 1, true, HALF),
            (7, HALF, true, HALF + 1),
            (7, HALF + 1, false, 7),
            (7, LAST, false, 7),
            (7, LAST + 1, false, 7),
            (7, u64::MAX, false, 7),
            (HALF - 1, HALF + STEP - 1, true, HALF + STEP),
            (HALF, HALF + 1, true, HALF + 2),
            (HALF + 1, HALF + 1 + STEP, true, HALF + 2 + STEP),
            (HALF + 1, HALF + 2 + STEP, false, HALF + 1),
            (HALF + 1, HALF - 5, true, HALF + 1),
            (HALF + 1, LAST, false, HALF + 1),
            (HALF + 1, LAST + 1, false, HALF + 1),
            (LAST, LAST, true, LAST + 1),
            (LAST + 2, LAST + 1, true, LAST + 2),
            (LAST + 1, LAST + 1, false, LAST + 1),
        ] {
            let mut clock = at(start);
            assert_eq!(clock.witness(LamportTime(seen)), accepted, "{start} sees {seen}");
            assert_eq!(clock.now(), LamportTime(after), "{start} sees {seen}");
        }
    }

    #[test]
    fn refusals_widen_the_accepted_range() {
        let mut clock = at(7);
        for (seen, accepted, after) in [
            (HALF + STEP + 1, false, 7),
            (HALF + STEP + 1, false, 7),
            (u64::MAX, false, 7),
            (HALF + 2 * STEP + 1, false, 7),
            (9, true, 10),
            (HALF + STEP + 1, true, HALF + STEP + 2),
            (HALF + 3 * STEP + 1, false, HALF + STEP + 2),
            (HALF + 3 * STEP + 1, true, HALF + 3 * STEP + 2),
        ] {
            assert_eq!(clock.witness(LamportTime(seen)), accepted, "sees {seen}");
            assert_eq!(clock.now(), LamportTime(after), "sees {seen}");
        }
    }

    /// Refused times are not forwarded, so they must not make the messages of others too old.
    #[quickcheck]
    fn what_is_refused_moves_nothing(start: u64, seen: Vec<u64>) -> bool {
        let near = [start, HALF, HALF + STEP, LAST, u64::MAX];
        let times =
            seen.into_iter().flat_map(|seen| near.map(|near| near.wrapping_add(seen % 5).wrapping_sub(2)));
        let mut clock = at(start.min(LAST));
        times.into_iter().all(|time| {
            let before = clock.now();
            clock.witness(LamportTime(time)) || clock.now() == before
        })
    }

    /// After some members received a forged time, the others accept their second message at the latest.
    #[quickcheck]
    fn no_message_separates_its_receivers_from_other_members(honest: u32, forged: u64) -> bool {
        let near = [1 << 63, 3 << 62, u64::MAX].map(|end: u64| end - 2 + forged % 4 % 3);
        [forged].into_iter().chain(near).all(|forged| {
            let mut receiver = at(honest.into());
            receiver.witness(LamportTime(forged));
            [0, u64::from(honest)].into_iter().all(|start| {
                let mut missed = at(start);
                missed.witness(receiver.increment());
                missed.witness(receiver.increment())
            })
        })
    }

    #[test]
    fn a_clock_resumes_after_its_earlier_run() {
        for (recorded, after) in [(0, 1), (5, 6), ((1 << 63) + 9, (1 << 63) + 10), (u64::MAX, 0)] {
            let mut clock = LamportClock::default();
            clock.resume(LamportTime(recorded));
            assert_eq!(clock.now(), LamportTime(after), "recorded: {recorded}");
        }
    }

    #[test]
    fn the_end_of_the_range_is_followed_by_itself() {
        assert_eq!(LamportTime(u64::MAX).next(), LamportTime(u64::MAX));
        let mut clock = at(u64::MAX);
        assert_eq!(clock.increment(), LamportTime(u64::MAX));
        clock.witness(LamportTime(u64::MAX));
        assert_eq!(clock.now(), LamportTime(u64::MAX));
    }

    #[quickcheck]
    fn a_clock_never_goes_back_and_always_has_a_next_time(seen: Vec<(u64, bool)>) -> bool {
        let mut clock = LamportClock::default();
        seen.into_iter().all(|(time, step)| {
            let before = clock.now();
            if step {
                clock.increment();
            } else {
                clock.witness(LamportTime(time));
            }
            let next = { clock }.increment();
            clock.now() >= before && next > clock.now()
        })
    }
}
