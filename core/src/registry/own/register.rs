//! Registering and deregistering instances and checks at this agent.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;

use super::{LocalRecords, validate};
use crate::collections::shared_code::InsertAll as _;
use crate::context::Context;
use crate::registry::check::{Check, CheckSpec, Health, Probe};
use crate::registry::command::{RegistryCommand, RegistryError};
use crate::registry::limits::fits;
use crate::registry::record::{Body, Key, Kind, Record};
use crate::registry::service::{Service, Text};
use crate::registry::table::Table;

/// The ID of the critical check that is registered while a node is in maintenance mode.
pub const NODE_MAINTENANCE: &str = "_node_maintenance";
/// The ID prefix of the critical check that is registered while a service instance is in maintenance mode. The full
/// check ID is this prefix followed by the instance's ID.
pub const SERVICE_MAINTENANCE: &str = "_service_maintenance:";

const DEFAULT_SERVICE_REASON: &str =
    "Maintenance mode is enabled for this service, but no reason was provided. This is a default message.";
const DEFAULT_NODE_REASON: &str =
    "Maintenance mode is enabled for this node, but no reason was provided. This is a default message.";

impl LocalRecords {
    /// Registers an instance with its checks, replacing one with the same ID.
    pub(crate) fn register(
        &mut self,
        cx: &mut Context,
        table: &mut Table,
        id: &Text,
        service: Service,
        checks: Vec<CheckSpec>,
        replace_checks: bool,
    ) -> Result<(), RegistryError> {
        let key = self.key(Kind::Service, id);
        let body = Body::Service(service.clone());
        validate::service_fits(&key, &body)?;
        let keys = checks.iter().map(|spec| self.key(Kind::Check, &spec.id));
        self.has_room(cx, table, keys.chain([key.clone()]))?;
        let bound: Vec<CheckSpec> =
            checks.into_iter().map(|spec| CheckSpec { service_id: id.clone(), ..spec }).collect();
        bound.iter().try_for_each(|spec| self.check_fits(spec, &"".into(), &service))?;
        let named: BTreeSet<&Text> = bound.iter().map(|spec| &spec.id).insert_all();
        let others: Vec<Text> =
            self.checks.of_instance(id).filter(|check| !named.contains(*check)).cloned().collect();
        let mut relabeled = self.relabeled_checks(table, &self.me, id, &service);
        relabeled.retain(|(key, _)| !replace_checks && !named.contains(&key.id));
        for (key, check) in &relabeled {
            let without_output = Check { output: "".into(), ..check.clone() };
            fits(key, &Body::Check(without_output.into()), validate::REGISTERED_MAX)?;
        }
        self.configured.remove(&key);
        self.write(cx, table, key, body);
        for (key, check) in relabeled {
            self.write(cx, table, key, Body::Check(check.into()));
        }
        if replace_checks {
            others.iter().for_each(|other| self.deregister_check(cx, table, other));
        }
        bound.into_iter().for_each(|spec| self.put_check(cx, table, spec, "".into()));
        Ok(())
    }

    /// Registers a check of the node, or of an instance that is registered here.
    pub(crate) fn register_check(
        &mut self,
        cx: &mut Context,
        table: &mut Table,
        spec: CheckSpec,
    ) -> Result<(), RegistryError> {
        let service = if spec.service_id.is_empty() {
            Service::default()
        } else {
            self.service(table, &spec.service_id)
                .ok_or_else(|| RegistryError::NoService(spec.service_id.to_string()))?
                .clone()
        };
        self.has_room(cx, table, [self.key(Kind::Check, &spec.id)])?;
        self.check_fits(&spec, &"".into(), &service)?;
        self.put_check(cx, table, spec, "".into());
        Ok(())
    }

    /// Whether an existing record is an instance or a check that a client has registered on this node.
    pub(crate) fn is_by_client(&self, key: &Key) -> bool {
        key.node == self.me && key.kind != Kind::Node && !self.configured.contains(key)
    }

    /// The records that belong to a configuration file once it has made this registration. A file that only adds checks
    /// to a client's instance does not take the instance over.
    pub(crate) fn keys_defined_by(&self, table: &Table, command: &RegistryCommand) -> Vec<Key> {
        let key_of = |spec: &CheckSpec| self.key(Kind::Check, &spec.id);
        match command {
            RegistryCommand::Register { id, service, checks, .. } => {
                let key = self.key(Kind::Service, id);
                let stays_with_client = self.service(table, id) == Some(service) && self.is_by_client(&key);
                checks.iter().map(key_of).chain((!stays_with_client).then_some(key)).collect()
            }
            RegistryCommand::RegisterCheck(spec) => Vec::from([key_of(spec)]),
            _ => Vec::new(),
        }
    }

