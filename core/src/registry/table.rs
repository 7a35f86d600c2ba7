//! The records of all members that a node holds, and their tombstones.

mod capacity;
mod dropped;
mod expired;
mod tombstones;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Ordering;

use self::capacity::Pressure;
use self::dropped::Dropped;
pub(crate) use self::dropped::Originals;
use self::expired::ExpiredDeletions;
pub(crate) use self::tombstones::Deletions;
use self::tombstones::Tombstones;
use super::node::NodeInfo;
use super::precedence::{CurrentEntry, precedence};
use super::properties::{self, PropertyIndex};
use super::record::{Key, Kind, LentKey, Record, Stamp, Update, owner_position};
use super::service::Text;
use super::sketch::Sketch;
use crate::collections::trie::{Pool, Trie};
use crate::interface::time::Time;

/// The key of the sketch that every member keeps up to date, so that a comparison needs no pass over all
/// records on either side.
pub(crate) const SHARED_KEY: u32 = 0;
/// In a hello, requests the sketch of [`SHARED_KEY`] over all records, including those of absent owners.
pub(crate) const FULL_KEY: u32 = 1;
/// Coded symbols in that sketch: enough to find a difference of some 300 records.
pub(crate) const SYMBOLS_CACHED: usize = 512;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum MergeResult {
    /// It was new and is applied. Holds the record that it replaced.
    Applied(Option<Record>),
    /// It changes nothing.
    Known,
    /// It is out of date: its sender should get this newer one.
    Stale(Update),
    /// There is no room for the record.
    Full,
}

/// The records that a node holds, and the deletions it remembers. A key has one or the other, never both.
#[derive(Clone, Debug)]
pub(crate) struct Table {
    /// The hash seed of `records`.
    seed: u64,
    records: Trie<Record>,
    tombstones: Tombstones,
    expired: ExpiredDeletions,
    /// Memory that `records` take.
    bytes: usize,
    dropped: Dropped,
    pressure: Pressure,
    /// This node's name, once it has written a record. Its records are never dropped.
    local: Option<Text>,
    /// This node's registrations must not reach other members yet.
    pub(super) is_withholding: bool,
    /// Owners that departed so long ago that new members of release 0.3.0 and earlier do not learn of them. The value is
    /// whether there was room for all of the owner's records.
    absent: BTreeMap<Text, bool>,
    /// The absent owners that this node knows only from peers. Their records make room for those of other members.
    evictable: BTreeSet<Text>,
    properties: PropertyIndex,
    /// Changed properties that have or had a TTL, until their timers are updated.
    pub(super) changed_ttls: Vec<Key>,
    /// Made with the first comparison, and kept up to date from then on.
    sketch: Option<Sketch>,
    /// The latest registration time among all instances that were ever held.
    latest_registration: u64,
    limits: Limits,
    /// Properties that have changed, and their new values, until they are reported.
    pub(super) changed_properties: Vec<(Key, Option<Text>)>,
    /// Lent by the caller for the length of one input, so that equal tables share their memory.
    pub(crate) pool: Option<Pool<Record>>,
}

/// How much a table holds at most.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) records: usize,
    /// Bytes of memory that all records take.
    pub(crate) bytes: usize,
    pub(crate) tombstones: usize,
}

impl Table {
    pub(crate) fn new(seed: u64, limits: Limits) -> Self {
        Table {
            seed,
            records: Trie::new(),
            bytes: 0,
            tombstones: Tombstones::new(seed),
            expired: ExpiredDeletions::default(),
            dropped: Dropped::new(seed),
            pressure: Pressure::default(),
            local: None,
            is_withholding: false,
            absent: BTreeMap::new(),
            evictable: BTreeSet::new(),
            properties: PropertyIndex::new(),
            changed_ttls: Vec::new(),
            sketch: None,
            latest_registration: 0,
            limits,
            changed_properties: Vec::new(),
            pool: None,
        }
    }

    pub(crate) const fn records(&self) -> &Trie<Record> {
        &self.records
    }

    /// Takes a pool back after many changes without one, and shares what they made.
    pub(crate) fn share(&mut self, pool: Option<Pool<Record>>) {
        self.pool = pool;
        if let Some(pool) = &mut self.pool {
            self.records.share(pool);
        }
    }

    /// Replaces all records by these, which take so many bytes of memory.
    pub(crate) fn adopt(&mut self, records: Trie<Record>, properties: PropertyIndex, bytes: usize) {
        (self.records, self.properties, self.bytes) = (records, properties, bytes);
        self.sketch = None;
    }

