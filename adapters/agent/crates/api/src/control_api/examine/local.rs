//! Findings that only this agent knows about: its disk, last reload, certificate, DNS recursors, handlers and log file.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, OnceLock, Weak};

use tidings_agent_access::Gate;
use tidings_agent_config::LoadedFiles;
use tidings_agent_member::dns_status::LookupProbe;
use tidings_agent_member::dns_status::recursor_health::RecursorHealth;
use tidings_agent_member::handlers::Handlers;
use tidings_agent_member::handlers::watch::WatchStatuses;
use tidings_agent_member::persist::DiskStatus;
use tidings_agent_runtime::env;
use tidings_agent_runtime::log::LogFileProblem;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_store::service::StoreService;
use tidings_agent_web::tls::Certificates;
use tidings_core::registry::catalog::Catalog;

use super::access;
use super::finding::{Finding, abridged};
use super::recent::Recent;
use super::results::{Results, SelfCheck};
use super::survey::Survey;
use super::vanished::VanishedServices;
use crate::control_api::stats::Sections;

/// What the last successful reload did not apply.
#[derive(Default)]
pub struct Unapplied {
    /// The configuration keys that differ from their values at startup, and take effect only after a restart.
    pub needs_restart: Vec<&'static str>,
    /// One message for each other setting that was ignored, and for each file that is empty or overridden.
    pub ignored: Vec<String>,
}

impl Unapplied {
    pub(crate) fn restart_warning(&self) -> Option<String> {
        let keys = self.needs_restart.join(", ");
        (!keys.is_empty()).then(|| format!("Restart required for changed settings: {keys}"))
    }

    /// What the caller of the reload needs to know.
    pub fn warnings(&self, local: &LocalState) -> Vec<String> {
        let lasting = self.restart_warning().into_iter().chain(local.certificate_problem());
        lasting.chain(self.ignored.iter().cloned()).collect()
    }
}

#[derive(Default)]
pub struct LocalState {
    pub unapplied: Mutex<Unapplied>,
    /// Set on a host from `setup`.
    pub loaded_files: Mutex<Option<LoadedFiles>>,
    /// Why the last reload failed, if it did.
    pub reload_error: Mutex<Option<String>>,
    /// One message for each definition in a file whose token does not allow it.
    pub service_tokens: Mutex<BTreeSet<String>>,
    /// `dns_config.zone_key`
    pub zone_key: Mutex<Option<String>>,
    pub certificates: OnceLock<Arc<Certificates>>,
    pub recursors: OnceLock<Arc<RecursorHealth>>,
    pub dns: OnceLock<LookupProbe>,
    pub handlers: OnceLock<Weak<Handlers>>,
    pub watches: OnceLock<WatchStatuses>,
    pub log_file: OnceLock<LogFileProblem>,
    pub disk: OnceLock<DiskStatus>,
    pub vanished_services: VanishedServices,
    pub(crate) store: OnceLock<Weak<StoreService>>,
    /// Set in Consul mode.
    pub(crate) consul_stats: OnceLock<Box<dyn Fn() -> Sections + Send + Sync>>,
    pub(super) self_check: Recent<SelfCheck>,
    pub(super) member_checks: Recent<Results>,
    pub(super) survey: Survey,
}

impl LocalState {
    pub fn certificate_problem(&self) -> Option<String> {
        self.certificates.get()?.problem()
    }

    /// Any HTTPS client sees these dates, so other members may too.
    pub(super) fn certificate_finding(&self, own_name: &str) -> Option<Finding> {
        let (members, expiry) = (vec![own_name.to_owned()], self.certificates.get()?.validity()?.expiry());
        if let Some(problem) = self.certificate_problem() {
            let advice = "Renew the certificate and run `tidings reload`, or correct this host's clock.";
            return Some(Finding::new("certificate", members, format!("{problem}."), advice));
        }
        (env::now() >= expiry.renew_by).then(|| {
            let seen = format!("The HTTPS certificate is valid only until {}.", expiry.at);
            let advice = "Renew the certificate in `http_cert_file`, and run `tidings reload`.";
            Finding::new("certificate-expiry", members, seen, advice)
        })
    }

    pub(crate) fn reload_warnings(&self, gate: &Gate) -> Vec<String> {
        let mut warnings = lock(&self.unapplied).warnings(self);
        warnings.extend(self.service_token_problem());
        warnings.extend(access::agent_token_warnings(gate));
        warnings
    }

    fn service_token_problem(&self) -> Option<String> {
        joined(&Vec::from_iter(lock(&self.service_tokens).iter().cloned()))
    }

    /// The number of configured watches, and of those that work.
    pub(crate) fn watch_counts(&self) -> (usize, usize) {
        self.watches.get().map(WatchStatuses::counts).unwrap_or_default()
    }

    pub(crate) fn disk_problem(&self) -> Option<String> {
        self.disk.get()?.problem()
    }

    pub(super) fn catalog(&self) -> Option<Arc<Catalog>> {
        Some(self.store.get()?.upgrade()?.context().catalog.snapshot())
    }

    fn recursor_problem(&self) -> Option<String> {
        let failing = self.recursors.get()?.failing();
        let failing: Vec<_> = failing
            .iter()
            .map(|(addr, error)| format!("The DNS recursor {addr} is failing: {error}"))
            .collect();
        joined(&failing)
    }

    fn handler_problem(&self) -> Option<String> {
        let mut problems = self.watches.get().map(WatchStatuses::handler_problems).unwrap_or_default();
        problems
            .extend(self.handlers.get().and_then(Weak::upgrade).iter().flat_map(|it| it.recent_failures()));
        joined(&problems)
    }

    pub(super) fn findings(&self, own_name: &str) -> impl Iterator<Item = Finding> {
        let problems = [
            (
                "disk",
                self.disk_problem(),
                "Free some space, or repair the disk. The agent retries by itself. Restart it only after this finding \
                 has cleared, or it may lose registrations.",
            ),
            (
                "reload-failed",
                lock(&self.reload_error)
                    .as_ref()
                    .map(|error| format!("The last reload failed: {}", error.trim_end_matches('.'))),
                "The previous configuration is still in effect. Correct the cause and reload, or restart the agent.",
            ),
            (
                "restart-required",
                lock(&self.unapplied).restart_warning(),
                "The previous values are still in effect. Restart the agent, or undo the change and reload.",
            ),
            (
                "service-token",
                self.service_token_problem(),
                "Correct the `token` in the definition and reload, or give that token the permission.",
            ),
            (
                "recursor",
                self.recursor_problem(),
                "Check `recursors`, and that the server accepts recursive queries from this host.",
            ),
            (
                "handler",
                self.handler_problem(),
                "The agent's log has the handler's output. Under systemd, the unit may restrict what a handler can do. \
                 `tidings reload` runs the failed handlers of watches again.",
            ),
            (
                "watch",
                self.watches.get().and_then(|watches| joined(&watches.read_problems())),
                "The watch's handler does not run until a read succeeds. Check the watch's `token` and `datacenter`.",
            ),
            (
                "log-file",
                self.log_file.get().and_then(LogFileProblem::get),
                "Check that the directory exists, has free space, and is writable for the agent. Under systemd, add it \
                 to ReadWritePaths.",
            ),
        ];
        problems.into_iter().filter_map(move |(trouble, seen, advice)| {
            Some(Finding::new(trouble, vec![own_name.to_owned()], format!("{}.", seen?), advice))
        })
    }
}

fn joined(problems: &[String]) -> Option<String> {
    (!problems.is_empty()).then(|| abridged(problems.iter().map(String::as_str), ". "))
}
