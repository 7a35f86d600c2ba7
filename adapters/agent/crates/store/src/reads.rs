//! Reads from any backend. A small result is copied at once, and a large one is taken from a snapshot.

use std::cell::LazyCell;
use std::ops::Deref;
use std::sync::Arc;

use bytes::Bytes;
use tidings_agent_access::{Caller, Gate, Identity, Scope};
use tidings_agent_runtime::threads::bulk;
use tidings_core::Time;
use tidings_core::store::{Entry, Failed, Operation, Store};

use super::indexes::index_of;
use super::{
    ApiError, PAGE_BYTES, ReadResult, ReadTarget, StoreBackend, StoreError, WaitOptions, acl_keys, or_empty,
    page_size,
};

/// The store at one moment. It may be the last owner of much deleted data, so another thread frees it.
pub struct Snapshot(Box<Store>);

impl Snapshot {
    pub(super) fn of(store: &Store) -> Snapshot {
        Snapshot(Box::new(store.clone()))
    }
}

impl Deref for Snapshot {
    type Target = Store;

    fn deref(&self) -> &Store {
        &self.0
    }
}

impl Drop for Snapshot {
    fn drop(&mut self) {
        bulk::discard(std::mem::take(&mut self.0));
    }
}

/// The entries that a read has found.
pub(super) enum Entries {
    Copied(Vec<Entry>),
    WithPrefix(Arc<Snapshot>, Bytes),
}

impl Entries {
    fn with_prefix(store: &Store, prefix: &Bytes) -> Entries {
        if is_large(store.with_prefix(prefix)) {
            Entries::WithPrefix(Snapshot::of(store).into(), prefix.clone())
        } else {
            Entries::Copied(store.with_prefix(prefix).cloned().collect())
        }
    }

    pub(super) fn iter(&self) -> Box<dyn Iterator<Item = &Entry> + Send + '_> {
        match self {
            Entries::Copied(all) => Box::new(all.iter()),
            Entries::WithPrefix(store, prefix) => Box::new(store.with_prefix(prefix)),
        }
    }

    pub(super) fn snapshot(&self) -> Option<&Store> {
        if let Entries::WithPrefix(store, _) = self { Some(store) } else { None }
    }
}

/// Looks only at the first few entries. One entry is never large.
pub(super) fn is_large<'a>(mut entries: impl Iterator<Item = &'a Entry>) -> bool {
    take_bytes(&mut entries, bulk::BYTES).for_each(drop);
    entries.next().is_some()
}

/// Takes entries until they have at least this size.
pub(super) fn take_bytes<'a>(
    mut entries: impl Iterator<Item = &'a Entry>,
    mut bytes: usize,
) -> impl Iterator<Item = &'a Entry> {
    std::iter::from_fn(move || {
        (bytes > 0).then(|| entries.next())?.inspect(|entry| bytes = bytes.saturating_sub(page_size(entry)))
    })
}

/// `None`: the result has more than `max` entries or sessions.
fn copy(store: &Store, target: &ReadTarget, max: usize) -> Option<ReadResult> {
    let (mut entries, mut sessions, count) = (Vec::new(), Vec::new(), max.saturating_add(1));
    match target {
        ReadTarget::Key(key) => entries.extend(store.get(key).cloned()),
        ReadTarget::Prefix(prefix) | ReadTarget::Names(prefix) => {
            entries.extend(store.with_prefix(prefix).take(count).cloned())
        }
        ReadTarget::Page { prefix, from } => {
            let rest = store.entries_from(from.max(prefix)).take_while(|entry| entry.key.starts_with(prefix));
            entries.extend(take_bytes(rest, PAGE_BYTES).take(count).cloned());
        }
        ReadTarget::Locks => {
            entries.extend(store.locked().take(count).cloned());
            entries.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        }
        ReadTarget::Session(id) => sessions.extend(store.session(*id).cloned()),
        ReadTarget::Sessions => sessions.extend(store.sessions().take(count).cloned()),
    }
    (entries.len() + sessions.len() <= max).then(|| ReadResult {
        index: index_of(store, target),
        entries,
        sessions,
    })
}

/// The entries that a transaction's operations returned, or every operation that failed.
pub(super) type Results = Result<Vec<Entries>, Vec<Failed>>;

/// Without writes, the operations do not affect each other.
fn read_each(store: &Store, operations: &[Operation], or_empty: &[usize]) -> Results {
    let snapshot = LazyCell::new(|| Arc::new(Snapshot::of(store)));
    let (mut store, mut results, mut failed) = (store.clone(), Vec::new(), Vec::new());
    for (at, operation) in operations.iter().enumerate() {
        match operation {
            Operation::GetTree { prefix } if !prefix.is_empty() => {
                results.push(Entries::WithPrefix(Arc::clone(&snapshot), prefix.clone()))
            }
            Operation::Get { key }
                if or_empty.contains(&at) && !key.is_empty() && store.get(key).is_none() =>
            {
                results.push(Entries::Copied(vec![or_empty::empty_entry(key.clone())]))
            }
            _ => match store.transact(Time::ZERO, std::slice::from_ref(operation)).0 {
                Ok(entries) => results.push(Entries::Copied(entries)),
                Err(errors) => failed.extend(errors.into_iter().map(|error| Failed { at, ..error })),
            },
        }
    }
    if failed.is_empty() { Ok(results) } else { Err(failed) }
}

impl StoreBackend {
    /// Waits like a blocking query, and then calls `read`, which must be brief. `None`: the data is in etcd.
    pub(super) async fn view<T>(
        &self,
        wait: Option<(&ReadTarget, WaitOptions)>,
        stale: bool,
        read: impl FnOnce(&Store) -> T,
    ) -> Result<Option<T>, StoreError> {
        if let Some((target, since)) = wait {
            self.wait(target, since).await;
            // The wait has ended early, and must continue at the next leader.
            if !self.is_serving() {
                return Err(StoreError::NotLeader);
            }
        }
        match self {
            StoreBackend::Replicated(it) => it.read(stale, read).await.map(Some),
            _ => Ok(self.peek(read)),
        }
    }

