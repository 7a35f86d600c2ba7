//! Advertised updates that this node lacks: where to request them, and when to retry.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use smallvec::{SmallVec, smallvec};

use super::recent::{Id, is_death, is_message};
use crate::interface::time::Time;
use crate::members::table::Name;

/// Limit of missing updates; the next digest repeats any others.
pub(crate) const MISSING_MAX: usize = 4096;
/// Limit of requests per update.
const TRIES: u32 = 8;
/// Limit of retries per update, however often new sources or other responses renew its tries.
const RETRIES_MAX: u8 = 64;
/// A path that has lost this many responses in a row probably cannot carry them.
const LOSSES_MAX: u8 = 4;
/// First retry interval, unless the source is further away; it doubles from the third try on.
const AGAIN: Duration = Duration::from_millis(15);
/// Delay before an advertised death is requested.
const DEATH_AFTER: Duration = Duration::from_millis(300);

/// Sources remembered per update: the latest may have failed, or not know this node.
const SOURCES_MAX: usize = 2;

/// A member that has advertised an update.
#[derive(Clone, Debug)]
pub(super) struct Source {
    name: Name,
    /// How long its reply may take.
    reply_time: Duration,
}

impl Source {
    pub(super) fn new(name: Name, round_trip: Duration) -> Source {
        // The round trip is a median: half of all replies take longer.
        Source { name, reply_time: round_trip + round_trip / 2 }
    }
}

#[derive(Clone, Debug)]
struct MissingUpdate {
    /// The members that advertised it, the latest last.
    sources: SmallVec<[Source; SOURCES_MAX]>,
    /// The target of the last request.
    requested: Option<Name>,
    /// Until then the reply to that request may be under way.
    awaited: Time,
    tries: u32,
    /// Unlike `tries`, this is never reset.
    retries: u8,
    next: Time,
}

impl MissingUpdate {
    fn add_source(&mut self, source: &Source) {
        self.sources.retain(|known| known.name != source.name);
        if self.sources.len() == SOURCES_MAX {
            self.sources.remove(0);
        }
        self.sources.push(source.clone());
    }

    /// The latest source, but not the same one twice in a row if there is a choice.
    fn next_source(&mut self, now: Time) -> Option<Name> {
        let other = self.sources.iter().rev().find(|source| self.requested.as_ref() != Some(&source.name));
        let source = other.or(self.sources.last())?;
        (self.requested, self.awaited) = (Some(source.name.clone()), now + source.reply_time);
        self.next = self.next.max(self.awaited);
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
    /// There was no room to request an update.
    pub(super) has_overflowed: bool,
    /// The source of a message whose repair keeps failing.
    pub(super) failing_source: Option<Name>,
}

impl MissingUpdates {
    pub(super) const fn new() -> Self {
        MissingUpdates {
            missing: BTreeMap::new(),
            next: Time::MAX,
            gives: None,
            has_overflowed: false,
            failing_source: None,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.missing.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.missing.len()
    }

    /// Records that a member has a missing update. Returns whether to request it at once.
    pub(super) fn add(&mut self, now: Time, id: Id, from: &Source) -> bool {
        if let Some(update) = self.missing.get_mut(&id) {
            update.add_source(from);
            if update.tries > 0 {
                // The new source gets a try, however often earlier ones failed.
                update.tries = update.tries.min(TRIES - 1);
                update.next = update.next.min(update.awaited.max(now + AGAIN));
                self.next = self.next.min(update.next);
            }
            return false;
        }
        if self.missing.len() >= MISSING_MAX {
            self.has_overflowed = true;
            return false;
        }
        let awaited = now + from.reply_time;
        let (requested, next) = if is_death(id) {
            (None, now + DEATH_AFTER)
        } else {
            (Some(from.name.clone()), awaited.max(now + AGAIN))
        };
        let (sources, tries) = (smallvec![from.clone()], u32::from(requested.is_some()));
        self.missing.insert(id, MissingUpdate { sources, requested, awaited, tries, retries: 0, next });
        self.next = self.next.min(next);
        tries > 0
    }

    /// Stops requesting an update that has arrived or is no longer available.
    #[inline]
    pub(super) fn settle(&mut self, id: Id) {
        if let Some(MissingUpdate { requested: Some(name), .. }) = self.missing.remove(&id) {
            self.gives = Some(name);
        }
    }

    /// The due retries by source. Drops updates at the limit of tries; other digests will advertise them.
    pub(super) fn due(&mut self, now: Time) -> BTreeMap<Name, Vec<Id>> {
        // A reply may hold only some of the requested updates; its sender has the rest.
        if let Some(gives) = self.gives.take() {
            let is_there = |update: &&mut MissingUpdate| update.sources.iter().any(|it| it.name == gives);
            for update in self.missing.values_mut().filter(is_there) {
                update.tries = update.tries.min(1);
            }
        }
        self.missing
            .retain(|_, update| update.next > now || update.tries < TRIES && update.retries < RETRIES_MAX);
        let mut requested: BTreeMap<Name, Vec<Id>> = BTreeMap::new();
        for (id, update) in self.missing.iter_mut().filter(|(_, update)| update.next <= now) {
            update.next = now + AGAIN * 2u32.pow(update.tries.saturating_sub(1));
            update.tries += 1;
            update.retries += 1;
            if let Some(name) = update.next_source(now) {
                if is_message(*id) && [LOSSES_MAX, 2 * LOSSES_MAX - 1].contains(&update.retries) {
                    self.failing_source = Some(name.clone());
                }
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

    fn near(name: &Name) -> Source {
        Source::new(name.clone(), Duration::from_millis(1))
    }

    #[test]
    fn a_request_is_repeated_only_when_its_reply_is_overdue() {
        let at = |millis| Time::ZERO + Duration::from_millis(millis);
        let mut missing = MissingUpdates::new();
        missing.add(at(0), 2, &Source::new("far".into(), Duration::from_millis(100)));
        missing.add(at(5), 2, &near(&"near".into()));
        let retries = [0; 3].map(|_| (missing.next, requested(&mut missing).concat()));
        assert_eq!(retries, [(at(150), "near".into()), (at(165), "far".into()), (at(315), "near".into())]);
    }

    #[test]
    fn requests_alternate_between_the_last_two_sources() {
        let names: [Name; 3] = ["a".into(), "b".into(), "c".into()];
        let [_, b, c] = &names;
        for (id, at_once) in [(2, true), (3, false)] {
            assert_eq!(is_death(id), !at_once);
            let mut missing = MissingUpdates::new();
            let asks = names.each_ref().map(|name| missing.add(Time::ZERO, id, &near(name)));
            assert_eq!(asks, [at_once, false, false]);
            assert_eq!([0; 4].map(|_| requested(&mut missing)), [c, b, c, b].map(|name| [name.clone()]));
        }
    }

    #[test]
    fn a_new_source_is_tried_after_others_have_failed() {
        let [silent, other]: [Name; 2] = ["silent".into(), "other".into()];
        let mut missing = MissingUpdates::new();
        assert!(missing.add(Time::ZERO, 2, &near(&silent)), "requested at once");
        for _ in 1..TRIES {
            assert_eq!(requested(&mut missing), core::slice::from_ref(&silent));
        }
        missing.add(Time::ZERO, 2, &near(&other));
        assert_eq!(requested(&mut missing), [other]);
        // No member advertises it any more.
        assert!(requested(&mut missing).is_empty() && missing.is_empty() && missing.next == Time::MAX);
    }
}
