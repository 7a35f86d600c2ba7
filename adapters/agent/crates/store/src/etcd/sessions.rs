//! Sessions in etcd: records attached to leases.

use std::time::Duration;

use tidings_agent_catalog::SERF_HEALTH;
use tidings_core::store::{Session, SessionId};
use tidings_net::etcd::calls::{created_at, delete, one, prefix, put, txn, unchanged};
use tidings_net::etcd::messages::RangeRequest;
use tidings_net::etcd::{EtcdError, RetryPolicy};
use tokio::time::{Instant, sleep};

use super::Backend;
use super::cleanup::seconds;
use super::records::{StoredSession, is_lease, read_session, write_session};

/// How long creating a session is retried while its node record changes.
const RETRY_TIMEOUT: Duration = Duration::from_secs(7);
const PAUSE: Duration = Duration::from_millis(100);
/// Number of a session's hold records that a renewal reads. One that is marked as a lease's delays all of its keys.
const HOLDS_READ: i64 = 8;

impl Backend {
    /// Creates a session, whose ID must be new.
    pub(super) async fn begin(&self, session: &Session) -> Result<(), EtcdError> {
        // Consul's clients rely on twice the TTL: they request 15 s to get 30.
        let lease = match session.ttl {
            ttl if ttl.is_zero() => 0,
            ttl => self.client.grant(seconds(ttl * 2)).await?,
        };
        let etcd_key = self.layout.session(session.id);
        let deadline = Instant::now() + RETRY_TIMEOUT;
        while Instant::now() < deadline {
            let mut conditions = vec![unchanged(etcd_key.clone(), 0)];
            let mut node_revision = 0;
            if session.all_checks().any(|check| check == SERF_HEALTH) {
                let node = self.layout.node(&session.node);
                let found = self.client.ranges(vec![one(node.clone())], RetryPolicy::Repeatable).await?;
                node_revision = found.ranges[0].first().map_or(0, |kv| kv.create_revision);
                // A node whose agent does not use etcd has no record. This agent's record will appear shortly.
                if node_revision == 0 && session.node == *self.node {
                    sleep(PAUSE).await;
                    continue;
                }
                conditions.push(created_at(node, node_revision));
            }
            let record = put(etcd_key.clone(), write_session(session, node_revision), lease);
            if self.client.txn(&txn(conditions, vec![record]), RetryPolicy::Repeatable).await?.succeeded {
                return Ok(());
            }
            // An earlier attempt may have succeeded without a response.
            if self.session(session.id).await?.is_some() {
                return Ok(());
            }
        }
        Err(EtcdError::Contended)
    }

    /// Restarts a session's TTL. `None`: there is no such session.
    pub(super) async fn renew(&self, id: SessionId) -> Result<Option<Session>, EtcdError> {
        let (client, layout) = (self.client.hedged(), &self.layout);
        let holds = RangeRequest { limit: HOLDS_READ, ..prefix(layout.hold(id, b"")) };
        let ranges = vec![one(layout.session(id)), holds, one(layout.renewal(id))];
        let found = client.ranges(ranges, RetryPolicy::Repeatable).await?;
        let Some(session) = found.ranges[0].first() else { return Ok(None) };
        let stored = read_session(layout, session)?;
        let (holds, has_record) = (&found.ranges[1], !found.ranges[2].is_empty());
        let lives = if is_lease(&stored.session) && (has_record || !holds.is_empty()) {
            // Concurrently, because a renewal has little time on a slow etcd.
            let (is_recorded, is_alive) =
                tokio::try_join!(self.record_renewal(&stored, holds), client.keep_alive(stored.lease))?;
            is_recorded && is_alive
        } else {
            stored.lease == 0 || client.keep_alive(stored.lease).await?
        };
        Ok(lives.then_some(stored.session))
    }

    /// Destroys a session, and releases or deletes its keys.
    pub(super) async fn end(&self, id: SessionId) -> Result<(), EtcdError> {
        match self.session(id).await? {
            Some(StoredSession { lease: 0, .. }) => {
                let end = txn(Vec::new(), vec![delete(self.layout.session(id))]);
                self.client.txn(&end, RetryPolicy::Repeatable).await?;
            }
            Some(StoredSession { lease, session, .. }) => {
                if is_lease(&session) {
                    // Once the lease is revoked, a 0.2.0 agent could free the keys first, with a lock delay. A failure
                    // here must not keep the session alive; the second call below reports it.
                    let _ = self.free_keys(id).await;
                }
                self.client.revoke(lease).await?;
            }
            None => {}
        }
        self.free_keys(id).await
    }

    /// Destroys all sessions of a node that has left.
    pub(super) async fn end_all_of(&self, node: &str) -> Result<(), EtcdError> {
        let found = self.client.ranges(vec![prefix(self.layout.sessions())], RetryPolicy::Repeatable).await?;
        let mut done = Ok(());
        for kv in found.ranges.iter().flatten() {
            // The node of an unreadable record is unknown.
            if let Ok(stored) = read_session(&self.layout, kv)
                && stored.session.node == node
            {
                done = done.and(self.end(stored.session.id).await);
            }
        }
        done
    }

    pub(super) async fn session(&self, id: SessionId) -> Result<Option<StoredSession>, EtcdError> {
        let found =
            self.client.hedged().ranges(vec![one(self.layout.session(id))], RetryPolicy::Repeatable).await?;
        found.ranges[0].first().map(|kv| read_session(&self.layout, kv)).transpose()
    }
}
