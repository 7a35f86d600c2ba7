//! Recent updates by ID, for digests and requests.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use bytes::Bytes;
use hashbrown::{HashMap, hash_map};
use smallvec::SmallVec;

use super::GossipUpdate;
use super::age::Age;
use crate::collections::hash;
use crate::gossip::random::Class;
use crate::interface::time::Time;
use crate::members::member::{Incarnation, State};

/// How long an update is stored.
const RETENTION: Duration = Duration::from_secs(9);
/// Limit of stored updates; the oldest are evicted.
pub(crate) const STORED_MAX: usize = 8192;
/// Bytes of them at most.
const BYTES_MAX: usize = 4 << 20;
/// Digests that advertise an update, besides piggybacked ones.
const ADVERTISEMENTS: u8 = 4;
/// Ages of the updates in piggybacked digests: younger ones are still spreading.
const PIGGYBACK_AGES: core::ops::Range<Duration> = Duration::from_millis(60)..Duration::from_secs(3);

/// Identifies an update at all members. Its lowest bits give the kind.
pub(crate) type Id = u64;

const KIND: Id = 0b111;
const ALIVE: Id = 0;
const SUSPECT: Id = 1;
const MESSAGE: Id = 2;
const DEAD: Id = 3;
/// The bits for the accuser; zero matches any accuser.
const ACCUSER: Id = 0xff << 3;

/// The ID of a message that members forward unchanged.
pub(crate) fn id_of_message(message: &[u8]) -> Id {
    hash::bytes(3, message) & !KIND | MESSAGE
}

/// Derives the IDs of updates about one member from a single hash of its name.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemberIds(u64);

impl MemberIds {
    pub(crate) fn new(name: &str) -> Self {
        MemberIds(hash::bytes(4, name.as_bytes()))
    }

    /// The ID of an update, independent of its originator.
    pub(crate) fn update(self, state: State, incarnation: Incarnation) -> Id {
        let id = hash::mix(self.0, incarnation.into()) & !(KIND | ACCUSER);
        id | match state {
            State::Alive | State::Forgotten => ALIVE,
            State::Suspect => SUSPECT,
            State::Dead | State::Left => DEAD,
        }
    }

    /// The ID of one accuser's suspicion. Each accuser counts separately.
    pub(crate) fn suspicion(self, incarnation: Incarnation, from: &str) -> Id {
        let accuser = hash::bytes(5, from.as_bytes()) % 255 + 1;
        self.update(State::Suspect, incarnation) | accuser << ACCUSER.trailing_zeros()
    }
}

/// Whether an update reports a death, which nearly all members detect themselves.
pub(super) const fn is_death(id: Id) -> bool {
    id & KIND == DEAD
}

/// Whether an update is a message, such as a catalog change, and not a claim about a member.
pub(super) const fn is_message(id: Id) -> bool {
    id & KIND == MESSAGE
}

/// A stored update.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) class: Class,
    /// Empty if the update was replaced.
    pub(super) bytes: Bytes,
    /// Its subject, if newer updates replace it.
    pub(super) topic: Option<u64>,
    learned: Time,
    pub(super) origin: Origin,
    /// It waits for the next round.
    waits: bool,
    /// Other members may still lack it.
    is_news: bool,
    /// Number of digests that advertised it.
    advertised: u8,
}

impl Entry {
    /// Whether digests advertise it. Updates from a push/pull are old to most members, and left to those that get them
    /// by gossip. Deaths spread only by digest.
    fn is_advertised(&self, id: Id) -> bool {
        !self.bytes.is_empty() && (self.is_news || is_death(id))
    }

    pub(super) fn age(&self, now: Time) -> Age {
        self.origin.age.after(now.since(self.learned))
    }
}

/// Where an update comes from.
#[derive(Clone, Copy, Debug)]
pub(super) struct Origin {
    /// The sender of its packet; `None` if it did not come in a packet.
    pub(super) from: Option<SocketAddr>,
    /// This node is the originator.
    pub(super) first: bool,
    /// Its age when it was learned.
    pub(super) age: Age,
}

type Hashed<V> = HashMap<u64, V, foldhash::fast::FixedState>;

