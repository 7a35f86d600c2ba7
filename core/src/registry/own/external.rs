//! External nodes: they run no agent, and are registered through this one.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::vec::Vec;

use super::LocalRecords;
use crate::collections::shared_code::InsertAll as _;
use crate::context::Context;
use crate::interface::lamport::LamportTime;
use crate::registry::check::{Check, Health};
use crate::registry::command::{Erase, Erased, RegistryError, Write};
use crate::registry::encoding::RECORD_MAX;
use crate::registry::limits::fits;
use crate::registry::node::NodeInfo;
use crate::registry::record::{Body, Key, Kind, Record, placeholder_id};
use crate::registry::service::{Service, Text};
use crate::registry::table::Table;

/// The output of a placeholder check that an adopter has written.
const LOST_RESULT: &str =
    "A failing check was lost with the agent that had registered it. Register the check again.";

impl LocalRecords {
    /// Writes about an external node. `claimed` is the Lamport time for a node that is claimed with this.
    pub(crate) fn write_external(
        &mut self,
        cx: &Context,
        table: &mut Table,
        write: Write,
        claimed: LamportTime,
    ) -> Result<(), RegistryError> {
        let Write { node, info, service, mut checks } = write;
        let known = table.claim(&self.me, &node).and_then(Record::node);
        let claimed = known.filter(|known| !known.is_provisional()).map_or(claimed, |known| known.claimed);
        let info = info.or_else(|| known.cloned()).ok_or(RegistryError::NoAddress)?;
        let info = NodeInfo { claimed, floor: 0, ..info };
        for (_, check) in &mut checks {
            let instance = match &service {
                Some((id, new)) if *id == check.service_id => Some(new),
                _ => table
                    .get(&Key::new(&self.me, &node, Kind::Service, &check.service_id))
                    .and_then(Record::service),
            };
            if let Some(Service { name, tags, .. }) = instance {
                (check.service_name, check.service_tags) = (name.clone(), tags.clone());
            } else if !check.service_id.is_empty() {
                return Err(RegistryError::NoService(check.service_id.to_string()));
            }
        }
        // An adopter cannot tell which check was lost, so any check of the instance replaces its placeholder.
        let key_of = |id: &Text| Key::new(&self.me, &node, Kind::Check, id);
        let mut placeholders: BTreeSet<Key> =
            checks.iter().map(|(_, it)| key_of(&placeholder_id(&it.service_id))).insert_all();
        for (id, _) in &checks {
            placeholders.remove(&key_of(id));
        }
        if let Some((id, new)) = &service {
            let mut relabeled = self.relabeled_checks(table, &node, id, new);
            relabeled.retain(|(key, _)| checks.iter().all(|(id, _)| *id != key.id));
            checks.extend(relabeled.into_iter().map(|(key, check)| (key.id, check)));
        }
        let write = Write { node, info: Some(info), service, checks };
        let bodies: Vec<(Key, Body)> = write.into_records(&self.me).collect();
        self.has_room(cx, table, bodies.iter().map(|(key, _)| key.clone()))?;
        for (key, body) in &bodies {
            fits(key, body, RECORD_MAX)?;
        }
        for (key, body) in bodies {
            self.write(cx, table, key, body);
        }
        for key in placeholders {
            if table.get(&key).and_then(Record::check).is_some() {
                self.erase(cx, table, key);
            }
        }
        Ok(())
    }

