//! Ordered sets of records that take a pointer for each, and look-ups in them without a copy of any text.

use alloc::sync::Arc;
use core::borrow::Borrow;
use core::cmp::Ordering;

use super::CatalogEntry;
use crate::collections::btree::Set;
use crate::registry::record::{Body, Entry, Key, Kind};

/// The sort key of a record: the names of its node, its instance and its check. The node's name is empty in an
/// index of one node, the instance's for checks of the node itself, the check's for an instance.
pub(super) type SortKey<'a> = [&'a str; 3];

pub(super) trait HasSortKey {
    fn sort_key(&self) -> SortKey<'_>;
}

/// For look-ups, which borrow their texts.
impl HasSortKey for SortKey<'_> {
    fn sort_key(&self) -> SortKey<'_> {
        *self
    }
}

impl HasSortKey for Arc<Entry> {
    fn sort_key(&self) -> SortKey<'_> {
        let Key { node, kind, id, .. } = &self.key;
        // Most comparisons are spared the body, which lies elsewhere in memory than the key.
        if *kind == Kind::Check
            && let Body::Check(check) = &self.body
        {
            return [node, &check.service_id, id];
        }
        [node, id, ""]
    }
}

impl HasSortKey for CatalogEntry {
    fn sort_key(&self) -> SortKey<'_> {
        within(self.record.entry())
    }
}

/// The sort key of a record among those of its node.
pub(super) fn within(entry: &Arc<Entry>) -> SortKey<'_> {
    let [_, instance, check] = entry.sort_key();
    ["", instance, check]
}

/// Orders a record by its sort key.
///
/// The key's texts lie within the record, so an index needs only a pointer to it.
#[derive(Clone, Debug)]
pub(super) struct Sorted<T: ?Sized>(pub(super) T);

/// Inserts an element or replaces its equal, or removes it if it is not `there`.
pub(super) fn set<T: Ord + Clone>(index: &mut Set<T>, it: T, there: bool) {
    index.set(it, there.then_some(()));
}

/// Up to this size, a linear scan of pointers is faster than a tree search that compares texts.
const FEW: usize = 32;

/// Finds a record among those of its node.
pub(super) fn find<'a>(known: &'a Set<Sorted<CatalogEntry>>, entry: &Arc<Entry>) -> Option<&'a CatalogEntry> {
    let found = if known.len() > FEW {
        known.get_key_value::<Sorted<dyn HasSortKey>>(&Sorted(within(entry))).map(|(it, ())| it)
    } else {
        known.keys().find(|it| Arc::ptr_eq(it.0.record.entry(), entry))
    };
    found.map(|it| &it.0)
}

impl<'a, T: HasSortKey + 'a> Borrow<Sorted<dyn HasSortKey + 'a>> for Sorted<T> {
    fn borrow(&self) -> &Sorted<dyn HasSortKey + 'a> {
        self
    }
}

impl<T: HasSortKey + ?Sized> PartialEq for Sorted<T> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl<T: HasSortKey + ?Sized> Eq for Sorted<T> {}

impl<T: HasSortKey + ?Sized> PartialOrd for Sorted<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T: HasSortKey + ?Sized> Ord for Sorted<T> {
    fn cmp(&self, other: &Self) -> Ordering {
        // Two of the three texts are often empty or shared, which needs no call to `memcmp`.
        let compare = |(own, other): (&str, &str)| {
            if own.is_empty() || other.is_empty() || own.as_ptr() == other.as_ptr() {
                own.len().cmp(&other.len())
            } else {
                own.cmp(other)
            }
        };
        let mut parts = self.0.sort_key().into_iter().zip(other.0.sort_key()).map(compare);
        parts.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
    }
}
