//! R7 across restarts: confirmed writes are on disk.

use std::collections::BTreeMap;

use tidings_core::Token;
use tidings_core::registry::RegistryView;
use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::record::{Key, Kind, Stamp};

use super::issued::{Issued, key_of};
use crate::check::context::CheckContext;
use crate::machine::host::Host;
use crate::watch::Violation;

/// The writes that a host has confirmed as durable.
#[derive(Clone, Debug, Default)]
pub(super) struct Writes {
    /// Requests that were executed but not yet answered, each with the key and stamp that it wrote.
    open: BTreeMap<Token, (Key, Stamp)>,
    /// The latest confirmed stamp of each key.
    confirmed: BTreeMap<Key, Stamp>,
}

impl Writes {
    /// Records that a service registration or deregistration was executed.
    pub(super) fn carried_out(
        &mut self,
        cx: CheckContext<'_>,
        issued: &Issued,
        token: Token,
        command: &RegistryCommand,
    ) {
        let (RegistryCommand::Register { id, .. } | RegistryCommand::Deregister(id)) = command else {
            return;
        };
        let key = key_of(cx.name, cx.name, Kind::Service, id);
        // Deregistering a service that was lost with the disk writes nothing, and does not confirm the lost version.
        if let Some(stamp) = issued.last(&key)
            && (matches!(command, RegistryCommand::Register { .. }) || issued.deleted_since(&key, stamp))
        {
            self.open.insert(token, (key, stamp));
        }
    }

    pub(super) fn replied(&mut self, token: Token, succeeded: bool) {
        let Some((key, stamp)) = self.open.remove(&token).filter(|_| succeeded) else { return };
        self.confirmed_elsewhere(key, stamp);
    }

    /// Records that one of this host's writes was confirmed, possibly at another host.
    pub(super) fn confirmed_elsewhere(&mut self, key: Key, stamp: Stamp) {
        let confirmed = self.confirmed.entry(key).or_default();
        *confirmed = stamp.max(*confirmed);
    }

    /// Checks the state that a restarted process has restored.
    pub(super) fn restarted<R>(
        &mut self,
        cx: CheckContext<'_>,
        host: &Host<R>,
        issued: &Issued,
        view: &RegistryView,
    ) -> Option<Violation> {
        self.open.clear();
        if host.disk.is_other() || !host.config().registry.durable {
            self.confirmed.clear();
            return None;
        }
        let lost = self.confirmed.iter().find(|(key, stamp)| match view.get(key) {
            Some(record) => record.stamp() < **stamp,
            None => !issued.deleted_since(key, **stamp),
        });
        lost.map(|(key, stamp)| {
            let what = format!(
                "the node acknowledged a catalog write, but lost it in a restart (node {}, ID {}, version \
                     {stamp})",
                key.node, key.id
            );
            cx.violation(invariant!(R7), "", what)
        })?
    }
}
