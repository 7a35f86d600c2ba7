//! Clearing up behind sessions that are no more: any agent may do it, and twice is as good as once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use prost::Message as _;
use tidings_core::store::{Behavior, Entry, SessionId};
use tidings_net::etcd::calls::{REQUEST_BYTES, created_at, delete, one, prefix, put, txn, unchanged};
use tidings_net::etcd::messages::{KeyValue, RangeRequest, Request};
use tidings_net::etcd::{EtcdError, RetryPolicy};

use super::Backend;
use super::records::{StoredSession, read_entry, read_hold, read_session, write_entry, write_mark};

/// Keys that are freed at once, at most: each takes three operations of a transaction, of which there may be 128.
const KEYS_AT_ONCE: usize = 40;
/// Attempts to free some keys while others change them.
const ATTEMPTS: usize = 50;

impl Backend {
    /// Frees or deletes what a session held, if it is no more, and lets the lock-delays begin. It takes as many transactions
    /// as the values need, which are written with their keys.
    ///
    /// # Errors
    /// Some are held still: those that etcd or this agent cannot take are left out, and the last of them is the reason.
    pub(super) async fn clear_up(&self, id: SessionId) -> Result<(), EtcdError> {
        let mut rest = prefix(self.places.hold(id, b""));
        let (mut count, mut attempts, mut left_out) = (KEYS_AT_ONCE, 0, None);
        while attempts < ATTEMPTS {
            rest.limit = i64::try_from(count).unwrap_or(i64::MAX);
            let session = RangeRequest { keys_only: true, ..one(self.places.session(id)) };
            let found = self.client.ranges(vec![session, rest.clone()], RetryPolicy::Repeatable).await?;
            let [session, holds] = &found.ranges[..] else { return Ok(()) };
            if !session.is_empty() || holds.is_empty() {
                return left_out.map_or(Ok(()), Err);
            }
            match self.free(id, holds).await {
                Ok(0) => attempts += 1,
                Ok(freed) => count = KEYS_AT_ONCE.min(2 * freed),
                // Which of them it is turns out one by one.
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

    /// Frees the first of these keys, as many as fit into one transaction. Returns how many; none: one of them, or the
    /// session, has changed meanwhile.
    async fn free(&self, id: SessionId, holds: &[KeyValue]) -> Result<usize, EtcdError> {
        let places = &self.places;
        let keys: Vec<_> =
            holds.iter().filter_map(|kv| places.hold_at(&kv.key).map(|(_, key)| (key, kv))).collect();
        let ranges = keys.iter().map(|(key, _)| one(places.key(key))).collect();
        let found = self.client.ranges(ranges, RetryPolicy::Repeatable).await?;
        let (mut conditions, mut writes) = (vec![unchanged(places.session(id), 0)], Vec::new());
        let (mut delay, mut freed, mut bytes) = (None, 0, 0);
        for ((key, hold), kvs) in keys.iter().zip(&found.ranges) {
            let kv = kvs.first();
            let mut own = vec![delete(hold.key.clone())];
            let entry = kv.map(|kv| read_entry(places, kv)).transpose()?;
            if let Some(entry) = entry.filter(|entry| entry.session == Some(id)) {
                let hold = read_hold(hold)?;
                own.push(match hold.behavior {
                    Behavior::Delete => delete(places.key(key)),
                    Behavior::Release => {
                        put(places.key(key), write_entry(&Entry { session: None, ..entry }), 0)
                    }
                });
                if !hold.lock_delay.is_zero() {
                    // All were locked by one session, which has one lock-delay.
                    let lease = match delay {
                        Some(lease) => lease,
                        None => self.client.grant(seconds(hold.lock_delay)).await?,
                    };
                    delay = Some(lease);
                    own.push(put(places.delay(key), write_mark(), lease));
                }
            }
            let condition = unchanged(places.key(key), kv.map_or(0, |kv| kv.mod_revision));
            bytes += condition.encoded_len() + own.iter().map(Request::encoded_len).sum::<usize>();
            if freed > 0 && bytes > REQUEST_BYTES {
                break;
            }
            freed += 1;
            conditions.push(condition);
            writes.append(&mut own);
        }
        // If it was not done, the lease ends by itself. To revoke it could end lock-delays: it may have been done at a
        // first attempt whose answer was lost.
        let is_done = self.client.txn(&txn(conditions, writes), RetryPolicy::Repeatable).await?.succeeded;
        Ok(if is_done { freed } else { 0 })
    }

    /// Clears up behind one session, beside all requests. If that fails, a later sweep tries again.
    ///
    /// # Errors
    /// etcd is away.
    pub(super) async fn clear_up_or_log(&self, id: SessionId) -> Result<(), EtcdError> {
        if let Some(error) = refusal(self.clear_up(id).await)? {
            self.known.leave_over(id);
            self.log_left_over(id, &error);
        }
        Ok(())
    }

    fn log_left_over(&self, id: SessionId, error: &EtcdError) {
        self.log.warn("store", format_args!("Keys of session {id}, which is over, stay locked: {error}"));
    }

    /// Looks through everything for sessions whose node is gone, and for keys whose session is. One that cannot be cleared
    /// up stands in the way of no other.
    ///
    /// # Errors
    /// etcd is away.
    pub(super) async fn sweep(&self) -> Result<(), EtcdError> {
        let places = &self.places;
        let holds = RangeRequest { keys_only: true, ..prefix(places.holds()) };
        let ranges = vec![prefix(places.sessions()), prefix(places.nodes()), holds];
        let found = self.client.ranges(ranges, RetryPolicy::Repeatable).await?;
        let [sessions, nodes, holds] = &found.ranges[..] else { return Ok(()) };
        let names = nodes.iter().filter_map(|kv| places.name(b"n/", &kv.key));
        let names = names.map(|node| String::from_utf8_lossy(node).into_owned()).collect();
        let nodes: BTreeMap<&[u8], i64> = nodes
            .iter()
            .filter_map(|kv| places.name(b"n/", &kv.key).map(|node| (node, kv.create_revision)))
            .collect();
        let mut gone: BTreeSet<SessionId> =
            holds.iter().filter_map(|kv| places.hold_at(&kv.key).map(|(id, _)| id)).collect();
        let (mut living, mut left_over) = (Vec::new(), BTreeMap::new());
        for kv in sessions {
            let kept = match read_session(places, kv) {
                Ok(kept) => kept,
                // It stands in the way of nothing but itself.
                Err(error) => {
                    self.log.warn("store", format_args!("{error}"));
                    places.session_at(&kv.key).map(|id| gone.remove(&id));
                    continue;
                }
            };
            let id = kept.session.id;
            let now = nodes.get(kept.session.node.as_bytes()).copied().unwrap_or(0);
            if kept.node_revision == 0 || kept.node_revision == now {
                gone.remove(&id);
                living.push(kept.session);
                continue;
            }
            match self.end_with_node(&kept, now).await {
                Ok(true) => drop(gone.insert(id)),
                Ok(false) => {}
                error => left_over.extend(refusal(error)?.map(|error| (id, error))),
            }
        }
        self.known.replace(&living, names);
        for id in gone {
            left_over.extend(refusal(self.clear_up(id).await)?.map(|error| (id, error)));
        }
        for id in self.known.replace_left_over(left_over.keys().copied().collect()) {
            self.log_left_over(id, &left_over[&id]);
        }
        Ok(())
    }

    /// Ends a session whose node's record is gone, or another one than when it began.
    async fn end_with_node(&self, kept: &StoredSession, node_revision: i64) -> Result<bool, EtcdError> {
        let (id, node) = (kept.session.id, &kept.session.node);
        let conditions = vec![created_at(self.places.node(node), node_revision)];
        let end = txn(conditions, vec![delete(self.places.session(id))]);
        let is_done = self.client.txn(&end, RetryPolicy::Repeatable).await?.succeeded;
        if is_done {
            self.log.info("store", format_args!("session {id} has ended with its node {node}"));
        }
        Ok(is_done)
    }
}

/// Why something was not done, if that is no reason to give up what else there is to do.
fn refusal<T>(done: Result<T, EtcdError>) -> Result<Option<EtcdError>, EtcdError> {
    match done {
        Ok(_) => Ok(None),
        Err(error @ EtcdError::Away(_)) => Err(error),
        Err(error) => Ok(Some(error)),
    }
}

/// Leases last whole seconds.
pub(super) fn seconds(time: Duration) -> i64 {
    let whole = time.as_secs() + u64::from(time.subsec_nanos() > 0);
    i64::try_from(whole).unwrap_or(i64::MAX).max(1)
}
