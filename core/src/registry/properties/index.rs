//! Properties sorted by member and key, so that listing a prefix costs no more than its result.

use alloc::sync::Arc;
use core::cmp::Ordering;

use super::value_of;
use crate::collections::btree::{Map, Set};
use crate::registry::record::{Entry, Record};
use crate::registry::service::Text;

/// Cloning takes constant time.
#[derive(Clone, Debug, Default)]
pub(crate) struct PropertyIndex(Map<Text, Set<ByKey>>);

impl PropertyIndex {
    pub(crate) const fn new() -> Self {
        PropertyIndex(Map::new())
    }

    /// Adds or replaces a property. Ignores other records.
    pub(crate) fn insert(&mut self, record: &Record) {
        if record.key().is_property() {
            self.0
                .get_or_insert_with(&record.key().owner, Set::new)
                .insert(ByKey(record.entry().clone()), ());
        }
    }

    pub(crate) fn remove(&mut self, property: &Record) {
        let owner = &property.key().owner;
        let Some(keys) = self.0.get_mut(owner) else { return };
        keys.remove(&ByKey(property.entry().clone()));
        if keys.is_empty() {
            self.0.remove(owner);
        }
    }

    /// The members that have properties, sorted by name.
    pub(crate) fn members(&self) -> impl Iterator<Item = &Text> {
        self.0.keys()
    }

    /// A member's keys and values under a prefix, sorted by key.
    pub(crate) fn list<'a, 'p>(
        &'a self,
        member: &str,
        prefix: &'p str,
    ) -> impl Iterator<Item = (&'a Text, &'a Text)> + use<'a, 'p> {
        let from_prefix = self.0.get(member).map(|keys| keys.iter_after(|it| *it.0.key.id < *prefix));
        let entries = from_prefix.into_iter().flatten().map(|(ByKey(entry), ())| entry);
        entries
            .take_while(move |entry| entry.key.id.starts_with(prefix))
            .filter_map(|entry| Some((&entry.key.id, value_of(&entry.body)?)))
    }
}

#[derive(Clone, Debug)]
struct ByKey(Arc<Entry>);

impl Ord for ByKey {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.key.id.cmp(&other.0.key.id)
    }
}

impl PartialOrd for ByKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for ByKey {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for ByKey {}
