//! Elections as `etcdctl elect` and etcd's own clients hold them: the candidate with the oldest key leads.

use std::time::Duration;

use tidings_net::etcd::Client;
use tidings_net::etcd::calls::{one, prefix};
use tidings_net::etcd::messages::{ASCENDING, BY_CREATION, RangeRequest};
use tokio::runtime::Handle;

use super::{Etcd, parts};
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

impl Elections for Etcd {
    fn stand<'a>(&'a self, election: &'a str, proposal: &'a [u8], ttl: Duration) -> Boxed<'a, Lease> {
        Box::pin(async move {
            let lease = self.grant(0, ttl).await?;
            let mut guard = LeaseGuard { client: &self.client, lease: Some(lease) };
            let key = self.layout.seat(election, lease);
            let seat = self.write(key, proposal.to_vec().into(), lease).await?;
            guard.lease = None;
            Ok(seat)
        })
    }

    fn turn<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, u64> {
        Box::pin(async move {
            let (id, key) = parts(seat)?;
            let own = one(key.to_owned().into());
            let election = key.rsplit_once('/').map_or("", |(above, _)| above);
            let all = RangeRequest { keys_only: true, ..prefix(format!("{election}/").into()) };
            loop {
                let (seats, version) = self.read_range(all.clone()).await?;
                let found = seats.iter().find(|kv| kv.key == own.key && kv.lease == id);
                let token = found.ok_or(Error::Gone)?.create_revision;
                let older = seats.iter().filter(|kv| kv.create_revision < token);
                let Some(next) = older.max_by_key(|kv| kv.create_revision) else {
                    return Ok(token.unsigned_abs());
                };
                // Watch only the predecessor, so that a resignation does not wake all candidates.
                let next = one(next.key.clone());
                tokio::select! {
                    changed = self.changed(&next, version) => changed?,
                    changed = self.changed(&own, version) => changed?,
                }
            }
        })
    }

    fn hold<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(async {
            // In this order: an etcd leader elected after the read resets the TTL of all leases, so a renewal by a
            // deposed leader is harmless.
            self.find(seat)
                .await
                .map_err(|error| if error == Error::Replaced { Error::Gone } else { error })?;
            self.renew(seat).await
        })
    }

    fn resign<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(self.end(seat))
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