    pub(super) fn service<'t>(&self, table: &'t Table, id: &str) -> Option<&'t Service> {
        table.get(&self.key(Kind::Service, id))?.service()
    }

    /// Whether a check may be registered. `output` is its last output, if that is known.
    pub(super) fn check_fits(
        &self,
        spec: &CheckSpec,
        output: &Text,
        service: &Service,
    ) -> Result<(), RegistryError> {
        validate::check_fits(&self.key(Kind::Check, &spec.id), spec, output, service)
    }

    /// Registers a check, replacing one with the same ID. `output` is its last output, if known.
    pub(super) fn put_check(&mut self, cx: &mut Context, table: &mut Table, spec: CheckSpec, output: Text) {
        let id = spec.id.clone();
        self.replace_check(cx, table, spec, output);
        self.write_new_check(cx, table, &id);
    }

    /// As [`put_check`](Self::put_check), but the caller writes the check's record.
    pub(super) fn replace_check(
        &mut self,
        cx: &mut Context,
        table: &mut Table,
        spec: CheckSpec,
        output: Text,
    ) {
        let id = spec.id.clone();
        let before = self.stop_check(cx, &id);
        self.configured.remove(&self.key(Kind::Check, &id));
        if before.as_ref().is_some_and(|old| old.spec.service_id != spec.service_id) {
            // For the instance that the check moves to, it is a new one.
            self.erase(cx, table, self.key(Kind::Check, &id));
        }
        if matches!(spec.probe, Probe::Run { .. }) && spec.status.is_some_and(|it| it != Health::Critical) {
            self.start_heartbeat(cx);
        }
        let starts_healthy = before.is_none() && spec.status.is_some_and(|it| it != Health::Critical);
        if matches!(spec.probe, Probe::Ttl(_)) && starts_healthy {
            self.record_running(cx);
        }
        self.start_check(cx, spec, before.as_ref(), output);
    }

    /// Removes an instance and its checks.
    pub(crate) fn deregister(&mut self, cx: &mut Context, table: &mut Table, id: &str) {
        let checks: Vec<Text> = self.checks.of_instance(id).cloned().collect();
        checks.iter().for_each(|check| self.deregister_check(cx, table, check));
        self.erase(cx, table, self.key(Kind::Service, id));
    }

    pub(crate) fn deregister_check(&mut self, cx: &mut Context, table: &mut Table, id: &str) {
        self.stop_check(cx, id);
        self.erase(cx, table, self.key(Kind::Check, id));
    }

    /// Starts maintenance mode for an instance or the node; without a reason, ends it.
    pub(crate) fn maintain(
        &mut self,
        cx: &mut Context,
        table: &mut Table,
        service: Option<&Text>,
        reason: Option<&str>,
    ) -> Result<(), RegistryError> {
        let (id, name, default) = match service {
            Some(service) => {
                if self.service(table, service).is_none() {
                    return Err(RegistryError::UnknownService(service.to_string()));
                }
                let id = format!("{SERVICE_MAINTENANCE}{service}");
                (Text::from(id), "Service Maintenance Mode", DEFAULT_SERVICE_REASON)
            }
            None => (NODE_MAINTENANCE.into(), "Node Maintenance Mode", DEFAULT_NODE_REASON),
        };
        let Some(reason) = reason else {
            self.deregister_check(cx, table, &id);
            return Ok(());
        };
        if self.check(&id).is_some() {
            return Ok(());
        }
        let spec = CheckSpec {
            id,
            name: name.into(),
            notes: if reason.is_empty() { default } else { reason }.into(),
            service_id: service.cloned().unwrap_or_else(|| "".into()),
            status: Some(Health::Critical),
            probe: Probe::Maintenance,
            ..CheckSpec::default()
        };
        self.register_check(cx, table, spec)
    }

    /// New versions of an instance's checks that show another name or other tags than `service` has. Fabio routes by those
    /// fields.
    pub(super) fn relabeled_checks(
        &self,
        table: &Table,
        node: &Text,
        id: &Text,
        service: &Service,
    ) -> Vec<(Key, Check)> {
        let relabel = |record: &Record| {
            let old = record.check().filter(|it| {
                it.service_id == *id && (it.service_name != service.name || it.service_tags != service.tags)
            })?;
            let (service_name, service_tags) = (service.name.clone(), service.tags.clone());
            Some((record.key().clone(), Check { service_name, service_tags, ..old.clone() }))
        };
        if *node == self.me {
            let checks = self.checks.of_instance(id).filter_map(|id| table.get(&self.key(Kind::Check, id)));
            return checks.filter_map(relabel).collect();
        }
        // The checks of external nodes have no index, so they are searched only when the instance changes.
        match table.get(&Key::new(&self.me, node, Kind::Service, id)).and_then(Record::service) {
            Some(old) if old.name != service.name || old.tags != service.tags => {
                self.records_about(table, node).filter_map(relabel).collect()
            }
            _ => Vec::new(),
        }
    }
}

/// The record's content for a check.
pub(super) fn check_of(spec: &CheckSpec, status: Health, output: &Text, service: &Service) -> Check {
    Check {
        name: spec.name.clone(),
        status,
        notes: spec.notes.clone(),
        output: output.clone(),
        service_id: spec.service_id.clone(),
        service_name: service.name.clone(),
        service_tags: service.tags.clone(),
        kind: spec.probe.kind().into(),
        definition: None,
    }
}
