//! Keeps a new leader waiting until the previous one must have stopped.
//!
//! etcd can revoke a lease that was just renewed, and other clients cannot tell that from expiry. So a leader keeps two
//! keys without a lease. They lie outside the queue `NAME/`, where version 0.2.0 and `etcdctl` would take them for candidates.
//!
//! | key | purpose |
//! |---|---|
//! | `NAME:tidings-leader` | names the leader's lease and TTL, from before it leads until it resigns |
//! | `NAME:tidings-renewal` | is rewritten by each of the leader's renewals |
//!
//! A candidate that is first in the queue and finds another leader's record waits until both keys have been unchanged for that
//! leader's TTL, by its own clock. Candidates watch while they are queued, so after a normal expiry that time has passed.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidings_net::etcd::RetryPolicy;
use tidings_net::etcd::calls::{created_at, delete, one, put, txn, unchanged};
use tidings_net::etcd::messages::{KeyValue, RangeRequest};
use tokio::time::Instant;

use super::Etcd;
use crate::discovery::error::Error;
use crate::discovery::store::{Lease, Version};

/// The longest TTL of an election. It limits the wait that a damaged record can cause.
const TTL_MAX: Duration = Duration::from_secs(3600);

/// A candidate's place in the queue.
pub(super) struct Seat {
    pub(super) lease: i64,
    pub(super) ttl: Duration,
    pub(super) key: String,
}

impl Seat {
    pub(super) fn encode(&self) -> Lease {
        Lease::new(format!("{:x} {} {}", self.lease, self.ttl.as_millis(), self.key))
    }

    pub(super) fn decode(lease: &Lease) -> Result<Seat, Error> {
        let mut parts = lease.as_str().splitn(3, ' ');
        let mut decode = || {
            let lease = i64::from_str_radix(parts.next()?, 16).ok()?;
            let ttl = Duration::from_millis(parts.next()?.parse().ok()?);
            Some(Seat { lease, ttl, key: parts.next()?.to_owned() })
        };
        decode().ok_or(Error::Gone)
    }

    /// The election's name with its prefix.
    pub(super) fn election(&self) -> &str {
        self.key.rsplit_once('/').map_or("", |(election, _)| election)
    }

    pub(super) fn leader_key(&self) -> Bytes {
        format!("{}:tidings-leader", self.election()).into()
    }

    pub(super) fn renewal_key(&self) -> Bytes {
        format!("{}:tidings-renewal", self.election()).into()
    }

    fn owns(&self, record: &KeyValue) -> bool {
        LeaderRecord::read(record).is_some_and(|record| record.lease == self.lease)
    }
}

/// The value of the leader key, as JSON. Later versions may add fields.
#[derive(Deserialize, Serialize)]
struct LeaderRecord {
    lease: i64,
    ttl_ms: u64,
}

impl LeaderRecord {
    fn read(record: &KeyValue) -> Option<LeaderRecord> {
        serde_json::from_slice(&record.value).ok()
    }
}

/// What a candidate has seen of the leader's keys, and since when.
pub(super) struct Observation {
    /// The revisions of the leader key and the renewal key. `None`: the leader could be renewing unseen.
    revisions: Option<(i64, i64)>,
    since: Instant,
}

impl Observation {
    pub(super) fn new() -> Observation {
        Observation { revisions: None, since: Instant::now() }
    }

    /// Takes the result of a read that ended at `now`. `is_first`: the same read showed no older candidate.
    pub(super) fn update(
        &mut self,
        leader: Option<&KeyValue>,
        renewal: Option<&KeyValue>,
        is_first: bool,
        now: Instant,
    ) {
        let revision = |record: Option<&KeyValue>| record.map_or(0, |kv| kv.mod_revision);
        // Without a renewal key, the leader can renew for as long as it has its seat.
        let revisions = (renewal.is_some() || is_first).then(|| (revision(leader), revision(renewal)));
        if revisions != self.revisions {
            (self.revisions, self.since) = (revisions, now);
        }
    }

    /// When the leader in this record must have stopped. `None`: there is no other leader to wait for.
    pub(super) fn deadline(&self, leader: Option<&KeyValue>, seat: &Seat) -> Option<Instant> {
        let leader = leader.filter(|record| !seat.owns(record))?;
        // The candidate's own TTL is the best guess if the record is unreadable.
        let ttl = LeaderRecord::read(leader).map_or(seat.ttl, |record| Duration::from_millis(record.ttl_ms));
        Some(self.since + ttl.min(TTL_MAX))
    }
}

impl Etcd {
    /// Follows the leader's renewals after a version, for a candidate that is not first. Returns only on an error.
    pub(super) async fn observe_renewals(
        &self,
        seat: &Seat,
        mut version: Version,
        observation: &mut Observation,
    ) -> Error {
        let ranges = vec![one(seat.leader_key()), one(seat.renewal_key())];
        loop {
            if let Err(error) = self.changed(&ranges[1], version).await {
                return error;
            }
            let found = match self.client.ranges(ranges.clone(), RetryPolicy::Repeatable).await {
                Ok(found) => found,
                Err(error) => return self.error(error),
            };
            observation.update(found.ranges[0].first(), found.ranges[1].first(), false, Instant::now());
            version = Version(found.revision.unsigned_abs());
        }
    }

