//! External nodes: they run no agent, and are registered through this one.

use alloc::string::ToString;
use alloc::vec::Vec;

use super::LocalRecords;
use super::register::relabeled_checks;
use crate::context::Context;
use crate::lamport::LamportTime;
use crate::registry::command::{Erase, Erased, RegistryError, Write};
use crate::registry::encoding::RECORD_MAX;
use crate::registry::limits::fits;
use crate::registry::node::NodeInfo;
use crate::registry::record::{Body, Key, Kind, Record};
use crate::registry::service::{Service, Text};
use crate::registry::table::Table;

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
        if let Some((id, new)) = &service
            && let Some(old) =
                table.get(&Key::new(&self.me, &node, Kind::Service, id)).and_then(Record::service)
            && (old.name != new.name || old.tags != new.tags)
        {
            let others = self.records_about(table, &node).filter(|record| {
                record.check().is_some_and(|it| it.service_id == *id)
                    && checks.iter().all(|(id, _)| *id != record.key().id)
            });
            let relabeled = relabeled_checks(others, new);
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
        self.has_room(cx, table, records.iter().map(key_of))?;
        self.release_node(cx, table, &claim.node);
        for record in records.iter().filter(|record| record.node().is_none()) {
            // An instance keeps its age, which decides elections.
            let (key, body, time) = (key_of(record), record.body().clone(), record.registered_at());
            self.unsaved.insert(key.clone());
            self.put_record(cx, table, key, body, time);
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

    fn records_about<'t>(&'t self, table: &'t Table, node: &'t Text) -> impl Iterator<Item = &'t Record> {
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
