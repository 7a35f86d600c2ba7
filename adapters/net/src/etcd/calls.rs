//! Requests to etcd: ranges, transactions, leases and watches.

use bytes::Bytes;
use prost::Message as _;

use super::channel::ResponseStream;
use super::client::{Client, RetryPolicy};
use super::error::EtcdError;
use super::messages::{
    CREATE, Compare, DeleteRangeRequest, EQUAL, GREATER, KeyValue, LESS, LeaseGrantWithId, LeaseRequest,
    LeaseResponse, LeaseRevokeResponse, MOD, PutRequest, RangeRequest, RangeWithHeader, Request, TxnRequest,
    TxnResponse, WatchCreate, WatchRequest, WatchResponse,
};

const RANGE: &str = "/etcdserverpb.KV/Range";
const DELETE_RANGE: &str = "/etcdserverpb.KV/DeleteRange";
const TXN: &str = "/etcdserverpb.KV/Txn";
const WATCH: &str = "/etcdserverpb.Watch/Watch";
const GRANT: &str = "/etcdserverpb.Lease/LeaseGrant";
const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
const REVOKE: &str = "/etcdserverpb.Lease/LeaseRevoke";

/// etcd's default limit on the operations, and on the conditions, of a transaction.
pub const TXN_MAX: usize = 128;
/// Size at which requests are split: etcd's default limit is 1.5 MiB.
pub const REQUEST_BYTES: usize = 1 << 20;

/// What was found at one revision: for each range its records.
pub struct Found {
    pub revision: i64,
    pub ranges: Vec<Vec<KeyValue>>,
}

impl Client {
    /// Reads ranges at one revision, unless they name their own.
    pub async fn ranges(&self, ranges: Vec<RangeRequest>, retry: RetryPolicy) -> Result<Found, EtcdError> {
        let mut found = Found { revision: 0, ranges: Vec::with_capacity(ranges.len()) };
        let mut rest = &ranges[..];
        while !rest.is_empty() {
            let some;
            (some, rest) = rest.split_at(fitting(rest));
            let at = |range: &RangeRequest| RangeRequest {
                revision: if range.revision == 0 { found.revision } else { range.revision },
                serializable: retry == RetryPolicy::Stale,
                ..range.clone()
            };
            let success = some.iter().map(|range| Request::Range(at(range)).into()).collect();
            let answer = match self.txn(&TxnRequest { compare: Vec::new(), success }, retry).await {
                Err(error) if error.is_full() => return self.ranges_one_by_one(ranges, retry).await,
                answer => answer?,
            };
            // Later batches are read at the revision of the first.
            if found.revision == 0 {
                found.revision = answer.revision();
            }
            let ranges = answer.responses.into_iter().map(|response| response.range.unwrap_or_default().kvs);
            found.ranges.extend(ranges);
        }
        found.ranges.resize(ranges.len(), Vec::new());
        Ok(found)
    }

    /// Reads without a transaction. etcd 3.4 rejects even read-only transactions once its file has outgrown the quota.
    async fn ranges_one_by_one(
        &self,
        ranges: Vec<RangeRequest>,
        retry: RetryPolicy,
    ) -> Result<Found, EtcdError> {
        let mut found = Found { revision: 0, ranges: Vec::with_capacity(ranges.len()) };
        for range in ranges {
            let revision = if range.revision == 0 { found.revision } else { range.revision };
            let range = RangeRequest { revision, serializable: retry == RetryPolicy::Stale, ..range };
            let response: RangeWithHeader = self.unary(RANGE, &range, retry).await?;
            if found.revision == 0 {
                found.revision = response.header.map_or(0, |header| header.revision);
            }
            found.ranges.push(response.kvs);
        }
        Ok(found)
    }

    /// Deletes a key unconditionally. Unlike a transaction, this always works on a full etcd.
    pub async fn delete(&self, key: Bytes) -> Result<(), EtcdError> {
        let request = DeleteRangeRequest { key, range_end: Bytes::new() };
        self.unary(DELETE_RANGE, &request, RetryPolicy::Repeatable).await
    }

    pub async fn txn(&self, txn: &TxnRequest, retry: RetryPolicy) -> Result<TxnResponse, EtcdError> {
        self.unary(TXN, txn, retry).await
    }

    /// A new lease of so many seconds.
    pub async fn grant(&self, ttl: i64) -> Result<i64, EtcdError> {
        // Safe to retry: an orphaned lease expires.
        self.grant_as(0, ttl).await
    }

    /// The lease with this ID, which is renewed if it is there already; 0: a new one.
    pub async fn grant_as(&self, id: i64, ttl: i64) -> Result<i64, EtcdError> {
        let granted = self.unary(GRANT, &LeaseGrantWithId { ttl, id }, RetryPolicy::Repeatable).await;
        match granted {
            Err(EtcdError::Refused(words)) if words.contains("lease already exists") => {
                if self.keep_alive(id).await? { Ok(id) } else { Err(EtcdError::Away(words)) }
            }
            granted => granted.map(|answer: LeaseResponse| answer.id),
        }
    }

