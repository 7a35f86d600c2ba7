//! A persistent (copy-on-write) hash trie, which stores a node's members and registry records.
//!
//! A record's position is a seeded 64-bit hash of its key, so records are ordered by (hash, key). Logically this is a
//! binary bucket trie: a range of the hash space with at most 32 records is one leaf, and a fuller range is split in
//! two. Four levels of splits are packed into one inner node of 16 slots, where a leaf may cover an aligned block of 2,
//! 4 or 8 slots.
//!
//! - **Canonical**: the shape depends only on the contents, never on the insertion order. Two members that know the
//!   same records hold identical trees.
//! - **Persistent**: [`Trie::clone`] is O(1), and changing a trie never affects its clones. An update modifies unshared
//!   nodes in place, and otherwise copies the path to the record.
//! - **Augmented**: every subtree stores how many records it holds, how many of them are [live](Record::live) or
//!   [marked](Record::marked), and the sum of their [digests](Record::digest). So ranks, walks and diffs need no full
//!   scan.
//!
//! # Walks
//! A walk ([`Trie::walk_next`]) visits the records in the order of `hash XOR mask`, with a new random `mask` for each
//! pass. It needs no list and no shuffle, because the cursor is just the last record visited. Every record that is
//! present throughout a pass is visited exactly once, even if others are inserted or removed meanwhile.
//!
//! Start the first pass at a uniformly random rank ([`Trie::walk_first`]). If it started at the beginning of the order,
//! a record's chance of being first would depend on the gap before its hash.
//!
//! # Sharing
//! When several tries apply the same change, each copies its own path, so they hold equal nodes at different addresses.
//! A simulator with a hundred thousand tries avoids this by passing a [`Pool`] to every change. Existing nodes are then
//! looked up by their digest before anything is copied. A pool affects only memory use, never results.

use core::cmp::Ordering;
use core::fmt;

mod diff;
mod edit;
mod iter;
mod node;
mod pool;
mod walk;

#[cfg(test)]
mod tests;

pub use self::iter::Iter;
pub use self::pool::Pool;

use self::edit::Edit;
use self::node::{Subtree, Summary};

/// An element of a [`Trie`]. Records of about 32 bytes work best, so put larger data behind an `Arc`.
pub trait Record: Clone + PartialEq {
    /// Identifies a record. A trie holds at most one record per key.
    type Key: ?Sized + Ord;

    /// Returns the seeded hash of the key, which determines the position in the trie. It must be well distributed over
    /// all 64 bits. Tries can be compared only if they use the same seed.
    fn hash(&self) -> u64;

    /// Returns the key that identifies this record.
    fn key(&self) -> &Self::Key;

    /// Returns a hash of the key and everything else that `==` compares, well distributed over all 64 bits. Equal
    /// records must have equal digests, and different records have different digests except for collisions.
    fn digest(&self) -> u64;

    /// Returns whether the record is *live*, a flag that [`Trie::nth_live`] and walks filter by. For example, a member
    /// is live while it is alive or suspect.
    fn live(&self) -> bool;

    /// Returns whether the record is *marked*, a second flag that [`Trie::nth_marked`] filters by. Defaults to `false`.
    fn marked(&self) -> bool {
        false
    }

    /// Loads what a clone will write to. Plain loads overlap their cache misses, and atomic increments do not.
    #[doc(hidden)]
    fn prefetch(&self) {}
}

/// A copy-on-write set of records, such as cluster members, ordered by the hash of each record's key and then by the
/// key. An empty trie allocates no memory.
pub struct Trie<R> {
    root: Subtree<R>,
}

impl<R: Record> Trie<R> {
    /// Creates an empty trie.
    #[must_use]
    pub const fn new() -> Self {
        Trie { root: Subtree::EMPTY }
    }

