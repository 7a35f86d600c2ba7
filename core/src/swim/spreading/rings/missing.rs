//! Updates that others have named and this node has not heard: whom to ask, and when again.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use smallvec::{SmallVec, smallvec};

use super::recent::{Id, is_death};
use crate::swim::table::members::Name;
use crate::time::Time;

/// Updates asked for at most; of more the next digest reminds.
pub(crate) const WANTED_MAX: usize = 4096;
/// How often an update is asked for.
const TRIES: u32 = 8;
/// After how long it is asked for again, at first; from the third try on twice as long each time.
const AGAIN: Duration = Duration::from_millis(15);
/// How long a death is waited for that others know already.
const DEATH_AFTER: Duration = Duration::from_millis(300);

/// Members remembered that have named an update: whoever did last may be gone, or not know this node.
const NAMERS_MAX: usize = 2;

#[derive(Clone, Debug)]
struct MissingUpdate {
    /// Who has named it, the latest last.
    sources: SmallVec<[Name; NAMERS_MAX]>,
    /// Who was asked last.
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

    /// Whom to ask now: the latest who has named it, but nobody twice in a row if there is a choice.
    fn next_asked(&mut self) -> Option<Name> {
        let other = self.sources.iter().rev().find(|name| self.asked.as_ref() != Some(name));
        self.asked = other.or(self.sources.last()).cloned();
        self.asked.clone()
    }
}

/// Updates that are missing.
#[derive(Clone, Debug)]
pub(super) struct MissingUpdates {
    missing: BTreeMap<Id, MissingUpdate>,
    /// When to ask again, at the earliest.
    pub(super) next: Time,
    /// Who has given something since this node asked last.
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

    /// A member has an update that this node lacks. Whether to ask at once.
    pub(super) fn add(&mut self, now: Time, id: Id, from: &Name) -> bool {
        if let Some(want) = self.missing.get_mut(&id) {
            want.add_namer(from);
            if want.tries > 0 {
                // Whoever was asked before may have nothing to say, however often that was.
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

    /// An update is here, or nobody has it any more.
    pub(super) fn settle(&mut self, id: Id) {
        if let Some(MissingUpdate { asked: Some(name), .. }) = self.missing.remove(&id) {
            self.gives = Some(name);
        }
    }

    /// What to ask whom again. What was asked for often enough is given up: other digests will name it.
    pub(super) fn due(&mut self, now: Time) -> BTreeMap<Name, Vec<Id>> {
        // An answer has room for a part of what was asked for. Who gives one has the rest.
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

    /// Who is asked when it is time.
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
        // Nobody names it any more.
        assert!(asked(&mut wants).is_empty() && wants.is_empty() && wants.next == Time::MAX);
    }
}
