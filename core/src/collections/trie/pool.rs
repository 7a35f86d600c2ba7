//! Hash-consing: existing nodes are looked up by their summary and reused.

use core::fmt;

use alloc::vec::Vec;
use foldhash::fast::FixedState;
use hashbrown::HashMap;
use hashbrown::hash_map::Entry;

use super::Record;
use super::node::{DEPTH_MAX, Node, SLOT_BITS, Subtree, Summary};

/// Number of tables in a pool: one per level for inner nodes and oversized leaves, and one for all other leaves.
const TABLES: usize = (DEPTH_MAX / SLOT_BITS) as usize + 2;
const LEAVES: usize = TABLES - 1;
/// Fewer nodes than this are not worth a sweep.
const SWEEP_MIN: usize = 1 << 12;

/// A cache of trie nodes that lets many tries share memory, for example in a simulator that holds the views of all
/// members.
///
/// Pass the same pool to every change of all tries with the same hash seed. Tries that end up holding the same records
/// then share their memory again. The pool never affects the result of an operation, unless 64-bit digests collide.
///
/// Whenever the pool has doubled in size, a sweep drops the nodes that no trie uses anymore. This keeps the pool's
/// memory within a constant factor of what the tries use at that moment.
pub struct Pool<R> {
    /// Allocated on the first insert. An empty pool must be small, because the pool is lent to a cluster node and taken
    /// back for each of that node's inputs.
    tables: Vec<HashMap<Summary, Node<R>, FixedState>>,
    len: usize,
    sweep_at: usize,
}

// A derived implementation would require `R: Clone`; nodes are only reference-counted.
impl<R> Clone for Pool<R> {
    fn clone(&self) -> Self {
        Pool { tables: self.tables.clone(), len: self.len, sweep_at: self.sweep_at }
    }
}

impl<R> Default for Pool<R> {
    fn default() -> Self {
        Self::new()
    }
}

impl<R> Pool<R> {
    /// Creates an empty pool.
    #[must_use]
    pub const fn new() -> Self {
        Pool { tables: Vec::new(), len: 0, sweep_at: SWEEP_MIN }
    }

    /// Returns the number of trie nodes in the pool, including those that no trie uses anymore.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Returns whether the pool holds no nodes.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Drops all nodes that no trie uses.
    pub fn sweep(&mut self) {
        // Parents are in earlier tables than their children, so one pass finds all unused nodes.
        for table in &mut self.tables {
            table.retain(|_, node| node.references() > 1);
            if table.capacity() > 4 * table.len() {
                table.shrink_to(2 * table.len());
            }
        }
        self.len = self.tables.iter().map(HashMap::len).sum();
        self.sweep_at = SWEEP_MIN.max(2 * self.len);
    }
}

/// The table for a subtree. A leaf is the same at any depth, but the shape of a larger subtree depends on its depth.
const fn table(depth: u32, sum: &Summary) -> usize {
    if sum.fits_leaf() { LEAVES } else { (depth / SLOT_BITS) as usize }
}

/// Looks up the node at `depth` whose records have this summary. Returns `None` if there is no pool or no such node.
pub(super) fn find<R>(pool: Option<&Pool<R>>, depth: u32, sum: &Summary) -> Option<Node<R>> {
    pool?.tables.get(table(depth, sum))?.get(sum).cloned()
}

/// Takes a subtree out of the pool if no other trie uses it, so that the caller can edit it in place. While many tries
/// change in different orders, as during a join storm, nearly every edit would otherwise copy its whole path.
pub(super) fn withdraw<R>(pool: &mut Pool<R>, depth: u32, subtree: &Subtree<R>) {
    if subtree.node.references() == 2
        && let Some(table) = pool.tables.get_mut(table(depth, &subtree.sum))
        && let Entry::Occupied(entry) = table.entry(subtree.sum)
        && entry.get().same(&subtree.node)
    {
        entry.remove();
        pool.len -= 1;
    }
}

/// Adds a subtree to the pool, if there is one.
pub(super) fn add<R: Record>(pool: Option<&mut Pool<R>>, depth: u32, subtree: &Subtree<R>) {
    let (Some(pool), false) = (pool, matches!(subtree.node, Node::Empty)) else { return };
    if pool.len >= pool.sweep_at {
        pool.sweep();
    }
    if pool.tables.is_empty() {
        pool.tables.resize_with(TABLES, || HashMap::with_hasher(FixedState::default()));
    }
    let table = &mut pool.tables[table(depth, &subtree.sum)];
    if table.insert(subtree.sum, subtree.node.clone()).is_none() {
        pool.len += 1;
    }
}

impl<R> fmt::Debug for Pool<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pool").field("len", &self.len).field("sweep_at", &self.sweep_at).finish()
    }
}
