//! Optimistic transactions: the core's rules run on a read set, and etcd commits the result if that set is unchanged.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use tidings_core::Time;
use tidings_core::store::{
    Change, Commit, Entry, Failure, Operation, Outcome, RESERVED, SessionId, Store, is_below,
};
use tidings_net::etcd::calls::{
    TXN_MAX, delete, delete_below, end_of, nothing_newer, one, put, there, txn, unchanged,
};
use tidings_net::etcd::messages::{DeleteRangeRequest, RangeRequest, Request, TxnRequest};
use tidings_net::etcd::{EtcdError, RetryPolicy};
use tokio::time::{Instant, sleep};

use super::Backend;
use super::cleanup::Cleanup;
use super::read_set::{Dependency, ReadSet};
use super::records::{is_lease, write_entry, write_hold, write_mark};
use crate::or_empty;

/// How long a transaction is retried under contention.
const RETRY_TIMEOUT: Duration = Duration::from_secs(7);
/// The longest pause between two attempts.
const PAUSE_MAX: Duration = Duration::from_millis(50);

impl Backend {
    /// Applies all operations or none.
    ///
    /// # Errors
    /// Only [`EtcdError::Unknown`] may have changed something.
    pub(super) async fn transact(
        &self,
        operations: &[Operation],
        or_empty: &[usize],
    ) -> Result<Outcome, EtcdError> {
        let deadline = Instant::now() + RETRY_TIMEOUT;
        let mut pause = Duration::from_millis(1);
        let mut key_lock = self.key_locks.next(operations, false, deadline).await;
        let mut left_over = None;
        // Ended leases whose keys stay locked for now.
        let mut lingering = BTreeSet::new();
        loop {
            let found = self.read_set(operations).await?;
            let mut destroyed = self.destroyed(&found, operations).await?;
            destroyed.retain(|id| !lingering.contains(id));
            if let (false, Some(error)) = (destroyed.is_empty(), left_over.take()) {
                return Err(error);
            }
            if destroyed.is_empty() {
                let mut store = found.store();
                let checked = fail_checks_of(&lingering, operations);
                let (outcome, commit) = or_empty::transact(&mut store, Time::ZERO, &checked, or_empty);
                let Some(commit) = commit else { return Ok(outcome) };
                let change = self.change(operations, &found, &store, &commit, &lingering);
                let answer = self
                    .client
                    .txn(&change, RetryPolicy::Once)
                    .await
                    .map_err(|error| explain_size(error, &change))?;
                if answer.succeeded {
                    return Ok(outcome.map(|results| settled(results, &commit, answer.revision())));
                }
            }
            // Cleans up destroyed sessions first, or one of their keys could be locked again without the lock delay.
            for session in destroyed {
                match self.clean_up(session).await {
                    Ok(Cleanup::Done) => {}
                    Ok(Cleanup::Postponed) => drop(lingering.insert(session)),
                    // It may be another key that stays locked.
                    Err(error) => left_over = Some(error),
                }
            }
            if Instant::now() >= deadline {
                return Err(EtcdError::Contended);
            }
            if key_lock.is_none() {
                key_lock = self.key_locks.next(operations, true, deadline).await;
            }
            sleep(pause.mul_f64(fastrand::f64())).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }

    /// Lock holders whose sessions no longer exist.
    async fn destroyed(
        &self,
        found: &ReadSet,
        operations: &[Operation],
    ) -> Result<Vec<SessionId>, EtcdError> {
        if !operations.iter().any(|it| it.writes() || matches!(it, Operation::CheckSession { .. })) {
            return Ok(Vec::new());
        }
        let mut unsure: Vec<SessionId> = found.holders(operations).into_iter().collect();
        unsure.retain(|id| !found.knows(*id));
        if unsure.is_empty() {
            return Ok(unsure);
        }
        // A session that exists now also existed at the read.
        let range = |id: &SessionId| RangeRequest { keys_only: true, ..one(self.layout.session(*id)) };
        let answers = self.client.ranges(unsure.iter().map(range).collect(), RetryPolicy::Repeatable).await?;
        let answers = unsure.into_iter().zip(answers.ranges);
        Ok(answers.filter(|(_, kvs)| kvs.is_empty()).map(|(id, _)| id).collect())
    }

    /// Builds the etcd transaction for a commit, conditional on its read set.
    fn change(
        &self,
        operations: &[Operation],
        found: &ReadSet,
        store: &Store,
        commit: &Commit,
        lingering: &BTreeSet<SessionId>,
    ) -> TxnRequest {
        let layout = &self.layout;
        let mut keys: BTreeMap<&Bytes, i64> = BTreeMap::new();
        let revision = |entry: &Entry| i64::try_from(entry.modify_index).unwrap_or(i64::MAX);
        let (mut conditions, mut delays) = (Vec::new(), Vec::new());
        let mut sessions = found.holders(operations);
        for dependency in &found.dependencies {
            match dependency {
                Dependency::Key(key) => {
                    keys.insert(key, found.entries.get(key).map_or(0, revision));
                }
                Dependency::Prefix(prefix) => {
                    conditions.push(nothing_newer(layout.key(prefix), found.revision))
                }
                Dependency::Delay(key) => delays.push(unchanged(layout.delay(key), 0)),
                Dependency::Session(id) => {
                    sessions.insert(*id);
                }
            }
        }
        for operation in operations {
            if let Operation::GetTree { prefix } = operation {
                let read = found.entries.iter().filter(|(key, _)| key.starts_with(prefix));
                keys.extend(read.map(|(key, entry)| (key, revision(entry))));
            }
        }
        conditions.extend(keys.into_iter().map(|(key, revision)| unchanged(layout.key(key), revision)));
        conditions.extend(sessions.difference(lingering).map(|id| there(layout.session(*id))));
        if conditions.len() + delays.len() > TXN_MAX {
            // No lock delay existed at the read.
            delays = vec![nothing_newer(layout.delay(b""), found.revision)];
        }
        conditions.extend(delays);
        let mut writes = self.writes(operations, found, store, commit);
        // A lease's first renewal record keeps failover quick if the holder dies before it renews. It is optional.
        let leases = found.sessions.values().filter(|stored| is_lease(&stored.session));
        let leases = leases.filter(|stored| store.held_by(stored.session.id).next().is_some());
        let records = leases.map(|stored| put(layout.renewal(stored.session.id), write_mark(), stored.lease));
        writes.extend(records.take(TXN_MAX.saturating_sub(writes.len())));
        txn(conditions, writes)
    }

    fn writes(
        &self,
        operations: &[Operation],
        found: &ReadSet,
        store: &Store,
        commit: &Commit,
    ) -> Vec<Request> {
        let layout = &self.layout;
        let written = |prefix: &Bytes| {
            commit
                .changes
                .iter()
                .any(|change| matches!(change, Change::Put(it) if it.key.starts_with(prefix)))
        };
        // A prefix without new keys is deleted in one operation.
        let trees: BTreeSet<&Bytes> = operations
            .iter()
            .filter_map(|it| if let Operation::DeleteTree { prefix } = it { Some(prefix) } else { None })
            .filter(|prefix| !written(prefix))
            .collect();
        let mut writes: Vec<Request> = trees.iter().flat_map(|prefix| self.delete_tree(prefix)).collect();
        for change in &commit.changes {
            let (key, holder) = match change {
                Change::Put(entry) => {
                    let create_index =
                        if entry.create_index == commit.index { 0 } else { entry.create_index };
                    let record = write_entry(&Entry { create_index, ..entry.clone() });
                    writes.push(put(layout.key(&entry.key), record, 0));
                    (&entry.key, entry.session)
                }
                Change::Delete { key, .. } => {
                    if !trees.iter().any(|prefix| is_below(key, prefix)) {
                        writes.push(delete(layout.key(key)));
                    }
                    (key, None)
                }
                // Operations on keys change nothing else.
                _ => continue,
            };
            let before = found.entries.get(key).and_then(|entry| entry.session);
            if before != holder {
                writes.extend(before.map(|id| delete(layout.hold(id, key))));
                let session = holder.and_then(|id| store.session(id));
                writes.extend(session.map(|it| put(layout.hold(it.id, key), write_hold(it, &self.node), 0)));
            }
        }
        writes
    }

    /// Deletes the keys with a prefix, around the reserved ones.
    fn delete_tree(&self, prefix: &[u8]) -> Vec<Request> {
        let (tree, reserved) = (self.layout.key(prefix), self.layout.key(RESERVED));
        if prefix.starts_with(RESERVED) || !RESERVED.starts_with(prefix) {
            return vec![delete_below(tree)];
        }
        let ranges = [(tree.clone(), reserved.clone()), (end_of(&reserved), end_of(&tree))];
        ranges.map(|(key, range_end)| Request::Delete(DeleteRangeRequest { key, range_end })).into()
    }
}

/// Adds the counts and the remedy to etcd's rejection of a transaction with too many operations. The agent does not
/// enforce that limit itself, because the operator may have raised it.
fn explain_size(error: EtcdError, request: &TxnRequest) -> EtcdError {
    let (writes, comparisons) = (request.success.len(), request.compare.len());
    match error {
        EtcdError::TooLarge(reason) if writes.max(comparisons) > TXN_MAX => EtcdError::TooLarge(format!(
            "{reason}. The request needs {writes} writes and {comparisons} comparisons in etcd, which allows \
             {TXN_MAX} of each by default. Split the request, or raise etcd's --max-txn-ops"
        )),
        error => error,
    }
}

/// Makes `check-session` fail for sessions that have ended, although their keys still name them.
fn fail_checks_of<'a>(ended: &BTreeSet<SessionId>, operations: &'a [Operation]) -> Cow<'a, [Operation]> {
    if ended.is_empty() {
        return operations.into();
    }
    let checked = operations.iter().map(|operation| match operation {
        Operation::CheckSession { session, .. } if ended.contains(session) => {
            Operation::Invalid(Failure::InvalidSession(*session).to_string())
        }
        operation => operation.clone(),
    });
    checked.collect()
}

/// Replaces the commit's provisional index in the results with etcd's revision.
fn settled(mut results: Vec<Entry>, commit: &Commit, revision: i64) -> Vec<Entry> {
    let revision = revision.unsigned_abs();
    for entry in &mut results {
        for index in [&mut entry.create_index, &mut entry.modify_index] {
            if *index == commit.index {
                *index = revision;
            }
        }
    }
    results
}
