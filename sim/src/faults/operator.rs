//! The `replace` fault: an operator retires a member, starts its successor and removes the old name.

use std::sync::Arc;
use std::time::Duration;

use tidings_core::{Command, Status, Tags};

use super::inject::{Effect, Injector};
use super::plan::{Faults, Undo};
use super::process::{CONTACTS, rename};
use super::{Pick, is_stranger};
use crate::machine::host::Host;
use crate::net::HostId;

/// How often the operator checks on a replacement.
const FOLLOW_UP_INTERVAL: Duration = Duration::from_secs(5);
/// RNG substream that selects the members that the operator uses.
const OPERATOR_PICKS: u64 = 1 << 37;

/// A member that never runs again.
#[derive(Clone, Debug)]
pub(super) struct Retired {
    host: HostId,
    name: String,
    tags: Tags,
    has_successor_joined: bool,
}

impl Faults {
    fn retired_on<R>(&self, host: HostId, machine: &Host<R>) -> Option<&Retired> {
        self.retired.iter().find(|old| old.host == host && old.name == machine.name())
    }

    /// Prepares a retired member's host for its successor, and returns whether it did. This runs at every start, so
    /// that no other fault or task can bring the old member back.
    pub(crate) fn install_successor<R>(&self, host: HostId, machine: &mut Host<R>) -> bool {
        let Some(old) = self.retired_on(host, machine) else { return false };
        machine.disk.wipe();
        rename(machine);
        Arc::make_mut(&mut machine.config).tags = old.tags.clone();
        true
    }
}

impl<R> Injector<'_, R> {
    pub(super) fn retire(&mut self, members: &Pick, crash: bool) {
        for host in self.pick(members) {
            let machine = &self.hosts[host];
            let Some(own) = machine.member(machine.name()).filter(|_| self.runs_member(host)) else {
                continue;
            };
            let (name, tags, index) = (own.name().to_owned(), own.tags(), self.faults.retired.len() as u32);
            self.faults.retired.push(Retired { host, name, tags, has_successor_joined: false });
            self.effects.push(if crash { Effect::Stop { host, powered: true } } else { Effect::Leave(host) });
            self.planned().undo.push(Undo::StartSuccessor(host, index));
        }
    }

    pub(super) fn start_successor(&mut self, host: HostId, index: u32) {
        if self.hosts[host].name() == self.faults.retired[index as usize].name {
            self.effects.push(Effect::Stop { host, powered: true });
            self.effects.push(Effect::Restart { host, contacts: self.running_contacts(host) });
        }
        self.step_later(FOLLOW_UP_INTERVAL, index);
    }

    /// Retries the successor's join, and removes the old member if it is listed as failed. This repeats for the rest of
    /// the run, because all members that know of the removal may still lose their state.
    pub(super) fn follow_up(&mut self, index: u32) {
        let old = &mut self.faults.retired[index as usize];
        old.has_successor_joined |= self.hosts[old.host].node().is_some_and(|node| {
            let stats = node.stats();
            stats.members - stats.failed - stats.left > 1
        });
        let (host, node) = (old.host, old.name.clone());
        if !old.has_successor_joined && self.runs_member(host) && !self.hosts[host].is_hampered() {
            self.effects.push(Effect::Join { host, contacts: self.running_contacts(host) });
        }
        let can_remove = |at: HostId| {
            let machine = &self.hosts[at];
            !machine.is_hampered() && machine.member(&node).is_some_and(|it| it.status() == Status::Failed)
        };
        if let Some(at) = self.choose_running(1, can_remove).pop() {
            self.effects.push(Effect::Command(at, Command::Remove { node, prune: false }));
        }
        self.step_later(FOLLOW_UP_INTERVAL, index);
    }

    /// Whether a host runs a member of this cluster that is not being replaced.
    fn runs_member(&self, host: HostId) -> bool {
        let machine = &self.hosts[host];
        machine.node.is_some() && !is_stranger(machine) && self.faults.retired_on(host, machine).is_none()
    }

    fn running_contacts(&self, host: HostId) -> Vec<HostId> {
        self.choose_running(CONTACTS, |other| other != host)
    }

    fn choose_running(&self, count: usize, filter: impl Fn(HostId) -> bool) -> Vec<HostId> {
        let all: Vec<_> =
            (0..self.hosts.len()).filter(|host| filter(*host) && self.runs_member(*host)).collect();
        let mut draw = self.draw().part(OPERATOR_PICKS).part(self.now.as_nanos());
        draw.choose(all.len(), count).into_iter().map(|index| all[index]).collect()
    }
}
