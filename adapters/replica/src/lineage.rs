//! How two stores are related. Replicas and agents use this one comparison.

use crate::status::StoreName;

/// What one store is to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lineage {
    Same,
    /// It was converted or recovered from the other.
    Successor,
    Predecessor,
    /// Both were converted or recovered from a third.
    Sibling,
    Unrelated,
}

impl Lineage {
    /// Each store is given by its ID and those of its predecessors.
    #[must_use]
    pub fn of((id, before): (&String, &[String]), (other, others_before): (&String, &[String])) -> Lineage {
        if id == other {
            Lineage::Same
        } else if before.contains(other) {
            Lineage::Successor
        } else if others_before.contains(id) {
            Lineage::Predecessor
        } else if before.iter().any(|id| others_before.contains(id)) {
            Lineage::Sibling
        } else {
            Lineage::Unrelated
        }
    }
}

impl StoreName {
    pub(crate) fn lineage(&self, other: &StoreName) -> Lineage {
        Lineage::of((&self.id, &self.predecessors), (&other.id, &other.predecessors))
    }
}
