//! Computes checksums of the applied copy, on another thread.
//!
//! Each checksum reads all of the data. One that was updated with every write would be cheaper, but it would share the
//! bugs of the code that applies the writes, and would miss damage in memory.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidings_core::store::{Behavior, Entry, Session};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::contents::Contents;
use crate::evidence::report::{CHECKSUMS_MAX, Checksum};
use crate::host::{Host, lock, offload};

/// Must change with the result of [`checksum`], so that replicas of different releases do not raise a false alarm.
const VERSION: u64 = 1;
/// Short fields are collected up to this size, because the CRC is much faster on long inputs.
const BUFFER_BYTES: usize = 16 << 10;

#[derive(Default)]
pub(crate) struct Checksums {
    state: Mutex<State>,
    has_waiting: Notify,
}

#[derive(Default)]
struct State {
    /// Only the latest copy waits, which bounds the memory.
    waiting: Option<Arc<Contents>>,
    /// Cleared if the copy that is being read was replaced by a snapshot.
    is_running: bool,
    done: VecDeque<Checksum>,
    last_requested: Option<Instant>,
}

impl Checksums {
    /// Asks for the checksum of this copy.
    pub(crate) fn request(&self, host: &dyn Host, contents: Arc<Contents>) {
        let mut state = lock(&self.state);
        state.last_requested = Some(Instant::now());
        if let Some(skipped) = state.waiting.replace(contents) {
            host.offload(Box::new(move || drop(skipped)));
        }
        self.has_waiting.notify_one();
    }

    /// Forgets all checksums, because the data that they describe is being replaced.
    pub(crate) fn clear(&self, host: &dyn Host) {
        if let Some(skipped) = std::mem::take(&mut *lock(&self.state)).waiting {
            host.offload(Box::new(move || drop(skipped)));
        }
    }

    /// Oldest first.
    pub(crate) fn done(&self) -> Vec<Checksum> {
        lock(&self.state).done.iter().copied().collect()
    }

    pub(crate) fn is_busy(&self) -> bool {
        let state = lock(&self.state);
        state.is_running || state.waiting.is_some()
    }

    /// The time since the last request.
    pub(crate) fn age(&self) -> Duration {
        lock(&self.state).last_requested.map_or(Duration::MAX, |at| at.elapsed())
    }

    pub(crate) async fn run(&self, host: &dyn Host) -> Infallible {
        loop {
            self.has_waiting.notified().await;
            let contents = {
                let mut state = lock(&self.state);
                state.is_running = state.waiting.is_some();
                state.waiting.take()
            };
            let Some(contents) = contents else { continue };
            let result = offload(host, move || checksum(&contents)).await;
            let mut state = lock(&self.state);
            if std::mem::take(&mut state.is_running)
                && let Ok(Some(new)) = result
            {
                state.done.retain(|old| old.position < new.position);
                if state.done.len() == CHECKSUMS_MAX {
                    state.done.pop_front();
                }
                state.done.push_back(new);
            }
        }
    }
}

/// Covers only what is replicated. The timers of sessions and lock-delays differ between replicas, and tombstones only
/// affect when blocking queries wake up. `None` if no entry has been applied.
pub(crate) fn checksum(Contents { store, progress, .. }: &Contents) -> Option<Checksum> {
    let mut crc = Crc::default();
    let keys_index = store.index_of(b"");
    crc.numbers([progress.epoch, progress.sequence, store.index(), keys_index, store.sessions_index()]);
    crc.numbers([store.len() as u64]);
    for Entry { key, value, flags, lock_index, session, create_index, modify_index } in store.with_prefix(b"")
    {
        crc.bytes(key);
        crc.bytes(value);
        crc.bytes(session.map(|id| id.to_bytes()).as_ref().map_or(&[], |id| id));
        crc.numbers([*flags, *lock_index, *create_index, *modify_index]);
    }
    for session in store.sessions() {
        let Session { name, node, ttl_text, node_checks, service_checks, checks, .. } = session;
        crc.bytes(&session.id.to_bytes());
        crc.numbers([session.lock_delay, session.ttl].map(|time| time.as_nanos() as u64));
        crc.numbers([u64::from(session.behavior == Behavior::Delete), session.create_index]);
        crc.numbers([node_checks, service_checks, checks].map(|list| list.len() as u64));
        [name, node, ttl_text].into_iter().for_each(|text| crc.bytes(text.as_bytes()));
        session.all_checks().for_each(|check| crc.bytes(check.as_bytes()));
    }
    crc.flush();
    Some(Checksum {
        position: progress.meta.last_log_id?,
        version: VERSION,
        value: crc.hasher.finalize().into(),
    })
}

#[derive(Default)]
struct Crc {
    hasher: crc32fast::Hasher,
    buffer: Vec<u8>,
}

impl Crc {
    fn numbers<const N: usize>(&mut self, numbers: [u64; N]) {
        self.buffer.extend_from_slice(numbers.map(u64::to_le_bytes).as_flattened());
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.numbers([bytes.len() as u64]);
        if self.buffer.len() + bytes.len() <= BUFFER_BYTES {
            return self.buffer.extend_from_slice(bytes);
        }
        self.flush();
        self.hasher.update(bytes);
    }

    fn flush(&mut self) {
        self.hasher.update(&self.buffer);
        self.buffer.clear();
    }
}