/// Updates by ID.
#[derive(Clone, Debug)]
pub(super) struct RecentUpdates {
    /// Boxed, because at the limit half of the table is empty.
    entries: Hashed<Box<Entry>>,
    /// The updates that were only marked as seen, each with the number of digests that passed it. They outnumber the
    /// entries, and need none of their fields. No ID is in both maps.
    seen: Hashed<u8>,
    /// In the order in which they were learned.
    order: VecDeque<(Time, Id)>,
    /// The latest updates about a member or a key of the registry.
    topics: Hashed<SmallVec<[Id; 2]>>,
    bytes: usize,
    /// Number of oldest updates that were advertised often enough.
    settled: usize,
    /// Where the next digest on a ping or an ack begins.
    cursor: usize,
    /// A registry change was evicted before it had been both sent and advertised.
    pub(super) has_dropped_change: bool,
}

impl RecentUpdates {
    pub(super) fn new(hash_seed: u64) -> Self {
        let hasher = foldhash::fast::FixedState::with_seed(hash_seed);
        RecentUpdates {
            entries: HashMap::with_hasher(hasher.clone()),
            seen: HashMap::with_hasher(hasher.clone()),
            order: VecDeque::new(),
            topics: HashMap::with_hasher(hasher),
            bytes: 0,
            settled: 0,
            cursor: 0,
            has_dropped_change: false,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.order.len()
    }

    /// Whether an update is known or superseded.
    pub(super) fn has(&self, id: Id) -> bool {
        let contains = |id| self.advertised(id).is_some();
        contains(id) || id & KIND == SUSPECT && contains(id & !ACCUSER)
    }

    /// Number of digests that advertised or passed an update. `None` if the update is unknown.
    fn advertised(&self, id: Id) -> Option<u8> {
        self.entries.get(&id).map(|entry| entry.advertised).or_else(|| self.seen.get(&id).copied())
    }

    /// Stores an update, replacing older ones of its topic. Returns whether to queue it for the next round.
    pub(super) fn add(&mut self, now: Time, update: &GossipUpdate, origin: Origin) -> bool {
        let GossipUpdate { id, class, topic, .. } = *update;
        self.expire(now);
        if let Some(topic) = topic {
            let latest = self.topics.entry(topic).or_default();
            let adds = id & KIND == SUSPECT && latest.iter().all(|known| (known ^ id) & !ACCUSER == 0);
            let older = if adds { SmallVec::new() } else { core::mem::take(latest) };
            if !latest.contains(&id) {
                latest.push(id);
            }
            older.into_iter().filter(|older| *older != id).for_each(|older| self.empty(older));
        }
        let bytes = update.bytes.clone();
        let len = bytes.len();
        let waits = update.priority.is_gossiped();
        let is_news = origin.from.is_some() || origin.first;
        let entry = Entry { class, bytes, topic, learned: now, origin, waits, is_news, advertised: 0 };
        if self.entries.len() > STORED_MAX / 2 && self.entries.len() == self.entries.capacity() {
            self.rebuild_entries();
        }
        let waited = match self.entries.entry(id) {
            hash_map::Entry::Occupied(known) => {
                let known = known.into_mut();
                // It was forgotten in between, by this node alone.
                if !origin.first && len > 0 && known.bytes == entry.bytes {
                    return false;
                }
                // The same update from another originator.
                self.bytes -= known.bytes.len();
                let (waited, named) = (known.waits, known.advertised);
                **known = Entry { advertised: named, waits: waited || waits, ..entry };
                waited
            }
            hash_map::Entry::Vacant(slot) => {
                let seen = self.seen.remove(&id);
                slot.insert(Box::new(Entry { advertised: seen.unwrap_or(0), ..entry }));
                if seen.is_none() {
                    self.order.push_back((now, id));
                }
                false
            }
        };
        self.bytes += len;
        while self.order.len() > STORED_MAX || self.bytes > BYTES_MAX {
            self.drop_oldest();
        }
        !waited
    }

    /// Moves the entries to a table that is just large enough for the limit. Removals leave tombstones in a hash table,
    /// and once those fill it, it would double in size even though the number of entries cannot grow.
    #[cold]
    fn rebuild_entries(&mut self) {
        let mut table = HashMap::with_capacity_and_hasher(STORED_MAX + 1, self.entries.hasher().clone());
        table.extend(self.entries.drain());
        self.entries = table;
    }

    /// Records an update's ID without its content.
    #[inline]
    pub(super) fn mark_seen(&mut self, now: Time, id: Id) {
        self.expire(now);
        if !self.entries.contains_key(&id) && self.seen.try_insert(id, 0).is_ok() {
            self.order.push_back((now, id));
            if self.order.len() > STORED_MAX {
                self.drop_oldest();
            }
        }
    }

    pub(super) fn advertise(&mut self, id: Id) {
        if let Some(entry) = self.entries.get_mut(&id) {
            entry.is_news = true;
        }
    }

    /// Records that a round has sent the update.
    pub(super) fn mark_sent(&mut self, id: Id) {
        if let Some(entry) = self.entries.get_mut(&id) {
            entry.waits = false;
        }
    }

    /// Frees the content of all updates of a topic.
    pub(super) fn withdraw(&mut self, topic: u64) {
        self.topics.remove(&topic).into_iter().flatten().for_each(|id| self.empty(id));
    }

    /// Frees the content of a replaced update, but retains its ID.
    fn empty(&mut self, id: Id) {
        if let Some(entry) = self.entries.get_mut(&id) {
            self.bytes -= entry.bytes.len();
            entry.bytes = Bytes::new();
        }
    }

    fn drop_oldest(&mut self) {
        let Some((_, id)) = self.order.pop_front() else { return };
        self.settled = self.settled.saturating_sub(1);
        let Some(entry) = self.entries.remove(&id) else {
            self.seen.remove(&id);
            return;
        };
        self.bytes -= entry.bytes.len();
        self.has_dropped_change |= entry.class == Class::Registry
            && !entry.bytes.is_empty()
            && (entry.waits || entry.advertised == 0);
        if let Some(topic) = entry.topic
            && let Some(latest) = self.topics.get_mut(&topic)
        {
            latest.retain(|known| *known != id);
            if latest.is_empty() {
                self.topics.remove(&topic);
            }
        }
    }

    pub(super) fn expire(&mut self, now: Time) {
        while self.order.front().is_some_and(|(learned, _)| *learned + RETENTION <= now) {
            self.drop_oldest();
        }
        if self.order.is_empty() {
            self.cursor = 0;
        }
    }

    /// An update whose content is stored.
    pub(super) fn get(&self, id: Id) -> Option<&Entry> {
        self.entries.get(&id).map(Box::as_ref).filter(|entry| !entry.bytes.is_empty())
    }

    /// The next digest: up to `max` updates older than `young` that still need advertising. Counts each as advertised.
    pub(super) fn digest(&mut self, now: Time, young: Duration, max: usize) -> Vec<(Id, Class)> {
        let end = self.order.partition_point(|(learned, _)| now.since(*learned) >= young);
        // Updates are advertised in order of arrival, so the finished ones come first.
        let is_settled =
            |(_, id): &(Time, Id)| self.advertised(*id).is_none_or(|count| count >= ADVERTISEMENTS);
        self.settled += self.order.range(self.settled.min(end)..end).take_while(|it| is_settled(it)).count();
        let start = self.settled.min(end);
        let mut named = Vec::new();
        for (_, id) in self.order.range(start..end) {
            if let Some(entry) = self.entries.get_mut(id) {
                entry.advertised += 1;
                if entry.is_advertised(*id) {
                    named.push((*id, entry.class));
                }
            } else if let Some(count) = self.seen.get_mut(id) {
                *count += 1;
            }
            if named.len() == max {
                break;
            }
        }
        named
    }

    /// Whether any update still needs advertising.
    pub(super) fn has_unadvertised(&self) -> bool {
        let last = self.order.back().and_then(|(_, id)| self.advertised(*id));
        last.is_some_and(|count| count < ADVERTISEMENTS)
    }

    /// The next piggybacked digest: up to `max` updates that all members should have, round robin.
    pub(super) fn piggybacked(&mut self, now: Time, max: usize, classes: &[Class]) -> Vec<Id> {
        let older = |age| self.order.partition_point(|(learned, _)| now.since(*learned) >= age);
        let (start, end) = (older(PIGGYBACK_AGES.end), older(PIGGYBACK_AGES.start));
        let len = end - start;
        // Many may have been replaced; one packet is not worth a full scan.
        let looked = len.min(2 * max);
        let cursor = if len > looked { self.cursor % len } else { 0 };
        self.cursor = cursor + looked;
        let ids = (0..looked).map(|i| self.order[start + (cursor + i) % len].1);
        let fits = |id: &Id| {
            self.entries
                .get(id)
                .is_some_and(|entry| entry.is_advertised(*id) && classes.contains(&entry.class))
        };
        ids.filter(fits).take(max).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::schedule::Priority;
    use super::*;

    const YOUNG: Duration = Duration::from_millis(10);

    fn at(millis: u64) -> Time {
        Time::ZERO + Duration::from_millis(millis)
    }

    fn update(id: Id, topic: Option<u64>, len: usize) -> GossipUpdate {
        let bytes = Bytes::from(alloc::vec![1; len]);
        let (class, priority) = (Class::Event, Priority::Immediate);
        GossipUpdate { id, class, topic, bytes, is_origin: false, priority, since: None, depth_max: 10 }
    }

    fn add(store: &mut RecentUpdates, now: Time, update: &GossipUpdate) -> bool {
        store.add(now, update, Origin { from: None, first: true, age: Age::default() })
    }

    fn named(store: &mut RecentUpdates, now: Time) -> Vec<Id> {
        store.digest(now, YOUNG, 100).into_iter().map(|(id, _)| id).collect()
    }

    #[test]
    fn each_update_is_advertised_four_times_once_it_is_not_young_any_more() {
        let mut store = RecentUpdates::new(1);
        assert!(add(&mut store, at(0), &update(2, None, 5)) && store.has_unadvertised());
        assert!(named(&mut store, at(5)).is_empty());
        add(&mut store, at(15), &update(10, None, 5));
        assert_eq!(named(&mut store, at(20)), [2]);
        for _ in 0..3 {
            assert_eq!(named(&mut store, at(30)), [2, 10]);
        }
        assert_eq!(named(&mut store, at(40)), [10]);
        assert!(named(&mut store, at(50)).is_empty() && !store.has_unadvertised());
        // From a push/pull.
        let origin = Origin { from: None, first: false, age: Age::default() };
        assert!(store.add(at(50), &update(18, None, 5), origin) && named(&mut store, at(100)).is_empty());
        store.expire(at(9_010));
        assert!(!store.has(2) && store.has(10));
    }

    #[test]
    fn a_newer_update_replaces_an_older_one_and_suspicions_add_up() {
        let mut store = RecentUpdates::new(1);
        let suspicions = ["a", "b"].map(|from| MemberIds::new("n1").suspicion(3, from));
        let alive = MemberIds::new("n1").update(State::Alive, 4);
        for id in suspicions {
            add(&mut store, at(0), &update(id, Some(1), 5));
        }
        assert!(suspicions.iter().all(|id| store.get(*id).is_some()));
        add(&mut store, at(1), &update(alive, Some(1), 5));
        assert!(suspicions.iter().all(|id| store.has(*id) && store.get(*id).is_none()));
        assert!(store.get(alive).is_some());
        // Once a suspicion is settled, no accuser's message is requested.
        store.mark_seen(at(2), MemberIds::new("n2").update(State::Suspect, 1));
        assert!(
            store.has(MemberIds::new("n2").suspicion(1, "c"))
                && !store.has(MemberIds::new("n2").suspicion(2, "c"))
        );
    }

    #[test]
    fn a_long_flood_takes_no_more_memory_than_a_short_one() {
        let mut store = RecentUpdates::new(1);
        let id = |i: usize| id_of_message(&i.to_le_bytes());
        let [short, long] = [0..2 * STORED_MAX, 2 * STORED_MAX..40 * STORED_MAX].map(|flood| {
            for i in flood {
                add(&mut store, at(0), &update(id(i), None, 1));
                assert!(store.get(id(i.saturating_sub(STORED_MAX - 1))).is_some(), "the oldest is kept");
            }
            store.entries.allocation_size()
        });
        assert_eq!(short, long);
    }

    #[test]
    fn it_keeps_its_bounds() {
        let mut store = RecentUpdates::new(1);
        for i in 0..10_000 {
            add(&mut store, at(i), &update(i * 8 + MESSAGE, Some(i), 1000));
            assert!(
                store.len() <= STORED_MAX && store.bytes <= BYTES_MAX && store.topics.len() <= STORED_MAX
            );
        }
        store.expire(at(30_000));
        assert!(store.is_empty() && store.bytes == 0 && store.topics.is_empty());
    }
}
