//! How many of the recent probes were answered, for [`Node::reachable_members`](crate::Node::reachable_members).

use core::time::Duration;

use crate::interface::time::{Time, nanos};

/// Probe intervals that count, the current one included.
const INTERVALS: usize = 5;
/// Number of probes that show that UDP is blocked, or that it works again.
const STREAK_MIN: u8 = 3;

/// Counts by probe interval, so that it needs no allocation.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ProbeHistory {
    /// The number of the interval in which the last probe ended. It wraps.
    latest: u32,
    /// Probes answered and probes ended, from that interval backwards.
    counts: [(u8, u8); INTERVALS],
    /// Consecutive probes that were answered in time, as evidence that the network loses no packets.
    pub(crate) timely_acks: u8,
    /// Number of probes that only TCP has answered since UDP last worked reliably. At least 1 while UDP is in doubt.
    pub(crate) tcp_acks: u8,
}

impl ProbeHistory {
    pub(crate) const fn on_timely_ack(&mut self) {
        self.timely_acks = self.timely_acks.saturating_add(1);
        // Under packet loss, the count must not creep up to a streak.
        let remaining = if self.timely_acks >= STREAK_MIN { 0 } else { 1 };
        if self.tcp_acks > remaining {
            self.tcp_acks = remaining;
        }
    }

    pub(crate) const fn is_tcp_only(&self) -> bool {
        self.tcp_acks >= STREAK_MIN
    }

    pub(crate) fn record(&mut self, now: Time, interval: Duration, is_answered: bool) {
        *self = self.at(now, interval);
        let (answered, ended) = self.counts[0];
        self.counts[0] = (answered.saturating_add(is_answered.into()), ended.saturating_add(1));
    }

    /// Probes answered and probes ended.
    pub(crate) fn totals(&self, now: Time, interval: Duration) -> (usize, usize) {
        let counts = self.at(now, interval).counts.into_iter();
        counts.fold((0, 0), |sum, count| (sum.0 + usize::from(count.0), sum.1 + usize::from(count.1)))
    }

    /// The history without the intervals that have expired by `now`.
    fn at(&self, now: Time, interval: Duration) -> Self {
        let latest = (now.as_nanos() / nanos(interval).max(1)) as u32;
        let passed = (latest.wrapping_sub(self.latest) as usize).min(INTERVALS);
        let mut counts = [(0, 0); INTERVALS];
        counts[passed..].copy_from_slice(&self.counts[..INTERVALS - passed]);
        ProbeHistory { latest, counts, ..*self }
    }
}
