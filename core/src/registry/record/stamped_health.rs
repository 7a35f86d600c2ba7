//! The health that a stamp carries (`core/docs/registry.md#health-in-stamps`).
//!
//! An instance and its checks are separate records, which may arrive in any order. The owner therefore states the health of
//! an instance or a node in the two lowest bits of its version. Unlike a new field, a version survives a relay by any
//! release.

use alloc::format;

use crate::registry::check::{Check, Health};
use crate::registry::record::{Key, Kind, Record, Stamp};
use crate::registry::service::Text;

/// Versions count from here, which tells them from those of 0.5.0 and earlier. They still encode as 32-bit numbers.
const FIRST_VERSION: u64 = 1 << 31;
const HEALTH_BITS: u64 = 0b11;
pub(in crate::registry) const PLACEHOLDER_PREFIX: &str = "_pending_checks:";

impl Stamp {
    /// The health of an instance or a node when its owner wrote the record. `None` if the owner does not state it.
    pub(in crate::registry) fn health(self) -> Option<Health> {
        Health::from_u8((self.version & HEALTH_BITS) as u8).filter(|_| self.version >= FIRST_VERSION)
    }

    /// The stamp of the owner's next write.
    pub(in crate::registry) fn next(self, health: Health) -> Stamp {
        match (self.version.max(FIRST_VERSION) | HEALTH_BITS).checked_add(1) {
            Some(version) => Stamp { version: version | health as u64, ..self },
            // Only reachable if another member forged a stamp of this owner.
            None => Stamp {
                generation: self.generation.saturating_add(1),
                version: FIRST_VERSION | health as u64,
            },
        }
    }

    /// The stamp of a stand-in for this version. It replaces the earlier writes, and yields to the real one.
    pub(in crate::registry) const fn just_before(self) -> Stamp {
        Stamp { version: self.version.saturating_sub(1), ..self }
    }
}

pub(in crate::registry) fn placeholder_id(instance: &str) -> Text {
    format!("{PLACEHOLDER_PREFIX}{instance}").into()
}

impl Record {
    /// A check that stands for the missing checks of this instance or node.
    pub(in crate::registry) fn placeholder(&self, status: Health, output: &str) -> (Key, Check) {
        let (key, service) = (self.key(), self.service());
        let check = Check {
            name: "Pending Checks".into(),
            status,
            output: output.into(),
            service_id: key.id.clone(),
            service_name: service.map(|it| it.name.clone()).unwrap_or_default(),
            service_tags: service.map(|it| it.tags.clone()).unwrap_or_default(),
            ..Check::default()
        };
        (Key { kind: Kind::Check, id: placeholder_id(&key.id), ..key.clone() }, check)
    }
}
