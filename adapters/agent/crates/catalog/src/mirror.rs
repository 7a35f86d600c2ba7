//! The check that `tidings migrate mirror` puts on a copy of an instance (`adapters/agent/docs/migrate.md#the-mirror`).
//!
//! Its notes list the checks of the original. The mirror writes that list, and the agent reads it when an application
//! registers over the copy. Agents store the notes, so later versions must be able to read them.

use std::collections::BTreeMap;

use serde_json::json;
use tidings_core::registry::RegistryView;
use tidings_core::registry::check::CheckSpec;
use tidings_core::registry::record::{Key, Kind};

/// Starts the ID of a copy's check, the reason of mirrored maintenance, and the output of a forwarded heartbeat.
pub const MIRROR_PREFIX: &str = "tidings-mirror:";
const NOTES_PREFIX: &str = "Updated by `tidings migrate mirror` from ";
/// Maximum size of the list in bytes. A longer list is replaced by an empty one.
const LIST_MAX: usize = 2048;

/// The type of each check, such as `http`, by its ID.
pub type CheckTypes = BTreeMap<String, String>;

pub fn notes(checks: &CheckTypes) -> String {
    let list = json!(checks).to_string();
    format!("{NOTES_PREFIX}{}", if list.len() <= LIST_MAX { &list } else { "{}" })
}

/// Returns `None` for notes without a list, such as those of 0.4.0.
pub fn listed_checks(notes: &str) -> Option<CheckTypes> {
    serde_json::from_str(notes.strip_prefix(NOTES_PREFIX)?).ok()
}

/// Gives a new check the status of its instance's copy, if the original has a check with the same ID and type.
///
/// Consul keeps the status of a check that is registered again. The copy has the worst status of the original's checks, so
/// no check starts better than it would have in Consul. `agent` is the name of this agent.
pub fn inherit_status(registry: &RegistryView, agent: &str, specs: &mut [CheckSpec]) {
    let Some(instance) = specs.first().map(|spec| &spec.service_id) else { return };
    let (instance, mirror_id) = (instance.clone(), format!("{MIRROR_PREFIX}{instance}"));
    let find = |id: &str| {
        let key = Key { owner: agent.into(), node: agent.into(), kind: Kind::Check, id: id.into() };
        registry.get(&key)?.check().filter(|check| check.service_id == instance)
    };
    let Some(mirrored) = find(&mirror_id) else { return };
    let Some(types) = listed_checks(&mirrored.notes) else { return };
    for spec in specs.iter_mut().filter(|spec| find(&spec.id).is_none()) {
        if types.get(&*spec.id).is_some_and(|kind| kind == spec.probe.kind()) {
            spec.status.get_or_insert(mirrored.status);
        }
    }
}
