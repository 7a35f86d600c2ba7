//! The schedule of rounds and digests.

use core::time::Duration;

use crate::config;
use crate::interface::time::Time;

/// How long an update may be batched with others under load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    /// What people and programs wait for: events, queries, services, leaves.
    Immediate,
    /// Suspicions and refutations: seconds are left for them.
    Deferred,
    /// Not gossiped: all members detect it at the same time. Digests reach any that did not.
    DigestOnly,
    /// Sent down the tree instead. Pings and acks have room for the few IDs of batches, so digests can be rare.
    Batch,
}

impl Priority {
    pub(super) const fn is_gossiped(self) -> bool {
        matches!(self, Priority::Immediate | Priority::Deferred)
    }
}

/// Gossip intervals between digests while there are only batches to advertise.
const BATCH_DIGEST_INTERVALS: u32 = 5;

/// When the next round and the next digest are due.
///
/// A single update is sent at once. Under load the gap between rounds grows to fill packets, since CPU time is per
/// packet. Digests become rarer too.
#[derive(Clone, Debug)]
pub(super) struct RingSchedule {
    /// The next round; [`Time::MAX`]: there is nothing to send.
    pub(super) round: Time,
    last_round: Time,
    /// The next digest; [`Time::MAX`]: there is nothing to advertise.
    pub(super) digest: Time,
    /// The time between rounds.
    gap: Duration,
    shortest: Duration,
    interval: Duration,
    /// One interval after the last immediate update.
    prompt_until: Time,
    /// When the last update other than a batch was added.
    last_single: Time,
    has_only_batches: bool,
    /// Number of digests so far, which selects the next target.
    cursor: usize,
}

impl RingSchedule {
    pub(super) fn new(config: &config::Gossip) -> Self {
        RingSchedule {
            round: Time::MAX,
            last_round: Time::ZERO,
            digest: Time::MAX,
            gap: config.eager_gap,
            shortest: config.eager_gap,
            interval: config.interval.max(config.eager_gap),
            prompt_until: Time::ZERO,
            last_single: Time::ZERO,
            has_only_batches: false,
            cursor: 0,
        }
    }

    pub(super) fn next(&self) -> Time {
        self.round.min(self.digest)
    }

    /// The current time between rounds: the shortest, except under load.
    fn gap(&self, now: Time) -> Duration {
        if now.since(self.last_round) <= 2 * self.gap { self.gap } else { self.shortest }
    }

    /// Schedules a round for a new update: at once, unless one was just sent.
    pub(super) fn on_update(&mut self, now: Time, priority: Priority) {
        let gap = match priority {
            Priority::Immediate => Some(self.shortest),
            Priority::Deferred => Some(self.gap(now)),
            Priority::DigestOnly => None,
            Priority::Batch => {
                self.has_only_batches = now.since(self.last_single) >= self.interval * BATCH_DIGEST_INTERVALS;
                self.digest = self.digest.min(now + self.digests(now));
                return;
            }
        };
        self.last_single = now;
        if core::mem::take(&mut self.has_only_batches) {
            self.digest = Time::MAX;
        }
        if let Some(gap) = gap {
            self.round = self.round.min(now.max(self.last_round + gap));
        }
        if priority == Priority::Immediate {
            self.prompt_until = now + self.interval;
            self.digest = self.digest.min(now + self.digests(now));
        }
        if self.digest == Time::MAX {
            self.digest = now + self.young(now);
        }
    }

    /// A round was sent; `more`: updates are left over.
    pub(super) fn on_round(&mut self, now: Time, more: bool) {
        let busy = now.since(self.last_round) <= 2 * self.gap;
        let longer = if busy { 2 * self.gap } else { self.shortest };
        self.gap = if more { self.shortest } else { longer.min(self.interval * 3 / 2) };
        self.last_round = now;
        self.round = if more { now + self.gap } else { Time::MAX };
    }

    /// A digest was sent; `more`: another is needed. Returns its number.
    pub(super) fn on_digest(&mut self, now: Time, more: bool) -> usize {
        self.digest = if more { now + self.digests(now) } else { Time::MAX };
        self.cursor = self.cursor.wrapping_add(1);
        self.cursor
    }

    /// The time between digests: 30 ms in the LAN profile, 200 ms without immediate updates.
    fn digests(&self, now: Time) -> Duration {
        if now < self.prompt_until {
            self.interval * 3 / 20
        } else if self.has_only_batches {
            self.interval * BATCH_DIGEST_INTERVALS
        } else {
            self.interval
        }
    }

    /// Updates younger than this are still under way to others.
    pub(super) fn young(&self, now: Time) -> Duration {
        (self.interval / 20).max(if now < self.prompt_until { self.shortest } else { self.gap(now) })
    }
}
