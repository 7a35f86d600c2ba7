//! Releases the keys of destroyed sessions. The clean-up is idempotent, and any agent may run it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use prost::Message as _;
use tidings_core::store::{Behavior, Entry, SessionId};
use tidings_net::etcd::calls::{REQUEST_BYTES, created_at, delete, one, prefix, put, txn, unchanged};
use tidings_net::etcd::messages::{KeyValue, RangeRequest, Request};
use tidings_net::etcd::{EtcdError, RetryPolicy};

use super::Backend;
use super::records::{StoredSession, read_entry, read_hold, read_session, write_entry, write_mark};

/// Keys released per transaction: each takes three of etcd's 128 operations.
const KEYS_AT_ONCE: usize = 40;
/// Attempts under contention.
const ATTEMPTS: usize = 50;

/// The outcome of a clean-up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cleanup {
    Done,
    /// The session was a lease whose holder may still be working. A timer frees its keys later.
    Postponed,
}

impl Backend {
    /// Frees the keys of a session that has vanished from etcd, unless it is too early for that.
    ///
    /// # Errors
    /// As for [`free_keys`](Self::free_keys).
    pub(super) async fn clean_up(&self, id: SessionId) -> Result<Cleanup, EtcdError> {
        let session = RangeRequest { keys_only: true, ..one(self.layout.session(id)) };
        let ranges = vec![session, prefix(self.layout.hold(id, b""))];
        let found = self.client.ranges(ranges, RetryPolicy::Repeatable).await?;
        let (session, holds) = (&found.ranges[0], &found.ranges[1]);
        if !session.is_empty() {
            return Ok(Cleanup::Done);
        }
        let lease = holds.iter().filter_map(|kv| read_hold(kv).ok()).find(|hold| hold.is_lease);
        if lease.is_some_and(|hold| self.leases.must_wait(id, hold.lock_delay)) {
            return Ok(Cleanup::Postponed);
        }
        if !holds.is_empty() {
            self.free_keys(id).await?;
        }
        self.leases.forget(id);
        Ok(Cleanup::Done)
    }

    /// Releases or deletes the keys of a session now, and starts their lock delays. Values are rewritten with their keys,
    /// so this may take several transactions.
    ///
    /// # Errors
    /// Some keys stay locked. Unreadable or oversized ones are skipped, and the last such error is returned.
    pub(super) async fn free_keys(&self, id: SessionId) -> Result<(), EtcdError> {
        let mut rest = prefix(self.layout.hold(id, b""));
        let (mut count, mut attempts, mut left_out) = (KEYS_AT_ONCE, 0, None);
        while attempts < ATTEMPTS {
            rest.limit = i64::try_from(count).unwrap_or(i64::MAX);
            let found = self.client.ranges(vec![rest.clone()], RetryPolicy::Repeatable).await?;
            let holds = &found.ranges[0];
            if holds.is_empty() {
                return left_out.map_or(Ok(()), Err);
            }
            match self.free(id, holds).await {
                Ok(0) => attempts += 1,
                Ok(freed) => count = KEYS_AT_ONCE.min(2 * freed),
                // Finds the offending key by going one at a time.
                Err(EtcdError::Record(_) | EtcdError::TooLarge(_)) if holds.len() > 1 => count = 1,
                Err(error @ (EtcdError::Record(_) | EtcdError::TooLarge(_))) => {
                    rest.key = [&holds[0].key[..], &[0]].concat().into();
                    left_out = Some(error);
                }
                Err(error) => return Err(error),
            }
        }
        Err(EtcdError::Contended)
    }

    /// Releases as many of these keys as fit into one transaction. Returns their number: 0 if a key changed concurrently.
    async fn free(&self, id: SessionId, holds: &[KeyValue]) -> Result<usize, EtcdError> {
        let layout = &self.layout;
        let keys: Vec<_> =
            holds.iter().filter_map(|kv| layout.hold_at(&kv.key).map(|(_, key)| (key, kv))).collect();
        let ranges = keys.iter().map(|(key, _)| one(layout.key(key))).collect();
        let found = self.client.ranges(ranges, RetryPolicy::Repeatable).await?;
        let (mut conditions, mut writes) = (Vec::new(), Vec::new());
        let (mut delay, mut freed, mut bytes) = (None, 0, 0);
        for ((key, hold), kvs) in keys.iter().zip(&found.ranges) {
            let kv = kvs.first();
            let mut own = vec![delete(hold.key.clone())];
            let entry = kv.map(|kv| read_entry(layout, kv)).transpose()?;
            if let Some(entry) = entry.filter(|entry| entry.session == Some(id)) {
                let hold = read_hold(hold)?;
                own.push(match hold.behavior {
                    Behavior::Delete => delete(layout.key(key)),
                    Behavior::Release => {
                        put(layout.key(key), write_entry(&Entry { session: None, ..entry }), 0)
                    }
                });
                if !hold.lock_delay.is_zero() && !hold.is_lease {
                    // All were locked by one session, which has one lock-delay.
                    let lease = match delay {
                        Some(lease) => lease,
                        None => self.client.grant(seconds(hold.lock_delay)).await?,
                    };
                    delay = Some(lease);
                    own.push(put(layout.delay(key), write_mark(), lease));
                }
            }
            let condition = unchanged(layout.key(key), kv.map_or(0, |kv| kv.mod_revision));
            bytes += condition.encoded_len() + own.iter().map(Request::encoded_len).sum::<usize>();
            if freed > 0 && bytes > REQUEST_BYTES {
                break;
            }
            freed += 1;
            conditions.push(condition);
            writes.append(&mut own);
        }
        // An unused lease expires by itself. Revoking it could cut lock delays short, because an earlier attempt may have
        // succeeded without a response.
        let is_done = self.client.txn(&txn(conditions, writes), RetryPolicy::Repeatable).await?.succeeded;
        Ok(if is_done { freed } else { 0 })
    }

