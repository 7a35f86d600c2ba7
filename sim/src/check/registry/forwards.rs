//! R7 for forwarded catalog writes: once one is confirmed, the owner has written it durably.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidings_core::Token;
use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::record::{Body, Key, Kind, Record, Stamp};
use tidings_core::registry::service::Service;

use super::issued::Issued;
use crate::check::context::CheckContext;
use crate::net::HostId;
use crate::watch::Violation;

/// Forwarded writes that await their reply.
#[derive(Clone, Debug, Default)]
pub(super) struct Forwards(BTreeMap<(HostId, Token), (Key, Service)>);

impl Forwards {
    /// Records a request that is forwarded to `owner`.
    pub(super) fn on_request(
        &mut self,
        at: HostId,
        token: Token,
        owner: Arc<str>,
        command: &RegistryCommand,
    ) {
        let RegistryCommand::Write(write) = command else { return };
        let Some((id, service)) = &write.service else { return };
        let key = Key { owner, node: write.node.clone(), kind: Kind::Service, id: id.clone() };
        self.0.insert((at, token), (key, service.clone()));
    }

    /// Handles a reply. If it confirms a forwarded write, returns the key and stamp that the owner wrote.
    pub(super) fn answered(
        &mut self,
        cx: CheckContext<'_>,
        issued: &Issued,
        token: Token,
        succeeded: bool,
    ) -> Result<Option<(Key, Stamp)>, Violation> {
        let Some((key, service)) = self.0.remove(&(cx.host, token)).filter(|_| succeeded) else {
            return Ok(None);
        };
        let expected = |stamp: Stamp| Record::of(0, key.clone(), stamp, Body::Service(service.clone()));
        let versions = issued.versions.get(&key).into_iter().flatten();
        let written = versions.filter(|(stamp, digest)| **digest == Some(expected(**stamp).digest()));
        match written.map(|(stamp, _)| *stamp).max() {
            Some(stamp) => Ok(Some((key, stamp))),
            None => {
                let what = format!(
                    "the node reported success for a forwarded write of service {}, but the service's owner, {}, \
                     never applied the write",
                    key.id, key.owner
                );
                let found = cx.violation(invariant!(R7), &key.owner, what);
                found.map_or(Ok(None), Err)
            }
        }
    }
}
