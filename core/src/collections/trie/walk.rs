//! Ranks, and walks in the order of `hash XOR mask`.

use core::cmp::Ordering;

use smallvec::SmallVec;

use super::node::{Inner, LEAF_LIMIT, Node, SLOT_BITS, SLOTS, Subtree, Summary, search, slot};
use super::{Record, Trie};

impl<R: Record> Trie<R> {
    /// Returns the record at the zero-based index `rank` in [iteration order](Self::iter), or `None` if `rank` is out
    /// of range.
    #[must_use]
    pub fn nth(&self, rank: usize) -> Option<&R> {
        self.root.nth(rank, |sum| sum.count, |_| true)
    }

    /// Like [`nth`](Self::nth), but counts only [live](Self::live) records, such as members that are alive or suspect.
    #[must_use]
    pub fn nth_live(&self, rank: usize) -> Option<&R> {
        self.root.nth(rank, |sum| sum.live, R::live)
    }

    /// Like [`nth`](Self::nth), but counts only [marked](Self::marked) records, such as live members that run a service
    /// registry.
    #[must_use]
    pub fn nth_marked(&self, rank: usize) -> Option<&R> {
        self.root.nth(rank, |sum| sum.marked, R::marked)
    }

    /// Returns the zero-based index that `key` has in [iteration order](Self::iter), or would have if it were inserted.
    /// `hash` is the hash of `key`, as for [`get`](Self::get).
    #[must_use]
    pub fn rank(&self, hash: u64, key: &R::Key) -> usize {
        let mut node = &self.root.node;
        let (mut depth, mut before) = (0, 0);
        loop {
            match node {
                Node::Empty => return before,
                Node::Leaf(records) => {
                    let (Ok(at) | Err(at)) = search(records, hash, key);
                    return before + at;
                }
                Node::Inner(inner) => {
                    let index = inner.block(slot(hash, depth)).index;
                    let left = inner.children[..index].iter().map(|child| child.sum.count as usize);
                    before += left.sum::<usize>();
                    node = &inner.children[index].node;
                    depth += SLOT_BITS;
                }
            }
        }
    }

    /// Returns the starting record for a *walk*, an iteration in shuffled order. Continue with
    /// [`walk_next`](Self::walk_next).
    ///
    /// `mask` is a random number that selects the order: records are sorted by their key's hash XOR `mask`. `rank` is
    /// the zero-based position to start at, counting only [live](Self::live) records, such as members that are alive or
    /// suspect. Pick `rank` at random to give each the same chance of being first. Returns `None` if `rank` is out of
    /// range.
    #[must_use]
    pub fn walk_first(&self, mask: u64, rank: usize) -> Option<&R> {
        self.root.walk_nth::<true>(0, mask, rank)
    }

    /// Returns the next record in the shuffled order that `mask` selects (see [`walk_first`](Self::walk_first)).
    /// `after_hash` and `after_key` identify the previous record, which may since have been removed. Returns `None`
    /// after the last record. To start over, call `walk_first(mask, 0)` with any mask.
    #[must_use]
    pub fn walk_next(&self, mask: u64, after_hash: u64, after_key: &R::Key) -> Option<&R> {
        self.root.walk_after::<false>(0, mask, after_hash, after_key)
    }

    /// Like [`Trie::walk_next`], but returns only [live](Self::live) records, such as members that are alive or
    /// suspect.
    #[must_use]
    pub fn walk_next_live(&self, mask: u64, after_hash: u64, after_key: &R::Key) -> Option<&R> {
        self.root.walk_after::<true>(0, mask, after_hash, after_key)
    }
}

/// Whether a walk visits this record. With `LIVE`, a walk visits only live records.
fn counts<const LIVE: bool, R: Record>(record: &R) -> bool {
    !LIVE || record.live()
}

/// Compares two records in walk order.
fn order<R: Record>(mask: u64, a: &R, b: &R) -> Ordering {
    (a.hash() ^ mask).cmp(&(b.hash() ^ mask)).then_with(|| a.key().cmp(b.key()))
}

impl<R> Inner<R> {
    /// The children in walk order, starting at position `from` of the 16 slots. This works because XORing slot numbers
    /// with a mask maps aligned blocks to aligned blocks.
    fn walk(&self, depth: u32, mask: u64, mut from: u32) -> impl Iterator<Item = &Subtree<R>> {
        let flip = slot(mask, depth);
        core::iter::from_fn(move || {
            (from < SLOTS).then(|| {
                let block = self.block(from ^ flip);
                from += block.width;
                &self.children[block.index]
            })
        })
    }
}

impl<R: Record> Subtree<R> {
    const fn weight<const LIVE: bool>(&self) -> usize {
        if LIVE { self.sum.live as usize } else { self.sum.count as usize }
    }

