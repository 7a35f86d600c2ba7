//! Picks hosts for tasks: by ID, at random, or only among running hosts.

use tidings_core::{Command, Time};

use crate::faults::Pick;
use crate::machine::host::Host;
use crate::net::{HostId, Net};
use crate::rng::SeededRng;

/// A view of all hosts at one moment, from which a task picks its hosts.
pub(crate) struct Selector<'a, R> {
    pub(crate) now: Time,
    pub(crate) hosts: &'a [Host<R>],
    pub(crate) net: &'a Net,
}

impl<R> Selector<'_, R> {
    pub(crate) fn picked(&self, pick: &Pick, draw: &mut SeededRng) -> Vec<HostId> {
        pick.of(self.hosts.len(), self.net, draw)
    }

    /// The picked hosts whose processes are running.
    pub(crate) fn running(&self, pick: &Pick, draw: &mut SeededRng) -> Vec<HostId> {
        let mut hosts = self.picked(pick, draw);
        hosts.retain(|host| self.hosts[*host].node.is_some());
        hosts
    }

    /// Builds the command that makes `host` join through the hosts in `via`.
    pub(crate) fn join(&self, host: HostId, via: &[HostId]) -> Command {
        let others = via.iter().filter(|other| **other != host);
        let addresses = others.map(|other| self.hosts[*other].addr().to_string()).collect();
        Command::Join { addresses, replay: false }
    }
}
