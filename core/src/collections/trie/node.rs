//! Trie nodes: the layout of a subtree, how records are distributed over slots, and lookup.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::mem::size_of_val;
use core::ops::Range;

use super::Record;
use super::pool::{self, Pool};

/// Maximum number of records in a leaf. Splitting at 33 gives leaves of about 16 to 32 records, 22 on average.
pub(super) const LEAF_LIMIT: usize = 32;
/// Bits of the hash an inner node consumes.
pub(super) const SLOT_BITS: u32 = 4;
/// Slots of an inner node.
pub(super) const SLOTS: u32 = 1 << SLOT_BITS;
/// The depth at which all hash bits are consumed. A leaf at this depth holds any number of records with equal hashes.
pub(super) const DEPTH_MAX: u32 = u64::BITS;

const _: () = assert!(SLOTS == u16::BITS, "block starts are kept in 16 bits");
const _: () = assert!(DEPTH_MAX.is_multiple_of(SLOT_BITS), "the deepest inner node uses up the hash");

/// The slot of a hash in an inner node at `depth`, the number of bits consumed above it.
pub(super) const fn slot(hash: u64, depth: u32) -> u32 {
    (hash >> (DEPTH_MAX - SLOT_BITS - depth)) as u32 & (SLOTS - 1)
}

/// Aggregates over a set of records. All arithmetic wraps, so the difference of two summaries is also a summary, and
/// additions can be undone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Summary {
    pub(super) digest: u64,
    pub(super) count: u32,
    pub(super) live: u32,
    pub(super) marked: u32,
}

impl Summary {
    pub(super) const ZERO: Self = Summary { digest: 0, count: 0, live: 0, marked: 0 };

    pub(super) fn of<R: Record>(record: &R) -> Self {
        Summary {
            digest: record.digest(),
            count: 1,
            live: u32::from(record.live()),
            marked: u32::from(record.marked()),
        }
    }

    pub(super) fn of_all<R: Record>(records: &[R]) -> Self {
        records.iter().map(Self::of).fold(Self::ZERO, Self::plus)
    }

    pub(super) const fn plus(self, other: Self) -> Self {
        Summary {
            digest: self.digest.wrapping_add(other.digest),
            count: self.count.wrapping_add(other.count),
            live: self.live.wrapping_add(other.live),
            marked: self.marked.wrapping_add(other.marked),
        }
    }

    pub(super) const fn minus(self, other: Self) -> Self {
        Summary {
            digest: self.digest.wrapping_sub(other.digest),
            count: self.count.wrapping_sub(other.count),
            live: self.live.wrapping_sub(other.live),
            marked: self.marked.wrapping_sub(other.marked),
        }
    }

    /// Whether the records fit into one leaf.
    pub(super) const fn fits_leaf(&self) -> bool {
        self.count as usize <= LEAF_LIMIT
    }
}

/// The records of one part of the hash space, with their summary.
pub(super) struct Subtree<R> {
    pub(super) sum: Summary,
    pub(super) node: Node<R>,
}

/// The storage for a subtree's records.
pub(super) enum Node<R> {
    /// No records.
    Empty,
    /// One to [`LEAF_LIMIT`] sorted records or, at [`DEPTH_MAX`], any number of records with equal hashes.
    Leaf(Arc<[R]>),
    /// More than [`LEAF_LIMIT`] records.
    Inner(Inner<R>),
}

/// Sixteen slots, divided into aligned blocks of 1, 2, 4 or 8 slots with one subtree each.
///
/// A block wider than one slot holds a leaf or nothing. Two sibling blocks (the halves of an aligned block) always hold
/// more than [`LEAF_LIMIT`] records together, or they would have been merged.
pub(super) struct Inner<R> {
    /// Bitmap of the slots where blocks begin. Bit 0 is always set.
    pub(super) starts: u16,
    /// A subtree for each block, in order.
    pub(super) children: Arc<[Subtree<R>]>,
}

/// A block of an inner node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Block {
    /// Index of the block's subtree in `children`.
    pub(super) index: usize,
    /// Its first slot.
    pub(super) start: u32,
    /// Number of its slots: 1, 2, 4 or 8, of which `start` is a multiple.
    pub(super) width: u32,
}

impl<R> Inner<R> {
    /// The block that covers a slot.
    pub(super) const fn block(&self, slot: u32) -> Block {
        let up_to = self.starts & (u16::MAX >> (SLOTS - 1 - slot));
        let start = SLOTS - 1 - up_to.leading_zeros();
        let behind = (self.starts as u32 | 1 << SLOTS) >> (slot + 1);
        let end = slot + 1 + behind.trailing_zeros();
        Block { index: up_to.count_ones() as usize - 1, start, width: end - start }
    }

    /// The indexes of the children whose blocks begin within `slots`.
    pub(super) fn children_in(&self, slots: Range<u32>) -> Range<usize> {
        let before = |slot: u32| (self.starts as u32 & ((1 << slot) - 1)).count_ones() as usize;
        before(slots.start)..before(slots.end)
    }
}

impl<R> Clone for Subtree<R> {
    fn clone(&self) -> Self {
        Subtree { sum: self.sum, node: self.node.clone() }
    }
}

impl<R> Clone for Node<R> {
    fn clone(&self) -> Self {
        match self {
            Node::Empty => Node::Empty,
            Node::Leaf(records) => Node::Leaf(Arc::clone(records)),
            Node::Inner(inner) => {
                Node::Inner(Inner { starts: inner.starts, children: Arc::clone(&inner.children) })
            }
        }
    }
}

