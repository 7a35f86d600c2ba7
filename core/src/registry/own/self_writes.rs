//! Catalog writes about this agent itself: they are registered as if they had been sent to its own API.
//!
//! They cannot change the agent's node record or the results of its probes.

use alloc::string::ToString;
use alloc::vec::Vec;

use super::validate::REGISTERED_MAX;
use super::{LocalRecords, OwnCheck};
use crate::context::Context;
use crate::registry::anti_entropy::reachability::NODE_UNREACHABLE;
use crate::registry::check::{Check, CheckSpec, Health, Probe};
use crate::registry::command::{Erase, Erased, RegistryError, Write};
use crate::registry::limits::fits;
use crate::registry::record::{Body, Kind, Record, Update};
use crate::registry::service::{Service, Text};
use crate::registry::table::Table;

/// The check that shows whether a member is alive, which only its membership decides.
const MEMBERSHIP: &str = "serfHealth";

impl LocalRecords {
    /// Registers what is written about this agent, all of it or nothing. What is written about the node itself
    /// is ignored.
    pub(crate) fn write_about_me(
        &mut self,
        cx: &mut Context,
        table: &mut Table,
        write: Write,
    ) -> Result<(), RegistryError> {
        let Write { mut service, mut checks, .. } = write;
        if let Some(id) = self.removed_check_in(table, &checks) {
            return Err(RegistryError::RemovedCheck(id.to_string()));
        }
        checks.retain(|(id, check)| !self.repeats_own_result(id, check));
        let mut configured = None;
        if let Some((id, new)) = &mut service
            && let Some(old) = self.service(table, id).filter(|old| old.enable_tag_override || **old == *new)
        {
            *new = Service { tags: new.tags.clone(), ..old.clone() };
            // Neither new tags nor an unchanged copy take an instance away from its configuration file.
            configured = self.configured.get(&self.key(Kind::Service, id)).cloned();
        }
        self.may_write(cx, table, service.as_ref(), &checks)?;
        if let Some((id, service)) = service {
            self.register(cx, table, &id, service, Vec::new(), false)?;
            self.configured.extend(configured);
        }
        for (id, check) in checks {
            let key = self.key(Kind::Check, &id);
            let record = if self.check(&id).is_some_and(|known| matches!(known.spec.probe, Probe::Ttl(_))) {
                // An unchanged copy says nothing about the service, so it must not renew the TTL.
                let is_copy = |old: &Check| {
                    (&old.kind, old.status, &old.output) == (&check.kind, check.status, &check.output)
                };
                if !table.get(&key).and_then(Record::check).is_some_and(is_copy) {
                    self.report(cx, table, &id, check.status, &check.output)?;
                }
                table.get(&key).and_then(Record::check).cloned()
            } else {
                self.replace_check(cx, table, fixed_check(&id, &check), check.output);
                self.new_record(table, &id).map(|record| Check { kind: check.kind, ..record })
            };
            // The definition is for other programs. It exists only in the record, and this agent does not run it.
            if let Some(record) = record {
                self.write(
                    cx,
                    table,
                    key,
                    Body::Check(Check { definition: check.definition, ..record }.into()),
                );
            }
        }
        Ok(())
    }

    /// Whether a check's status comes from this agent, and not from clients.
    fn sets_status_of(&self, id: &str) -> bool {
        let is_run = |probe: &Probe| matches!(probe, Probe::Run { .. } | Probe::Maintenance);
        [MEMBERSHIP, NODE_UNREACHABLE].contains(&id)
            || self.check(id).is_some_and(|known| is_run(&known.spec.probe))
    }

    /// Finds an outdated copy of a check that this agent has since removed. Nothing would ever update its status again.
    fn removed_check_in<'a>(&self, table: &Table, checks: &'a [(Text, Check)]) -> Option<&'a Text> {
        // Tombstones do not survive a restart, but only a copy of an entry includes the membership check.
        let is_written_back = checks.iter().any(|(id, _)| **id == *MEMBERSHIP);
        let was_removed = |id| matches!(table.latest(&self.key(Kind::Check, id)), Some(Update::Delete(..)));
        let is_copy = |id, check: &Check| {
            *check.kind == *Probe::Maintenance.kind()
                || Probe::is_kind(&check.kind)
                    && check.definition.is_none()
                    && (is_written_back || was_removed(id))
        };
        checks
            .iter()
            .find(|(id, check)| is_copy(id, check) && self.check(id).is_none() && **id != *NODE_UNREACHABLE)
            .map(|(id, _)| id)
    }

    /// Whether a client has only sent back a check whose status this agent sets. The output is not compared, because it
    /// can change with every probe.
    fn repeats_own_result(&self, id: &str, check: &Check) -> bool {
        let is_same = match self.check(id) {
            _ if id == MEMBERSHIP => check.status == Health::Passing && check.service_id.is_empty(),
            _ if id == NODE_UNREACHABLE => check.status == Health::Critical && check.service_id.is_empty(),
            Some(OwnCheck { spec, status, .. }) => {
                (status, &spec.name, &spec.notes, &spec.service_id)
                    == (check.status, &check.name, &check.notes, &check.service_id)
            }
            None => false,
        };
        is_same && check.definition.is_none() && self.sets_status_of(id)
    }

    fn may_write(
        &self,
        cx: &Context,
        table: &Table,
        service: Option<&(Text, Service)>,
        checks: &[(Text, Check)],
    ) -> Result<(), RegistryError> {
        let keys = checks.iter().map(|(id, _)| self.key(Kind::Check, id));
        self.has_room(cx, table, keys.chain(service.map(|(id, _)| self.key(Kind::Service, id))))?;
        for (id, check) in checks {
            if self.sets_status_of(id) {
                return Err(RegistryError::Probed(id.to_string()));
            }
            let of = &check.service_id;
            let new = service.filter(|(id, _)| id == of).map(|(_, service)| service);
            let its = match new.or_else(|| self.service(table, of)) {
                None if !of.is_empty() => {
                    return Err(RegistryError::NoService(of.to_string()));
                }
                its => its.cloned().unwrap_or_default(),
            };
            self.check_fits(&fixed_check(id, check), &check.output, &its)?;
            let record = Check { service_name: its.name, service_tags: its.tags, ..check.clone() };
            fits(&self.key(Kind::Check, id), &Body::Check(record.into()), REGISTERED_MAX)?;
        }
        Ok(())
    }

    /// Removes something that is registered here.
    pub(crate) fn erase_about_me(
        &mut self,
        cx: &mut Context,
        table: &mut Table,
        erase: &Erase,
    ) -> Result<(), RegistryError> {
        match &erase.what {
            // This agent answers, so it is alive.
            Erased::Node => return Err(RegistryError::IsAlive(self.me.to_string())),
            Erased::Service(id) => self.deregister(cx, table, id),
            Erased::Check(id) => self.deregister_check(cx, table, id),
        };
        Ok(())
    }
}

/// A check without a probe: it keeps the status that was written.
fn fixed_check(id: &Text, check: &Check) -> CheckSpec {
    CheckSpec {
        id: id.clone(),
        name: check.name.clone(),
        notes: check.notes.clone(),
        service_id: check.service_id.clone(),
        status: Some(check.status),
        ..CheckSpec::default()
    }
}
