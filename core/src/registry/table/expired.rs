//! Keeps deleted instances and checks out after their tombstones have expired (`core/docs/registry.md#deletions`).
//!
//! A suspended member can keep a record for longer than any tombstone lasts. But once a deletion has expired, a member
//! with a complete catalog has long had every older record of that owner that still exists. One stamp per owner is
//! therefore enough to recognize the others as deleted.

use alloc::collections::BTreeMap;

use super::Table;
use crate::registry::record::{Kind, Stamp, Update};
use crate::registry::service::Text;

#[derive(Clone, Debug, Default)]
pub(super) struct ExpiredDeletions {
    /// The stamp of each owner's latest expired deletion.
    latest: BTreeMap<Text, Stamp>,
    /// The table has been full, so a missing record may have been evicted instead.
    is_disabled: bool,
}

impl ExpiredDeletions {
    pub(super) fn insert(&mut self, owner: Text, stamp: Stamp) {
        if !self.is_disabled {
            let latest = self.latest.entry(owner).or_insert(stamp);
            *latest = stamp.max(*latest);
        }
    }

    pub(super) fn remove(&mut self, owner: &str) {
        self.latest.remove(owner);
    }

    pub(super) fn disable(&mut self) {
        *self = ExpiredDeletions { latest: BTreeMap::new(), is_disabled: true };
    }
}

impl Table {
    /// A deletion for the sender of a record that must have been deleted long ago.
    ///
    /// It has the record's own stamp. Should the record still exist, its owner therefore writes it again. That excludes
    /// node records and properties, whose owner obeys such a deletion.
    pub(super) fn expired_deletion_of(&self, update: &Update) -> Option<Update> {
        let (key, stamp) = (update.key(), update.stamp());
        let is_deleted = self.expired.latest.get(&key.owner).is_some_and(|latest| stamp < *latest)
            && matches!(update, Update::Put(_))
            && key.kind != Kind::Node
            && !key.is_property()
            && self.latest(key).is_none();
        is_deleted.then(|| Update::Delete(key.clone(), stamp))
    }
}
