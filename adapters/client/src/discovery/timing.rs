//! The timing settings of a registration, with their defaults and limits.

use std::ops::RangeInclusive;
use std::time::Duration;

use super::error::Error;

const DEFAULT_TTL: Duration = Duration::from_secs(15);
/// The default and the minimum number of check intervals per TTL. The registrar renews this often by itself.
const INTERVALS_PER_TTL: u32 = 3;
const TTLS: RangeInclusive<Duration> = seconds(1, 86_400);
/// The longest interval implies the longest TTL.
const CHECK_INTERVALS: RangeInclusive<Duration> = seconds(1, 8 * 3600);
/// Zero is excluded because agents take it to mean "never".
const DEREGISTRATION_TIMEOUTS: RangeInclusive<Duration> = seconds(1, 30 * 86_400);

const fn seconds(min: u64, max: u64) -> RangeInclusive<Duration> {
    Duration::from_secs(min)..=Duration::from_secs(max)
}

/// Each field is `None` unless the program set it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Timing {
    pub(super) ttl: Option<Duration>,
    pub(super) check_interval: Option<Duration>,
    pub(super) deregister_after: Option<Duration>,
}

impl Timing {
    pub(super) fn effective_ttl(&self) -> Duration {
        let implied = self.check_interval.map(|interval| interval.saturating_mul(INTERVALS_PER_TTL));
        self.ttl.or(implied).unwrap_or(DEFAULT_TTL)
    }

    /// The check interval, if it is shorter than the default for the TTL.
    pub(super) fn shortened_interval(&self) -> Option<Duration> {
        self.check_interval.filter(|interval| *interval < self.effective_ttl() / INTERVALS_PER_TTL)
    }

    /// Checks the limits that apply in all stores.
    pub(super) fn check(&self) -> Result<(), Error> {
        for (what, value, range, limits) in [
            ("TTL", self.ttl, TTLS, "1 s and 1 day"),
            ("check interval", self.check_interval, CHECK_INTERVALS, "1 s and 8 hours"),
            ("deregistration timeout", self.deregister_after, DEREGISTRATION_TIMEOUTS, "1 s and 30 days"),
        ] {
            if let Some(value) = value.filter(|value| !range.contains(value)) {
                return Err(Error::Invalid(format!("the {what} must be between {limits}, got {value:?}")));
            }
        }
        let ttl = self.effective_ttl();
        match self.check_interval {
            Some(interval) if interval > ttl / INTERVALS_PER_TTL => Err(Error::Invalid(format!(
                "the check interval ({interval:?}) must be at most a third of the TTL ({ttl:?}), so that one late \
                 heartbeat does not expire the instance"
            ))),
            _ => Ok(()),
        }
    }

    /// Rejects an update that sets a different check interval or deregistration timeout.
    pub(super) fn check_unchanged(&self, update: &Timing) -> Result<(), Error> {
        for (what, old, new) in [
            ("check interval", self.check_interval, update.check_interval),
            ("deregistration timeout", self.deregister_after, update.deregister_after),
        ] {
            if new.is_some() && new != old {
                return Err(Error::Invalid(format!(
                    "cannot change the {what} of a registered instance: register the instance again instead"
                )));
            }
        }
        Ok(())
    }
}
