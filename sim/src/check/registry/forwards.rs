//! R7 of what is written to a catalog and another agent decides: once it is confirmed, that agent has
//! written it, and keeps it.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidings_core::Token;
use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::record::{Body, Key, Kind, Record, Stamp};
use tidings_core::registry::service::Service;

use super::issued::Issued;
use crate::check::place::CheckContext;
use crate::net::HostId;
use crate::watch::Violation;

/// Writes that were passed on and have no answer yet.
#[derive(Clone, Debug, Default)]
pub(super) struct Forwards(BTreeMap<(HostId, Token), (Key, Service)>);

impl Forwards {
    /// A request that this other agent decides.
    pub(super) fn asked(&mut self, at: HostId, token: Token, owner: Arc<str>, command: &RegistryCommand) {
        let RegistryCommand::Write(write) = command else { return };
        let Some((id, service)) = &write.service else { return };
        let key = Key { owner, node: write.node.clone(), kind: Kind::Service, id: id.clone() };
        self.0.insert((at, token), (key, service.clone()));
    }

    /// A request was answered: what the other agent wrote, if it was one of these and is confirmed.
    pub(super) fn answered(
        &mut self,
        place: CheckContext<'_>,
        issued: &Issued,
        token: Token,
        well: bool,
    ) -> Result<Option<(Key, Stamp)>, Violation> {
        let Some((key, service)) = self.0.remove(&(place.host, token)).filter(|_| well) else {
            return Ok(None);
        };
        let says_so = |stamp: Stamp| Record::of(0, key.clone(), stamp, Body::Service(service.clone()));
        let said = issued.said.get(&key).into_iter().flatten();
        let written = said.filter(|(stamp, digest)| **digest == Some(says_so(**stamp).digest()));
        match written.map(|(stamp, _)| *stamp).max() {
            Some(stamp) => Ok(Some((key, stamp))),
            None => {
                let what = format!("{} is confirmed for {}, which never wrote it", key.id, key.owner);
                let found = place.violation("R7 reads see own writes", &key.owner, what);
                found.map_or(Ok(None), Err)
            }
        }
    }
}
