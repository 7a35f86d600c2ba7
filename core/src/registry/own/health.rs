//! Keeps the health in the stamps of this agent's instances and nodes current (`core/docs/registry.md#health-in-stamps`).

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::LocalRecords;
use crate::context::Context;
use crate::registry::check::Health;
use crate::registry::record::{Key, Kind, Record, Update};
use crate::registry::table::Table;

#[derive(Clone, Debug, Default)]
pub(super) struct HealthIndex {
    /// The number of checks of an instance or a node that have a status other than passing.
    failing: BTreeMap<(Key, Health), usize>,
    /// Instances whose stamp does not say passing. Only these can be affected when their node recovers.
    unhealthy: BTreeSet<Key>,
    /// Instances and nodes whose stamp may be outdated.
    changed: BTreeSet<Key>,
}

impl HealthIndex {
    /// Follows a change to one of this agent's records.
    pub(super) fn on_change(&mut self, key: &Key, old: Option<&Record>, new: Option<&Record>) {
        if key.kind == Kind::Check {
            let failure = |record: Option<&Record>| {
                let status = record?.check().map(|it| it.status).filter(|it| *it != Health::Passing)?;
                Some((record?.subject()?, status))
            };
            let (old, new) = (failure(old), failure(new));
            if old != new {
                old.into_iter().for_each(|it| self.count(it, -1));
                new.into_iter().for_each(|it| self.count(it, 1));
            }
        } else if !key.is_property() {
            if key.kind == Kind::Service && new.is_some_and(|it| it.stamp().health() > Some(Health::Passing))
            {
                self.unhealthy.insert(key.clone());
            } else {
                self.unhealthy.remove(key);
            }
            self.changed.extend(new.map(|_| key.clone()));
        }
    }

    fn count(&mut self, failure: (Key, Health), change: isize) {
        self.changed.insert(failure.0.clone());
        let count = self.failing.remove(&failure).unwrap_or(0).saturating_add_signed(change);
        if count > 0 {
            self.failing.insert(failure, count);
        }
    }

    /// The health for the next stamp of this key. That of an instance includes the checks of its node.
    pub(super) fn of(&self, key: &Key) -> Health {
        if self.failing.is_empty() || key.kind == Kind::Check {
            return Health::Passing;
        }
        let has = |status: &Health| {
            [key.clone(), key.of_node()].into_iter().any(|key| self.failing.contains_key(&(key, *status)))
        };
        [Health::Critical, Health::Warning].into_iter().find(has).unwrap_or(Health::Passing)
    }

    fn take_changed(&mut self) -> Vec<Key> {
        let mut keys = Vec::new();
        for key in core::mem::take(&mut self.changed) {
            if key.kind == Kind::Node {
                keys.extend(self.unhealthy.range(&key..).take_while(|it| it.node == key.node).cloned());
            }
            keys.push(key);
        }
        keys
    }
}

impl LocalRecords {
    /// Writes the instances and nodes again whose health has changed. Must run before changes are saved or sent.
    ///
    /// A failing node check changes only the node's stamp, so it costs the same for any number of instances.
    pub(crate) fn restamp_changed_health(&mut self, cx: &Context, table: &mut Table) {
        let mut replaced = BTreeSet::new();
        for key in self.health.take_changed() {
            let stamp = table.get(&key).map(Record::stamp);
            if let Some(stamp) = stamp.filter(|it| it.health() != Some(self.health.of(&key))) {
                replaced.insert(stamp);
                self.restamp(cx, table, &key);
            }
        }
        if !replaced.is_empty() {
            self.health.changed.clear();
            // A command writes an instance before its checks, and that version must not leave this agent.
            self.outbox.retain(|it| !matches!(it, Update::Put(record) if replaced.contains(&record.stamp())));
        }
    }
}
