//! A persistent ordered map and set, which give the store and the catalog their snapshots.
//!
//! Cloning takes constant time. A change modifies unshared nodes in place, and otherwise copies the path to its key.
//!
//! No library fits. `imbl` needs `std`. `rpds` allocates twice for each element, and `immutable-chunkmap` allocates a full
//! chunk for each of the catalog's many small sets. None of them keeps the maximum of a subtree, without which every
//! blocking query would scan its prefix.

mod node;
#[cfg(test)]
mod tests;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::borrow::Borrow;
use core::{fmt, slice};

use smallvec::SmallVec;

use self::node::{Child, Node, child_at, search};

pub(crate) trait Value: Clone {
    /// The number that [`Map::max_rank`] compares.
    fn rank(&self) -> u64 {
        0
    }
}

impl Value for u64 {
    fn rank(&self) -> u64 {
        *self
    }
}

impl Value for () {}
impl<T> Value for Arc<T> {}
impl<K: Clone> Value for Set<K> {}

#[derive(Clone)]
pub(crate) struct Map<K, V> {
    root: Option<Arc<Node<K, V>>>,
    len: usize,
}

pub(crate) type Set<K> = Map<K, ()>;

impl<K, V> Map<K, V> {
    pub(crate) const fn new() -> Self {
        Map { root: None, len: 0 }
    }

    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(crate) fn iter(&self) -> Iter<'_, K, V> {
        self.iter_after(|_| false)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    /// Starts at the first key that is not before the start. `is_before` must agree with the order of the keys.
    pub(crate) fn iter_after(&self, is_before: impl Fn(&K) -> bool) -> Iter<'_, K, V> {
        let mut iter = Iter { path: SmallVec::new(), leaf: [].iter() };
        self.root.iter().for_each(|root| iter.descend(root, &is_before));
        iter
    }

    pub(crate) fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&(K, V)>
    where
        K: Borrow<Q>,
    {
        let mut node = self.root.as_deref()?;
        loop {
            match node {
                Node::Inner(children) => node = &children[child_at(children, key)].node,
                Node::Leaf(items) => return search(items, key).ok().map(|at| &items[at]),
            }
        }
    }

    pub(crate) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.get_key_value(key).map(|(_, value)| value)
    }
}

impl<K: Ord + Clone, V: Value> Map<K, V> {
    /// The keys that are equal to `start` or greater.
    pub(crate) fn keys_from(&self, start: K) -> impl Iterator<Item = &K> {
        self.iter_after(|key| *key < start).map(|(key, _)| key)
    }

    /// The caller must not change the value's rank.
    pub(crate) fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let mut node = self.root.as_mut()?;
        loop {
            match Arc::make_mut(node) {
                Node::Inner(children) => {
                    let at = child_at(children, key);
                    node = &mut children[at].node;
                }
                Node::Leaf(items) => return search(items, key).ok().map(|at| &mut items[at].1),
            }
        }
    }

    pub(crate) fn get_or_insert_with(&mut self, key: &K, new: impl FnOnce() -> V) -> &mut V {
        if self.get(key).is_none() {
            self.insert(key.clone(), new());
        }
        self.get_mut(key).expect("the key has just been inserted")
    }

    /// Unlike `BTreeMap::insert`, this also replaces an equal key.
    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<(K, V)> {
        let root = self.root.get_or_insert_with(|| Arc::new(Node::Leaf(Vec::new())));
        let node = Arc::make_mut(root);
        let replaced = node.insert(key, value);
        if let Some(right) = node.split() {
            *root = Arc::new(Node::Inner(alloc::vec![Child::of(Arc::clone(root)), right]));
        }
        self.len += usize::from(replaced.is_none());
        replaced
    }

    pub(crate) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let removed = Arc::make_mut(self.root.as_mut()?).remove(key)?;
        self.on_removed(1);
        Some(removed)
    }

    /// Removes the keys from `first` through `last`. It drops whole subtrees, so it copies few of the nodes that a snapshot
    /// shares.
    pub(crate) fn remove_range<Q: Ord + ?Sized>(&mut self, first: &Q, last: &Q)
    where
        K: Borrow<Q>,
    {
        loop {
            let next = self.iter_after(|key| key.borrow() < first).next().map(|(key, _)| key.clone());
            let (Some(next), Some(root)) = (next.filter(|key| key.borrow() <= last), &mut self.root) else {
                return;
            };
            let count = Arc::make_mut(root).remove_some(next.borrow(), last);
            self.on_removed(count);
        }
    }

    fn on_removed(&mut self, count: usize) {
        self.len -= count;
        match self.root.as_deref() {
            Some(Node::Leaf(items)) if items.is_empty() => self.root = None,
            Some(Node::Inner(children)) if children.len() == 1 => {
                self.root = Some(Arc::clone(&children[0].node))
            }
            _ => {}
        }
    }

    /// Inserts a value or, for `None`, removes it. Returns the previous value.
    pub(crate) fn set(&mut self, key: K, value: Option<V>) -> Option<V> {
        let before = match value {
            Some(value) => self.insert(key, value),
            None => self.remove(&key),
        };
        before.map(|(_, value)| value)
    }

    pub(crate) fn retain(&mut self, keeps: impl Fn(&V) -> bool) {
        for (key, value) in core::mem::take(self).iter().filter(|(_, value)| keeps(value)) {
            self.insert(key.clone(), value.clone());
        }
    }

    /// The highest rank among the keys with a prefix. Runs in logarithmic time.
    pub(crate) fn max_rank(&self, prefix: &[u8]) -> Option<u64>
    where
        K: Borrow<[u8]>,
    {
        self.root.as_ref()?.max_rank(prefix)
    }
}

impl<K, V> Default for Map<K, V> {
    fn default() -> Self {
        Map::new()
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for Map<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

pub(crate) struct Iter<'a, K, V> {
    /// The remaining children at each level above the leaf.
    path: SmallVec<[slice::Iter<'a, Child<K, V>>; 4]>,
    leaf: slice::Iter<'a, (K, V)>,
}

impl<'a, K, V> Iter<'a, K, V> {
    fn descend(&mut self, mut node: &'a Node<K, V>, is_before: impl Fn(&K) -> bool) {
        loop {
            match node {
                Node::Inner(children) => {
                    let at = children[1..].partition_point(|child| is_before(&child.first));
                    self.path.push(children[at + 1..].iter());
                    node = &children[at].node;
                }
                Node::Leaf(items) => {
                    self.leaf = items[items.partition_point(|(key, _)| is_before(key))..].iter();
                    return;
                }
            }
        }
    }
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = &'a (K, V);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(item) = self.leaf.next() {
                return Some(item);
            }
            match self.path.last_mut()?.next() {
                Some(child) => self.descend(&child.node, |_| false),
                None => _ = self.path.pop(),
            }
        }
    }
}
