//! What lookups should return. It follows from the clients' commands and the faults alone, never from a member's state.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidings_core::registry::check::{CheckSpec, Health, Probe};
use tidings_core::registry::command::RegistryCommand;
use tidings_core::{Command, Input, Token};

use super::clients::{NOISE, PROBED};
use super::setup::Setup;
use crate::faults::LastingFault::{GracefulLeave, HungProbes};
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::Observation;
use crate::world::World;

/// What last happened to an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Change {
    Failure,
    /// It was registered or updated, or has recovered.
    Arrival,
    Deregistration,
    Hang,
    /// Its owner has crashed, is suspended, or is cut off.
    Crash,
    Leave,
    /// Its owner can call out, but nobody can reach it.
    Unreachable,
}

impl Change {
    pub(super) const fn is_departure(self) -> bool {
        matches!(self, Self::Crash | Self::Leave)
    }

    pub(super) const fn is_of_host(self) -> bool {
        self.is_departure() || matches!(self, Self::Unreachable)
    }
}

/// The clients' commands in the order in which members have received them. A paused member receives them late.
#[derive(Debug, Default)]
pub(super) struct Received(pub(super) Vec<(HostId, Token, RegistryCommand)>);

impl Received {
    pub(super) fn see(&mut self, host: HostId, observed: &Observation<'_>) {
        if let Observation::Input(Input::Command { token, command: Command::Registry(command) }) = observed {
            self.0.push((host, *token, (**command).clone()));
        }
    }
}

/// What clients have registered on one host.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The port of each instance, or `None` once it is deregistered.
    ports: BTreeMap<Arc<str>, Option<i64>>,
    /// Whether each check fails, by instance and check ID. The node is the instance "", and maintenance is the check "".
    failing: BTreeMap<Arc<str>, BTreeMap<Arc<str>, bool>>,
}

impl Ledger {
    pub(super) fn apply(&mut self, command: &RegistryCommand) {
        match command {
            RegistryCommand::Register { id, service, checks, .. } if !id.starts_with(NOISE) => {
                self.ports.insert(id.clone(), Some(service.port));
                checks.iter().for_each(|check| self.register_check(id, check));
            }
            RegistryCommand::RegisterCheck(check) => self.register_check(&check.service_id, check),
            RegistryCommand::Deregister(id) => {
                self.ports.entry(id.clone()).and_modify(|port| *port = None);
                self.failing.remove(id);
            }
            RegistryCommand::Report { check, status, .. } => {
                for is_failing in self.failing.values_mut().filter_map(|checks| checks.get_mut(check)) {
                    *is_failing = *status == Health::Critical;
                }
            }
            RegistryCommand::Maintain { service, reason } => {
                let checks = self.failing.entry(service.clone().unwrap_or_default()).or_default();
                checks.insert(Arc::default(), reason.is_some());
            }
            _ => {}
        }
    }

    /// Without a status, a new TTL check fails, and an existing one keeps its status. Probes pass unless they hang.
    fn register_check(&mut self, instance: &Arc<str>, check: &CheckSpec) {
        let checks = self.failing.entry(instance.clone()).or_default();
        let is_failing = checks.entry(check.id.clone()).or_insert(matches!(check.probe, Probe::Ttl(_)));
        *is_failing = check.status.map_or(*is_failing, |status| status == Health::Critical);
    }

    fn fails(&self, instance: &str) -> bool {
        self.failing.get(instance).is_some_and(|checks| checks.values().any(|it| *it))
    }

    /// Each instance's ID, the port with which lookups must offer it if they must, and the reason. `None` if the owner has
    /// no path but still responds to peers, which leaves no right answer.
    pub(super) fn truth<'a, R: Rider>(
        &'a self,
        setup: &Setup,
        world: &World<R>,
        owner: HostId,
    ) -> Option<impl Iterator<Item = (&'a Arc<str>, Option<i64>, Change)> + use<'a, R>> {
        let now = world.now();
        let is_unreachable = setup.is_unreachable(owner, now);
        let departure = match setup.absence(owner, now) {
            // Only gossip announces a leave, so without UDP it may look like a crash.
            Some(fault) if fault.kind == GracefulLeave && setup.has_udp(owner) => Some(Change::Leave),
            Some(_) => Some(Change::Crash),
            None if world.host(owner).node().is_none() => Some(Change::Crash),
            None if setup.has_path(owner) => None,
            None if setup.is_mute(owner, now) => Some(Change::Crash),
            None => return None,
        };
        let hangs = now >= setup.onset && setup.has(owner, &[HungProbes]);
        Some(self.ports.iter().map(move |(id, port)| {
            let change = departure.unwrap_or_else(|| match port {
                None => Change::Deregistration,
                Some(_) if hangs && **id == *PROBED => Change::Hang,
                Some(_) if self.fails("") || self.fails(id) => Change::Failure,
                Some(_) if is_unreachable => Change::Unreachable,
                Some(_) => Change::Arrival,
            });
            (id, port.filter(|_| change == Change::Arrival), change)
        }))
    }
}
