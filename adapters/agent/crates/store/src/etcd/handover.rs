//! Decides when the locks of an ended lease session may pass on.
//!
//! etcd can revoke a lease that was just renewed, and an observer cannot tell that from expiry. So an agent measures the
//! time itself: it frees the locks one lease time after it last saw the holder renew. After a normal expiry that time has
//! already passed. If the agent does not know the last renewal, it counts from when it found the session gone.
//!
//! This module has no I/O, so that the simulator can run it.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_core::Time;
use tidings_core::store::SessionId;

/// What one agent knows about lease sessions. Each time is no earlier than the event it records, which errs toward waiting.
#[derive(Debug, Default)]
pub(super) struct Handovers {
    /// The revision of each live session's last renewal, and when this agent first saw it.
    renewed: BTreeMap<SessionId, (i64, Time)>,
    /// For each ended session, a time after which it was not renewed.
    ended: BTreeMap<SessionId, Time>,
    /// When postponed clean-ups are due.
    due: BTreeMap<SessionId, Time>,
}

impl Handovers {
    /// The watch has restarted and may have missed renewals. These are the renewal records now, with their revisions.
    pub(super) fn restart(&mut self, records: impl Iterator<Item = (SessionId, i64)>, now: Time) {
        let seen = |id, revision| self.renewed.get(&id).copied().filter(|(seen, _)| *seen == revision);
        self.renewed =
            records.map(|(id, revision)| (id, seen(id, revision).unwrap_or((revision, now)))).collect();
        // The clean-up that would have forgotten the others was interrupted.
        self.ended.retain(|id, _| self.due.contains_key(id));
    }

    /// The watch shows a renewal.
    pub(super) fn on_renewal(&mut self, id: SessionId, revision: i64, now: Time) {
        self.renewed.insert(id, (revision, now));
    }

    /// The watch shows that the session's renewals are no longer recorded.
    pub(super) fn on_unrecorded(&mut self, id: SessionId) {
        self.renewed.remove(&id);
    }

    /// The watch shows the end of a session. Its events are ordered, so it has shown every renewal by now. A read that
    /// finds the session gone proves no such thing.
    pub(super) fn on_end(&mut self, id: SessionId) {
        if let Some((_, renewed)) = self.renewed.remove(&id) {
            self.ended.entry(id).and_modify(|since| *since = renewed.min(*since)).or_insert(renewed);
        }
    }

    /// Whether the locks of an ended session must stay held. If so, [`take_due`](Self::take_due) returns it later.
    pub(super) fn must_wait(&mut self, id: SessionId, lease_time: Duration, now: Time) -> bool {
        let due = *self.ended.entry(id).or_insert(now) + lease_time;
        if now < due {
            self.due.insert(id, due);
        }
        now < due
    }

    /// The earliest time at which a postponed clean-up is due.
    pub(super) fn next_due(&self) -> Option<Time> {
        self.due.values().min().copied()
    }

    /// Returns a session whose postponed clean-up is due, once.
    pub(super) fn take_due(&mut self, now: Time) -> Option<SessionId> {
        let id = *self.due.iter().find(|(_, due)| **due <= now)?.0;
        self.due.remove(&id);
        Some(id)
    }

    /// The locks of an ended session are free.
    pub(super) fn forget(&mut self, id: SessionId) {
        self.ended.remove(&id);
        self.due.remove(&id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: SessionId = SessionId::from_bytes([1; 16]);
    const LEASE_TIME: Duration = Duration::from_secs(10);

    fn at(seconds: u64) -> Time {
        Time::ZERO + Duration::from_secs(seconds)
    }

    fn renewed_at(seconds: u64) -> Handovers {
        let mut handovers = Handovers::default();
        handovers.on_renewal(ID, 7, at(seconds));
        handovers
    }

    #[test]
    fn an_expired_lease_passes_on_at_once_and_a_revoked_one_when_it_would_have_expired() {
        let mut handovers = renewed_at(5);
        handovers.on_end(ID);
        assert!(handovers.must_wait(ID, LEASE_TIME, at(6)));
        assert_eq!((handovers.next_due(), handovers.take_due(at(14))), (Some(at(15)), None));
        assert_eq!((handovers.take_due(at(15)), handovers.next_due()), (Some(ID), None));
        assert!(!handovers.must_wait(ID, LEASE_TIME, at(15)));
    }

    #[test]
    fn the_last_renewal_counts_only_once_the_watch_shows_the_end() {
        let mut handovers = renewed_at(5);
        assert!(handovers.must_wait(ID, LEASE_TIME, at(20)));
        handovers.on_end(ID);
        assert!(!handovers.must_wait(ID, LEASE_TIME, at(20)));
    }

    #[test]
    fn a_restarted_watch_counts_from_a_renewal_that_it_missed() {
        for (revision, due) in [(7, 15), (8, 19)] {
            let mut handovers = renewed_at(5);
            handovers.restart([(ID, revision)].into_iter(), at(9));
            handovers.on_end(ID);
            assert!(handovers.must_wait(ID, LEASE_TIME, at(10)));
            assert_eq!(handovers.next_due(), Some(at(due)));
        }
    }

    #[test]
    fn without_a_complete_record_of_renewals_the_wait_begins_at_the_end() {
        let (mut unrecorded, mut restarted) = (renewed_at(5), renewed_at(5));
        unrecorded.on_unrecorded(ID);
        restarted.restart(std::iter::empty(), at(19));
        for mut handovers in [unrecorded, restarted] {
            handovers.on_end(ID);
            assert!(handovers.must_wait(ID, LEASE_TIME, at(20)));
            assert_eq!(handovers.next_due(), Some(at(30)));
        }
    }
}
