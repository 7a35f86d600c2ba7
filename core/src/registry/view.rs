//! The records that a node's registry holds at one moment, for readers.

mod catalog_status;

pub use self::catalog_status::CatalogStatus;
use super::properties::{self, PropertyIndex};
use super::record::{Key, Kind, LentKey, Record};
use super::service::Text;
use crate::collections::trie::Trie;
use crate::interface::view::View;

/// An immutable snapshot of the records in a node's registry. Cloning takes constant time.
#[derive(Clone, Debug, Default)]
pub struct RegistryView {
    pub(crate) records: Trie<Record>,
    /// Bytes of memory that the records take.
    pub(crate) bytes: usize,
    /// The hash seed of the records.
    pub(crate) seed: u64,
    pub(crate) properties: PropertyIndex,
    pub(crate) is_synced: bool,
}

impl RegistryView {
    /// Returns the record with this key, or `None` if there is none.
    #[must_use]
    pub fn get(&self, key: &Key) -> Option<&Record> {
        self.records.get(key.hash(self.seed), key)
    }

    /// Returns the value of a member's [property](crate::Command::SetProperty), or `None` if it is not set. A failed
    /// member's properties remain until the member is removed from the member list.
    #[must_use]
    pub fn property(&self, member: &str, key: &str) -> Option<&str> {
        properties::value(self.find(properties::record_key(member, key))?).map(|value| &**value)
    }

    /// Returns the keys and values of a member's properties whose keys start with `prefix`, sorted by key.
    pub fn list_properties<'a, 'p>(
        &'a self,
        member: &str,
        prefix: &'p str,
    ) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a, 'p> {
        self.properties.list(member, prefix).map(|(key, value)| (&**key, &**value))
    }

    /// Calls `changed` with the member, key and new value of each property under `prefix` that differs from an `earlier`
    /// view of the same node. Without one, all of those properties count as new.
    #[doc(hidden)]
    pub fn diff_properties(
        &self,
        earlier: Option<&RegistryView>,
        prefix: &str,
        mut changed: impl FnMut(&Text, &Text, Option<&Text>),
    ) {
        let Some(earlier) = earlier else {
            for member in self.properties.members() {
                self.properties
                    .list(member, prefix)
                    .for_each(|(key, value)| changed(member, key, Some(value)));
            }
            return;
        };
        earlier.records.diff(&self.records, |old, new| {
            let value = new.and_then(properties::value);
            if let Some(key) = new.or(old).map(Record::key)
                && key.id.starts_with(prefix)
                && value != old.and_then(properties::value)
            {
                changed(&key.owner, &key.id, value);
            }
        });
    }

    /// See [`Node::generation`](crate::Node::generation).
    #[doc(hidden)]
    #[must_use]
    pub fn generation(&self, members: &View, member: &str) -> Option<u64> {
        // The records of an earlier run remain if the member comes back without a registry.
        members.get(member).filter(|member| !member.identity.lacks_registry())?;
        Some(self.find(LentKey { owner: member, node: member, kind: Kind::Node, id: "" })?.stamp().generation)
    }

    /// See [`Node::is_synced`](crate::Node::is_synced). Always `false` without a registry.
    #[doc(hidden)]
    #[must_use]
    pub const fn is_synced(&self) -> bool {
        self.is_synced
    }

    fn find(&self, key: LentKey<'_>) -> Option<&Record> {
        self.records.get_by(key.hash(self.seed), |record| record.lent().cmp(&key))
    }

    /// Returns whether both views share the same memory, which implies that they have the same records.
    #[must_use]
    pub fn same(&self, other: &RegistryView) -> bool {
        self.records.same(&other.records)
    }

    /// Returns all records in the snapshot.
    ///
    /// The records of an external node (one that runs no agent) can appear twice, with different values of
    /// [`Key::owner`]. This happens when the agent that registered the node departs. The registry then keeps copies
    /// under a placeholder owner until another agent takes over the node.
    #[must_use]
    pub const fn records(&self) -> &Trie<Record> {
        &self.records
    }
}
