//! Detects the periods in which the host was suspended, which its monotonic clock does not count.
//!
//! When a peer expires a property that has time left at its owner, one of the two clocks is wrong. The owner's wall clock
//! breaks the tie. It never expires a property by itself.

use alloc::collections::{BTreeSet, VecDeque};
use core::time::Duration;

use crate::context::Context;
use crate::interface::output::Output;
use crate::interface::time::Time;
use crate::registry::service::Text;

/// A write reads the wall clock unless the last reading is more recent than this.
const READ_INTERVAL: Duration = Duration::from_secs(10);
/// A smaller difference between the clocks is drift.
const GAP_MIN: Duration = Duration::from_secs(1);
const GAPS_MAX: usize = 8;

#[derive(Clone, Debug, Default)]
pub(crate) struct Suspensions {
    next_read: Time,
    /// The last reading of both clocks.
    last: Option<(Time, Duration)>,
    /// For each suspension, the time before which writes may have preceded it, and its length.
    gaps: VecDeque<(Time, Duration)>,
    /// The keys of the properties that wait for the next reading.
    disputed: BTreeSet<Text>,
}

impl Suspensions {
    pub(super) fn on_write(&mut self, cx: &mut Context) {
        if cx.now >= self.next_read {
            self.next_read = cx.now + READ_INTERVAL;
            cx.outputs.push_back(Output::ReadClock);
        }
    }

    /// Requests a reading for this property. Returns `false` if the driver has no wall clock.
    pub(super) fn dispute(&mut self, cx: &mut Context, key: &Text) -> bool {
        if self.last.is_some() && self.disputed.insert(key.clone()) && self.disputed.len() == 1 {
            cx.outputs.push_back(Output::ReadClock);
        }
        self.last.is_some()
    }

    /// Returns the properties that have waited for this reading.
    pub(super) fn on_clock(&mut self, now: Time, wall: Duration) -> BTreeSet<Text> {
        if let Some((then, wall_then)) = self.last.replace((now, wall)) {
            let gap = wall.saturating_sub(wall_then).saturating_sub(now.since(then));
            if gap >= GAP_MIN {
                self.gaps.truncate(GAPS_MAX - 1);
                self.gaps.push_front((now.min(then + READ_INTERVAL), gap));
            }
        }
        core::mem::take(&mut self.disputed)
    }

    /// How long the host has been suspended since a write of this age.
    pub(super) fn since(&self, now: Time, age: Duration) -> Duration {
        let later = self.gaps.iter().filter(|(before, _)| now.since(*before) <= age);
        later.fold(Duration::ZERO, |sum, (_, gap)| sum.saturating_add(*gap))
    }
}
