//! Findings that only this agent knows about: settings that await a restart, its certificate and its DNS recursors.

use std::sync::{Arc, Mutex, OnceLock};

use super::finding::{Finding, abridged};
use crate::dns::recursor_health::RecursorHealth;
use crate::tls::Certificates;
use crate::util::mutex::lock;

/// What the last successful reload did not apply.
#[derive(Default)]
pub(crate) struct Unapplied {
    /// The configuration keys that differ from their values at startup, and take effect only after a restart.
    pub(crate) needs_restart: Vec<&'static str>,
    /// One message for each other setting that was ignored, and for each file that is empty or overridden.
    pub(crate) ignored: Vec<String>,
}

impl Unapplied {
    pub(crate) fn restart_warning(&self) -> Option<String> {
        let keys = self.needs_restart.join(", ");
        (!keys.is_empty()).then(|| format!("Restart required for changed settings: {keys}"))
    }

    /// What the caller of the reload needs to know.
    pub(crate) fn warnings(&self, local: &LocalState) -> Vec<String> {
        let lasting = self.restart_warning().into_iter().chain(local.certificate_problem());
        lasting.chain(self.ignored.iter().cloned()).collect()
    }
}

#[derive(Default)]
pub(crate) struct LocalState {
    pub(crate) unapplied: Mutex<Unapplied>,
    /// Why the last reload failed, if it did.
    pub(crate) reload_error: Mutex<Option<String>>,
    pub(crate) certificates: OnceLock<Arc<Certificates>>,
    pub(crate) recursors: OnceLock<Arc<RecursorHealth>>,
}

impl LocalState {
    pub(crate) fn certificate_problem(&self) -> Option<String> {
        self.certificates.get()?.problem()
    }

    pub(crate) fn reload_warnings(&self) -> Vec<String> {
        lock(&self.unapplied).warnings(self)
    }

    fn recursor_problem(&self) -> Option<String> {
        let failing = self.recursors.get()?.failing();
        let failing: Vec<_> = failing
            .iter()
            .map(|(addr, error)| format!("The DNS recursor {addr} is failing: {error}"))
            .collect();
        (!failing.is_empty()).then(|| abridged(failing.iter().map(String::as_str), ". "))
    }

    pub(super) fn findings(&self, own_name: &str) -> impl Iterator<Item = Finding> {
        let problems = [
            (
                "certificate",
                self.certificate_problem(),
                "Renew the certificate and run `tidings reload`, or correct this host's clock.",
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
                "recursor",
                self.recursor_problem(),
                "Check `recursors`, and that the server accepts recursive queries from this host.",
            ),
        ];
        problems.into_iter().filter_map(move |(trouble, seen, advice)| {
            Some(Finding::new(trouble, vec![own_name.to_owned()], format!("{}.", seen?), advice))
        })
    }
}
