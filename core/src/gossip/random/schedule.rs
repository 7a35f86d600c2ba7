//! The schedule of random gossip (`core/docs/gossip.md#dissemination`).

use core::time::Duration;

use crate::context::Context;
use crate::context::timers::Tick;
use crate::interface::time::Time;

/// When rounds are sent. There are none while the queues are empty.
///
/// memberlist sends a round each interval. Tidings sends a new update at once, then after gaps that double up to the
/// interval: the same copies, earlier. Updates within a gap share the next round, and the last copies are piggybacked.
/// The gap is reset at most once per interval, or a steady flow would cost a nearly empty round per update. Only if
/// updates overflow a round's packets, as when a thousand members join, do rounds follow at the shortest gap until all
/// are sent.
#[derive(Clone, Debug, Default)]
pub(super) struct RoundSchedule {
    /// Regular rounds fall on multiples of the interval after this time.
    phase: Time,
    last_round: Option<Time>,
    pub(super) gap: Duration,
    /// When the gap may be reset again.
    hurry_from: Time,
    /// The next round is for last copies that could not be piggybacked.
    pub(super) late: bool,
}

/// When another round is worth its packets.
#[derive(Clone, Copy, Debug)]
pub(super) enum Next {
    /// The queues are empty.
    Never,
    /// Only last copies are left: wait for a chance to piggyback them.
    Late,
    /// After the current gap.
    Soon,
}

impl RoundSchedule {
    /// A schedule whose regular rounds are aligned to `phase`.
    pub(super) fn new(phase: Time) -> Self {
        RoundSchedule { phase, ..RoundSchedule::default() }
    }

    pub(super) fn on_update(&mut self, cx: &mut Context) {
        self.late = false;
        if cx.config.gossip.eager {
            if cx.now >= self.hurry_from {
                self.gap = cx.config.gossip.eager_gap;
                self.hurry_from = cx.now + cx.config.gossip.interval;
            }
            let earliest = self.last_round.map_or(cx.now, |last| (last + self.gap).max(cx.now));
            let at = cx.timers.tick(Tick::Gossip).min(earliest);
            cx.timers.set_tick(Tick::Gossip, at);
        } else if cx.timers.tick(Tick::Gossip) == Time::MAX {
            let at = self.next_regular(cx);
            cx.timers.set_tick(Tick::Gossip, at);
        }
    }

    pub(super) fn round_done(&mut self, cx: &mut Context, next: Next) {
        self.last_round = Some(cx.now);
        self.late = matches!(next, Next::Late);
        let at = match next {
            Next::Never => return,
            Next::Late => cx.now + cx.config.probe.interval.max(cx.config.gossip.interval),
            Next::Soon if cx.config.gossip.eager && self.gap < cx.config.gossip.interval => {
                let at = cx.now + self.gap;
                self.gap = self.gap.saturating_mul(2);
                at
            }
            Next::Soon => self.next_regular(cx),
        };
        cx.timers.set_tick(Tick::Gossip, at);
    }

    /// The time of the next regular round.
    fn next_regular(&self, cx: &Context) -> Time {
        let interval = crate::interface::time::nanos(cx.config.gossip.interval);
        let passed = crate::interface::time::nanos(cx.now.since(self.phase));
        if cx.now < self.phase {
            return self.phase;
        }
        Time::from_nanos(
            self.phase.as_nanos().saturating_add((passed / interval + 1).saturating_mul(interval)),
        )
    }
}
