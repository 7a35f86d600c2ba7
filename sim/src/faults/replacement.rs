//! Faults that replace a host's process with one that has no state: `restart-alone` and `reuse-address`.

use std::time::Duration;

use super::Pick;
use super::inject::{Effect, Injector};
use super::plan::Undo;
use crate::machine::host::Host;
use crate::net::HostId;

/// A host name that never resolves.
pub(crate) const MISSING_SEED: &str = "seed.invalid";

/// The process that starts on a host, with an empty disk.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Replacement {
    /// The same member, which joins no one. If `retry` is set, it tries [`MISSING_SEED`] at that interval.
    Alone { retry: Option<Duration> },
    /// A node of another cluster.
    Stranger,
    /// The member that had the address before the stranger. It joins through `contacts`.
    Original { name: String, contacts: Vec<HostId> },
}

/// The name of a stranger that starts on this host now.
pub(crate) fn stranger_name<R>(host: &Host<R>) -> String {
    let base = host.name().split('~').next().unwrap_or_default();
    format!("{base}~other{}", host.life())
}

/// Whether the host's current process started as a stranger.
pub(crate) fn is_stranger<R>(host: &Host<R>) -> bool {
    host.name().contains('~') && host.name() == stranger_name(host)
}

impl<R> Injector<'_, R> {
    pub(super) fn start_restart_alone(&mut self, members: &Pick, retry: Option<Duration>) {
        for host in self.stop_running(members) {
            self.planned().undo.push(Undo::Replace(host, Replacement::Alone { retry }));
        }
    }

    pub(super) fn start_address_reuse(&mut self, members: &Pick, after: Duration) {
        let hosts = self.stop_running(members);
        for &host in &hosts {
            let (name, contacts) = (self.hosts[host].name().to_owned(), self.contacts(host));
            self.planned().undo.push(Undo::Replace(host, Replacement::Original { name, contacts }));
        }
        self.planned().hosts = hosts;
        self.step_later(after, 0);
    }

    /// Ends the processes of those members that are running, and returns their hosts.
    fn stop_running(&mut self, members: &Pick) -> Vec<HostId> {
        let mut hosts = self.pick(members);
        hosts.retain(|host| self.hosts[*host].node.is_some());
        self.effects.extend(hosts.iter().map(|&host| Effect::Stop { host, powered: true }));
        hosts
    }
}
