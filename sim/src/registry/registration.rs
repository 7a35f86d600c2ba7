//! Builds service registrations for simulated clusters.

use std::time::Duration;

use tidings_core::registry::check::{Action, CheckSpec, Health, Probe};
use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::service::Service;

/// The longest a simulated probe may take.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// A builder that describes a service instance, to pass to [`Cluster::register`](crate::Cluster::register). The service
/// name is also used as the instance's ID.
#[derive(Clone, Debug, PartialEq)]
pub struct Registration {
    service: Service,
    check: Option<CheckSpec>,
}

impl Registration {
    /// Creates a registration for an instance of `service`, without a health check.
    #[must_use]
    pub fn of(service: &str) -> Self {
        Registration { service: Service { name: service.into(), ..Service::default() }, check: None }
    }

    /// Sets the port.
    #[must_use]
    pub const fn port(mut self, port: i64) -> Self {
        self.service.port = port;
        self
    }

    /// Sets the tags.
    #[must_use]
    pub fn tags(mut self, tags: &[&str]) -> Self {
        self.service.tags = tags.iter().map(|tag| (*tag).into()).collect();
        self
    }

    /// Gives the instance a time-to-live (TTL) health check, replacing any earlier check. The check starts as passing,
    /// and turns critical if it is not [refreshed](crate::Cluster::refresh) at least once every `ttl`.
    #[must_use]
    pub fn ttl(self, ttl: Duration) -> Self {
        self.checked("ttl", Probe::Ttl(ttl))
    }

    /// Gives the instance a health check that probes it every `interval`, replacing any earlier check. The check's
    /// status is critical until the first probe succeeds.
    #[must_use]
    pub fn probed(self, interval: Duration) -> Self {
        let action = Action::Tcp { address: "127.0.0.1:80".into() };
        let timeout = PROBE_TIMEOUT.min(interval);
        self.checked("probe", Probe::Run { interval, timeout, action: action.into() })
    }

    /// Deregisters the instance after it has been critical for `time`. Has no effect unless you call [`ttl`](Self::ttl)
    /// or [`probed`](Self::probed) first.
    #[must_use]
    pub fn deregister_after(mut self, time: Duration) -> Self {
        if let Some(check) = &mut self.check {
            check.deregister_after = time;
        }
        self
    }

    /// Adds this many bytes of metadata.
    #[must_use]
    pub(super) fn filled(mut self, bytes: usize) -> Self {
        if bytes > 0 {
            self.service.meta = [("filling".into(), ".".repeat(bytes).as_str().into())].into();
        }
        self
    }

    fn checked(mut self, kind: &str, probe: Probe) -> Self {
        let status = matches!(probe, Probe::Ttl(_)).then_some(Health::Passing);
        self.check = Some(CheckSpec {
            id: check_id(kind, &self.service.name).as_str().into(),
            name: "simulated".into(),
            notes: "".into(),
            service_id: self.service.name.clone(),
            status,
            probe,
            success_before_passing: 0,
            failures_before_critical: 0,
            deregister_after: Duration::ZERO,
            output_max: 4096,
        });
        self
    }

    /// Returns the command that registers the instance.
    #[must_use]
    pub fn command(&self) -> RegistryCommand {
        RegistryCommand::Register {
            id: self.service.name.clone(),
            service: self.service.clone(),
            checks: self.check.iter().cloned().collect(),
            replace_checks: true,
        }
    }
}

/// The command that reports the status of an instance's TTL check.
pub(super) fn report(service: &str, status: Health) -> RegistryCommand {
    let (check, output) = (check_id("ttl", service).as_str().into(), format!("it says {status}"));
    RegistryCommand::Report { check, status, output }
}

/// The ID of an instance's check of the given kind (`ttl` or `probe`).
pub(super) fn check_id(kind: &str, service: &str) -> String {
    format!("{kind}:{service}")
}
