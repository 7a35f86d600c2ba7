//! Recovers the changes that the previous run gossiped but could not save, as on a read-only, failing or hung disk.
//!
//! An owner normally overrides whatever peers say about its records. With an outdated log, that would revive instances that
//! were removed, drained or failing. So if a peer has a later version from the run that wrote the log, the owner repeats
//! that change. It never recovers a change that would make an instance healthier, and never overrides a change of this run.
//! A run that meets no peer cannot recover anything, so it leaves the task to the next run.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::time::Duration;

use super::{LocalRecords, NODE_MAINTENANCE, Recovered, SERVICE_MAINTENANCE};
use crate::collections::shared_code::InsertAll as _;
use crate::context::Context;
use crate::interface::time::Time;
use crate::registry::check::{Check, CheckSpec, Health, Probe};
use crate::registry::command::{Erase, Erased};
use crate::registry::record::{Body, Key, Kind, Record, Stamp, Update};
use crate::registry::service::{Service, Text};
use crate::registry::table::Table;

/// How long after meeting its first peer a node accepts lost changes. By then, it has overridden them at all peers.
const WINDOW: Duration = Duration::from_secs(120);
/// Maximum number of instances that a node asks a peer about.
const QUERIED_MAX: usize = 4096;
/// The output of a recovered check. Peers have its result, but not its definition.
const DEFINITION_LOST: &str =
    "This check was not saved before the agent restarted. Register it again, or deregister it.";

/// What this run has read from the log.
#[derive(Clone, Debug)]
pub(super) struct Restored {
    /// The run that wrote the log.
    generation: u64,
    /// The log has all changes up to this one.
    last_saved: Stamp,
    /// The restored records that no client has changed since.
    unchanged: BTreeSet<Key>,
    /// The end of the [`WINDOW`], once it has begun.
    until: Option<Time>,
}

impl Restored {
    /// `None` if the log has no registrations.
    pub(super) fn of(recovered: &Recovered, me: &str) -> Option<Box<Restored>> {
        let updates = || recovered.records.iter().map(|it| &it.update);
        let is_registration = |key: &&Key| {
            *key.owner == *me && !key.is_property() && (key.kind != Kind::Node || key.is_external())
        };
        updates().map(Update::key).find(is_registration)?;
        let last_saved = recovered.unconfirmed_after.or_else(|| updates().map(Update::stamp).max())?;
        let unchanged =
            recovered.records.iter().filter(|it| it.is_unconfirmed || recovered.unconfirmed_after.is_none());
        let unchanged = unchanged.map(|it| it.update.key()).filter(is_registration).cloned().insert_all();
        Some(Box::new(Restored { generation: recovered.generation, last_saved, unchanged, until: None }))
    }
}

impl LocalRecords {
    /// The last saved change of earlier runs, until this run meets a peer that can report later ones.
    pub(crate) fn unconfirmed_after(&self) -> Option<Stamp> {
        self.restored.as_ref().filter(|it| it.until.is_none()).map(|it| it.last_saved)
    }

    /// Whether a change after [`unconfirmed_after`](Self::unconfirmed_after) would still apply to this record.
    pub(crate) fn is_unconfirmed(&self, key: &Key) -> bool {
        self.restored.as_ref().is_some_and(|it| it.until.is_none() && it.unchanged.contains(key))
    }

    /// Keeps a lost change from overriding what this run has learned about a record.
    pub(super) fn mark_current(&mut self, key: &Key) {
        if let Some(restored) = &mut self.restored {
            restored.unchanged.remove(key);
        }
    }

    /// Called while this node has peers. The first call returns the instances to fetch from one of them: those that got a
    /// new stamp only because their health has changed. A comparison would replace their tombstones without reporting them.
    pub(crate) fn take_lost_write_queries(&mut self, cx: &Context, table: &Table) -> Vec<Update> {
        self.restored.take_if(|it| it.until.is_some_and(|until| until <= cx.now));
        let Some(restored) = self.restored.as_mut().filter(|it| it.until.is_none()) else {
            return Vec::new();
        };
        restored.until = Some(cx.now + WINDOW);
        let is_restamped = |key: &&Key| {
            key.kind != Kind::Check && table.get(key).is_some_and(|it| it.stamp() > restored.last_saved)
        };
        let keys = restored.unchanged.iter().filter(is_restamped).take(QUERIED_MAX);
        keys.map(|key| Update::Delete(key.clone(), restored.last_saved)).collect()
    }

