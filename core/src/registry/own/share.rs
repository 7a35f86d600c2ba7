//! Limits the part of the catalog that one agent can fill, so that a leaking client harms only its own host.

use super::LocalRecords;
use super::register::{check_of, relabeled_checks};
use crate::config;
use crate::context::Context;
use crate::registry::check::{Check, CheckSpec, Health};
use crate::registry::command::{RegistryCommand, RegistryError};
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
        let key = |node: &Text, kind, id: &Text| Key::new(&self.me, node, kind, id);
        let instance = |node: &Text, id: &Text, service: &Service| {
            // Each check has a copy of its instance's tags.
            let checks = self.checks.of_instance(id).filter_map(|id| table.get(&key(node, Kind::Check, id)));
            let checks =
                relabeled_checks(checks, service).into_iter().map(|(key, it)| (key, Body::Check(it.into())));
            let records = checks.chain([(key(node, Kind::Service, id), Body::Service(service.clone()))]);
            records.map(|(key, body)| growth(table, &key, &body)).sum::<usize>()
        };
        let check = |node: &Text, id: &Text, check: Check| {
            let key = key(node, Kind::Check, id);
            let output =
                table.get(&key).and_then(Record::check).map_or(&check.output, |it| &it.output).clone();
            growth(table, &key, &Body::Check(Check { output, ..check }.into()))
        };
        let own_check = |spec: &CheckSpec, service: &Service| {
            check(&self.me, &spec.id, check_of(spec, Health::Critical, &Text::default(), service))
        };
        let bytes = match command {
            RegistryCommand::Register { id, service, checks, .. } => {
                instance(&self.me, id, service)
                    + checks.iter().map(|it| own_check(it, service)).sum::<usize>()
            }
            RegistryCommand::RegisterCheck(spec) => {
                own_check(spec, self.service(table, &spec.service_id).unwrap_or(&Service::default()))
            }
            RegistryCommand::Write(write) => {
                let node = &write.node;
                let info = write.info.iter().filter(|_| *node != self.me).map(|info| {
                    growth(table, &key(node, Kind::Node, &Text::default()), &Body::Node(info.clone().into()))
                });
                let service = write.service.iter().map(|(id, service)| instance(node, id, service));
                info.chain(service)
                    .chain(write.checks.iter().map(|(id, it)| check(node, id, it.clone())))
                    .sum()
            }
            _ => 0,
        };
        self.check_growth(cx, bytes)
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
