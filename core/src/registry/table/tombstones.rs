//! The deletions that a table remembers (`core/docs/registry.md#deletions`).

mod log;
mod packed_id;
mod pieces;

use alloc::collections::BTreeMap;
use alloc::sync::Arc;

use hashbrown::HashTable;

use self::log::{Log, Owner, SlotId, Tombstone};
use crate::collections::hash;
use crate::interface::time::Time;
use crate::registry::record::{LentKey, Stamp, Update};
use crate::registry::service::Text;

/// The log is compacted once it has this many vacant slots, plus a quarter of the number of tombstones.
const VACANT_MIN: usize = 64;
/// So many neighboring slots are sent together, because their IDs often share text, which the receiver then stores once.
const RUN_LEN: u32 = 16;

#[derive(Clone, Debug)]
struct Chain {
    owner: Arc<Owner>,
    /// The owner's latest slot, which leads to the earlier ones.
    last: SlotId,
}

/// At most one tombstone for each key. They all last equally long, so they expire in the order of their arrival.
#[derive(Clone, Debug)]
pub(super) struct Tombstones {
    seed: u64,
    /// Its first slot is never vacant.
    log: Log,
    /// The occupied slots, by key.
    index: HashTable<SlotId>,
    /// The owners that have a slot.
    owners: BTreeMap<Text, Chain>,
}

