//! The watchers of blocking queries.

use std::collections::{BTreeMap, HashMap};
use std::ops::Bound::{Included, Unbounded};
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use tidings_core::store::{Change, SessionId};
use tokio::sync::Notify;

use crate::types::ReadTarget;

/// One notifier per watched target, so that a write finds its watchers without a scan.
#[derive(Default)]
pub(super) struct Watchers {
    keys: HashMap<Bytes, Arc<Notify>>,
    prefixes: BTreeMap<Bytes, Arc<Notify>>,
    session: HashMap<SessionId, Arc<Notify>>,
    sessions: Arc<Notify>,
}

impl Watchers {
    /// Returns the notifier for changes of a target.
    pub(super) fn watch(&mut self, target: &ReadTarget) -> Arc<Notify> {
        let notifier = match target {
            ReadTarget::Key(key) => self.keys.entry(key.clone()).or_default(),
            ReadTarget::Prefix(prefix) | ReadTarget::Names(prefix) | ReadTarget::Page { prefix, .. } => {
                self.prefixes.entry(prefix.clone()).or_default()
            }
            ReadTarget::Locks => self.prefixes.entry(Bytes::new()).or_default(),
            ReadTarget::Session(id) => self.session.entry(*id).or_default(),
            ReadTarget::Sessions => &self.sessions,
        };
        Arc::clone(notifier)
    }

    /// Removes a target's notifier if it has no watchers left.
    pub(super) fn leave(&mut self, target: &ReadTarget) {
        let deserted = |notifier: &Arc<Notify>| Arc::strong_count(notifier) == 1;
        match target {
            ReadTarget::Key(key) if self.keys.get(key).is_some_and(deserted) => drop(self.keys.remove(key)),
            ReadTarget::Prefix(prefix) | ReadTarget::Names(prefix) | ReadTarget::Page { prefix, .. }
                if self.prefixes.get(prefix).is_some_and(deserted) =>
            {
                self.prefixes.remove(prefix);
            }
            ReadTarget::Locks => self.leave(&ReadTarget::Prefix(Bytes::new())),
            ReadTarget::Session(id) if self.session.get(id).is_some_and(deserted) => {
                drop(self.session.remove(id))
            }
            _ => {}
        }
    }

    /// Wakes the watchers that these changes affect.
    pub(super) fn wake(&self, changes: &[Change]) {
        for change in changes {
            match change {
                Change::Put(entry) => self.wake_key(&entry.key),
                Change::Delete { key, .. } => self.wake_key(key),
                Change::Begin(session) => self.wake_session(session.id),
                Change::End(id) => self.wake_session(*id),
                Change::Delay { .. } | Change::Indexes { .. } => {}
            }
        }
    }

    pub(super) fn wake_range(&self, range: &RangeInclusive<Bytes>) {
        // A prefix that sorts before the range matches its first key, or none.
        self.wake_key(range.start());
        let within = self.keys.iter().chain(&self.prefixes).filter(|(key, _)| range.contains(*key));
        within.for_each(|(_, notifier)| notifier.notify_waiters());
    }

    fn wake_session(&self, id: SessionId) {
        self.sessions.notify_waiters();
        self.session.get(&id).inspect(|notifier| notifier.notify_waiters());
    }

    fn wake_key(&self, key: &[u8]) {
        self.keys.get(key).inspect(|notifier| notifier.notify_waiters());
        // Takes the greatest prefix up to `longest`. If it does not match the key, no match is longer than their common
        // part.
        let mut longest = key;
        while let Some((prefix, notifier)) =
            self.prefixes.range::<[u8], _>((Unbounded, Included(longest))).next_back()
        {
            let common = prefix.iter().zip(key).take_while(|(one, other)| one == other).count();
            if common == prefix.len() {
                notifier.notify_waiters();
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
        fn a_key_wakes_its_prefixes(prefixes: Vec<Vec<bool>>, key: Vec<bool>) -> bool {
            let bytes = |bits: &Vec<bool>| Bytes::from_iter(bits.iter().map(|bit| u8::from(*bit)));
            let mut watchers = Watchers::default();
            let notifiers: Vec<_> = prefixes.iter().map(|it| watchers.watch(&ReadTarget::Prefix(bytes(it)))).collect();
            let mut woken: Vec<_> = notifiers.iter().map(|notifier| Box::pin(notifier.notified())).collect();
            watchers.wake_key(&bytes(&key));
            let mut context = Context::from_waker(Waker::noop());
            prefixes.iter().zip(&mut woken).all(|(prefix, woken)| {
                woken.as_mut().poll(&mut context).is_ready() == key.starts_with(prefix)
            })
        }
    }
}
