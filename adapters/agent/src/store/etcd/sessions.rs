//! Sessions: records on leases, which end with them.

use std::time::Duration;

use tidings_core::store::{Session, SessionId};
use tidings_net::etcd::calls::{created_at, delete, one, prefix, put, txn, unchanged};
use tidings_net::etcd::{EtcdError, RetryPolicy};
use tokio::time::{Instant, sleep};

use super::Backend;
use super::cleanup::seconds;
use super::records::{StoredSession, read_session, write_session};

/// The check that says whether a node lives.
const NODE_CHECK: &str = "serfHealth";
/// How long it is tried to begin a session while its node comes or goes.
const PATIENCE: Duration = Duration::from_secs(7);
const PAUSE: Duration = Duration::from_millis(100);

impl Backend {
    /// Makes a session, whose name must be new.
    pub(super) async fn begin(&self, session: &Session) -> Result<(), EtcdError> {
        // Clients count on twice the time: who means 30 s asks for 15.
        let lease = match session.ttl {
            ttl if ttl.is_zero() => 0,
            ttl => self.client.grant(seconds(ttl * 2)).await?,
        };
        let place = self.places.session(session.id);
        let deadline = Instant::now() + PATIENCE;
        while Instant::now() < deadline {
            let mut conditions = vec![unchanged(place.clone(), 0)];
            let mut node_revision = 0;
            if session.all_checks().any(|check| check == NODE_CHECK) {
                let node = self.places.node(&session.node);
                let found = self.client.ranges(vec![one(node.clone())], RetryPolicy::Repeatable).await?;
                node_revision = found.ranges[0].first().map_or(0, |kv| kv.create_revision);
                // A node whose agent does not speak to etcd has no record to end with. This one has, in a moment.
                if node_revision == 0 && session.node == *self.node {
                    sleep(PAUSE).await;
                    continue;
                }
                conditions.push(created_at(node, node_revision));
            }
            let record = put(place.clone(), write_session(session, node_revision), lease);
            if self.client.txn(&txn(conditions, vec![record]), RetryPolicy::Repeatable).await?.succeeded {
                return Ok(());
            }
            // It is there already if only the answer was lost.
            if self.session(session.id).await?.is_some() {
                return Ok(());
            }
        }
        Err(EtcdError::Contended)
    }

    /// A session lives for its time once more. `None`: there is no such session.
    pub(super) async fn renew(&self, id: SessionId) -> Result<Option<Session>, EtcdError> {
        let Some(kept) = self.session(id).await? else { return Ok(None) };
        let lives = kept.lease == 0 || self.client.keep_alive(kept.lease).await?;
        Ok(lives.then_some(kept.session))
    }

    /// Ends a session, and frees or deletes its keys.
    pub(super) async fn end(&self, id: SessionId) -> Result<(), EtcdError> {
        match self.session(id).await? {
            Some(StoredSession { lease: 0, .. }) => {
                let end = txn(Vec::new(), vec![delete(self.places.session(id))]);
                self.client.txn(&end, RetryPolicy::Repeatable).await?;
            }
            Some(StoredSession { lease, .. }) => self.client.revoke(lease).await?,
            None => {}
        }
        self.clear_up(id).await
    }

    /// Ends all sessions of a node that has left.
    pub(super) async fn end_all_of(&self, node: &str) -> Result<(), EtcdError> {
        let found = self.client.ranges(vec![prefix(self.places.sessions())], RetryPolicy::Repeatable).await?;
        let mut done = Ok(());
        for kv in found.ranges.iter().flatten() {
            // Whoever cannot read a record does not know whose it is.
            if let Ok(kept) = read_session(&self.places, kv)
                && kept.session.node == node
            {
                done = done.and(self.end(kept.session.id).await);
            }
        }
        done
    }

    async fn session(&self, id: SessionId) -> Result<Option<StoredSession>, EtcdError> {
        let found = self.client.ranges(vec![one(self.places.session(id))], RetryPolicy::Repeatable).await?;
        found.ranges[0].first().map(|kv| read_session(&self.places, kv)).transpose()
    }
}
