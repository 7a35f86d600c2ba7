//! The registry settings of a script.

use serde::{Deserialize, Serialize};
use tidings_core::Config;

use super::checks::CheckLuck;
use crate::faults::Pick;

/// The `[registry]` section of a script. If the section is absent, no member runs a service registry.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RegistrySettings {
    /// The members that run a service registry. Default: all.
    pub members: Pick,
    /// Whether registrations are written to disk before they are confirmed. Default: `true`.
    pub durable: bool,
    /// The fraction of health probes that fail, 0.0 to 1.0. Default: 0.
    pub check_failures: f64,
    /// The fraction of probes that hang, 0.0 to 1.0. Default: 0.
    pub check_losses: f64,
}

impl Default for RegistrySettings {
    fn default() -> Self {
        RegistrySettings { members: Pick::All, durable: true, check_failures: 0.0, check_losses: 0.0 }
    }
}

impl RegistrySettings {
    /// Enables the registry in a member's configuration.
    pub(crate) fn apply(&self, config: &mut Config) {
        config.registry.enabled = true;
        config.registry.durable = self.durable;
    }

    pub(crate) const fn check_luck(&self) -> CheckLuck {
        CheckLuck { failures: self.check_failures, losses: self.check_losses }
    }
}
