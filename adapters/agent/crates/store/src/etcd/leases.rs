//! Records the renewals of lease sessions in etcd, and feeds them to [`Handovers`].
//!
//! etcd's own keep-alives are invisible to other clients, so each renewal of a session that holds a key also rewrites the
//! record `r/<session>`. While that record exists, no renewal is confirmed without rewriting or deleting it.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;

use tidings_agent_runtime::task;
use tidings_agent_runtime::util::mutex::lock;
use tidings_core::Time;
use tidings_core::store::SessionId;
use tidings_net::etcd::calls::{prefix, put, there, txn, unchanged};
use tidings_net::etcd::messages::{DELETED, Event, KeyValue, RangeRequest};
use tidings_net::etcd::{EtcdError, RetryPolicy};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::Backend;
use super::handover::Handovers;
use super::records::{StoredSession, upgrade_hold, write_mark};

/// [`Handovers`] with this agent's clock. Supports one caller of [`next_due`](Self::next_due).
pub(super) struct Leases {
    start: Instant,
    handovers: Mutex<Handovers>,
    postponed: Notify,
}

impl Leases {
    pub(super) fn new() -> Leases {
        Leases { start: Instant::now(), handovers: Mutex::default(), postponed: Notify::new() }
    }

    fn now(&self) -> Time {
        Time::ZERO + self.start.elapsed()
    }

    /// Whether the keys of an ended session must stay locked. If so, [`next_due`](Self::next_due) returns it later.
    pub(super) fn must_wait(&self, id: SessionId, lease_time: Duration) -> bool {
        let must_wait = lock(&self.handovers).must_wait(id, lease_time, self.now());
        if must_wait {
            self.postponed.notify_one();
        }
        must_wait
    }

    pub(super) fn forget(&self, id: SessionId) {
        lock(&self.handovers).forget(id);
    }

    /// Waits until a postponed clean-up is due.
    pub(super) async fn next_due(&self) -> SessionId {
        loop {
            let due = {
                let mut handovers = lock(&self.handovers);
                if let Some(id) = handovers.take_due(self.now()) {
                    return id;
                }
                handovers.next_due()
            };
            task::select! {
                () = self.postponed.notified() => {}
                () = sleep_until(self.start + due.unwrap_or(Time::ZERO).since(Time::ZERO)), if due.is_some() => {}
            }
        }
    }
}

impl Backend {
    /// Shows a renewal of a lease session to all agents. Returns `false` if the session has ended.
    pub(super) async fn record_renewal(
        &self,
        stored: &StoredSession,
        holds: &[KeyValue],
    ) -> Result<bool, EtcdError> {
        let (client, layout, id) = (self.client.hedged(), &self.layout, stored.session.id);
        // Protects a lock that was acquired through a 0.2.0 agent. The next renewal retries this if it fails.
        if let Some((hold, record)) =
            holds.iter().find_map(|kv| Some((kv, upgrade_hold(kv, &stored.session)?)))
        {
            let upgrade = put(hold.key.clone(), record, 0);
            let upgrade = txn(vec![unchanged(hold.key.clone(), hold.mod_revision)], vec![upgrade]);
            let _ = client.txn(&upgrade, RetryPolicy::Repeatable).await;
        }
        let record = put(layout.renewal(id), write_mark(), stored.lease);
        match client.txn(&txn(vec![there(layout.session(id))], vec![record]), RetryPolicy::Repeatable).await {
            Ok(response) => Ok(response.succeeded),
            // A full etcd still deletes. The holder keeps its lock, and agents stop relying on the record.
            Err(error) if error.is_full() => {
                client.delete(layout.renewal(id)).await?;
                // If the session ended before the delete, agents count from its previous renewal.
                Ok(self.session(id).await?.is_some())
            }
            Err(error) => Err(error),
        }
    }

    /// Catches up on renewals. Call this after opening the watch, and before reading its events.
    pub(super) async fn catch_up_on_renewals(&self) -> Result<(), EtcdError> {
        let records = RangeRequest { keys_only: true, ..prefix(self.layout.renewals()) };
        let found = self.client.ranges(vec![records], RetryPolicy::Repeatable).await?;
        let sessions =
            found.ranges[0].iter().filter_map(|kv| Some((self.layout.renewal_at(&kv.key)?, kv.mod_revision)));
        lock(&self.leases.handovers).restart(sessions, self.leases.now());
        Ok(())
    }

    /// Notes the renewals and the ended sessions in one watch response.
    pub(super) fn observe_renewals(&self, events: &[Event]) {
        let changes = || events.iter().filter_map(|event| Some((event.kv.as_ref()?, event.kind == DELETED)));
        let ended: BTreeSet<(SessionId, i64)> = changes()
            .filter(|(_, is_deleted)| *is_deleted)
            .filter_map(|(kv, _)| Some((self.layout.session_at(&kv.key)?, kv.mod_revision)))
            .collect();
        let (mut handovers, now) = (lock(&self.leases.handovers), self.leases.now());
        for (kv, is_deleted) in changes() {
            match self.layout.renewal_at(&kv.key) {
                Some(id) if !is_deleted => handovers.on_renewal(id, kv.mod_revision, now),
                // The end of a lease deletes both of its records in one revision.
                Some(id) if ended.contains(&(id, kv.mod_revision)) => handovers.on_end(id),
                Some(id) => handovers.on_unrecorded(id),
                None => {}
            }
        }
    }
}