    /// The current state, for several reads. `None`: the data is in etcd.
    ///
    /// # Errors
    /// The store is unavailable.
    pub async fn snapshot(&self) -> Result<Option<Snapshot>, StoreError> {
        self.view(None, false, Snapshot::of).await
    }

    /// Loads a client's token. This agent may have just become the leader, so its cache may lag behind its store.
    pub async fn load_token(&self, gate: &Gate, identity: Identity, scope: Scope) {
        let Some(hash) = gate.hash_in_store(identity) else { return };
        if self.peek(|store| Some(store.get(acl_keys::REVISION)?.modify_index)).flatten()
            > Some(gate.cache().index())
        {
            return Box::pin(gate.cache().fetch(hash)).await;
        }
        gate.load_for(identity, scope).await;
    }

    /// Whether a caller's token from the store has changed by now. With etcd, the cache lags behind other agents' writes,
    /// and a revoked token must not read or create another in that time.
    ///
    /// # Errors
    /// The store is unavailable.
    pub async fn has_token_changed(&self, caller: &Caller) -> Result<bool, ApiError> {
        if caller.accessor_id().is_none() {
            return Ok(false);
        }
        let revision = match self.peek(|store| store.get(acl_keys::REVISION).cloned()) {
            Some(entry) => entry,
            None => Box::pin(self.read(ReadTarget::Key(acl_keys::REVISION.into()), None, false))
                .await?
                .entries
                .pop(),
        };
        if let Some(revision) = revision {
            caller.catch_up(revision.modify_index).await?;
        }
        Ok(caller.is_outdated())
    }

    /// Reads this agent's copy, however old it is. `read` must be brief.
    pub(super) fn peek<T>(&self, read: impl FnOnce(&Store) -> T) -> Option<T> {
        match self {
            StoreBackend::Local(it) => Some(it.read(read)),
            StoreBackend::Replicated(it) => it.peek(read),
            StoreBackend::Etcd(_) => None,
        }
    }

    /// Reads. With `since` it blocks until the index is higher or the deadline passes. With `stale` any replica may answer.
    ///
    /// # Errors
    /// The store is unavailable.
    pub async fn read(
        &self,
        target: ReadTarget,
        since: Option<WaitOptions>,
        stale: bool,
    ) -> Result<ReadResult, StoreError> {
        if let StoreBackend::Etcd(it) = self {
            let is_list = !matches!(target, ReadTarget::Key(_) | ReadTarget::Session(_));
            return bulk::poll_now_if(is_list, it.read(target, since, stale)).await;
        }
        let read = |store: &Store| copy(store, &target, bulk::ITEMS).ok_or_else(|| Snapshot::of(store));
        Ok(match self.view(Some(&target).zip(since), stale, read).await?.expect("the data is not in etcd") {
            Ok(small) => small,
            Err(store) => bulk::run(|| copy(&store, &target, usize::MAX)).await.expect("there is no limit"),
        })
    }

    /// As [`read`](Self::read), for the sessions of one node.
    pub(super) async fn sessions_on(
        &self,
        node: &str,
        since: Option<WaitOptions>,
        stale: bool,
    ) -> Result<ReadResult, StoreError> {
        let result = |store: &Store, sessions| ReadResult {
            index: store.sessions_index(),
            entries: Vec::new(),
            sessions,
        };
        let look_up = |store: &Store| {
            let sessions =
                self.with_indexes(|it| it.sessions_by_node().sessions_on(store, node, bulk::ITEMS));
            sessions.map(|sessions| result(store, sessions)).ok_or_else(|| Snapshot::of(store))
        };
        let scan =
            |store: &Store| result(store, store.sessions().filter(|it| it.node == node).cloned().collect());
        match self.view(Some(&ReadTarget::Sessions).zip(since), stale, look_up).await? {
            Some(Ok(found)) => Ok(found),
            Some(Err(store)) => Ok(bulk::run_if(store.session_count() > bulk::ITEMS, || scan(&store)).await),
            None => {
                let mut found = self.read(ReadTarget::Sessions, since, stale).await?;
                found.sessions.retain(|it| it.node == node);
                Ok(found)
            }
        }
    }

    /// As [`read`](Self::read), without copying the entries of a large prefix. Also returns the index.
    pub(super) async fn list(
        &self,
        target: ReadTarget,
        since: Option<WaitOptions>,
        stale: bool,
    ) -> Result<(u64, Entries), StoreError> {
        if let ReadTarget::Prefix(prefix) | ReadTarget::Names(prefix) = &target {
            let read = |store: &Store| (store.prefix_index(prefix), Entries::with_prefix(store, prefix));
            if let Some(found) = self.view(Some(&target).zip(since), stale, read).await? {
                return Ok(found);
            }
        }
        self.read(target, since, stale).await.map(|found| (found.index, Entries::Copied(found.entries)))
    }

    /// As [`transact_or_empty`](Self::transact_or_empty), but a transaction that only reads never waits for writes.
    pub(super) async fn execute(
        &self,
        operations: Vec<Operation>,
        or_empty: Vec<usize>,
    ) -> Result<Results, StoreError> {
        if !operations.iter().any(Operation::writes)
            && let Some(results) =
                self.view(None, false, |store| read_each(store, &operations, &or_empty)).await?
        {
            return Ok(results);
        }
        Ok(self.transact_or_empty(operations, or_empty).await?.map(|entries| vec![Entries::Copied(entries)]))
    }
}
