//! R1, R2, R5 and the record part of R6: the records that a host adds and drops.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidings_core::registry::RegistryView;
use tidings_core::registry::record::{Key, Kind, Record, Stamp};
use tidings_core::{Node, Status};

use super::issued::{Issued, of};
use crate::check::context::CheckContext;
use crate::util::hash::FastMap;
use crate::watch::{Violation, exercised};

#[derive(Clone, Debug, Default)]
pub(super) struct RecordHistory {
    /// Number of records stored for each owner.
    owners: FastMap<Arc<str>, usize>,
    /// The last stamps of deleted records, by owner.
    deleted: FastMap<Arc<str>, FastMap<Key, Stamp>>,
}

/// The context in which a record's change is checked.
pub(super) struct RecordScene<'a> {
    pub(super) cx: CheckContext<'a>,
    pub(super) node: &'a Node,
    pub(super) issued: &'a Issued,
    /// The host's current records.
    pub(super) view: &'a RegistryView,
    /// Members that the host has just forgotten.
    pub(super) forgotten: &'a BTreeSet<Arc<str>>,
    pub(super) tainted: bool,
}

impl RecordScene<'_> {
    fn status(&self, member: &str) -> Status {
        self.node.members().get(member).map_or(Status::None, tidings_core::Member::status)
    }

    /// The generation below which an owner's records are void.
    fn floor(&self, owner: &Arc<str>) -> u64 {
        let key = Key { owner: owner.clone(), node: owner.clone(), kind: Kind::Node, id: "".into() };
        self.view.get(&key).and_then(Record::node).map_or(0, |head| head.floor)
    }
}

impl RecordHistory {
    /// Counts the records that a host starts with.
    pub(super) fn begin(&mut self, view: &RegistryView) {
        for record in view.records() {
            *self.owners.entry(record.key().owner.clone()).or_default() += 1;
        }
    }

    pub(super) fn changed(
        &mut self,
        scene: &RecordScene<'_>,
        old: Option<&Record>,
        new: Option<&Record>,
    ) -> Option<Violation> {
        let owner = &old.or(new)?.key().owner;
        if scene.forgotten.contains(owner) {
            self.deleted.remove(owner);
        }
        let Some(new) = new else {
            self.owners.entry(owner.clone()).and_modify(|count| *count -= 1);
            return self.on_removed(scene, old?);
        };
        if old.is_none() {
            *self.owners.entry(owner.clone()).or_default() += 1;
        }
        self.on_stored(scene, old, new)
    }

    fn on_stored(&self, scene: &RecordScene<'_>, old: Option<&Record>, new: &Record) -> Option<Violation> {
        let (cx, owner) = (scene.cx, &new.key().owner);
        let wrong = |invariant: &str, what: String| cx.violation(invariant, owner, what);
        if !scene.tainted {
            exercised!(cx, R1);
        }
        if !scene.issued.has(new)
            && scene.issued.original_of(new).is_none()
            && !cx.exercised.excuses(invariant!(R1), scene.tainted)
        {
            return wrong(
                invariant!(R1),
                format!("the node stored a record that the record's owner never wrote: {}", of(new)),
            );
        }
        if old.is_some() {
            exercised!(cx, R2);
        }
        let drops_output = |old: &Record| {
            scene.issued.original_of(new) == Some(old.stamp()) && scene.issued.capacity.is_full(scene.node)
        };
        if let Some(old) =
            old.filter(|old| (old.stamp() >= new.stamp()) && !(scene.tainted && old.stamp() == new.stamp()))
            && !drops_output(old)
        {
            let what = format!(
                "the node replaced a record with a version that is not newer; before: {}; after: {}",
                of(old),
                of(new)
            );
            return wrong(invariant!(R2), what);
        }
        let floor = scene.floor(owner);
        if new.stamp().generation < floor {
            let what = format!(
                "the node stored a record from before its owner restarted, although the owner had declared such \
                 records obsolete (all generations below {floor}): {}",
                of(new)
            );
            return wrong(invariant!(R2), what);
        }
        let buried = self.deleted.get(owner).and_then(|deleted| deleted.get(new.key()));
        if let Some(buried) = buried.filter(|buried| **buried >= new.stamp()) {
            let what = format!(
                "the node brought back a deleted record: {}; the last version before the deletion was \
                 {buried}",
                of(new)
            );
            return wrong(invariant!(R5), what);
        }
        (scene.status(owner) == Status::None && !scene.forgotten.contains(owner)).then(|| {
            wrong(
                invariant!(R6),
                format!("the node stored a record whose owner is not in its member list: {}", of(new)),
            )
        })?
    }

    fn on_removed(&mut self, scene: &RecordScene<'_>, old: &Record) -> Option<Violation> {
        let owner = &old.key().owner;
        let status = scene.status(owner);
        if scene.forgotten.contains(owner) || status == Status::None {
            return None;
        }
        if old.stamp().generation < scene.floor(owner) || scene.issued.is_void(old) {
            return None;
        }
        if old.node().is_none() && scene.issued.capacity.may_evict(scene.node, owner) {
            return None;
        }
        if scene.issued.deleted_since(old.key(), old.stamp()) || scene.issued.published.is_outdated(old) {
            exercised!(scene.cx, R5);
            self.deleted.entry(owner.clone()).or_default().insert(old.key().clone(), old.stamp());
            return None;
        }
        // A full member first evicts the members that departed before it joined.
        let dead = matches!(status, Status::Failed | Status::Left);
        if dead && scene.issued.capacity.is_full(scene.node)
            || scene.cx.exercised.excuses(invariant!(R1), scene.tainted)
        {
            return None;
        }
        let what = format!(
            "the node removed a record that the record's owner never deleted: {}; the owner's status is {status:?}",
            of(old)
        );
        let invariant = if dead { invariant!(R6) } else { invariant!(R1) };
        scene.cx.violation(invariant, owner, what)
    }

    /// Checks that all records of forgotten members were dropped.
    pub(super) fn forgotten(&self, scene: &RecordScene<'_>) -> Option<Violation> {
        let left = |owner: &&Arc<str>| self.owners.get(*owner).is_some_and(|count| *count > 0);
        let unknown = |owner: &&Arc<str>| scene.status(owner) == Status::None;
        let owner = scene.forgotten.iter().find(|owner| left(owner) && unknown(owner))?;
        let what = format!(
            "the node removed {owner} from its member list, but still stores {} of that member's \
                 records",
            self.owners[owner]
        );
        scene.cx.violation(invariant!(R6), owner, what)
    }
}
