//! Cuts off a client whose snapshot keeps too much overwritten data in memory
//! (`adapters/agent/docs/store.md#large-reads`).
//!
//! Only the time spent waiting for the client counts, so a backup that is read promptly succeeds on the busiest store.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::threads::bulk;
use tidings_agent_web::chunks::{CutOff, Sink};
use tidings_core::store::Store;
use tidings_replica::Size;
use tokio::time::{Instant, timeout};

use super::call::Call;
use crate::StoreBackend;
use crate::reads::Snapshot;

/// The overwritten data that one reader may pin, and that all of them share.
const PINNED_MAX: u64 = 64 << 20;
const ALL_PINNED_MAX: u64 = 512 << 20;
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A reader is cut off at this many checks in a row over its limit.
const STRIKES_MAX: u32 = 5;

pub(super) struct Reader {
    backend: Weak<StoreBackend>,
    /// Has a reference for each reader.
    readers: Arc<()>,
    log: Log,
    /// Time spent waiting for the client since the last check.
    waited: Duration,
    /// The last measurement, and the store's [`Store::replaced_bytes`] at that time.
    measured: Option<(u64, u64)>,
    strikes: u32,
}

impl Reader {
    pub(super) fn new(call: &Call<'_>) -> Reader {
        Reader {
            backend: Arc::downgrade(call.backend),
            readers: Arc::clone(&call.agent.snapshots.readers),
            log: call.agent.log.clone(),
            waited: Duration::ZERO,
            measured: None,
            strikes: 0,
        }
    }

    /// Sends a chunk that was read from `snapshot`.
    pub(super) async fn send(
        &mut self,
        sink: &Sink,
        snapshot: Option<&Store>,
        chunk: Vec<u8>,
    ) -> Result<(), CutOff> {
        let chunk = Bytes::from(chunk);
        let Some(snapshot) = snapshot else { return sink.send(chunk).await };
        loop {
            let started = Instant::now();
            let sent = timeout(CHECK_INTERVAL, sink.send(chunk.clone())).await;
            self.waited += started.elapsed();
            if self.waited >= CHECK_INTERVAL {
                self.waited = Duration::ZERO;
                self.check(snapshot).await?;
            }
            if let Ok(result) = sent {
                return result;
            }
        }
    }

    async fn check(&mut self, snapshot: &Store) -> Result<(), CutOff> {
        let limit = PINNED_MAX.min(ALL_PINNED_MAX / (Arc::strong_count(&self.readers) as u64 - 1).max(1));
        let pinned = self.pinned(snapshot, limit / 4).await;
        self.strikes = if pinned > limit { self.strikes + 1 } else { 0 };
        if self.strikes < STRIKES_MAX {
            return Ok(());
        }
        let advice = "The client must read faster, or read a smaller prefix";
        self.log.warn(
            "store",
            format_args!(
                "Cut off a slow reader that kept {} of overwritten data in memory. {advice}",
                Size(pinned)
            ),
        );
        Err(CutOff)
    }

    /// A measurement scans the store, so it is repeated only when the result may have changed by `tolerance`.
    async fn pinned(&mut self, snapshot: &Store, tolerance: u64) -> u64 {
        let Some(current) = self.backend.upgrade().and_then(|it| it.peek(Snapshot::of)) else {
            return snapshot.size();
        };
        let (pinned, replaced) = self.measured.get_or_insert((0, snapshot.replaced_bytes()));
        // The counter restarts when a replica loads its store again.
        if current.replaced_bytes().wrapping_sub(*replaced) > tolerance {
            (*pinned, *replaced) =
                (bulk::run(|| snapshot.pinned_bytes(&current)).await, current.replaced_bytes());
        }
        *pinned
    }
}
