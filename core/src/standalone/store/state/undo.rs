//! Rolls back commits that could not be persisted.

use crate::standalone::store::{Change, Commit, Entry, Session, Store};

impl Store {
    /// Rolls back the store's latest commits, in time proportional to their size. `kept` is the store before them.
    pub fn roll_back(&mut self, kept: &Store, commits: &[Commit]) {
        for change in commits.iter().flat_map(|commit| &commit.changes) {
            match change {
                Change::Put(Entry { key, .. }) | Change::Delete { key, .. } => {
                    self.keys.roll_back(&kept.keys, key);
                }
                Change::Begin(Session { id, .. }) | Change::End(id) => {
                    self.replace_session(*id, kept.session(*id).cloned());
                    self.set_end(*id, kept.ends.get(id).copied());
                }
                Change::Delay { key, .. } => {
                    self.delays.set(key.clone(), kept.delays.get(key).copied());
                }
                Change::Indexes { .. } => {}
            }
        }
        self.index = kept.index;
        self.sessions_index = kept.sessions_index;
        self.keys.index = kept.keys.index;
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `roll_back`")]
    pub fn take_back(&mut self, kept: &Store, commits: &[Commit]) {
        self.roll_back(kept, commits)
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;
    use std::vec::Vec;

    use quickcheck_macros::quickcheck;

    use super::*;
    use crate::Time;
    use crate::standalone::store::{Behavior, Condition, Operation, SessionId};

    fn id(byte: u8) -> SessionId {
        SessionId::from_bytes([byte; 16])
    }

    /// Makes one change to the store. The two bytes select its kind and its target.
    fn step(store: &mut Store, now: Time, (what, which): (u8, u8)) -> Option<Commit> {
        let (key, session) = ([b'a' + which % 4].to_vec().into(), id(which % 3));
        let put = |key, condition| Operation::Put { key, value: [what].to_vec().into(), flags: 0, condition };
        let operation = match what % 6 {
            0 => put(key, Condition::Always),
            1 => put(key, Condition::Lock(session)),
            2 => Operation::Delete { key, index: None },
            3 => Operation::DeleteTree { prefix: [].as_slice().into() },
            4 if store.session(session).is_none() => {
                let behavior = if which & 4 == 0 { Behavior::Release } else { Behavior::Delete };
                let (lock_delay, ttl) = (Duration::from_secs(1), Duration::from_secs(u64::from(which & 8)));
                return store
                    .create_session(now, Session { behavior, lock_delay, ttl, ..Session::new(session) })
                    .ok();
            }
            _ => return store.destroy_session(now, session),
        };
        store.transact(now, &[operation]).1
    }

    #[quickcheck]
    fn what_is_taken_back_was_never_there(before: Vec<(u8, u8)>, after: Vec<(u8, u8)>) {
        let (mut store, now) = (Store::new(), Time::ZERO);
        before.into_iter().for_each(|it| drop(step(&mut store, now, it)));
        let kept = store.clone();
        let commits: Vec<Commit> = after.into_iter().filter_map(|it| step(&mut store, now, it)).collect();
        store.roll_back(&kept, &commits);
        assert_eq!(store.to_commit(now), kept.to_commit(now));
        assert_eq!((store.next_expiry(), store.index()), (kept.next_expiry(), kept.index()));
        let entries = store.with_prefix(b"").map(|entry| Store::entry_size(&entry.key, &entry.value));
        assert_eq!(store.size(), entries.chain(store.sessions().map(Store::session_size)).sum::<u64>());
        for session in (0..3).map(id) {
            assert!(store.held_by(session).eq(kept.held_by(session)));
        }
    }
}
