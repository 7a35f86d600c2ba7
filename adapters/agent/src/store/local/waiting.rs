//! Who waits for a change of what.

use std::collections::{BTreeMap, HashMap};
use std::ops::Bound::{Included, Unbounded};
use std::sync::Arc;

use bytes::Bytes;
use tidings_core::store::{Change, Commit, SessionId};
use tokio::sync::Notify;

use crate::store::ReadTarget;

/// A bell for each thing that somebody waits for: a write finds those that it is to ring without looking at others.
#[derive(Default)]
pub(super) struct Watchers {
    keys: HashMap<Bytes, Arc<Notify>>,
    prefixes: BTreeMap<Bytes, Arc<Notify>>,
    session: HashMap<SessionId, Arc<Notify>>,
    sessions: Arc<Notify>,
}

impl Watchers {
    /// What rings once this has changed.
    pub(super) fn watch(&mut self, what: &ReadTarget) -> Arc<Notify> {
        let bell = match what {
            ReadTarget::Key(key) => self.keys.entry(key.clone()).or_default(),
            ReadTarget::Prefix(prefix) | ReadTarget::Names(prefix) | ReadTarget::Page { prefix, .. } => {
                self.prefixes.entry(prefix.clone()).or_default()
            }
            ReadTarget::Session(id) => self.session.entry(*id).or_default(),
            ReadTarget::Sessions => &self.sessions,
        };
        Arc::clone(bell)
    }

    /// Puts the bell of this away if nobody listens to it any more.
    pub(super) fn leave(&mut self, what: &ReadTarget) {
        let deserted = |bell: &Arc<Notify>| Arc::strong_count(bell) == 1;
        match what {
            ReadTarget::Key(key) if self.keys.get(key).is_some_and(deserted) => drop(self.keys.remove(key)),
            ReadTarget::Prefix(prefix) | ReadTarget::Names(prefix) | ReadTarget::Page { prefix, .. }
                if self.prefixes.get(prefix).is_some_and(deserted) =>
            {
                self.prefixes.remove(prefix);
            }
            ReadTarget::Session(id) if self.session.get(id).is_some_and(deserted) => {
                drop(self.session.remove(id))
            }
            _ => {}
        }
    }

    /// Wakes those who wait for something that this changes.
    pub(super) fn wake(&self, commit: &Commit) {
        for change in &commit.changes {
            match change {
                Change::Put(entry) => self.wake_key(&entry.key),
                Change::Delete { key, .. } => self.wake_key(key),
                Change::Begin(session) => self.wake_session(session.id),
                Change::End(id) => self.wake_session(*id),
                Change::Delay { .. } | Change::Indexes { .. } => {}
            }
        }
    }

    fn wake_session(&self, id: SessionId) {
        self.sessions.notify_waiters();
        self.session.get(&id).inspect(|bell| bell.notify_waiters());
    }

    fn wake_key(&self, key: &[u8]) {
        self.keys.get(key).inspect(|bell| bell.notify_waiters());
        // The last prefix that is not behind this one: if the key does not begin so, then with no more of it than
        // both have in common.
        let mut longest = key;
        while let Some((prefix, bell)) =
            self.prefixes.range::<[u8], _>((Unbounded, Included(longest))).next_back()
        {
            let common = prefix.iter().zip(key).take_while(|(one, other)| one == other).count();
            if common == prefix.len() {
                bell.notify_waiters();
                let Some(shorter) = common.checked_sub(1) else { return };
                longest = &key[..shorter];
            } else {
                longest = &key[..common];
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use quickcheck::quickcheck;

    use super::*;

    quickcheck! {
        /// A write rings for all that it begins with, and for nothing else.
        fn a_key_wakes_its_prefixes(prefixes: Vec<Vec<bool>>, key: Vec<bool>) -> bool {
            let bytes = |bits: &Vec<bool>| Bytes::from_iter(bits.iter().map(|bit| u8::from(*bit)));
            let mut waiting = Watchers::default();
            let bells: Vec<_> = prefixes.iter().map(|it| waiting.watch(&ReadTarget::Prefix(bytes(it)))).collect();
            let mut heard: Vec<_> = bells.iter().map(|bell| Box::pin(bell.notified())).collect();
            waiting.wake_key(&bytes(&key));
            let mut context = Context::from_waker(Waker::noop());
            prefixes.iter().zip(&mut heard).all(|(prefix, heard)| {
                heard.as_mut().poll(&mut context).is_ready() == key.starts_with(prefix)
            })
        }
    }
}
