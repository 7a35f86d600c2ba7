//! Estimates since when the running observers of an `eventually` have seen its state.
//!
//! The moment at which they all agree says nothing about that, because a freeze of the last straggler can cause it. Reading all
//! observers after each change would be too slow in a large cluster, so this follows a sample.

use std::collections::BTreeMap;

use tidings_core::Time;

use crate::net::HostId;

const SAMPLE_SIZE: usize = 8;

/// A summary of what an observer knows. It changes whenever its answers may have.
pub(super) type StateDigest = (u64, u64, usize);

#[derive(Debug, Default)]
pub(super) struct Streaks(BTreeMap<HostId, Streak>);

#[derive(Debug, Default)]
struct Streak {
    last_read: Option<StateDigest>,
    right_since: Option<Time>,
}

impl Streaks {
    pub(super) fn of(observers: impl Iterator<Item = HostId>) -> Self {
        Streaks(observers.take(SAMPLE_SIZE).map(|host| (host, Streak::default())).collect())
    }

    pub(super) fn hosts(&self) -> Vec<HostId> {
        self.0.keys().copied().collect()
    }

    pub(super) fn follows(&self, host: HostId) -> bool {
        self.0.contains_key(&host)
    }

    pub(super) fn read(
        &mut self,
        at: Time,
        host: HostId,
        state: StateDigest,
        is_right: impl FnOnce() -> bool,
    ) {
        if let Some(streak) = self.0.get_mut(&host)
            && streak.last_read.replace(state) != Some(state)
        {
            streak.right_since = is_right().then(|| streak.right_since.unwrap_or(at));
        }
    }

    pub(super) fn on_stop(&mut self, host: HostId) {
        self.0.entry(host).and_modify(|streak| *streak = Streak::default());
    }

    /// The start of the longest streak. A fault on a single observer does not move it.
    pub(super) fn right_since(&self) -> Option<Time> {
        self.0.values().filter_map(|streak| streak.right_since).min()
    }
}
