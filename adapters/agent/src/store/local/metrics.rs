//! The size of the store on this machine, and the speed of its disk.

use super::Local;
use crate::counters::family::{Family, Reading};
use crate::counters::histogram::Histogram;

/// What the writer task has measured.
#[derive(Default)]
pub(super) struct DiskStats {
    pub(super) log_bytes: u64,
    pub(super) writes: Histogram,
}

impl Local {
    /// Runs in time proportional to the number of keys and sessions.
    pub(in crate::store) fn metrics(&self) -> Vec<Family> {
        let state = self.shared.lock();
        let store = state.visible();
        let bytes: usize = store.with_prefix(b"").map(|entry| entry.key.len() + entry.value.len()).sum();
        vec![
            Family::gauge(("store.keys", store.len() as u64)),
            Family::gauge(("store.sessions", store.sessions().count() as u64)),
            Family::gauge(("store.blocking_queries", state.watchers.count as u64)),
            Family::gauge(("store.data.bytes", bytes as u64)),
            Family::gauge(("store.log.bytes", state.disk.log_bytes)),
            Family::single("store.disk_write.seconds", Reading::Histogram(state.disk.writes)),
        ]
    }
}