    /// Returns the number of records.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.root.sum.count as usize
    }

    /// Returns the number of *live* records. Each record type defines what live means. In a trie of cluster members,
    /// the live records are the members that are alive or suspect.
    #[must_use]
    pub const fn live(&self) -> usize {
        self.root.sum.live as usize
    }

    /// Returns the number of *marked* records, a subset that each record type defines for fast counting and lookup. In
    /// a trie of cluster members, these are the alive or suspect members that run a service registry.
    #[must_use]
    pub const fn marked(&self) -> usize {
        self.root.sum.marked as usize
    }

    /// Returns whether the trie has no records.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns a digest of the trie's contents: the wrapping sum of a hash of each record. Tries with equal records
    /// have equal digests.
    #[must_use]
    pub const fn digest(&self) -> u64 {
        self.root.sum.digest
    }

    /// Returns whether both tries share the same root node in memory, which implies that they hold the same records.
    #[must_use]
    pub fn same(&self, other: &Self) -> bool {
        self.root.node.same(&other.root.node)
    }

    /// Returns the record with this key, or `None` if there is none. `hash` is the hash of `key`, computed with the
    /// same function and seed as for the stored records. To find a member by name alone, use
    /// [`View::get`](crate::View::get).
    #[must_use]
    pub fn get(&self, hash: u64, key: &R::Key) -> Option<&R> {
        self.get_by(hash, |it| it.cmp(key))
    }

    /// Like `get`, for a key that is available only in another form. `compare` orders a record's key relative to the
    /// wanted key.
    pub(crate) fn get_by(&self, hash: u64, compare: impl Fn(&R::Key) -> Ordering) -> Option<&R> {
        self.root.get_by(hash, compare)
    }

    /// Inserts `record`, and returns the previous record with the same key, if any. `pool` is an optional cache that
    /// lets many tries share the memory of identical subtrees.
    ///
    /// Inserting a record equal to the existing one changes nothing and copies nothing.
    pub fn upsert(&mut self, record: R, pool: Option<&mut Pool<R>>) -> Option<R> {
        let old = self.get(record.hash(), record.key());
        if old == Some(&record) {
            return Some(record);
        }
        let change = Summary::of(&record).minus(old.map_or(Summary::ZERO, Summary::of));
        // The edit moves the old record out, unless the pool already has the result.
        let mut replaced = old.filter(|_| pool.is_some()).cloned();
        self.root.apply(0, Edit::Put(record, &mut replaced), change, pool);
        replaced
    }

    /// Like [`upsert`](Self::upsert), for a caller that has already looked up the record's key and found `old`.
    pub(crate) fn replace(&mut self, old: Option<&R>, record: R, pool: Option<&mut Pool<R>>) {
        debug_assert!(
            old == self.get(record.hash(), record.key()),
            "the record has changed since the lookup"
        );
        if old != Some(&record) {
            let change = Summary::of(&record).minus(old.map_or(Summary::ZERO, Summary::of));
            self.root.apply(0, Edit::Put(record, &mut None), change, pool);
        }
    }

    /// Removes and returns the record with this key, if any. `hash` is the hash of `key`, as for [`get`](Self::get).
    /// `pool` is an optional cache that lets many tries share the memory of identical subtrees.
    pub fn remove(&mut self, hash: u64, key: &R::Key, pool: Option<&mut Pool<R>>) -> Option<R> {
        let old = self.get(hash, key)?.clone();
        let change = Summary::ZERO.minus(Summary::of(&old));
        self.root.apply(0, Edit::Remove { hash, key }, change, pool);
        Some(old)
    }

    /// Saves memory by sharing identical subtrees with the other tries that use `pool`, a cache of subtrees. The
    /// records do not change. Calling this once after many changes is much cheaper than passing the pool to each
    /// [`upsert`](Self::upsert) or [`remove`](Self::remove).
    pub fn share(&mut self, pool: &mut Pool<R>) {
        self.root.share(0, pool);
    }

    /// Iterates over all records, sorted by the hash of their key and then by the key.
    #[must_use]
    pub fn iter(&self) -> Iter<'_, R> {
        Iter::new(core::slice::from_ref(&self.root))
    }

    /// Returns the number of bytes allocated by the trie itself, excluding allocator overhead and anything that the
    /// records point to.
    ///
    /// Tries can share tree nodes. To avoid counting one twice, `first_visit` is called with each tree node's memory
    /// address, and must return `true` only the first time it sees that address.
    pub fn heap_bytes(&self, first_visit: &mut dyn FnMut(usize) -> bool) -> usize {
        self.root.node.heap_bytes(first_visit)
    }
}

impl<R> Clone for Trie<R> {
    fn clone(&self) -> Self {
        Trie { root: self.root.clone() }
    }
}

impl<R: Record> Default for Trie<R> {
    fn default() -> Self {
        Self::new()
    }
}

impl<R: Record> PartialEq for Trie<R> {
    fn eq(&self, other: &Self) -> bool {
        self.same(other) || (self.root.sum == other.root.sum && self.iter().eq(other.iter()))
    }
}

impl<R: Record + fmt::Debug> fmt::Debug for Trie<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

impl<'a, R: Record> IntoIterator for &'a Trie<R> {
    type Item = &'a R;
    type IntoIter = Iter<'a, R>;

    fn into_iter(self) -> Iter<'a, R> {
        self.iter()
    }
}

impl<R: Record> Extend<R> for Trie<R> {
    fn extend<I: IntoIterator<Item = R>>(&mut self, records: I) {
        for record in records {
            self.upsert(record, None);
        }
    }
}

impl<R: Record> FromIterator<R> for Trie<R> {
    fn from_iter<I: IntoIterator<Item = R>>(records: I) -> Self {
        let mut trie = Self::new();
        trie.extend(records);
        trie
    }
}