    /// Repeats the change that `received` describes, if the previous run made it and the log lacks it.
    pub(super) fn recover_lost_write(&mut self, cx: &mut Context, table: &mut Table, received: &Update) {
        let (key, stamp) = (received.key(), received.stamp());
        let is_lost = |it: &&Restored| stamp.generation <= it.generation && stamp > it.last_saved;
        let Some(restored) = self.restored.as_deref().filter(is_lost) else { return };
        let is_unchanged = restored.unchanged.contains(key);
        match received {
            Update::Delete(..) if is_unchanged => self.recover_removal(cx, table, key),
            Update::Delete(..) => {}
            Update::Put(record) => match record.body() {
                Body::Service(service) if is_unchanged => self.recover_instance(cx, table, key, service),
                Body::Check(check) if is_unchanged => self.recover_status(cx, table, key, check),
                Body::Check(check) if table.latest(key).is_none() && !key.is_transient() => {
                    self.recover_check(cx, table, record, check);
                }
                _ => {}
            },
        }
    }

    fn recover_removal(&mut self, cx: &mut Context, table: &mut Table, key: &Key) {
        match (key.kind, key.is_external()) {
            // A start registers the services of the configuration files again.
            (Kind::Service, false) if self.is_by_client(key) => self.deregister(cx, table, &key.id),
            (Kind::Service, true) => {
                let erase = Erase { node: key.node.clone(), what: Erased::Service(key.id.clone()) };
                self.erase_external(cx, table, &erase);
            }
            (Kind::Node, true) => _ = self.release_node(cx, table, &key.node),
            _ => {}
        }
    }

    /// The saved address may be dead, and the saved tags may name a former primary.
    fn recover_instance(&mut self, cx: &Context, table: &mut Table, key: &Key, lost: &Service) {
        let Some(saved) = table.get(key).and_then(Record::service) else { return };
        let service = match (self.configured.contains(key), saved.enable_tag_override) {
            (false, _) => lost.clone(),
            (true, true) => Service { tags: lost.tags.clone(), ..saved.clone() },
            (true, false) => return,
        };
        if service != *saved {
            let relabeled = self.relabeled_checks(table, &key.node, &key.id, &service);
            self.write(cx, table, key.clone(), Body::Service(service));
            for (key, check) in relabeled {
                // The status of the check may be outdated too.
                let is_unchanged = self.restored.as_ref().is_some_and(|it| it.unchanged.contains(&key));
                self.write(cx, table, key.clone(), Body::Check(check.into()));
                if let Some(restored) = self.restored.as_mut().filter(|_| is_unchanged) {
                    restored.unchanged.insert(key);
                }
            }
        }
    }

    fn recover_status(&mut self, cx: &mut Context, table: &mut Table, key: &Key, lost: &Check) {
        let Some(saved) = table.get(key).and_then(Record::check).filter(|it| it.status < lost.status) else {
            return;
        };
        if key.is_external() {
            let check = Check { status: lost.status, output: lost.output.clone(), ..saved.clone() };
            self.write(cx, table, key.clone(), Body::Check(check.into()));
        } else if self.check(&key.id).is_some_and(|it| !matches!(it.spec.probe, Probe::Run { .. })) {
            self.restore_status(cx, table, &key.id, lost.status, &lost.output);
        }
    }

    /// Adds a failing check that the log lacks, such as that of maintenance mode.
    fn recover_check(&mut self, cx: &mut Context, table: &mut Table, record: &Record, lost: &Check) {
        let key = record.key();
        if lost.status == Health::Passing || record.subject().is_none_or(|it| table.get(&it).is_none()) {
            return;
        }
        if key.is_external() {
            return self.write(cx, table, key.clone(), Body::Check(lost.clone().into()));
        }
        let is_maintenance = *key.id == *NODE_MAINTENANCE || key.id.starts_with(SERVICE_MAINTENANCE);
        let spec = CheckSpec {
            id: key.id.clone(),
            name: lost.name.clone(),
            notes: lost.notes.clone(),
            service_id: lost.service_id.clone(),
            status: Some(lost.status),
            probe: if is_maintenance { Probe::Maintenance } else { Probe::Fixed },
            ..CheckSpec::default()
        };
        let output: Text = if is_maintenance { "" } else { DEFINITION_LOST }.into();
        let service = self.service(table, &lost.service_id).cloned().unwrap_or_default();
        if self.has_room(cx, table, [key.clone()]).is_ok()
            && self.check_fits(&spec, &output, &service).is_ok()
        {
            self.put_check(cx, table, spec, output);
        }
    }
}
