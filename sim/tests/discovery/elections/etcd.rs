//! An agent whose store is etcd: leases can be revoked at any moment, and the agent's own code decides when their locks pass on.

#[path = "../../../../adapters/agent/crates/store/src/etcd/handover.rs"]
#[allow(dead_code, reason = "the simulated watch never misses a renewal")]
mod handover;

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_core::Time;
use tidings_core::store::{LOCK_DELAY_MAX, Session, SessionId, Store};

use self::handover::Handovers;

/// Pause before locks are freed again after the disk has rejected that.
const RETRY: Duration = Duration::from_secs(1);

/// The leases of etcd. A session stays in the store after its lease has ended, for as long as its keys stay locked.
#[derive(Default)]
pub(super) struct Etcd {
    /// When each live lease expires.
    leases: BTreeMap<SessionId, Time>,
    handovers: Handovers,
    /// The number of recorded renewals.
    revision: i64,
    retry_at: Option<Time>,
}

/// A session that only its lease ends.
pub(super) fn session(id: SessionId, lease_time: Duration) -> Session {
    Session { ttl_text: lease_time.as_millis().to_string(), ..Session::new(id) }
}

fn lease_time(session: &Session) -> Duration {
    Duration::from_millis(session.ttl_text.parse().expect("a lease time in milliseconds"))
}

impl Etcd {
    pub(super) fn is_live(&self, id: SessionId) -> bool {
        self.leases.contains_key(&id)
    }

    /// Grants or renews the session's lease.
    pub(super) fn keep_alive(&mut self, now: Time, session: &Session) {
        self.leases.insert(session.id, now + lease_time(session));
    }

    /// Records an acquisition, or a holder's renewal.
    pub(super) fn record_renewal(&mut self, now: Time, id: SessionId) {
        self.revision += 1;
        self.handovers.on_renewal(id, self.revision, now);
    }

    pub(super) fn revoke(&mut self, id: SessionId) {
        self.leases.remove(&id);
        self.handovers.on_end(id);
    }

    pub(super) fn on_write_failed(&mut self, now: Time) {
        self.retry_at = Some(now + RETRY);
    }

    /// Expires leases, and returns the sessions whose keys are to be freed now.
    pub(super) fn clean_up(&mut self, now: Time, store: &Store) -> Vec<SessionId> {
        let expired = self.leases.iter().filter(|(_, end)| **end <= now);
        for id in expired.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.revoke(id);
        }
        while self.handovers.take_due(now).is_some() {}
        self.retry_at.take_if(|at| *at <= now);
        if self.retry_at.is_some() {
            return Vec::new();
        }
        let ended = store.sessions().filter(|session| !self.leases.contains_key(&session.id));
        let free =
            ended.filter(|it| !self.handovers.must_wait(it.id, lease_time(it).min(LOCK_DELAY_MAX), now));
        free.map(|session| session.id).collect()
    }

    pub(super) fn poll_timeout(&self) -> Option<Time> {
        self.leases.values().copied().chain(self.handovers.next_due()).chain(self.retry_at).min()
    }
}
