//! What owners have written.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidings_core::registry::record::{Key, Kind, Record, Stamp};

use super::answers::Published;
use super::capacity::Capacity;
use crate::util::hash::FastMap;

#[derive(Clone, Debug, Default)]
pub(super) struct Issued {
    /// The digest of each version of a key; `None` for a tombstone.
    pub(super) versions: FastMap<Key, BTreeMap<Stamp, Option<u64>>>,
    /// The highest floor of each owner: the generation below which its records are void.
    floors: FastMap<Arc<str>, u64>,
    /// What members have deleted for other owners: expired properties, and departed owners' claims to external nodes.
    pub(super) revoked: BTreeSet<(Key, Stamp)>,
    pub(super) published: Published,
    pub(super) capacity: Capacity,
}

impl Issued {
    pub(super) fn add(&mut self, key: &Key, stamp: Stamp, digest: Option<u64>) {
        self.versions.entry(key.clone()).or_default().insert(stamp, digest);
    }

    /// Records the floor of an owner.
    pub(super) fn raise(&mut self, head: &Record) {
        if let (Some(info), key) = (head.node(), head.key())
            && key.node == key.owner
        {
            let floor = self.floors.entry(key.owner.clone()).or_default();
            *floor = info.floor.max(*floor);
        }
    }

    /// Whether the record is below its owner's floor.
    pub(super) fn is_void(&self, record: &Record) -> bool {
        let key = record.key();
        let is_head = key.kind == Kind::Node && key.node == key.owner;
        !is_head && self.floors.get(&key.owner).is_some_and(|floor| record.stamp().generation < *floor)
    }

    pub(super) fn has(&self, record: &Record) -> bool {
        let of = self.versions.get(record.key());
        of.and_then(|of| of.get(&record.stamp())) == Some(&Some(record.digest()))
    }

    /// If this is a full member's copy of a check without its output, the stamp of the original.
    pub(super) fn original_of(&self, copy: &Record) -> Option<Stamp> {
        let stamp = Stamp { version: copy.stamp().version.checked_add(1)?, ..copy.stamp() };
        (self.versions.get(copy.key())?.contains_key(&stamp) && self.capacity.is_copy(copy)).then_some(stamp)
    }

    /// Whether the key was deleted at this stamp or later.
    pub(super) fn deleted_since(&self, key: &Key, stamp: Stamp) -> bool {
        self.versions.get(key).is_some_and(|of| of.range(stamp..).any(|(_, digest)| digest.is_none()))
            || self.revoked.range((key.clone(), stamp)..).next().is_some_and(|(revoked, _)| revoked == key)
    }

    pub(super) fn last(&self, key: &Key) -> Option<Stamp> {
        self.versions.get(key)?.keys().next_back().copied()
    }
}

pub(in crate::check) fn of(record: &Record) -> String {
    let key = record.key();
    let about = match &*key.id {
        "" => String::new(),
        id => format!(" {id}"),
    };
    format!("{:?}{about} (owner {}, node {}, version {})", key.kind, key.owner, key.node, record.stamp())
}

pub(super) fn key_of(owner: &str, node: &str, kind: Kind, id: &str) -> Key {
    Key { owner: owner.into(), node: node.into(), kind, id: id.into() }
}
