//! Limits the part of the catalog that one agent can fill, so that a leaking client harms only its own host.

use alloc::collections::BTreeMap;

use super::LocalRecords;
use super::register::check_of;
use crate::config;
use crate::context::Context;
use crate::registry::check::{Check, CheckSpec, Health};
use crate::registry::command::{RegistryCommand, RegistryError, Write};
use crate::registry::record::{Body, Key, Kind, Record, record_bytes};
use crate::registry::service::{Service, Text};
use crate::registry::table::Table;

/// An agent may fill one of this many parts. A share that depended on the member count would shrink as the cluster grows.
const SHARES: usize = 4;

/// Maximum memory of one agent's records, in bytes.
pub(crate) const fn share(config: &config::Registry) -> usize {
    config.records_bytes_max / SHARES
}

impl LocalRecords {
    /// Rejects a client's registration that would take this agent past its share. Configuration files cannot leak, and
    /// status changes and maintenance mode must always work.
    pub(crate) fn check_share(
        &self,
        cx: &Context,
        table: &Table,
        command: &RegistryCommand,
    ) -> Result<(), RegistryError> {
        let unlabeled = |spec: &CheckSpec| {
            (spec.id.clone(), check_of(spec, Health::Critical, &Text::default(), &Service::default()))
        };
        let bytes = match command {
            RegistryCommand::Register { id, service, checks, .. } => {
                let checks = checks.iter().map(unlabeled);
                let checks = checks.map(|(name, it)| (name, Check { service_id: id.clone(), ..it }));
                self.growth_of(table, &self.me, Some((id, service)), checks)
            }
            RegistryCommand::RegisterCheck(spec) => self.growth_of(table, &self.me, None, [unlabeled(spec)]),
            RegistryCommand::Write(Write { node, info, service, checks }) => {
                let info = info.as_ref().filter(|_| *node != self.me).map_or(0, |info| {
                    growth(
                        table,
                        &Key::new(&self.me, node, Kind::Node, &Text::default()),
                        &Body::Node(info.clone().into()),
                    )
                });
                let instance = service.as_ref().map(|(id, service)| (id, service));
                info + self.growth_of(table, node, instance, checks.iter().cloned())
            }
            _ => 0,
        };
        self.check_growth(cx, bytes)
    }

    /// Bytes that writing an instance and checks would add. Each check has a copy of its instance's name and tags.
    fn growth_of(
        &self,
        table: &Table,
        node: &Text,
        instance: Option<(&Text, &Service)>,
        checks: impl IntoIterator<Item = (Text, Check)>,
    ) -> usize {
        let key = |kind, id: &Text| Key::new(&self.me, node, kind, id);
        let mut written = BTreeMap::new();
        if let Some((id, service)) = instance {
            written.extend(self.relabeled_checks(table, node, id, service));
        }
        for (id, mut check) in checks {
            let new = instance.filter(|(id, _)| **id == check.service_id).map(|(_, service)| service);
            if let Some(service) =
                new.or_else(|| table.get(&key(Kind::Service, &check.service_id))?.service())
            {
                (check.service_name, check.service_tags) = (service.name.clone(), service.tags.clone());
            }
            let key = key(Kind::Check, &id);
            if let Some(old) = table.get(&key).and_then(Record::check) {
                check.output = old.output.clone();
            }
            written.insert(key, check);
        }
        let instance = instance.map(|(id, service)| (key(Kind::Service, id), Body::Service(service.clone())));
        let checks = written.into_iter().map(|(key, check)| (key, Body::Check(check.into())));
        checks.chain(instance).map(|(key, body)| growth(table, &key, &body)).sum()
    }

    /// As [`check_share`](Self::check_share), for a single record.
    pub(crate) fn check_share_for(
        &self,
        cx: &Context,
        table: &Table,
        key: &Key,
        body: &Body,
    ) -> Result<(), RegistryError> {
        if key.is_essential() { Ok(()) } else { self.check_growth(cx, growth(table, key, body)) }
    }

    fn check_growth(&self, cx: &Context, bytes: usize) -> Result<(), RegistryError> {
        let (size, max) = (self.bytes + bytes, share(&cx.config.registry));
        if bytes > 0 && size > max { Err(RegistryError::OverShare { size, max }) } else { Ok(()) }
    }

    /// A check's result cannot be rejected, so its output is shortened if it would exceed the share.
    pub(super) fn fit_output(&self, cx: &Context, table: &Table, key: &Key, body: Body) -> Body {
        match &body {
            Body::Check(check)
                if check.has_long_output() && self.check_share_for(cx, table, key, &body).is_err() =>
            {
                Body::Check(check.with_short_output().into())
            }
            _ => body,
        }
    }
}

/// Bytes that writing this record would add.
fn growth(table: &Table, key: &Key, body: &Body) -> usize {
    record_bytes(key, body).saturating_sub(table.get(key).map_or(0, Record::bytes))
}
