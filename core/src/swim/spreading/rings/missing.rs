//! Advertised updates that this node lacks: where to request them, and when to retry.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use smallvec::{SmallVec, smallvec};

use super::recent::{Id, is_death};
use crate::swim::table::members::Name;
use crate::time::Time;

/// Limit of missing updates; the next digest repeats any others.
pub(crate) const MISSING_MAX: usize = 4096;
/// Limit of requests per update.
const TRIES: u32 = 8;
/// First retry interval; it doubles from the third try on.
const AGAIN: Duration = Duration::from_millis(15);
/// Delay before an advertised death is requested.
const DEATH_AFTER: Duration = Duration::from_millis(300);

/// Sources remembered per update: the latest may have failed, or not know this node.
const SOURCES_MAX: usize = 2;

#[derive(Clone, Debug)]
struct MissingUpdate {
    /// The members that advertised it, the latest last.
    sources: SmallVec<[Name; SOURCES_MAX]>,
    /// The target of the last request.
    requested: Option<Name>,
    tries: u32,
    next: Time,
}

impl MissingUpdate {
    fn add_source(&mut self, name: &Name) {
        self.sources.retain(|known| known != name);
        if self.sources.len() == SOURCES_MAX {
            self.sources.remove(0);
        }
        self.sources.push(name.clone());
    }

    /// The latest source, but not the same one twice in a row if there is a choice.
    fn next_source(&mut self) -> Option<Name> {
        let other = self.sources.iter().rev().find(|name| self.requested.as_ref() != Some(name));
        self.requested = other.or(self.sources.last()).cloned();
        self.requested.clone()
    }
}

#[derive(Clone, Debug)]
pub(super) struct MissingUpdates {
    missing: BTreeMap<Id, MissingUpdate>,
    /// The earliest retry.
    pub(super) next: Time,
    /// A source that has answered since the last retry.
    gives: Option<Name>,
}

impl MissingUpdates {
    pub(super) const fn new() -> Self {
        MissingUpdates { missing: BTreeMap::new(), next: Time::MAX, gives: None }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.missing.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.missing.len()
    }

    /// Records that a member has a missing update. Returns whether to request it at once.
    pub(super) fn add(&mut self, now: Time, id: Id, from: &Name) -> bool {
        if let Some(update) = self.missing.get_mut(&id) {
            update.add_source(from);
            if update.tries > 0 {
                // The new source gets a try, however often earlier ones failed.
                update.tries = update.tries.min(TRIES - 1);
                update.next = update.next.min(now + AGAIN);
                self.next = self.next.min(update.next);
            }
            return false;
        }
        if self.missing.len() >= MISSING_MAX {
            return false;
        }
        let (requested, next) =
            if is_death(id) { (None, now + DEATH_AFTER) } else { (Some(from.clone()), now + AGAIN) };
        let tries = u32::from(requested.is_some());
        self.missing.insert(id, MissingUpdate { sources: smallvec![from.clone()], requested, tries, next });
        self.next = self.next.min(next);
        tries > 0
    }

    /// Stops requesting an update that has arrived or is no longer available.
    pub(super) fn settle(&mut self, id: Id) {
        if let Some(MissingUpdate { requested: Some(name), .. }) = self.missing.remove(&id) {
            self.gives = Some(name);
        }
    }

    /// The due retries by source. Drops updates at the limit of tries; other digests will advertise them.
    pub(super) fn due(&mut self, now: Time) -> BTreeMap<Name, Vec<Id>> {
        // A reply may hold only some of the requested updates; its sender has the rest.
        if let Some(gives) = self.gives.take() {
            for update in self.missing.values_mut().filter(|update| update.sources.contains(&gives)) {
                update.tries = update.tries.min(1);
            }
        }
        self.missing.retain(|_, update| update.next > now || update.tries < TRIES);
        let mut requested: BTreeMap<Name, Vec<Id>> = BTreeMap::new();
        for (id, update) in self.missing.iter_mut().filter(|(_, update)| update.next <= now) {
            update.next = now + AGAIN * 2u32.pow(update.tries.saturating_sub(1));
            update.tries += 1;
            if let Some(name) = update.next_source() {
                requested.entry(name).or_default().push(*id);
            }
        }
        self.next = self.missing.values().map(|update| update.next).min().unwrap_or(Time::MAX);
        requested
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The targets of the next retry.
    fn requested(missing: &mut MissingUpdates) -> Vec<Name> {
        let now = missing.next;
        missing.due(now).into_keys().collect()
    }

    #[test]
    fn requests_alternate_between_the_last_two_sources() {
        let names: [Name; 3] = ["a".into(), "b".into(), "c".into()];
        let [_, b, c] = &names;
        for (id, at_once) in [(2, true), (3, false)] {
            assert_eq!(is_death(id), !at_once);
            let mut missing = MissingUpdates::new();
            let asks = names.each_ref().map(|name| missing.add(Time::ZERO, id, name));
            assert_eq!(asks, [at_once, false, false]);
            assert_eq!([0; 4].map(|_| requested(&mut missing)), [c, b, c, b].map(|name| [name.clone()]));
        }
    }

    #[test]
    fn a_new_source_is_tried_after_others_have_failed() {
        let [silent, other]: [Name; 2] = ["silent".into(), "other".into()];
        let mut missing = MissingUpdates::new();
        assert!(missing.add(Time::ZERO, 2, &silent), "requested at once");
        for _ in 1..TRIES {
            assert_eq!(requested(&mut missing), core::slice::from_ref(&silent));
        }
        missing.add(Time::ZERO, 2, &other);
        assert_eq!(requested(&mut missing), [other]);
        // No member advertises it any more.
        assert!(requested(&mut missing).is_empty() && missing.is_empty() && missing.next == Time::MAX);
    }
}
