//! Sorting and collecting for code that is not hot. The standard library adds about 10 kB of machine code to a program for each
//! call site of a sort, and `collect` sorts before it builds a `BTreeMap` or a `BTreeSet`.

use alloc::vec::Vec;
use core::cmp::Ordering;

pub(crate) trait InsertAll: Iterator + Sized {
    /// Like `collect`, but inserts the items one by one.
    fn insert_all<C: Default + Extend<Self::Item>>(self) -> C {
        let mut collection = C::default();
        collection.extend(self);
        collection
    }
}

impl<I: Iterator> InsertAll for I {}

/// A stable sort that shares its code between all types.
pub(crate) fn sort_by<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    if items.len() < 2 {
        return;
    }
    let mut order = sorted_positions(items.len(), &|a, b| compare(&items[a], &items[b]));
    // Follows each cycle of the permutation. A position that has its item points to itself.
    for start in 0..order.len() {
        let mut at = start;
        while order[at] != start {
            let next = core::mem::replace(&mut order[at], at);
            items.swap(at, next);
            at = next;
        }
        order[at] = at;
    }
}

pub(crate) fn sort_by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    sort_by(items, |a, b| key(a).cmp(&key(b)));
}

#[inline(never)]
fn sorted_positions(len: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut order = Vec::from_iter(0..len);
    order.sort_by(|a, b| compare(*a, *b));
    order
}

#[cfg(test)]
mod tests {
    use quickcheck_macros::quickcheck;

    use super::*;

    #[quickcheck]
    fn the_sort_agrees_with_the_standard_one(mut items: Vec<(u8, u32)>) -> bool {
        let mut expected = items.clone();
        expected.sort_by_key(|(key, _)| key % 8);
        sort_by_key(&mut items, |(key, _)| key % 8);
        items == expected
    }
}
