//! Maps member names to hosts.

use std::collections::HashMap;

use crate::net::HostId;

/// A map from names to hosts. A host that restarts under a new name is listed under both names.
#[derive(Debug, Default)]
pub(crate) struct Names(HashMap<String, HostId>);

impl Names {
    /// Records that a host's process started under `name`.
    pub(crate) fn learn(&mut self, name: &str, host: HostId) {
        if self.0.get(name) != Some(&host) {
            self.0.insert(name.to_owned(), host);
        }
    }

    /// The most recent host to use `name`.
    pub(crate) fn host(&self, name: &str) -> Option<HostId> {
        self.0.get(name).copied()
    }
}
