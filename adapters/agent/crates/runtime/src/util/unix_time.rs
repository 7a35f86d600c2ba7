//! The wall clock as Unix time.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Time since 1970, or zero if the clock is set to an earlier date.
pub fn now() -> Duration {
    SystemTime::from(crate::env::now()).duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// [`now`] in milliseconds.
pub fn millis() -> u64 {
    // Half the range leaves room for the indexes that count up from this number.
    u64::try_from(now().as_millis()).unwrap_or(u64::MAX / 2)
}
