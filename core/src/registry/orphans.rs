//! Orphans: external nodes whose owner is gone, until another agent has adopted them
//! (`core/docs/registry.md#adoption-of-external-nodes`).
//!
//! Each member keeps its own copy of an orphan's records, and shows the copy to readers. The copy is outside the table,
//! so it is never gossiped, compared or saved.
//!
//! A member keeps the copy for at most three minutes. A member that starts in the meantime has no copy, and lacks the
//! node until it is adopted.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use super::record::{Key, Record};
use super::service::Text;
use crate::collections::trie::{Record as _, Trie};
use crate::context::Context;
use crate::context::timers;
use crate::interface::lamport::LamportTime;
use crate::interface::time::Time;

/// The owner under which readers see an orphan's records. It sorts last, so that it wins a tie between claims.
pub(super) const NOBODY: &str = "\u{10ffff}orphan";
/// How long readers see an orphan at most. It covers all turns in the largest cluster, and anti-entropy after that.
pub(super) const ORPHAN_TIMEOUT: Duration = Duration::from_secs(180);

impl Key {
    /// Whether this is a member's private copy of a record about an external node whose owner is gone.
    #[doc(hidden)]
    #[must_use]
    pub fn is_orphaned(&self) -> bool {
        *self.owner == *NOBODY
    }

    /// Whether the record is about an external node.
    pub(super) fn is_external(&self) -> bool {
        self.node != self.owner && !self.is_property()
    }
}

#[derive(Clone, Debug)]
pub(super) struct Orphan {
    pub(super) former_owner: Text,
    /// The time of the former owner's claim.
    pub(super) claimed: LamportTime,
    /// The lowest claim that succeeds the former owner's: the one that an adoption makes.
    pub(super) adopted: LamportTime,
    /// When this member found that the owner was gone.
    pub(super) since: Time,
    /// All records of the node, including its node record, under the owner [`NOBODY`].
    pub(super) records: Vec<Record>,
}

#[derive(Clone, Debug)]
pub(super) struct Orphans {
    nodes: BTreeMap<Text, Orphan>,
    /// For each deregistered node: the claim that must not be adopted, and when this entry expires.
    canceled: BTreeMap<Text, (LamportTime, Time)>,
    /// The records of `table` and those of all orphans.
    combined: Trie<Record>,
    /// The table's records when `combined` was last updated.
    table: Trie<Record>,
}

impl Orphans {
    /// The orphans in `slot`, which is filled if necessary. Schedules their next review.
    pub(super) fn under_review<'a>(
        slot: &'a mut Option<Box<Orphans>>,
        cx: &mut Context,
        table: &Trie<Record>,
    ) -> &'a mut Orphans {
        if !cx.timers.is_set(&timers::Key::Orphans) {
            cx.timers.set(timers::Key::Orphans, cx.now);
        }
        slot.get_or_insert_with(|| {
            let (nodes, canceled) = Default::default();
            Box::new(Orphans { nodes, canceled, combined: table.clone(), table: table.clone() })
        })
    }

    pub(super) fn nodes(&self) -> &BTreeMap<Text, Orphan> {
        &self.nodes
    }

    /// The number of records of all orphans.
    pub(super) const fn records(&self) -> usize {
        self.combined.len() - self.table.len()
    }

    /// Adds an orphan, unless the node was deregistered, or is already an orphan with a later claim.
    pub(super) fn insert(&mut self, node: Text, mut orphan: Orphan) {
        if self.is_canceled(&node, orphan.adopted)
            || self.nodes.get(&node).is_some_and(|known| known.claimed > orphan.claimed)
        {
            return;
        }
        if let Some(known) = self
            .nodes
            .get(&node)
            .filter(|it| it.claimed == orphan.claimed && it.former_owner == orphan.former_owner)
        {
            // Hearing again that the owner is gone must not postpone the adoption or the timeout.
            orphan.since = known.since;
        }
        self.remove(&node);
        for record in &orphan.records {
            self.combined.upsert(record.clone(), None);
        }
        self.nodes.insert(node, orphan);
    }

    /// Drops the orphan with this adopted claim, and rejects it until `until`. At most `max` nodes are remembered.
    pub(super) fn cancel(&mut self, node: &Text, adopted: LamportTime, until: Time, max: usize) {
        if self.nodes.get(node).is_some_and(|orphan| orphan.adopted == adopted) {
            self.remove(node);
        }
        if self.canceled.len() < max {
            self.canceled.insert(node.clone(), (adopted, until));
        }
    }

    pub(super) fn is_canceled(&self, node: &str, adopted: LamportTime) -> bool {
        self.canceled.get(node).is_some_and(|(canceled, _)| *canceled == adopted)
    }

    pub(super) fn cancellations(&self) -> usize {
        self.canceled.len()
    }

    pub(super) fn expire_cancellations(&mut self, now: Time) {
        self.canceled.retain(|_, (_, until)| now < *until);
    }

    pub(super) fn remove(&mut self, node: &str) {
        for record in self.nodes.remove(node).into_iter().flat_map(|orphan| orphan.records) {
            self.combined.remove(record.hash(), record.key(), None);
        }
    }

    /// The table's records and those of all orphans. The cost is proportional to the table's changes since the last call
    /// of [`follow`](Self::follow).
    pub(super) fn combined_with(&self, table: &Trie<Record>) -> Trie<Record> {
        let mut combined = self.combined.clone();
        self.table.diff(table, |old, new| match (old, new) {
            (_, Some(new)) => drop(combined.upsert(new.clone(), None)),
            (Some(old), None) => drop(combined.remove(old.hash(), old.key(), None)),
            (None, None) => {}
        });
        combined
    }

    pub(super) fn follow(&mut self, table: &Trie<Record>) {
        self.combined = self.combined_with(table);
        self.table = table.clone();
    }
}
