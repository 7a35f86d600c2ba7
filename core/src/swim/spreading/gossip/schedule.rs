//! When rounds of gossip leave (`core/docs/gossip.md#dissemination`).

use core::time::Duration;

use crate::context::Context;
use crate::time::Time;
use crate::timers::Tick;

/// When rounds leave. With nothing to tell there are none.
///
/// The original has a round each interval. Ours sends a fresh update at once, then again after
/// gaps that double until they reach the interval: the same copies, earlier. Whatever arrives
/// within a gap shares the next round, and the last copies wait for packets that leave anyway.
/// Gaps begin anew once an interval at most: news that never ends would otherwise cost a round for
/// each, with next to nothing in it. Only when there is more news than a round's packets hold, as when
/// a thousand join at once, do rounds follow each other at the shortest gap until all has been told.
#[derive(Clone, Debug, Default)]
pub(super) struct RoundSchedule {
    /// Rounds at the slow pace fall on whole intervals after this moment.
    phase: Time,
    last_round: Option<Time>,
    pub(super) gap: Duration,
    /// When gaps may begin anew.
    hurry_from: Time,
    /// The next round is for the last copies, which found no packet to ride on.
    pub(super) late: bool,
}

/// When another round is worth its packets.
#[derive(Clone, Copy, Debug)]
pub(super) enum Next {
    /// Nothing is left to tell.
    Never,
    /// Only last copies are left: give them time to ride on other packets.
    Late,
    /// At the running pace.
    Soon,
}

impl RoundSchedule {
    /// A pace whose slow rounds fall on whole intervals after `phase`.
    pub(super) fn new(phase: Time) -> Self {
        RoundSchedule { phase, ..RoundSchedule::default() }
    }

    pub(super) fn fresh(&mut self, cx: &mut Context) {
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
            let at = self.next_whole(cx);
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
            Next::Soon => self.next_whole(cx),
        };
        cx.timers.set_tick(Tick::Gossip, at);
    }

    /// The next whole interval after now.
    fn next_whole(&self, cx: &Context) -> Time {
        let interval = crate::time::nanos(cx.config.gossip.interval);
        let passed = crate::time::nanos(cx.now.since(self.phase));
        if cx.now < self.phase {
            return self.phase;
        }
        Time::from_nanos(
            self.phase.as_nanos().saturating_add((passed / interval + 1).saturating_mul(interval)),
        )
    }
}