impl Tombstones {
    pub(super) fn new(seed: u64) -> Self {
        Tombstones { seed, log: Log::default(), index: HashTable::new(), owners: BTreeMap::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.index.len()
    }

    /// `position` is the key's [hash](LentKey::hash).
    pub(super) fn get(&self, position: u64, key: LentKey<'_>) -> Option<Stamp> {
        let mut candidates = self.index.iter_hash(spread(position)).filter_map(|id| self.log.get(*id));
        candidates.find(|it| it.key() == key).map(|it| it.stamp)
    }

    /// Replaces any earlier tombstone of the key.
    pub(super) fn insert(&mut self, position: u64, key: LentKey<'_>, stamp: Stamp, until: Time) {
        self.remove(position, key);
        self.push(position, &Tombstone::new(key, stamp, until));
    }

    fn push(&mut self, position: u64, tombstone: &Tombstone<'_>) {
        if self.index.len() == self.index.capacity() {
            self.rebuild_index();
        }
        let id = self.log.end();
        let name = tombstone.key().owner;
        let (owner, gap) = match self.owners.get_mut(name) {
            Some(chain) => (chain.owner.clone(), id.wrapping_sub(core::mem::replace(&mut chain.last, id))),
            None => {
                let owner = Arc::new(Owner { name: name.into(), generation: tombstone.stamp.generation });
                self.owners.insert(owner.name.clone(), Chain { owner: owner.clone(), last: id });
                (owner, 0)
            }
        };
        self.log.push(tombstone, &owner, gap);
        self.index.insert_unique(spread(position), id, hasher(&self.log, self.seed));
    }

    /// Removals use up a hash table's capacity. Left to itself, it would then double even if it has no more entries.
    #[cold]
    fn rebuild_index(&mut self) {
        self.index = HashTable::with_capacity(self.len() + self.len() / 4 + 1);
        for (id, tombstone) in self.log.iter() {
            self.index.insert_unique(
                spread(tombstone.key().hash(self.seed)),
                id,
                hasher(&self.log, self.seed),
            );
        }
    }

    pub(super) fn remove(&mut self, position: u64, key: LentKey<'_>) {
        let is_match = |id: &SlotId| self.log.get(*id).is_some_and(|it| it.key() == key);
        if let Ok(entry) = self.index.find_entry(spread(position), is_match) {
            self.log.vacate(entry.remove().0);
            self.reclaim();
        }
    }

    fn remove_from_index(&mut self, id: SlotId) {
        let hash = hasher(&self.log, self.seed)(&id);
        if let Ok(entry) = self.index.find_entry(hash, |it| *it == id) {
            entry.remove();
        }
    }

    /// When the oldest tombstone expires.
    pub(super) fn next_expiry(&self) -> Option<Time> {
        Some(self.log.slot(self.log.first())?.until)
    }

    /// Removes the oldest tombstone, and returns its owner and stamp.
    pub(super) fn pop(&mut self) -> Option<(Text, Stamp)> {
        let id = self.log.first();
        let oldest = (self.log.slot(id)?.owner.name.clone(), self.log.get(id)?.stamp);
        self.remove_from_index(id);
        self.pop_slot();
        self.reclaim();
        Some(oldest)
    }

    fn pop_slot(&mut self) {
        let id = self.log.first();
        if let Some(slot) = self.log.slot(id)
            && self.owners.get(&slot.owner.name).is_some_and(|chain| chain.last == id)
        {
            self.owners.remove(&slot.owner.name);
        }
        self.log.pop();
    }

    /// Many owners may be forgotten at once, so this does not pass over the tombstones of others.
    pub(super) fn remove_owner(&mut self, owner: &str) {
        let mut next = self.owners.remove(owner).map(|it| it.last);
        while let Some(id) = next
            && let Some(slot) = self.log.slot(id)
        {
            next = (slot.gap > 0).then(|| id.wrapping_sub(slot.gap));
            self.remove_from_index(id);
            self.log.vacate(id);
        }
        self.reclaim();
    }

    /// Frees vacant slots, in amortized constant time for each.
    fn reclaim(&mut self) {
        while self.log.slot(self.log.first()).is_some_and(|slot| slot.kind.is_none()) {
            self.pop_slot();
        }
        if self.log.len() == 0 || self.log.len() - self.len() >= VACANT_MIN + self.len() / 4 {
            self.compact();
        }
    }

    /// Frees each old block as soon as it has been copied.
    #[cold]
    fn compact(&mut self) {
        let index = HashTable::with_capacity(self.len());
        let mut old = core::mem::replace(self, Tombstones { index, ..Tombstones::new(self.seed) }).log;
        while old.len() > 0 {
            if let Some(tombstone) = old.get(old.first()) {
                self.push(tombstone.key().hash(self.seed), &tombstone);
            }
            old.pop();
        }
    }

    pub(super) fn snapshot(&self) -> Deletions {
        let mut deletions = Deletions { log: self.log.clone(), step: 0 };
        deletions.skip_vacant();
        deletions
    }
}

/// The high bits of a position depend only on the owner, but a hash table needs all bits to vary.
const fn spread(position: u64) -> u64 {
    hash::mix(0, position)
}

fn hasher(log: &Log, seed: u64) -> impl Fn(&SlotId) -> u64 {
    move |id| log.get(*id).map_or(0, |it| spread(it.key().hash(seed)))
}

/// The tombstones of a table at one moment.
///
/// The order is unrelated to age. If it were oldest first, one tombstone that a full receiver had already evicted would evict
/// the next one to arrive, and so on, until the receiver had lost its newest ones. Runs of slots are therefore listed in the
/// order of their numbers with the bits reversed, which needs no memory, and each run from its end.
#[derive(Clone, Debug, Default)]
pub(crate) struct Deletions {
    log: Log,
    /// The position in that order. Its slot is occupied, unless the list has ended.
    step: u32,
}

impl Deletions {
    /// The number of runs is rounded up, so the slot may lie past the end of the log.
    fn slot_id(&self) -> Option<SlotId> {
        let runs = (self.log.len() as u32).div_ceil(RUN_LEN).next_power_of_two();
        let number = self.step / RUN_LEN;
        let run = number.reverse_bits().unbounded_shr(u32::BITS - runs.ilog2());
        (number < runs).then(|| self.log.first().wrapping_add((run + 1) * RUN_LEN - 1 - self.step % RUN_LEN))
    }

    fn skip_vacant(&mut self) {
        while self.slot_id().is_some_and(|id| self.log.slot(id).is_none_or(|slot| slot.kind.is_none())) {
            self.step += 1;
        }
    }

    pub(crate) fn peek(&self) -> Option<Update> {
        self.log.update(self.slot_id()?)
    }

    /// Passes over the next deletion. Returns whether there was one.
    pub(crate) fn advance(&mut self) -> bool {
        let has_next = self.log.len() > 0 && self.slot_id().is_some();
        if has_next {
            self.step += 1;
            self.skip_vacant();
        }
        has_next
    }
}

impl Iterator for Deletions {
    type Item = Update;

    fn next(&mut self) -> Option<Update> {
        let next = self.peek();
        self.advance();
        next
    }
}

#[cfg(test)]
mod tests;
