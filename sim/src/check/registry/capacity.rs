//! What a member may drop when its catalog is full. This follows from what the owners have written, so a member cannot
//! excuse itself by claiming to be full.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidings_core::Node;
use tidings_core::registry::check::Check;
use tidings_core::registry::record::{Key, Record, Stamp};

use crate::util::hash::FastMap;

/// A member may keep this fraction of `records_bytes_max` free.
const MARGIN: usize = 32;

#[derive(Clone, Debug, Default)]
pub(super) struct Capacity {
    /// The most memory that each owner's records have taken.
    peaks: FastMap<Arc<str>, usize>,
    /// The lowest limit of any member.
    lowest_limit: Option<usize>,
    /// All versions of checks that have output.
    checks: FastMap<Key, BTreeMap<Stamp, Record>>,
}

impl Capacity {
    /// Follows a member that has started, or has written this record.
    pub(super) fn update(&mut self, node: &Node, written: Option<&Record>) {
        let peak = self.peaks.entry(node.config().name.as_str().into()).or_default();
        *peak = node.catalog_status().own_bytes.max(*peak);
        self.lowest_limit = Some(self.lowest_limit.unwrap_or(usize::MAX).min(limit(node)));
        if let Some(record) = written.filter(|it| it.check().is_some_and(|it| !it.output.is_empty())) {
            self.checks.entry(record.key().clone()).or_default().insert(record.stamp(), record.clone());
        }
    }

    pub(super) fn is_full(&self, node: &Node) -> bool {
        self.peaks.values().sum::<usize>() > limit(node)
    }

    /// Whether the member would still be full after cutting all other owners down to the size of this one.
    pub(super) fn may_evict(&self, node: &Node, owner: &str) -> bool {
        let (me, level) = (&*node.config().name, self.peaks.get(owner).copied().unwrap_or(0));
        let sizes =
            self.peaks.iter().map(|(name, peak)| if **name == *me { *peak } else { level.min(*peak) });
        owner != me && sizes.sum::<usize>() > limit(node)
    }

    /// Whether some member is full, and this is the owner's next version of a check without its output.
    pub(super) fn is_copy(&self, record: &Record) -> bool {
        let original =
            self.checks.get(record.key()).and_then(|all| all.range(record.stamp()..).next()?.1.check());
        self.lowest_limit.is_some_and(|limit| self.peaks.values().sum::<usize>() > limit)
            && original.is_some_and(|it| record.check() == Some(&Check { output: "".into(), ..it.clone() }))
    }
}

fn limit(node: &Node) -> usize {
    let max = node.config().registry.records_bytes_max;
    max - max / MARGIN
}
