//! The nodes of the B+ tree. All leaves have the same depth.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::borrow::Borrow;

use super::Value;

/// Bounds on the length of a node. Only the root may be shorter.
pub(super) const LEN_MAX: usize = 24;
pub(super) const LEN_MIN: usize = LEN_MAX / 4;

#[derive(Clone)]
pub(super) enum Node<K, V> {
    Leaf(Vec<(K, V)>),
    Inner(Vec<Child<K, V>>),
}

#[derive(Clone)]
pub(super) struct Child<K, V> {
    /// The subtree's smallest key. An outdated separator would keep a removed key in memory.
    pub(super) first: K,
    rank: u64,
    pub(super) node: Arc<Node<K, V>>,
}

pub(super) fn child_at<K: Borrow<Q>, V, Q: Ord + ?Sized>(children: &[Child<K, V>], key: &Q) -> usize {
    children[1..].partition_point(|child| child.first.borrow() <= key)
}

pub(super) fn search<K: Borrow<Q>, V, Q: Ord + ?Sized>(items: &[(K, V)], key: &Q) -> Result<usize, usize> {
    items.binary_search_by(|(found, _)| found.borrow().cmp(key))
}

impl<K: Ord + Clone, V: Value> Child<K, V> {
    pub(super) fn of(node: Arc<Node<K, V>>) -> Self {
        let (first, rank) = node.summary();
        Child { first, rank, node }
    }
}

impl<K: Ord + Clone, V: Value> Node<K, V> {
    pub(super) fn len(&self) -> usize {
        match self {
            Node::Leaf(items) => items.len(),
            Node::Inner(children) => children.len(),
        }
    }

    /// The smallest key and the highest rank.
    fn summary(&self) -> (K, u64) {
        match self {
            Node::Leaf(items) => (items[0].0.clone(), items.iter().fold(0, |max, it| max.max(it.1.rank()))),
            Node::Inner(all) => (all[0].first.clone(), all.iter().fold(0, |max, it| max.max(it.rank))),
        }
    }

    /// The caller splits this node afterward.
    pub(super) fn insert(&mut self, key: K, value: V) -> Option<(K, V)> {
        match self {
            Node::Leaf(items) => match search(items, &key) {
                Ok(at) => Some(core::mem::replace(&mut items[at], (key, value))),
                Err(at) => {
                    if items.len() == items.capacity() {
                        items.reserve_exact(1 + items.len() / 4);
                    }
                    items.insert(at, (key, value));
                    None
                }
            },
            Node::Inner(children) => {
                let at = child_at(children, &key);
                let replaced = Arc::make_mut(&mut children[at].node).insert(key, value);
                rebalance(children, at);
                replaced
            }
        }
    }

    pub(super) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        match self {
            Node::Leaf(items) => search(items, key).ok().map(|at| items.remove(at)),
            Node::Inner(children) => {
                let at = child_at(children, key);
                let removed = Arc::make_mut(&mut children[at].node).remove(key);
                rebalance(children, at);
                removed
            }
        }
    }

    /// Removes some of the keys from `first` through `last`, and returns how many. `first` must be in this subtree.
    pub(super) fn remove_some<Q: Ord + ?Sized>(&mut self, first: &Q, last: &Q) -> usize
    where
        K: Borrow<Q>,
    {
        match self {
            Node::Leaf(items) => {
                let start = items.partition_point(|(key, _)| key.borrow() < first);
                let end = items.partition_point(|(key, _)| key.borrow() <= last);
                items.drain(start..end).len()
            }
            Node::Inner(children) => {
                let (start, end) = (child_at(children, first), child_at(children, last));
                if start + 1 < end {
                    return children.drain(start + 1..end).map(|child| child.node.key_count()).sum();
                }
                let count = Arc::make_mut(&mut children[start].node).remove_some(first, last);
                rebalance(children, start);
                count
            }
        }
    }

    fn key_count(&self) -> usize {
        match self {
            Node::Leaf(items) => items.len(),
            Node::Inner(children) => children.iter().map(|child| child.node.key_count()).sum(),
        }
    }

    /// Splits off the upper half of a node that is too long.
    pub(super) fn split(&mut self) -> Option<Child<K, V>> {
        fn upper_half<T>(all: &mut Vec<T>) -> Vec<T> {
            let upper = all.split_off(all.len() / 2);
            all.shrink_to_fit();
            upper
        }
        (self.len() > LEN_MAX).then(|| {
            Child::of(Arc::new(match self {
                Node::Leaf(items) => Node::Leaf(upper_half(items)),
                Node::Inner(children) => Node::Inner(upper_half(children)),
            }))
        })
    }

    pub(super) fn max_rank(&self, prefix: &[u8]) -> Option<u64>
    where
        K: Borrow<[u8]>,
    {
        let matches = |key: &K| key.borrow().starts_with(prefix);
        match self {
            Node::Leaf(items) => {
                let (Ok(start) | Err(start)) = search(items, prefix);
                items[start..].iter().take_while(|it| matches(&it.0)).map(|it| it.1.rank()).max()
            }
            Node::Inner(children) => {
                let (first, rest) = children[child_at(children, prefix)..].split_first()?;
                let rest = &rest[..rest.partition_point(|child| matches(&child.first))];
                // Only the first and the last child can also have other keys.
                let of_rest = rest.split_last().and_then(|(last, between)| {
                    between.iter().map(|child| child.rank).max().max(last.node.max_rank(prefix))
                });
                let is_whole = matches(&first.first) && !rest.is_empty();
                of_rest.max(if is_whole { Some(first.rank) } else { first.node.max_rank(prefix) })
            }
        }
    }
}

/// Restores the length and the summary of a child that has changed.
fn rebalance<K: Ord + Clone, V: Value>(children: &mut Vec<Child<K, V>>, mut at: usize) {
    if children[at].node.len() < LEN_MIN {
        at = at.min(children.len() - 2);
        let right = Arc::unwrap_or_clone(children.remove(at + 1).node);
        match (Arc::make_mut(&mut children[at].node), right) {
            (Node::Leaf(left), Node::Leaf(right)) => left.extend(right),
            (Node::Inner(left), Node::Inner(right)) => left.extend(right),
            _ => unreachable!("siblings have the same depth"),
        }
    }
    if let Some(right) = Arc::make_mut(&mut children[at].node).split() {
        children.insert(at + 1, right);
    }
    (children[at].first, children[at].rank) = children[at].node.summary();
}
