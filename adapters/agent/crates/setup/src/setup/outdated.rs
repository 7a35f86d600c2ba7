//! Recognizes a bundle that still has a token or a CA that the servers have replaced.

use std::fmt;

use tidings_agent_api::control_api::host_status::HostStatus;
use tidings_agent_command::terminal::{Terminal, without_control_characters};

use crate::bundle::Bundle;

/// Holds the name of a server that has installed the replacement.
pub(super) struct OutdatedBundle(String);

impl OutdatedBundle {
    pub(super) fn find(bundle: &Bundle, status: &HostStatus) -> Option<OutdatedBundle> {
        let history = bundle.known_history();
        let mut servers = status.servers.iter();
        let (name, _) = servers.find(|(_, stamp)| stamp.as_ref().is_some_and(|it| history.predates(it)))?;
        Some(OutdatedBundle(without_control_characters(name)))
    }
}

impl fmt::Display for OutdatedBundle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "this bundle lacks a replacement of the tokens or the CA that the server {} has, so it makes this host accept \
             the old ones. Install the current bundle, from the latest copy of the cluster's directory",
            self.0
        )
    }
}

/// Warns if a later generation may have replaced this bundle's tokens, or removed its server.
pub(super) fn warn_of_later_generation(bundle: &Bundle, status: &HostStatus, terminal: &mut Terminal<'_>) {
    let stamps = || status.servers.values().flatten();
    if bundle.server.is_some() && stamps().any(|it| it.servers_since > Some(bundle.generation)) {
        terminal.warn(
            "a server was removed after this bundle was written. If it was this host, run `tidings leave`, disable the \
             service, and wipe the disk. Otherwise, install the current bundle",
        );
    }
    // In format 1, no server says what it has replaced, so any later generation may have.
    let latest = stamps().map(|it| it.generation).max().unwrap_or(0);
    if bundle.history.is_none() && latest > bundle.generation {
        terminal.warn(format_args!(
            "a server has generation {latest}, so this bundle may have tokens that were replaced. Install the current bundle"
        ));
    }
}
