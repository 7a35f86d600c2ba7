//! The records that a node's registry holds at one moment, for readers.

use super::properties;
use super::record::{Key, Record};
use crate::trie::Trie;

/// An immutable snapshot of the records in a node's registry. Cloning takes constant time.
#[derive(Clone, Debug, Default)]
pub struct RegistryView {
    pub(crate) records: Trie<Record>,
    /// Bytes of memory that the records take.
    pub(crate) bytes: usize,
    /// The hash seed of the records.
    pub(crate) seed: u64,
}

impl RegistryView {
    /// Returns the record with this key, or `None` if there is none.
    #[must_use]
    pub fn get(&self, key: &Key) -> Option<&Record> {
        self.records.get(key.hash(self.seed), key)
    }

    /// Returns the value of a member's [property](crate::Command::SetProperty), or `None` if it is not set. A failed
    /// member's properties remain until the member is reaped.
    #[must_use]
    pub fn property(&self, member: &str, key: &str) -> Option<&str> {
        let key = properties::record_key(member, key);
        let record = self.records.get_by(key.hash(self.seed), |record| record.lent().cmp(&key))?;
        properties::value(record).map(|value| &**value)
    }

    /// Returns whether both views share the same memory, which implies that they have the same records.
    #[must_use]
    pub fn same(&self, other: &RegistryView) -> bool {
        self.records.same(&other.records)
    }

    /// Returns all records. The records of an external node whose owner has just departed also appear under a
    /// placeholder owner, until another member has adopted the node.
    #[must_use]
    pub const fn records(&self) -> &Trie<Record> {
        &self.records
    }
}