    /// Records the candidate as the leader. Returns `false` if its seat or the `previous` record has changed meanwhile.
    pub(super) async fn claim(
        &self,
        seat: &Seat,
        token: i64,
        previous: Option<&KeyValue>,
    ) -> Result<bool, Error> {
        // An earlier attempt has succeeded, but its response was lost.
        if previous.is_some_and(|record| seat.owns(record)) {
            return Ok(true);
        }
        let ttl_ms = u64::try_from(seat.ttl.as_millis()).unwrap_or(u64::MAX);
        let record = serde_json::to_vec(&LeaderRecord { lease: seat.lease, ttl_ms });
        let record = record.map_err(|error| Error::Invalid(error.to_string()))?;
        let conditions = vec![
            created_at(seat.key.clone().into(), token),
            unchanged(seat.leader_key(), previous.map_or(0, |kv| kv.mod_revision)),
        ];
        let writes = vec![put(seat.leader_key(), record.into(), 0), put(seat.renewal_key(), Bytes::new(), 0)];
        let response = self.client.hedged().txn(&txn(conditions, writes), RetryPolicy::Repeatable).await;
        Ok(response.map_err(|error| self.error(error))?.succeeded)
    }

    /// Checks with a quorum that the candidate has its seat and, if it leads, shows the renewal to the other candidates.
    ///
    /// # Errors
    /// [`Error::Gone`] if the seat no longer exists.
    pub(super) async fn record_renewal(&self, seat: &Seat) -> Result<(), Error> {
        let client = self.client.hedged();
        let own = RangeRequest { keys_only: true, ..one(seat.key.clone().into()) };
        let found = client.ranges(vec![own, one(seat.leader_key())], RetryPolicy::Repeatable).await;
        let found = found.map_err(|error| self.error(error))?;
        let own = found.ranges[0].first().filter(|kv| kv.lease == seat.lease).ok_or(Error::Gone)?;
        if !found.ranges[1].first().is_some_and(|record| seat.owns(record)) {
            return Ok(());
        }
        let has_seat = created_at(own.key.clone(), own.create_revision);
        let renewal = txn(vec![has_seat], vec![put(seat.renewal_key(), Bytes::new(), 0)]);
        match client.txn(&renewal, RetryPolicy::Repeatable).await {
            Ok(response) if response.succeeded => Ok(()),
            Ok(_) => Err(Error::Gone),
            // A full etcd still deletes. The leader keeps leading, and its successor counts from the end of the lease.
            Err(error) if error.is_full() => {
                client.delete(seat.renewal_key()).await.map_err(|error| self.error(error))
            }
            Err(error) => Err(self.error(error)),
        }
    }

    /// Deletes the leader's keys if they are this candidate's, so that the next one leads at once.
    pub(super) async fn record_resignation(&self, seat: &Seat) -> Result<(), Error> {
        let client = self.client.hedged();
        let found = client.ranges(vec![one(seat.leader_key())], RetryPolicy::Repeatable).await;
        let found = found.map_err(|error| self.error(error))?;
        let Some(record) = found.ranges[0].first().filter(|record| seat.owns(record)) else { return Ok(()) };
        let deletes = vec![delete(seat.leader_key()), delete(seat.renewal_key())];
        let resignation = txn(vec![unchanged(seat.leader_key(), record.mod_revision)], deletes);
        client.txn(&resignation, RetryPolicy::Repeatable).await.map(drop).map_err(|error| self.error(error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(mod_revision: i64, value: &'static str) -> KeyValue {
        KeyValue { mod_revision, value: value.into(), ..KeyValue::default() }
    }

    #[test]
    fn a_candidate_waits_for_the_leaders_ttl_after_the_last_renewal_that_it_could_have_missed() {
        let seat = Seat { lease: 2, ttl: Duration::from_secs(3), key: "a/job/2".to_owned() };
        let (start, other) = (Instant::now(), r#"{"lease":1,"ttl_ms":10000}"#);
        // The revision of the renewal key at second 0, and at second 5 when the candidate has become first.
        for (leader, renewals, expected) in [
            (other, [Some(7), Some(7)], Some(10)),
            (other, [Some(7), Some(8)], Some(15)),
            (other, [Some(7), None], Some(15)),
            (other, [None, None], Some(15)),
            (r#"{"lease":2,"ttl_ms":10000}"#, [Some(7), Some(7)], None),
            (r#"{"lease":1,"ttl_ms":18446744073709551615}"#, [Some(7), Some(7)], Some(3600)),
            ("damaged", [Some(7), Some(7)], Some(3)),
        ] {
            let (leader, mut observation) = (record(6, leader), Observation::new());
            let [before, after] = renewals.map(|revision| revision.map(|revision| record(revision, "")));
            observation.update(Some(&leader), before.as_ref(), false, start);
            observation.update(Some(&leader), after.as_ref(), true, start + Duration::from_secs(5));
            let deadline = observation.deadline(Some(&leader), &seat);
            assert_eq!(deadline.map(|at| (at - start).as_secs()), expected, "{leader:?} {renewals:?}");
            assert_eq!(observation.deadline(None, &seat), None);
        }
    }
}
