//! When rounds and digests leave.

use core::time::Duration;

use crate::config;
use crate::time::Time;

/// How long an update may wait for others to share its packets while news keeps coming.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    /// What people and programs wait for: events, queries, services, leaves.
    Immediate,
    /// Suspicions and refutations: seconds are left for them.
    Deferred,
    /// Nobody is told: all find out by themselves, at the same time. Digests name it to who did not.
    DigestOnly,
}

/// When the next round and the next digest leave.
///
/// A single update leaves at once. While news keeps coming, the gap between rounds grows, so that packets are fuller:
/// processor time follows packets. Digests come less often then, too.
#[derive(Clone, Debug)]
pub(super) struct RingSchedule {
    /// When the next round leaves; [`Time::MAX`]: there is nothing to tell.
    pub(super) round: Time,
    last_round: Time,
    /// When the next digest leaves; [`Time::MAX`]: there is nothing to name.
    pub(super) digest: Time,
    /// The time between rounds.
    gap: Duration,
    shortest: Duration,
    interval: Duration,
    /// Something prompt was learned within the interval before this.
    prompt_until: Time,
    /// Digests so far: whose turn it is.
    turn: usize,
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
            turn: 0,
        }
    }

    pub(super) fn next(&self) -> Time {
        self.round.min(self.digest)
    }

    /// The time between rounds now: the shortest, unless news keeps coming.
    fn gap(&self, now: Time) -> Duration {
        if now.since(self.last_round) <= 2 * self.gap { self.gap } else { self.shortest }
    }

    /// Something new is there. It leaves at once, unless a round has left just before.
    pub(super) fn on_news(&mut self, now: Time, haste: Priority) {
        let gap = match haste {
            Priority::Immediate => Some(self.shortest),
            Priority::Deferred => Some(self.gap(now)),
            Priority::DigestOnly => None,
        };
        if let Some(gap) = gap {
            self.round = self.round.min(now.max(self.last_round + gap));
        }
        if haste == Priority::Immediate {
            self.prompt_until = now + self.interval;
            self.digest = self.digest.min(now + self.digests(now));
        }
        if self.digest == Time::MAX {
            self.digest = now + self.young(now);
        }
    }

    /// A round leaves; `more`: its packets did not hold everything.
    pub(super) fn on_round(&mut self, now: Time, more: bool) {
        let busy = now.since(self.last_round) <= 2 * self.gap;
        let longer = if busy { 2 * self.gap } else { self.shortest };
        self.gap = if more { self.shortest } else { longer.min(self.interval * 3 / 2) };
        self.last_round = now;
        self.round = if more { now + self.gap } else { Time::MAX };
    }

    /// A digest leaves; `more`: there will be something to name. Returns whose turn it is.
    pub(super) fn on_digest(&mut self, now: Time, more: bool) -> usize {
        self.digest = if more { now + self.digests(now) } else { Time::MAX };
        self.turn = self.turn.wrapping_add(1);
        self.turn
    }

    /// The time between digests: 30 ms in the LAN profile, 200 when nothing prompt is to be named.
    fn digests(&self, now: Time) -> Duration {
        if now < self.prompt_until { self.interval * 3 / 20 } else { self.interval }
    }

    /// Updates younger than this are still under way to others.
    pub(super) fn young(&self, now: Time) -> Duration {
        (self.interval / 20).max(if now < self.prompt_until { self.shortest } else { self.gap(now) })
    }
}
