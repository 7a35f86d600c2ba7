//! Advertised updates that this node lacks: where to request them, and when to retry.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use smallvec::{SmallVec, smallvec};

use super::recent::{Id, is_death};
use crate::swim::table::members::Name;
use crate::time::Time;

/// Limit of missing updates; the next digest repeats any others.
pub(crate) const WANTED_MAX: usize = 4096;
/// Limit of requests per update.
const TRIES: u32 = 8;
/// First retry interval; it doubles from the third try on.
const AGAIN: Duration = Duration::from_millis(15);
/// Delay before an advertised death is requested.
const DEATH_AFTER: Duration = Duration::from_millis(300);

/// Sources remembered per update: the latest may have failed, or not know this node.
const NAMERS_MAX: usize = 2;

#[derive(Clone, Debug)]
struct MissingUpdate {
    /// The members that advertised it, the latest last.
    sources: SmallVec<[Name; NAMERS_MAX]>,
    /// The target of the last request.
    asked: Option<Name>,
    tries: u32,
    next: Time,
}

impl MissingUpdate {
    fn add_namer(&mut self, name: &Name) {
        self.sources.retain(|known| known != name);
        if self.sources.len() == NAMERS_MAX {
            self.sources.remove(0);
        }
        self.sources.push(name.clone());
    }

    /// The latest source, but not the same one twice in a row if there is a choice.
    fn next_asked(&mut self) -> Option<Name> {
        let other = self.sources.iter().rev().find(|name| self.asked.as_ref() != Some(name));
        self.asked = other.or(self.sources.last()).cloned();
        self.asked.clone()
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
        if let Some(want) = self.missing.get_mut(&id) {
            want.add_namer(from);
            if want.tries > 0 {
                // The new source gets a try, however often earlier ones failed.
                want.tries = want.tries.min(TRIES - 1);
                want.next = want.next.min(now + AGAIN);
                self.next = self.next.min(want.next);
            }
            return false;
        }
        if self.missing.len() >= WANTED_MAX {
            return false;
        }
        let (asked, next) =
            if is_death(id) { (None, now + DEATH_AFTER) } else { (Some(from.clone()), now + AGAIN) };
        let tries = u32::from(asked.is_some());
        self.missing.insert(id, MissingUpdate { sources: smallvec![from.clone()], asked, tries, next });
        self.next = self.next.min(next);
        tries > 0
    }

    /// Stops requesting an update that has arrived or is no longer available.
    pub(super) fn settle(&mut self, id: Id) {
        if let Some(MissingUpdate { asked: Some(name), .. }) = self.missing.remove(&id) {
            self.gives = Some(name);
        }
    }

    /// The due retries by source. Drops updates at the limit of tries; other digests will advertise them.
    pub(super) fn due(&mut self, now: Time) -> BTreeMap<Name, Vec<Id>> {
        // A reply may hold only some of the requested updates; its sender has the rest.
        if let Some(gives) = self.gives.take() {
            for want in self.missing.values_mut().filter(|want| want.sources.contains(&gives)) {
                want.tries = want.tries.min(1);
            }
        }
        self.missing.retain(|_, want| want.next > now || want.tries < TRIES);
        let mut asked: BTreeMap<Name, Vec<Id>> = BTreeMap::new();
        for (id, want) in self.missing.iter_mut().filter(|(_, want)| want.next <= now) {
            want.next = now + AGAIN * 2u32.pow(want.tries.saturating_sub(1));
            want.tries += 1;
            if let Some(name) = want.next_asked() {
                asked.entry(name).or_default().push(*id);
            }
        }
        self.next = self.missing.values().map(|want| want.next).min().unwrap_or(Time::MAX);
        asked
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The targets of the next retry.
    fn asked(wants: &mut MissingUpdates) -> Vec<Name> {
        let now = wants.next;
        wants.due(now).into_keys().collect()
    }

    #[test]
    fn who_has_named_it_last_is_asked_and_who_did_before_in_turn() {
        let names: [Name; 3] = ["a".into(), "b".into(), "c".into()];
        let [_, b, c] = &names;
        for (id, at_once) in [(2, true), (3, false)] {
            assert_eq!(is_death(id), !at_once);
            let mut wants = MissingUpdates::new();
            let asks = names.each_ref().map(|name| wants.add(Time::ZERO, id, name));
            assert_eq!(asks, [at_once, false, false]);
            assert_eq!([0; 4].map(|_| asked(&mut wants)), [c, b, c, b].map(|name| [name.clone()]));
        }
    }

    #[test]
    fn whoever_names_it_is_asked_even_after_others_were_asked_in_vain() {
        let [silent, other]: [Name; 2] = ["silent".into(), "other".into()];
        let mut wants = MissingUpdates::new();
        assert!(wants.add(Time::ZERO, 2, &silent), "asked at once");
        for _ in 1..TRIES {
            assert_eq!(asked(&mut wants), core::slice::from_ref(&silent));
        }
        wants.add(Time::ZERO, 2, &other);
        assert_eq!(asked(&mut wants), [other]);
        // No member advertises it any more.
        assert!(asked(&mut wants).is_empty() && wants.is_empty() && wants.next == Time::MAX);
    }
}
