//! Rejects writes that would leave a store too large for its disk or its quota
//! (`adapters/agent/docs/replicated-store.md#disk-space`).
//!
//! Only the agent that serves the store decides, and it does so before the write runs. Replicas apply whatever is in the log.

use std::collections::BTreeMap;
use std::sync::Mutex;

use tidings_agent_runtime::util::mutex::lock;
use tidings_core::store::{Commit, Condition, Entry, Operation, RESERVED, Session, Store};
use tidings_replica::{KEEP_FAILED_VOTERS, Room, Size};

use super::acl_keys;
use super::backup::QUERIES_VERSION;
use super::types::StoreError;

/// The last part of the key in which a lock with several holders lists them.
pub(super) const HOLDERS: &[u8] = b".lock";
/// Small records that a full store must still accept. Every change to ACLs or prepared queries rewrites one, even a delete.
/// [`KEEP_FAILED_VOTERS`] must stay writable, because it can keep a server with a larger disk from replacing a voter.
const BOOKKEEPING: [&[u8]; 4] = [acl_keys::STATE, acl_keys::REVISION, QUERIES_VERSION, KEEP_FAILED_VOTERS];
/// Sessions and locks may exceed the limit by a sixteenth, or by this many bytes if that is more.
const LOCK_RESERVE_MIN: u64 = 256 << 10;

/// The result and the commit of a request that the quota may reject.
pub(super) type Admitted<T> = Result<(T, Option<Commit>), StoreError>;

/// Turns a rejection into a result without a commit.
pub(super) fn split<T>(admitted: Admitted<T>) -> (Result<T, StoreError>, Option<Commit>) {
    admitted.map_or_else(|error| (Err(error), None), |(value, commit)| (Ok(value), commit))
}

#[derive(Default)]
pub(super) struct Quota {
    /// The setting `store_quota`.
    configured: Option<u64>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The size up to which sessions and locks are accepted. It is fixed when the store is first found at its limit,
    /// which another program may have pushed far below the store's size.
    lock_ceiling: Option<u64>,
    /// The growth that was last rejected.
    rejected: u64,
}

impl Quota {
    pub(super) fn new(configured: Option<u64>) -> Quota {
        Quota { configured, state: Mutex::default() }
    }

    pub(super) fn size_max(&self, room: Room) -> u64 {
        room.size_max.min(self.configured.unwrap_or(u64::MAX))
    }

    pub(super) fn admit(
        &self,
        store: &Store,
        operations: &[Operation],
        room: Room,
    ) -> Result<(), StoreError> {
        let (mut written, mut may_use_reserve) = (0, true);
        for operation in operations {
            if let Operation::Put { key, value, condition, .. } = operation {
                written += Store::entry_size(key, value);
                may_use_reserve &= matches!(condition, Condition::Lock(_) | Condition::Unlock(_))
                    || key.rsplit(|byte| *byte == b'/').next() == Some(HOLDERS)
                    || BOOKKEEPING.contains(&&key[..]);
            }
        }
        // A full store must still be able to revoke a token.
        may_use_reserve |=
            operations.iter().any(|it| matches!(it, Operation::Put { key, .. } if key == acl_keys::REVISION));
        let added =
            if store.size() + written <= self.size_max(room) { written } else { growth(store, operations) };
        self.admit_growth(store.size(), added, may_use_reserve, room)?;
        // Even an overwrite lengthens the log, and must leave room for the compaction that shortens it.
        if may_use_reserve { Ok(()) } else { require_free(store.size() + written, room) }
    }

    pub(super) fn admit_session(
        &self,
        store: &Store,
        session: &Session,
        room: Room,
    ) -> Result<(), StoreError> {
        self.admit_growth(store.size(), Store::session_size(session), true, room)
    }

