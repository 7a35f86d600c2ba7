//! Measures ages on a clock that cannot be set.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};

use crate::env;

/// A point in the past, for measuring how old something is.
///
/// The wall clock is unfit for that, because it can be stepped. So is an `Instant`, because its clock stops while the host
/// is suspended. Timeouts should still use an `Instant`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    /// Negative for a time before the boot.
    since_boot: TimeDelta,
}

impl Moment {
    pub fn now() -> Moment {
        Moment { since_boot: TimeDelta::from_std(env::time_since_boot()).unwrap_or_default() }
    }

    pub fn ago(age: TimeDelta) -> Moment {
        Moment { since_boot: Moment::now().since_boot - age }
    }

    /// Converts a stored time. `None` if it is in the future: a clock has been wrong, so the age is unknown.
    pub fn from_wall_clock(time: DateTime<Utc>) -> Option<Moment> {
        let age = env::now() - time;
        (age >= TimeDelta::zero()).then(|| Moment::ago(age))
    }

    /// The time to store, according to the wall clock as it is set now.
    pub fn to_wall_clock(self) -> DateTime<Utc> {
        let age = Moment::now().since_boot - self.since_boot;
        env::now().checked_sub_signed(age).unwrap_or(DateTime::UNIX_EPOCH)
    }

    pub fn elapsed(self) -> Duration {
        (Moment::now().since_boot - self.since_boot).to_std().unwrap_or_default()
    }
}
