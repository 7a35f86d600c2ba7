//! The wall clock as Unix time.

use std::time::{Duration, UNIX_EPOCH};

/// Time since 1970, or zero if the clock is set to an earlier date.
pub(crate) fn now() -> Duration {
    UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// [`now`] in milliseconds.
pub(crate) fn millis() -> u64 {
    // Half the range leaves room for the indexes that count up from this number.
    u64::try_from(now().as_millis()).unwrap_or(u64::MAX / 2)
}
