//! Makes a restart visible when the new run's generation is not higher than the last one, as after a clock was set back.
//!
//! Peers recognize a restart by the generation of the member's node record. A node that meets the node record of an earlier
//! run, and cannot replace it, takes a higher generation.

use alloc::vec::Vec;

use super::LocalRecords;
use crate::context::Context;
use crate::registry::node::NodeInfo;
use crate::registry::record::{Body, Key, Kind, Update};
use crate::registry::table::Table;

/// Keeps two live nodes with one name from outbidding each other forever.
const RAISES_MAX: u8 = 4;
/// The step is random, so that two runs that meet the same old record do not take the same generation.
const STEP_MAX: usize = 1024;

#[derive(Clone, Copy, Debug)]
pub(super) struct Run {
    /// The generation that this run has chosen. Its stamps may have a higher one, to override a single record.
    generation: u64,
    raises: u8,
    has_compared: bool,
}

impl Run {
    pub(super) const fn new(generation: u64) -> Self {
        Run { generation, raises: 0, has_compared: false }
    }
}

impl LocalRecords {
    /// `received` is an update under this node's name that this run has not written.
    pub(super) fn is_from_earlier_run(&self, received: &Update) -> bool {
        let (key, generation, run) = (received.key(), received.stamp().generation, self.run);
        let is_node_record =
            matches!(received, Update::Put(_)) && key.kind == Kind::Node && key.node == self.me;
        // After the first comparison, another version of the same generation was probably damaged in transit.
        let is_other_run = generation > run.generation || generation == run.generation && !run.has_compared;
        is_node_record && is_other_run && run.raises < RAISES_MAX
    }

    /// Writes all records again, in a generation above `earlier`.
    pub(super) fn supersede_run(&mut self, cx: &mut Context, table: &mut Table, earlier: u64) {
        let Some(info) = table.head(&self.me).cloned() else { return };
        let generation = earlier.max(self.generation).saturating_add(1 + cx.rng.index(STEP_MAX) as u64);
        // A run that has started without a log voids everything before it.
        let floor = if info.floor == self.run.generation { generation } else { info.floor };
        (self.generation, self.version) = (generation, 0);
        self.run = Run { generation, raises: self.run.raises + 1, ..self.run };
        let head = self.key(Kind::Node, "");
        let keys: Vec<Key> =
            table.of_owner(&self.me).map(|it| it.key().clone()).filter(|it| *it != head).collect();
        keys.iter().for_each(|key| self.restamp(cx, table, key));
        // Last, because the new floor drops the records that still have an old stamp.
        self.renew(cx, table, head, Body::Node(NodeInfo { floor, ..info }.into()));
    }

    /// A program may give every run the same generation, and the runs then begin with identical node records. Writing that
    /// record once more lets the next run tell it from its own.
    pub(crate) fn on_compared(&mut self, cx: &mut Context, table: &mut Table) {
        let is_first = !core::mem::replace(&mut self.run.has_compared, true);
        let has_met_earlier_run = self.generation > self.run.generation && !bug!(cx, HidesRestarts);
        if is_first && has_met_earlier_run && self.run.raises < RAISES_MAX {
            // It has met records of an earlier run, but not that run's node record. A node record in their generation would
            // replace that one, and hide the restart.
            self.supersede_run(cx, table, self.generation);
        } else if is_first && self.run.raises == 0 && !cx.config.registry.has_assigned_generation() {
            self.restamp(cx, table, &self.key(Kind::Node, ""));
        }
    }
}