    pub(crate) const fn latest_registration(&self) -> u64 {
        self.latest_registration
    }

    pub(crate) const fn properties(&self) -> &PropertyIndex {
        &self.properties
    }

    /// Whether an update must stay on this node.
    pub(super) fn withholds(&self, update: &Update) -> bool {
        let is_registration =
            |key: &Key| self.local.as_ref() == Some(&key.owner) && !key.is_essential() && !key.is_property();
        self.is_withholding && matches!(update, Update::Put(record) if is_registration(record.key()))
    }

    pub(crate) const fn seed(&self) -> u64 {
        self.seed
    }

    pub(crate) fn get(&self, key: &Key) -> Option<&Record> {
        self.find(key.lent())
    }

    pub(super) fn find(&self, key: LentKey<'_>) -> Option<&Record> {
        self.records.get_by(key.hash(self.seed), |it| it.lent().cmp(&key))
    }

    /// Whether the record of this key is held in exactly this version: with this stamp, and a body whose
    /// encoded bytes have this hash.
    pub(crate) fn holds(&self, key: LentKey<'_>, stamp: Stamp, content: impl FnOnce() -> u64) -> bool {
        self.find(key).is_some_and(|it| {
            it.stamp() == stamp
                && crate::collections::trie::Record::digest(it) == key.digest(stamp, content())
        })
    }

