//! Estimates the cost of writes. The single store uses the same estimates.

use tidings_core::store::{Change, Commit, SessionId, Store};

/// A session with more locks is ended on another thread.
const INLINE_LOCKS_MAX: usize = 64;

/// Whether ending this session is a large write.
#[must_use]
pub fn holds_many_locks(store: &Store, session: SessionId) -> bool {
    store.held_by(session).nth(INLINE_LOCKS_MAX).is_some()
}

/// The size of the entries that a commit writes.
#[must_use]
pub fn written_bytes(commit: &Commit) -> u64 {
    let size = |change: &Change| match change {
        Change::Put(entry) => Store::entry_size(&entry.key, &entry.value),
        _ => 0,
    };
    commit.changes.iter().map(size).sum()
}
