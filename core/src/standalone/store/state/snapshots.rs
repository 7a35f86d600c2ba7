//! Supports readers and writers that work on a clone of the store.

use alloc::sync::Arc;

use crate::interface::time::Time;
use crate::standalone::store::{Change, Commit, Entry, Session, SessionId, Store};

#[doc(hidden)]
impl Store {
    /// The entries from this key on, in byte order.
    pub fn entries_from<'a>(&'a self, start: &[u8]) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.keys.entries_from(start)
    }

    /// The locked entries, ordered by session.
    pub fn locked(&self) -> impl Iterator<Item = &Entry> {
        self.keys.locked()
    }

    /// The session that [`expire`](Self::expire) would end.
    #[must_use]
    pub fn overdue(&self, now: Time) -> Option<SessionId> {
        self.by_end.keys().next().filter(|(end, _)| *end <= now).map(|(_, id)| *id)
    }

    /// Whether this session's TTL has run out.
    #[must_use]
    pub fn is_overdue(&self, now: Time, id: SessionId) -> bool {
        self.overdue(now).is_some() && self.ends.get(&id).is_some_and(|end| *end <= now)
    }

    /// Takes over the renewals of another clone. `commits` are the requests' commits that only one of the two has.
    pub fn adopt_renewals<'a>(&mut self, other: &Store, commits: impl IntoIterator<Item = &'a Commit>) {
        let own = core::mem::replace(&mut self.ends, other.ends.clone());
        self.by_end = other.by_end.clone();
        // A request's commit changes at most one session, and does that first.
        for change in commits.into_iter().filter_map(|commit| commit.changes.first()) {
            if let Change::Begin(Session { id, .. }) | Change::End(id) = change {
                self.set_end(*id, own.get(id).copied());
            }
        }
    }

    /// Frees this store's entry for a key, and refers to that of `other` instead. Does nothing unless the two are equal.
    pub fn share_entry(&mut self, other: &Store, key: &[u8]) {
        self.keys.share(&other.keys, key);
    }

    /// As [`share_entry`](Self::share_entry), for a session.
    pub fn share_session(&mut self, other: &Store, id: SessionId) {
        if let Some(shared) = other.sessions.get(&id).filter(|it| self.sessions.get(&id) == Some(it)) {
            self.sessions.insert(id, Arc::clone(shared));
        }
    }

    /// The total size of the entries that were ever overwritten or deleted.
    #[must_use]
    pub const fn replaced_bytes(&self) -> u64 {
        self.keys.replaced_bytes
    }

    /// The size of the entries that this clone keeps in memory, and `current` does not. Runs in linear time.
    #[must_use]
    pub fn pinned_bytes(&self, current: &Store) -> u64 {
        let mut current = current.keys.all().peekable();
        let is_pinned = |old: &&Entry| {
            while current.next_if(|new| !core::ptr::eq(*new, *old) && new.key < old.key).is_some() {}
            current.next_if(|new| core::ptr::eq(*new, *old)).is_none()
        };
        self.keys.all().filter(is_pinned).map(|old| Store::entry_size(&old.key, &old.value)).sum()
    }
}
