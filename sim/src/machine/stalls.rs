//! Records how long faults have kept a process from working, so that a check excuses only what they can explain.

use std::time::Duration;

use tidings_core::Time;

#[derive(Clone, Debug, Default)]
pub(crate) struct Stalls {
    /// Since when the process has been frozen, and since when it has been frozen or blocked.
    frozen_since: Option<Time>,
    stalled_since: Option<Time>,
    /// The length of all freezes that have ended.
    frozen: Duration,
    /// The ends and lengths of earlier stalls. One is dropped once a later one is at least as long.
    ended: Vec<(Time, Duration)>,
}

impl Stalls {
    /// Call this after each change of either state.
    pub(crate) fn update(&mut self, now: Time, is_frozen: bool, is_blocked: bool) {
        self.frozen = self.time_frozen(now) - self.current_freeze(now) * u32::from(is_frozen);
        self.frozen_since = is_frozen.then(|| self.frozen_since.unwrap_or(now));
        if is_frozen || is_blocked {
            self.stalled_since.get_or_insert(now);
        } else if let Some(since) = self.stalled_since.take() {
            self.add(now, now.since(since));
        }
    }

    /// Records that an input had to wait this long.
    pub(crate) fn add(&mut self, now: Time, length: Duration) {
        while self.ended.last().is_some_and(|(_, known)| *known <= length) {
            self.ended.pop();
        }
        self.ended.push((now, length));
    }

    /// The longest stall that had not ended before `since`.
    pub(crate) fn longest(&self, since: Time, now: Time) -> Duration {
        let ended = self.ended.iter().find(|(end, _)| *end >= since).map(|(_, length)| *length);
        ended.max(self.stalled_since.map(|start| now.since(start))).unwrap_or_default()
    }

    pub(crate) fn current_freeze(&self, now: Time) -> Duration {
        self.frozen_since.map(|since| now.since(since)).unwrap_or_default()
    }

    /// The total since the start of the run.
    pub(crate) fn time_frozen(&self, now: Time) -> Duration {
        self.frozen + self.current_freeze(now)
    }
}