    /// A restore writes its entries to the log, and then again in a compaction.
    pub(super) fn admit_restore(
        &self,
        store: &Store,
        entries: &[Entry],
        room: Room,
    ) -> Result<(), StoreError> {
        let size = |entry: &Entry| Store::entry_size(&entry.key, &entry.value);
        let is_changed = |new: &&Entry| {
            store.get(&new.key).is_none_or(|old| (&old.value, old.flags) != (&new.value, new.flags))
        };
        let total: u64 = entries.iter().map(size).sum();
        if total > store.size().max(self.size_max(room)) {
            return Err(self.exceeded("the backup", total, room));
        }
        require_free(total + entries.iter().filter(is_changed).map(size).sum::<u64>(), room)
    }

    /// The error that a write like the last rejected one would still get.
    pub(super) fn shortage(&self, size: u64, room: Room) -> Option<StoreError> {
        (size + lock(&self.state).rejected > self.size_max(room)).then(|| self.exceeded("it", size, room))
    }

    fn admit_growth(
        &self,
        size: u64,
        added: u64,
        may_use_reserve: bool,
        room: Room,
    ) -> Result<(), StoreError> {
        let (size_max, state) = (self.size_max(room), &mut *lock(&self.state));
        if size + added <= size_max {
            state.lock_ceiling = None;
            return Ok(());
        }
        let ceiling =
            *state.lock_ceiling.get_or_insert(size.max(size_max) + LOCK_RESERVE_MIN.max(size_max / 16));
        if added == 0 || may_use_reserve && size + added <= ceiling {
            return Ok(());
        }
        // One oversized write says nothing about the state of the store.
        state.rejected = added.min(size_max / 8);
        Err(self.exceeded("it", size, room))
    }

    fn exceeded(&self, subject: &str, size: u64, room: Room) -> StoreError {
        let (limit, advice) = if self.size_max(room) < room.size_max {
            ("store_quota is", "Delete keys, or raise store_quota")
        } else {
            (
                "the disk space is enough for",
                if room.size_max == 0 { "Free disk space" } else { "Delete keys, or free disk space" },
            )
        };
        let (size, size_max) = (Size(size), Size(self.size_max(room)));
        StoreError::Full(format!("{subject} holds {size}, and {limit} {size_max}. {advice}"))
    }
}

fn require_free(needed: u64, room: Room) -> Result<(), StoreError> {
    if needed <= room.free {
        return Ok(());
    }
    let (needed, free) = (Size(needed), Size(room.free));
    Err(StoreError::Full(format!(
        "this write and the next compaction need {needed}, but the disk has {free} free. Delete keys, or free disk space"
    )))
}

/// An upper bound of the bytes that a transaction adds to the store, apart from [`BOOKKEEPING`].
fn growth(store: &Store, operations: &[Operation]) -> u64 {
    let (mut sizes, mut trees) = (BTreeMap::new(), Vec::new());
    for operation in operations {
        match operation {
            Operation::Put { key, .. } if BOOKKEEPING.contains(&&key[..]) => {}
            Operation::Put { key, value, .. } => _ = sizes.insert(key, Store::entry_size(key, value)),
            Operation::Delete { key, .. } => _ = sizes.insert(key, 0),
            Operation::DeleteTree { prefix } => trees.push(&prefix[..]),
            _ => {}
        }
    }
    // No entry may count twice.
    trees.sort_unstable();
    trees.dedup_by(|inner, outer| inner.starts_with(outer));
    let in_trees = trees.into_iter().flat_map(|prefix| store.with_prefix(prefix));
    let in_trees =
        in_trees.filter(|entry| !entry.key.starts_with(RESERVED) && !sizes.contains_key(&entry.key));
    let mut removed = sizes.keys().filter_map(|key| store.get(key)).chain(in_trees);
    let mut added: u64 = sizes.values().sum();
    while added > 0
        && let Some(entry) = removed.next()
    {
        added = added.saturating_sub(Store::entry_size(&entry.key, &entry.value));
    }
    added
}