    /// Cleans up a session in the background. After a failure, a later sweep retries.
    ///
    /// # Errors
    /// etcd is unavailable.
    pub(super) async fn clean_up_or_log(&self, id: SessionId) -> Result<(), EtcdError> {
        if let Some(error) = refusal(self.clean_up(id).await)? {
            self.cache.leave_over(id);
            self.log_left_over(id, &error);
        }
        Ok(())
    }

    fn log_left_over(&self, id: SessionId, error: &EtcdError) {
        self.log
            .warn("store", format_args!("Failed to release the locks of destroyed session {id}: {error}"));
    }

    /// Scans for sessions without their node and keys without their session. One failure does not block the others.
    ///
    /// # Errors
    /// etcd is unavailable.
    pub(super) async fn sweep(&self) -> Result<(), EtcdError> {
        let layout = &self.layout;
        let holds = RangeRequest { keys_only: true, ..prefix(layout.holds()) };
        let ranges = vec![prefix(layout.sessions()), prefix(layout.nodes()), holds];
        let found = self.client.ranges(ranges, RetryPolicy::Repeatable).await?;
        let [sessions, nodes, holds] = &found.ranges[..] else { return Ok(()) };
        let nodes: BTreeMap<&[u8], i64> = nodes
            .iter()
            .filter_map(|kv| layout.name(b"n/", &kv.key).map(|node| (node, kv.create_revision)))
            .collect();
        let names = nodes.keys().map(|node| String::from_utf8_lossy(node).into_owned()).collect();
        let mut destroyed: BTreeSet<SessionId> =
            holds.iter().filter_map(|kv| layout.hold_at(&kv.key).map(|(id, _)| id)).collect();
        let (mut living, mut left_over) = (Vec::new(), BTreeMap::new());
        for kv in sessions {
            let stored = match read_session(layout, kv) {
                Ok(stored) => stored,
                // An unreadable record must not block the others.
                Err(error) => {
                    self.log.warn("store", format_args!("{error}"));
                    layout.session_at(&kv.key).map(|id| destroyed.remove(&id));
                    continue;
                }
            };
            let id = stored.session.id;
            let now = nodes.get(stored.session.node.as_bytes()).copied().unwrap_or(0);
            if stored.node_revision == 0 || stored.node_revision == now {
                destroyed.remove(&id);
                living.push(stored.session);
                continue;
            }
            match self.end_with_node(&stored, now).await {
                Ok(true) => drop(destroyed.insert(id)),
                Ok(false) => {}
                error => left_over.extend(refusal(error)?.map(|error| (id, error))),
            }
        }
        self.cache.replace(&living, names);
        for id in destroyed {
            left_over.extend(refusal(self.clean_up(id).await)?.map(|error| (id, error)));
        }
        for id in self.cache.replace_left_over(left_over.keys().copied().collect()) {
            self.log_left_over(id, &left_over[&id]);
        }
        Ok(())
    }

    /// Destroys a session whose node record was deleted or recreated.
    async fn end_with_node(&self, stored: &StoredSession, node_revision: i64) -> Result<bool, EtcdError> {
        let (id, node) = (stored.session.id, &stored.session.node);
        let conditions = vec![created_at(self.layout.node(node), node_revision)];
        let end = txn(conditions, vec![delete(self.layout.session(id))]);
        let is_done = self.client.txn(&end, RetryPolicy::Repeatable).await?.succeeded;
        if is_done {
            self.log.info(
                "store",
                format_args!(
                    "Invalidated session {id}: the heartbeat record of node {node} expired or was replaced"
                ),
            );
        }
        Ok(is_done)
    }
}

/// Separates errors that affect one item (`Ok(Some)`) from an outage (`Err`).
fn refusal<T>(done: Result<T, EtcdError>) -> Result<Option<EtcdError>, EtcdError> {
    match done {
        Ok(_) => Ok(None),
        Err(error @ EtcdError::Away(_)) => Err(error),
        Err(error) => Ok(Some(error)),
    }
}

/// Rounds up to seconds, the unit of leases.
pub(super) fn seconds(time: Duration) -> i64 {
    let rounded = time.as_secs() + u64::from(time.subsec_nanos() > 0);
    i64::try_from(rounded).unwrap_or(i64::MAX).max(1)
}