    /// Becomes the provisional owner of an external node, given all the records of its former owner.
    ///
    /// # Errors
    /// [`RegistryError::TooMany`].
    pub(crate) fn adopt(
        &mut self,
        cx: &Context,
        table: &mut Table,
        records: &[Record],
    ) -> Result<(), RegistryError> {
        let me = self.me.clone();
        let key_of = |record: &Record| Key { owner: me.clone(), ..record.key().clone() };
        let Some((claim, info)) = records.iter().find_map(|it| Some((key_of(it), it.node()?))) else {
            return Ok(());
        };
        let lost: Vec<(Key, Check)> =
            lost_failures(records).map(|(key, check)| (Key { owner: me.clone(), ..key }, check)).collect();
        self.has_room(cx, table, records.iter().map(key_of).chain(lost.iter().map(|(key, _)| key.clone())))?;
        self.release_node(cx, table, &claim.node);
        for record in records.iter().filter(|record| record.node().is_none()) {
            // An instance keeps its age, which decides elections.
            let (key, body, time) = (key_of(record), record.body().clone(), record.registered_at());
            self.unsaved.insert(key.clone());
            self.put_record(cx, table, key, body, time);
        }
        for (key, check) in lost {
            self.write(cx, table, key, Body::Check(check.into()));
        }
        self.write(cx, table, claim, Body::Node(info.adopted().into()));
        Ok(())
    }

    /// Replaces a provisional claim by one that wins over the former owner's.
    pub(crate) fn confirm_claim(
        &mut self,
        cx: &Context,
        table: &mut Table,
        node: &Text,
        claimed: LamportTime,
    ) {
        let Some(claim) = table.claim(&self.me, node) else { return };
        if let Some(info) = claim.node().filter(|info| info.is_provisional()) {
            let (key, info) = (claim.key().clone(), NodeInfo { claimed, floor: 0, ..info.clone() });
            self.write(cx, table, key, Body::Node(info.into()));
        }
    }

    /// Removes what this agent wrote about an external node.
    pub(crate) fn erase_external(&mut self, cx: &Context, table: &mut Table, erase: &Erase) {
        let of_service = |record: &Record, id: &Text| {
            (record.key().kind == Kind::Service && record.key().id == *id)
                || record.check().is_some_and(|check| check.service_id == *id)
        };
        let keys: Vec<Key> = match &erase.what {
            Erased::Check(id) => Vec::from([Key::new(&self.me, &erase.node, Kind::Check, id)]),
            Erased::Node => {
                self.records_about(table, &erase.node).map(|record| record.key().clone()).collect()
            }
            Erased::Service(id) => self
                .records_about(table, &erase.node)
                .filter(|record| of_service(record, id))
                .map(|record| record.key().clone())
                .collect(),
        };
        for key in keys {
            self.erase(cx, table, key);
        }
    }

    pub(super) fn records_about<'t>(
        &'t self,
        table: &'t Table,
        node: &'t Text,
    ) -> impl Iterator<Item = &'t Record> {
        table.of_owner(&self.me).filter(move |record| record.key().node == *node)
    }

    /// Gives up an external node that another agent has claimed, or that has become a member. Returns whether this
    /// agent owned it. The node record exists whenever any other record of the node does, so a joining member costs no
    /// search.
    pub(crate) fn release_node(&mut self, cx: &Context, table: &mut Table, node: &Text) -> bool {
        let there = node != &self.me && table.claim(&self.me, node).is_some();
        if there {
            self.erase_external(cx, table, &Erase { node: node.clone(), what: Erased::Node });
        }
        there
    }
}

/// Placeholders for the failing checks of one node that have not reached this agent. Without them, the adoption would make
/// an instance healthy.
fn lost_failures(records: &[Record]) -> impl Iterator<Item = (Key, Check)> {
    let mut worst: BTreeMap<&str, Health> = BTreeMap::new();
    for check in records.iter().filter_map(Record::check) {
        let health = worst.entry(&check.service_id).or_insert(check.status);
        *health = check.status.max(*health);
    }
    // An owner that was rolled back to 0.5.0 has not updated the stamps of its earlier runs.
    let rolled_back = records.iter().map(Record::stamp).filter(|it| it.health().is_none()).max();
    let trusted_from = rolled_back.map_or(0, |it| it.generation);
    let subjects =
        records.iter().filter(move |it| it.check().is_none() && it.stamp().generation >= trusted_from);
    subjects.filter_map(move |record| {
        let known = ["", &*record.key().id].into_iter().filter_map(|id| worst.get(id).copied()).max();
        let status = record.stamp().health().filter(|it| *it > known.unwrap_or(Health::Passing))?;
        Some(record.placeholder(status, LOST_RESULT))
    })
}
