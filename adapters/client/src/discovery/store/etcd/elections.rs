//! Elections as `etcdctl elect` and etcd's own clients hold them: the candidate with the oldest key leads,
//! once the previous leader has [handed over](super::handover).

use std::time::Duration;

use tidings_net::etcd::calls::{one, prefix};
use tidings_net::etcd::messages::{ASCENDING, BY_CREATION, RangeRequest};
use tidings_net::etcd::{Client, RetryPolicy};
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep_until};

use super::Etcd;
use super::handover::{Observation, Seat};
use crate::discovery::error::Error;
use crate::discovery::store::{Boxed, Elections, Leader, Lease, Version};

/// Revokes a new lease on drop. Otherwise a candidacy whose response was lost would block all later ones.
struct LeaseGuard<'a> {
    client: &'a Client,
    lease: Option<i64>,
}

impl Drop for LeaseGuard<'_> {
    fn drop(&mut self) {
        if let (Some(lease), Ok(runtime)) = (self.lease, Handle::try_current()) {
            let client = self.client.clone();
            runtime.spawn(async move { client.revoke(lease).await });
        }
    }
}

impl Etcd {
    /// Waits until the candidate is first in the queue and the previous leader must have stopped. Returns the fencing token.
    async fn wait_for_lead(&self, seat: &Seat) -> Result<u64, Error> {
        let (own, leader) = (one(seat.key.clone().into()), one(seat.leader_key()));
        let seats = RangeRequest { keys_only: true, ..prefix(format!("{}/", seat.election()).into()) };
        let mut observation = Observation::new();
        loop {
            let ranges = vec![seats.clone(), leader.clone(), one(seat.renewal_key())];
            let found = self.client.ranges(ranges, RetryPolicy::Repeatable).await;
            let found = found.map_err(|error| self.error(error))?;
            let (queue, version) = (&found.ranges[0], Version(found.revision.unsigned_abs()));
            let position = queue.iter().find(|kv| kv.key == own.key && kv.lease == seat.lease);
            let token = position.ok_or(Error::Gone)?.create_revision;
            let older = queue.iter().filter(|kv| kv.create_revision < token);
            let predecessor = older.max_by_key(|kv| kv.create_revision).map(|kv| one(kv.key.clone()));
            let record = found.ranges[1].first();
            observation.update(record, found.ranges[2].first(), predecessor.is_none(), Instant::now());
            if let Some(predecessor) = predecessor {
                // Watch only the predecessor, so that a resignation does not make all candidates read the queue.
                tokio::select! {
                    biased;
                    changed = self.changed(&predecessor, version) => changed?,
                    changed = self.changed(&own, version) => changed?,
                    error = self.observe_renewals(seat, version, &mut observation) => return Err(error),
                }
            } else if let Some(deadline) =
                observation.deadline(record, seat).filter(|at| Instant::now() < *at)
            {
                tokio::select! {
                    biased;
                    changed = self.changed(&leader, version) => changed?,
                    changed = self.changed(&own, version) => changed?,
                    () = sleep_until(deadline) => {}
                }
            } else if self.claim(seat, token, record).await? {
                return Ok(token.unsigned_abs());
            }
        }
    }
}

impl Elections for Etcd {
    fn stand<'a>(&'a self, election: &'a str, proposal: &'a [u8], ttl: Duration) -> Boxed<'a, Lease> {
        Box::pin(async move {
            let lease = self.grant(0, ttl).await?;
            let mut guard = LeaseGuard { client: &self.client, lease: Some(lease) };
            let key = self.layout.seat(election, lease);
            self.write(key.clone(), proposal.to_vec().into(), lease).await?;
            guard.lease = None;
            Ok(Seat { lease, ttl, key }.encode())
        })
    }

    fn turn<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, u64> {
        Box::pin(async move { self.wait_for_lead(&Seat::decode(seat)?).await })
    }

    fn hold<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(async {
            let seat = Seat::decode(seat)?;
            // In this order: an etcd leader elected after the read resets the TTL of all leases, so a renewal by a
            // deposed leader is harmless.
            self.record_renewal(&seat).await?;
            self.renew(seat.lease).await
        })
    }

    fn resign<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(async {
            let seat = Seat::decode(seat)?;
            // In this order: once the seat is gone, a claim that is still in flight fails.
            self.end(seat.lease).await?;
            self.record_resignation(&seat).await
        })
    }

    fn leader<'a>(
        &'a self,
        election: &'a str,
        after: Option<Version>,
    ) -> Boxed<'a, (Option<Leader>, Version)> {
        Box::pin(async move {
            let seats = self.layout.election(election);
            if let Some(after) = after {
                self.changed(&seats, after).await?;
            }
            let first = RangeRequest { limit: 1, sort_order: ASCENDING, sort_target: BY_CREATION, ..seats };
            let (found, version) = self.read_range(first).await?;
            let leader = found
                .into_iter()
                .next()
                .map(|kv| Leader { proposal: kv.value.into(), token: kv.create_revision.unsigned_abs() });
            Ok((leader, version))
        })
    }
}