impl<R> Node<R> {
    /// Whether both nodes are the same allocation, or both are empty.
    pub(super) fn same(&self, other: &Self) -> bool {
        match (self, other) {
            (Node::Empty, Node::Empty) => true,
            (Node::Leaf(a), Node::Leaf(b)) => Arc::ptr_eq(a, b),
            (Node::Inner(a), Node::Inner(b)) => Arc::ptr_eq(&a.children, &b.children),
            _ => false,
        }
    }

    /// See [`Record::prefetch`].
    pub(super) fn prefetch(&self) {
        core::hint::black_box(self.references());
    }

    /// How many parents, tries and pools hold this node.
    pub(super) fn references(&self) -> usize {
        match self {
            Node::Empty => 0,
            Node::Leaf(records) => Arc::strong_count(records),
            Node::Inner(inner) => Arc::strong_count(&inner.children),
        }
    }

    /// See [`super::Trie::heap_bytes`].
    pub(super) fn heap_bytes(&self, first_visit: &mut dyn FnMut(usize) -> bool) -> usize {
        /// An `Arc` keeps two counters before its contents.
        const HEADER: usize = 2 * size_of::<usize>();
        match self {
            Node::Leaf(records) if first_visit(records.as_ptr() as usize) => HEADER + size_of_val(&**records),
            Node::Inner(inner) if first_visit(inner.children.as_ptr() as usize) => {
                let below = inner.children.iter().map(|child| child.node.heap_bytes(first_visit));
                HEADER + size_of_val(&*inner.children) + below.sum::<usize>()
            }
            _ => 0,
        }
    }
}

/// Binary search for a key in a leaf. Returns its index, or the index at which it would be inserted.
pub(super) fn search<R: Record>(records: &[R], hash: u64, key: &R::Key) -> Result<usize, usize> {
    search_by(records, hash, |it| it.cmp(key))
}

/// Like `search`, but `compare` orders a record's key relative to the wanted key.
fn search_by<R: Record>(
    records: &[R],
    hash: u64,
    compare: impl Fn(&R::Key) -> Ordering,
) -> Result<usize, usize> {
    // Hashes nearly always differ, so searching by the hash alone leaves at most one key to compare.
    let first = records.partition_point(|record| record.hash() < hash);
    let order = |record: &R| record.hash().cmp(&hash).then_with(|| compare(record.key()));
    match records.get(first).map(order) {
        Some(Ordering::Equal) => Ok(first),
        None | Some(Ordering::Greater) => Err(first),
        // Any number of keys can have the same hash.
        Some(Ordering::Less) => records.binary_search_by(order),
    }
}

impl<R> Subtree<R> {
    pub(super) const EMPTY: Self = Subtree { sum: Summary::ZERO, node: Node::Empty };
}

impl<R: Record> Subtree<R> {
    pub(super) fn get_by(&self, hash: u64, compare: impl Fn(&R::Key) -> Ordering) -> Option<&R> {
        let mut node = &self.node;
        let mut depth = 0;
        loop {
            match node {
                Node::Empty => return None,
                Node::Leaf(records) => {
                    return search_by(records, hash, compare).ok().map(|at| &records[at]);
                }
                Node::Inner(inner) => {
                    node = &inner.children[inner.block(slot(hash, depth)).index].node;
                    depth += SLOT_BITS;
                }
            }
        }
    }

    /// Builds the subtree at `depth` from sorted records.
    pub(super) fn build(records: &[R], depth: u32, mut pool: Option<&mut Pool<R>>) -> Self {
        let sum = Summary::of_all(records);
        if let Some(node) = pool::find(pool.as_deref(), depth, &sum) {
            return Subtree { sum, node };
        }
        let node = if records.is_empty() {
            Node::Empty
        } else if sum.fits_leaf() || depth == DEPTH_MAX {
            Node::Leaf(Arc::from(records))
        } else {
            let mut blocks = Blocks::default();
            blocks.deal(records, depth, 0, SLOTS, pool.as_deref_mut());
            Node::Inner(Inner { starts: blocks.starts, children: Arc::from(blocks.children) })
        };
        let subtree = Subtree { sum, node };
        pool::add(pool, depth, &subtree);
        subtree
    }
}

/// The blocks of an inner node under construction.
pub(super) struct Blocks<R> {
    pub(super) starts: u16,
    pub(super) children: Vec<Subtree<R>>,
}

impl<R> Default for Blocks<R> {
    fn default() -> Self {
        Blocks { starts: 0, children: Vec::new() }
    }
}

impl<R: Record> Blocks<R> {
    /// Splits an aligned block of `width` slots of an inner node at `depth`, until each part fits into a leaf or is one
    /// slot wide.
    pub(super) fn deal(
        &mut self,
        records: &[R],
        depth: u32,
        start: u32,
        width: u32,
        mut pool: Option<&mut Pool<R>>,
    ) {
        if width == 1 || records.len() <= LEAF_LIMIT {
            self.starts |= 1 << start;
            self.children.push(Subtree::build(records, depth + SLOT_BITS, pool));
            return;
        }
        let middle = start + width / 2;
        let (low, high) = records.split_at(records.partition_point(|r| slot(r.hash(), depth) < middle));
        self.deal(low, depth, start, width / 2, pool.as_deref_mut());
        self.deal(high, depth, middle, width / 2, pool);
    }
}