    /// The record at `rank` among those that `counts` accepts; `weight` gives their number in a summary.
    #[inline]
    fn nth(
        &self,
        mut rank: usize,
        weight: impl Fn(&Summary) -> u32,
        counts: impl Fn(&R) -> bool,
    ) -> Option<&R> {
        let mut node = &self.node;
        loop {
            match node {
                Node::Empty => return None,
                Node::Leaf(records) => return records.iter().filter(|record| counts(record)).nth(rank),
                Node::Inner(inner) => {
                    let mut children = inner.children.iter();
                    let mut child = children.next()?;
                    while rank >= weight(&child.sum) as usize {
                        rank -= weight(&child.sum) as usize;
                        child = children.next()?;
                    }
                    node = &child.node;
                }
            }
        }
    }

    fn walk_nth<const LIVE: bool>(&self, depth: u32, mask: u64, mut rank: usize) -> Option<&R> {
        if rank >= self.weight::<LIVE>() {
            return None;
        }
        match &self.node {
            Node::Empty => None,
            Node::Leaf(records) => nth_of_leaf::<LIVE, R>(records, mask, rank),
            Node::Inner(inner) => {
                let child = inner.walk(depth, mask, 0).find(|child| {
                    let weight = child.weight::<LIVE>();
                    let here = rank < weight;
                    rank -= if here { 0 } else { weight };
                    here
                });
                child?.walk_nth::<LIVE>(depth + SLOT_BITS, mask, rank)
            }
        }
    }

    fn walk_after<const LIVE: bool>(&self, depth: u32, mask: u64, hash: u64, key: &R::Key) -> Option<&R> {
        if self.weight::<LIVE>() == 0 {
            return None;
        }
        match &self.node {
            Node::Empty => None,
            Node::Leaf(records) => next_of_leaf::<LIVE, R>(records, mask, hash ^ mask, key)
                .unwrap_or_else(|| next_by_key::<LIVE, R>(records, mask, hash, key)),
            Node::Inner(inner) => {
                let block = inner.block(slot(hash, depth));
                let below = depth + SLOT_BITS;
                let next = inner.children[block.index].walk_after::<LIVE>(below, mask, hash, key);
                next.or_else(|| {
                    let position = slot(hash ^ mask, depth) & !(block.width - 1);
                    let mut rest = inner.walk(depth, mask, position + block.width);
                    rest.find(|child| child.weight::<LIVE>() > 0)?.walk_nth::<LIVE>(below, mask, 0)
                })
            }
        }
    }
}

/// The record of a leaf that follows `position` in a walk. The outer `None` means that hashes collide, so the caller
/// must compare keys.
fn next_of_leaf<'a, const LIVE: bool, R: Record>(
    records: &'a [R],
    mask: u64,
    position: u64,
    key: &R::Key,
) -> Option<Option<&'a R>> {
    // Avoids unpredictable branches. A record that is not ahead wraps around to `!position` or more.
    let (mut nearest, mut at) = (!position, records.len());
    for (index, record) in records.iter().enumerate() {
        let ahead = (record.hash() ^ mask).wrapping_sub(position).wrapping_sub(1);
        let better = counts::<LIVE, R>(record) & (ahead < nearest);
        nearest = if better { ahead } else { nearest };
        at = if better { index } else { at };
    }
    // Records with equal hashes are adjacent. A record exactly at `position` is usually the one visited last.
    let found = records.get(at);
    let is_twin = |other: &R| found.is_some_and(|found| found.hash() == other.hash());
    let hash = position ^ mask;
    let equal = records.partition_point(|record| record.hash() < hash);
    let unclear = records[equal..].iter().take_while(|it| it.hash() == hash).any(|it| it.key() != key)
        || records.get(at + 1).is_some_and(is_twin)
        || at > 0 && records.get(at - 1).is_some_and(is_twin);
    (!unclear).then_some(found)
}

/// The slow path of `next_of_leaf`, which breaks ties between equal hashes by key.
#[cold]
fn next_by_key<'a, const LIVE: bool, R: Record>(
    records: &'a [R],
    mask: u64,
    hash: u64,
    key: &R::Key,
) -> Option<&'a R> {
    let position = hash ^ mask;
    let later = |record: &&R| {
        let ordering = (record.hash() ^ mask).cmp(&position);
        counts::<LIVE, R>(record) && ordering.then_with(|| record.key().cmp(key)).is_gt()
    };
    records.iter().filter(later).min_by(|a, b| order(mask, *a, *b))
}

/// The record of a leaf at `rank` in walk order.
fn nth_of_leaf<const LIVE: bool, R: Record>(records: &[R], mask: u64, rank: usize) -> Option<&R> {
    let mut counted = records.iter().filter(|record| counts::<LIVE, R>(record));
    if records.len() > LEAF_LIMIT {
        // All hashes in an oversized leaf are equal, so the leaf is already in walk order.
        return counted.nth(rank);
    }
    if rank == 0 {
        return counted.min_by(|a, b| order(mask, *a, *b));
    }
    let mut sorted: SmallVec<[(u64, &R); LEAF_LIMIT]> =
        counted.map(|record| (record.hash() ^ mask, record)).collect();
    // The sort is stable, so records with equal hashes stay ordered by key.
    sorted.sort_by_key(|&(position, _)| position);
    sorted.get(rank).map(|&(_, record)| record)
}