    fn held(&self, key: &Key) -> CurrentEntry<'_> {
        let position = key.hash(self.seed);
        if let Some(record) = self.records.get(position, key) {
            return CurrentEntry::Record(record);
        }
        self.tombstones.get(position, key.lent()).map_or(CurrentEntry::Nothing, CurrentEntry::Deletion)
    }

    /// The latest update of a key that is known.
    pub(crate) fn latest(&self, key: &Key) -> Option<Update> {
        match self.held(key) {
            CurrentEntry::Record(record) => Some(Update::Put(record.clone())),
            CurrentEntry::Deletion(stamp) => Some(Update::Delete(key.clone(), stamp)),
            CurrentEntry::Nothing => None,
        }
    }

    /// Bytes of memory that all records take.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn tombstones(&self) -> usize {
        self.tombstones.len()
    }

    /// Every deletion that is remembered.
    pub(crate) fn deletions(&self) -> Deletions {
        self.tombstones.snapshot()
    }

    /// Digests of the records that there is still no room for. They count as held when tables are compared,
    /// or else others would send them each time.
    pub(crate) fn refused(&self) -> impl Iterator<Item = u64> {
        self.dropped.digests()
    }

    pub(crate) const fn dropped(&self) -> &Dropped {
        &self.dropped
    }

    /// Digests of the records of absent owners. They count only in comparisons with [`FULL_KEY`], because a peer that
    /// does not know these owners would be sent them each time.
    pub(crate) fn absent(&self) -> impl Iterator<Item = u64> {
        self.absent
            .keys()
            .flat_map(|owner| self.of_owner(owner))
            .map(|it| self.dropped.originals.digest_of(it))
    }

    /// The digest of the records that [`digest`](Self::digest) omits. `None` if there was no room for some of them.
    pub(crate) fn absent_digest(&self) -> Option<u64> {
        self.absent.values().all(|is_complete| *is_complete).then(|| self.absent().fold(0, u64::wrapping_add))
    }

    /// The digest of everything that others need not send. Tables that agree have the same.
    pub(crate) fn digest(&self) -> u64 {
        let held = self.records.digest().wrapping_add(self.dropped.originals.correction());
        let held = self.refused().fold(held, u64::wrapping_add);
        self.absent().fold(held, u64::wrapping_sub)
    }

    /// A sketch of everything that others need not send. For a key that no sketch is kept for it is empty.
    pub(crate) fn sketch(&mut self, key: u32) -> Sketch {
        if key != SHARED_KEY && key != FULL_KEY {
            return Sketch::new(key.into());
        }
        let kept = self.sketch.get_or_insert_with(|| {
            let mut sketch = Sketch::new(SHARED_KEY.into());
            sketch.grow(SYMBOLS_CACHED, self.records.iter().map(|it| self.dropped.originals.digest_of(it)));
            sketch
        });
        let mut sketch = kept.clone();
        self.refused().for_each(|digest| sketch.insert(digest));
        if key != FULL_KEY {
            self.absent().for_each(|digest| sketch.remove(digest));
        }
        sketch
    }

    /// The records of an owner.
    pub(crate) fn of_owner(&self, owner: &str) -> impl Iterator<Item = &Record> {
        self.position(owner).filter(move |record| *record.key().owner == *owner)
    }

    /// The records at the positions of an owner: its own, and those of owners with the same hash.
    fn position(&self, owner: &str) -> impl Iterator<Item = &Record> {
        let start = owner_position(self.seed, owner);
        let end = start | u64::from(u32::MAX);
        let least = Key { owner: "".into(), node: "".into(), kind: Kind::Node, id: "".into() };
        let first = self.records.rank(start, &least);
        (first..)
            .map_while(|rank| self.records.nth(rank))
            .take_while(move |record| crate::collections::trie::Record::hash(*record) <= end)
    }

    /// An agent's node record.
    pub(crate) fn head(&self, owner: &str) -> Option<&NodeInfo> {
        self.claim(owner, owner)?.node()
    }

    /// The record with which an agent claims a node.
    pub(crate) fn claim(&self, owner: &str, node: &str) -> Option<&Record> {
        self.find(LentKey { owner, node, kind: Kind::Node, id: "" })
    }

    /// Merges an update from another member. Its tombstone, if it is a deletion, is kept until `until`.
    pub(crate) fn merge(&mut self, update: Update, until: Time) -> MergeResult {
        match self.expired_deletion_of(&update) {
            Some(deletion) => MergeResult::Stale(deletion),
            None => self.take_in(update, until, Self::put_if_room),
        }
    }

    /// As [`merge`](Self::merge), for this node's own writes. There is always room for them, whatever others
    /// have sent: what is registered here has a bound of its own.
    pub(crate) fn write(&mut self, update: Update, until: Time) -> MergeResult {
        self.local.get_or_insert_with(|| update.key().owner.clone());
        self.take_in(update, until, |table, record, old| table.put(record, old, None))
    }

    fn take_in(
        &mut self,
        update: Update,
        until: Time,
        put: fn(&mut Self, Record, Option<Record>) -> MergeResult,
    ) -> MergeResult {
        let (held, generation) = (self.held(update.key()), update.stamp().generation);
        // No record below the floor is held, which often saves looking the floor up.
        let is_above_floor = matches!(held, CurrentEntry::Record(it) if it.stamp().generation <= generation);
        if !is_above_floor && generation < self.floor(&update.key().owner) {
            return self.newer_than(&update).map_or(MergeResult::Known, MergeResult::Stale);
        }
        let old = if let CurrentEntry::Record(it) = held { Some(it) } else { None };
        // A copy without output may have the stamp of an older owner's previous write.
        if old.is_some_and(|it| it.stamp() == update.stamp() && self.dropped.originals.has_copy(it)) {
            return MergeResult::Known;
        }
        match precedence(&update, held) {
            Ordering::Less => self.latest(update.key()).map_or(MergeResult::Known, MergeResult::Stale),
            Ordering::Equal => MergeResult::Known,
            Ordering::Greater => match update {
                Update::Put(record) => {
                    let old = old.cloned();
                    put(self, record, old)
                }
                Update::Delete(key, stamp) => self.insert_tombstone(&key, stamp, until),
            },
        }
    }

    /// Of an owner's records, those of earlier generations than this are void: the owner did not keep them.
    pub(crate) fn floor(&self, owner: &str) -> u64 {
        self.head(owner).map_or(0, |head| head.floor)
    }

    /// What is held of the update's key, if that is newer.
    pub(crate) fn newer_than(&self, update: &Update) -> Option<Update> {
        let (key, stamp) = (update.key(), update.stamp());
        let floor = self.floor(&key.owner);
        let newer = self.latest(key).filter(|latest| latest.stamp() > stamp);
        let void = (stamp.generation < floor)
            .then(|| Update::Delete(key.clone(), Stamp { generation: floor, version: 0 }));
        newer.or(void)
    }

    /// Replaces `old`. `original` is set if the record is a copy of that check without its output.
    fn put(&mut self, record: Record, old: Option<Record>, original: Option<&Record>) -> MergeResult {
        let position = crate::collections::trie::Record::hash(&record);
        let (held, bytes) = (old.as_ref().map(Record::bytes), record.bytes());
        let old_digest = old.as_ref().map(|old| self.dropped.release(old));
        self.dropped.remove(record.key());
        if let Some(original) = original {
            self.dropped.insert_copy(&record, original);
        }
        self.tombstones.remove(position, record.key().lent());
        if record.key().kind == Kind::Service {
            self.latest_registration = self.latest_registration.max(record.registered_at());
        }
        let raised = self.floor_raised_by(&record);
        let digest = original.unwrap_or(&record).digest();
        self.bytes = self.bytes - held.unwrap_or_default() + bytes;
        if record.key().is_property() {
            let value = properties::value(&record);
            if value != old.as_ref().and_then(properties::value) {
                self.changed_properties.push((record.key().clone(), value.cloned()));
            }
            if old.iter().chain([&record]).any(|it| it.ttl().is_some()) {
                self.changed_ttls.push(record.key().clone());
            }
            self.properties.insert(&record);
        }
        self.records.replace(old.as_ref(), record, self.pool.as_mut());
        if let Some(sketch) = &mut self.sketch {
            old_digest.into_iter().for_each(|digest| sketch.remove(digest));
            sketch.insert(digest);
        }
        if let Some((owner, floor)) = raised {
            self.drop_below(&owner, floor);
        }
        MergeResult::Applied(old)
    }

    /// Excludes an absent owner's records from comparisons.
    pub(crate) fn hide_owner(&mut self, owner: Text) {
        self.forget_dropped(&owner);
        self.absent.insert(owner, true);
    }

    /// Adds an absent owner that departed before this node knew it.
    pub(crate) fn add_former_owner(&mut self, owner: Text) {
        self.evictable.insert(owner.clone());
        self.hide_owner(owner);
    }

    /// Includes an owner's records again. Returns whether they were hidden.
    pub(crate) fn restore_owner(&mut self, owner: &str) -> bool {
        self.evictable.remove(owner);
        self.absent.remove(owner).is_some()
    }

    /// The owner whose records a new record makes void, and below which generation.
    pub(super) fn floor_raised_by(&self, record: &Record) -> Option<(Text, u64)> {
        let key = record.key();
        let floor = record.node().filter(|_| key.node == key.owner)?.floor;
        let before = self.floor(&key.owner);
        (floor > before).then(|| (key.owner.clone(), floor))
    }

    fn drop_below(&mut self, owner: &str, floor: u64) {
        self.take_out_where(owner, |record| record.stamp().generation < floor);
        self.forget_dropped(owner);
    }

    fn take_out_where(&mut self, owner: &str, matches: impl Fn(&&Record) -> bool) {
        let keys: Vec<Key> = self.of_owner(owner).filter(matches).map(|it| it.key().clone()).collect();
        for key in keys {
            self.take_out(&key);
        }
    }

    /// Removes a record without a tombstone.
    pub(crate) fn take_out(&mut self, key: &Key) -> Option<Record> {
        let old = self.records.remove(key.hash(self.seed), key, self.pool.as_mut());
        self.bytes -= old.as_ref().map_or(0, Record::bytes);
        if let Some(old) = old.as_ref().filter(|_| key.is_property()) {
            self.properties.remove(old);
            self.changed_ttls.extend(old.ttl().map(|_| key.clone()));
            self.changed_properties.push((key.clone(), None));
        }
        let digest = old.as_ref().map(|old| self.dropped.release(old));
        if let (Some(sketch), Some(digest)) = (&mut self.sketch, digest) {
            sketch.remove(digest);
        }
        old
    }

    fn insert_tombstone(&mut self, key: &Key, stamp: Stamp, until: Time) -> MergeResult {
        if self.dropped.stamp_of(key).is_some_and(|evicted| evicted <= stamp) {
            self.dropped.remove(key);
        }
        let old = self.take_out(key);
        self.tombstones.insert(key.hash(self.seed), key.lent(), stamp, until);
        while self.tombstones.len() > self.limits.tombstones {
            self.tombstones.pop();
        }
        MergeResult::Applied(old)
    }

    /// Forgets tombstones whose time is over. This table must have been compared with a peer's since it got them.
    pub(crate) fn expire(&mut self, now: Time, keeps_stamps: bool) {
        while self.tombstones.next_expiry().is_some_and(|until| until <= now) {
            if let Some((owner, stamp)) = self.tombstones.pop().filter(|_| keeps_stamps) {
                self.expired.insert(owner, stamp);
            }
        }
    }

    /// Forgets everything of an owner, which is no member any more.
    pub(crate) fn forget(&mut self, owner: &str) {
        self.take_out_where(owner, |_| true);
        self.tombstones.remove_owner(owner);
        self.expired.remove(owner);
        self.forget_dropped(owner);
        self.restore_owner(owner);
    }
}

#[cfg(test)]
mod tests;
