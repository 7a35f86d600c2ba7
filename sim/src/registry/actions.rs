//! The service API for tests.

use tidings_core::Token;
use tidings_core::registry::check::Health;
use tidings_core::registry::command::RegistryCommand;

use super::registration::{Registration, report};
use super::task::RegistryTask;
use crate::faults::Pick;
use crate::harness::cluster::Cluster;
use crate::net::HostId;
use crate::rider::Rider;
use crate::workload::Task;

impl<R: Rider> Cluster<R> {
    /// Registers a service instance on a host, replacing the host's existing instance of that service. Returns a token
    /// for looking up the [reply](crate::World::reply).
    ///
    /// A host without a [registry](crate::Plan::registry) rejects the registration, and this method prints a warning.
    pub fn register(&mut self, host: HostId, what: Registration) -> Token {
        if !self.host(host).config().registry.enabled {
            let name = self.host(host).name();
            eprintln!(
                "warning: {name} has no registry, so it rejects the registration; call `registry()` before `start()`"
            );
        }
        self.action_log.beyond.insert("service registrations");
        self.world.ask_registry(host, what.command())
    }

    /// Deregisters a host's instance of a service. Returns a token for looking up the [reply](crate::World::reply).
    pub fn deregister(&mut self, host: HostId, service: &str) -> Token {
        let members = Pick::These(vec![host]);
        let task = RegistryTask::Deregister { members, service: service.into() };
        self.action_log.does(self.world.now(), Task::Registry(task));
        self.world.ask_registry(host, RegistryCommand::Deregister(service.into()))
    }

    /// Sends a heartbeat for `host`'s instance of `service`: sets its [TTL health check](Registration::ttl) to
    /// `status`, and restarts the check's timer. Returns a token for looking up the [reply](crate::World::reply).
    pub fn refresh(&mut self, host: HostId, service: &str, status: Health) -> Token {
        let members = Pick::These(vec![host]);
        let task = RegistryTask::Refresh { members, service: service.into(), status: status.into() };
        self.action_log.does(self.world.now(), Task::Registry(task));
        self.world.ask_registry(host, report(service, status))
    }

    /// Turns maintenance mode on or off for `host`'s instance of `service`, or for the whole host if `service` is
    /// `None`. An instance in maintenance is reported as critical.
    ///
    /// Pass a `reason` to turn maintenance on, or `None` to turn it off. Returns a token for looking up the
    /// [reply](crate::World::reply).
    pub fn maintain(&mut self, host: HostId, service: Option<&str>, reason: Option<&str>) -> Token {
        let task = RegistryTask::Maintain {
            members: Pick::These(vec![host]),
            service: service.map(Into::into),
            on: reason.is_some(),
        };
        self.action_log.does(self.world.now(), Task::Registry(task));
        let (service, reason) = (service.map(Into::into), reason.map(Into::into));
        self.world.ask_registry(host, RegistryCommand::Maintain { service, reason })
    }

    /// Makes the health probes of a host's service instance fail if `ill` is `true`, and return to normal if it is
    /// `false`.
    pub fn sicken(&mut self, host: HostId, service: &str, ill: bool) -> &mut Self {
        self.action_log.beyond.insert("which service instances fail their health checks");
        let known = &mut self.world.host_mut(host).ill;
        if ill {
            known.insert(service.into());
        } else {
            known.remove(service);
        }
        self
    }
}
