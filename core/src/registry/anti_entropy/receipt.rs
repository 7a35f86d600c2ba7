//! Infers from an ordinary session whether the peer already had all of an owner's writes.

use alloc::collections::BTreeSet;

use super::baseline::Baseline;
use crate::collections::shared_code::InsertAll as _;
use crate::registry::record::{Key, Record, Stamp, Update};
use crate::registry::service::Text;

#[derive(Clone, Debug)]
pub(crate) struct Receipt {
    owner: Text,
    last: Stamp,
    /// The peer has requested one of the writes, or has sent an older version.
    is_lacking: bool,
    /// In an exchange of whole tables, the digests of the writes that have not come back yet.
    unseen: BTreeSet<u64>,
}

impl Receipt {
    /// Covers the writes of `owner` up to `last`.
    pub(crate) const fn new(owner: Text, last: Stamp) -> Self {
        Receipt { owner, last, is_lacking: false, unseen: BTreeSet::new() }
    }

    fn covers(&self, key: &Key, stamp: Stamp) -> bool {
        key.owner == self.owner && stamp <= self.last
    }

    pub(crate) fn on_needed<'a>(&mut self, updates: impl IntoIterator<Item = &'a Update>) {
        self.is_lacking |= updates.into_iter().any(|it| self.covers(it.key(), it.stamp()));
    }

    /// Both sides send everything. That happens in every session if only one of them counts a large former member.
    pub(crate) fn on_full_exchange(&mut self, baseline: &Baseline) {
        self.unseen = baseline
            .records()
            .filter(|it| self.covers(it.key(), it.stamp()))
            .map(Record::digest)
            .insert_all();
    }

    pub(crate) fn on_received(&mut self, updates: &[Update]) {
        for update in updates {
            if let Update::Put(record) = update {
                self.unseen.remove(&record.digest());
            }
        }
    }

    /// Whether a complete session has shown that the peer has all writes up to `last`.
    pub(crate) fn confirms(&self, last: Stamp) -> bool {
        self.last == last && !self.is_lacking && self.unseen.is_empty()
    }
}