    /// Renews a lease. `false`: it does not exist.
    pub async fn keep_alive(&self, id: i64) -> Result<bool, EtcdError> {
        let (answer, _): (LeaseResponse, _) =
            self.call(KEEP_ALIVE, &LeaseRequest { id }, RetryPolicy::Repeatable).await?;
        Ok(answer.ttl > 0)
    }

    /// Revokes a lease, which deletes its keys.
    pub async fn revoke(&self, id: i64) -> Result<(), EtcdError> {
        let answer: Result<LeaseRevokeResponse, _> =
            self.unary(REVOKE, &LeaseRequest { id }, RetryPolicy::Repeatable).await;
        match answer {
            Err(EtcdError::Refused(words)) if words.contains("requested lease not found") => Ok(()),
            answer => answer.map(drop),
        }
    }

    /// Watches a range from a revision on. The first response may hold changes already.
    pub async fn watch(&self, create: WatchCreate) -> Result<(WatchResponse, ResponseStream), EtcdError> {
        let range =
            RangeRequest { key: create.key.clone(), limit: 1, keys_only: true, ..RangeRequest::default() };
        let request = WatchRequest { create: Some(create) };
        let opened: (WatchResponse, _) = self.call(WATCH, &request, RetryPolicy::Repeatable).await?;
        if !opened.0.is_refused() {
            return Ok(opened);
        }
        // An expired token looks like a missing permission here; a plain read renews it.
        self.ranges(vec![range], RetryPolicy::Repeatable).await?;
        let opened: (WatchResponse, _) = self.call(WATCH, &request, RetryPolicy::Repeatable).await?;
        if opened.0.is_refused() {
            return Err(EtcdError::Refused(opened.0.cancel_reason));
        }
        Ok(opened)
    }
}

impl WatchResponse {
    fn is_refused(&self) -> bool {
        self.canceled && self.compact_revision == 0
    }
}

/// How many of these are read by one request: one at least.
fn fitting(ranges: &[RangeRequest]) -> usize {
    let mut bytes = 0;
    let fits = |range: &&RangeRequest| {
        bytes += range.encoded_len();
        bytes <= REQUEST_BYTES
    };
    ranges.iter().take(TXN_MAX).take_while(fits).count().max(1)
}

/// The range end for all keys with this prefix.
pub fn end_of(prefix: &[u8]) -> Bytes {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return end.into();
        }
    }
    // No upper bound.
    Bytes::from_static(&[0])
}

/// One record.
pub fn one(key: Bytes) -> RangeRequest {
    RangeRequest { key, ..RangeRequest::default() }
}

/// All records with this prefix.
pub fn prefix(prefix: Bytes) -> RangeRequest {
    RangeRequest { range_end: end_of(&prefix), key: prefix, ..RangeRequest::default() }
}

#[doc(hidden)]
pub use self::prefix as below;

/// The key was last written at this revision; 0: it does not exist.
pub fn unchanged(key: Bytes, revision: i64) -> Compare {
    Compare { result: EQUAL, target: MOD, key, mod_revision: Some(revision), ..Compare::default() }
}

/// The key was created at this revision; 0: it does not exist.
pub fn created_at(key: Bytes, revision: i64) -> Compare {
    Compare { result: EQUAL, target: CREATE, key, create_revision: Some(revision), ..Compare::default() }
}

#[doc(hidden)]
pub use self::created_at as made_at;

pub fn there(key: Bytes) -> Compare {
    Compare { result: GREATER, target: CREATE, key, create_revision: Some(0), ..Compare::default() }
}

/// No key with this prefix was written after this revision.
pub fn nothing_newer(prefix: Bytes, revision: i64) -> Compare {
    let (range_end, mod_revision) = (end_of(&prefix), Some(revision + 1));
    Compare { result: LESS, target: MOD, key: prefix, mod_revision, range_end, ..Compare::default() }
}

/// `lease`: 0 is none.
pub fn put(key: Bytes, value: Bytes, lease: i64) -> Request {
    Request::Put(PutRequest { key, value, lease })
}

pub fn delete(key: Bytes) -> Request {
    Request::Delete(DeleteRangeRequest { key, range_end: Bytes::new() })
}

pub fn delete_below(prefix: Bytes) -> Request {
    Request::Delete(DeleteRangeRequest { range_end: end_of(&prefix), key: prefix })
}

pub fn txn(compare: Vec<Compare>, success: Vec<Request>) -> TxnRequest {
    TxnRequest { compare, success: success.into_iter().map(Into::into).collect() }
}

#[cfg(test)]
mod tests {
    use quickcheck::quickcheck;

    use super::*;

    quickcheck! {
        fn a_range_has_what_begins_so_and_nothing_else(prefix: Vec<u8>, other: Vec<u8>) -> bool {
            let end = end_of(&prefix);
            let within = |key: &[u8]| *key >= prefix[..] && (end == [0][..] || *key < end[..]);
            within(&[&prefix[..], &other].concat()) && within(&other) == other.starts_with(&prefix)
        }
    }
}
