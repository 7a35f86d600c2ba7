//! Decides what the mirror changes at one agent.
//!
//! The plan depends only on what the two agents have, so a restarted mirror continues where the last one stopped. Nothing
//! with a mark is ever a source, which rules out loops.

use std::fmt;

use tidings_core::registry::check::Health;

use super::api::System;
use super::instance::{Check, Instance, MIRROR_PREFIX, Registrations, worst};

#[derive(Debug, PartialEq)]
pub(super) enum Action {
    SetHealth(Health),
    /// Creates or replaces a copy.
    Register(Box<Instance>, Health),
    Remove,
    /// Removes the mirror's check from a native registration that has replaced a copy.
    Release,
    /// Starts maintenance with this reason, or ends it.
    Maintain(Option<String>),
}

#[derive(Debug, PartialEq)]
pub(super) struct Change {
    pub(super) target: System,
    /// The ID of an instance. It is empty for the node.
    pub(super) id: String,
    pub(super) action: Action,
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Change { target, id, action } = self;
        let name = if id.is_empty() { "the node".to_owned() } else { format!("{id:?}") };
        match action {
            Action::SetHealth(health) => write!(f, "mark {name} as {} in {target}", health.as_str()),
            Action::Register(_, health) => write!(f, "copy {name} to {target} ({})", health.as_str()),
            Action::Remove => write!(f, "remove the copy of {name} from {target}"),
            Action::Release => {
                write!(f, "remove the mirror's check from {name}, which is now native in {target}")
            }
            Action::Maintain(Some(_)) => write!(f, "start maintenance of {name} in {target}"),
            Action::Maintain(None) => write!(f, "end maintenance of {name} in {target}"),
        }
    }
}

#[derive(Default)]
pub(super) struct Plan {
    pub(super) changes: Vec<Change>,
    /// Heartbeats for the copies that are up to date.
    pub(super) renewals: Vec<Change>,
}

impl Plan {
    /// Plans for the agent of `target`, which has `present`. `source` is `None` while the other agent is unreachable.
    pub(super) fn add(&mut self, target: System, present: &Registrations, source: Option<&Registrations>) {
        let change = |id: &str, action| Change { target, id: id.to_owned(), action };
        let shown = |id: &str| present.checks(id).find(|it| it.is_mirrored_health()).map(Check::health);
        for id in present.instances.keys().filter(|id| present.native(id).is_some() && shown(id).is_some()) {
            self.changes.push(change(id, Action::Release));
        }
        let Some(source) = source else { return };
        let original = |id: &str| source.native(id).filter(|instance| !instance.is_mesh());
        for id in source.instances.keys().filter(|id| present.native(id).is_none()) {
            let Some(original) = original(id) else { continue };
            let health = worst(source.checks(id).filter(|check| !check.is_mirrored()));
            let is_current = present.instances.get(id).is_some_and(|it| it.differences(original).is_empty());
            match shown(id) {
                Some(old) if is_current && old == health => {
                    self.renewals.push(change(id, Action::SetHealth(health)))
                }
                Some(_) if is_current => self.changes.push(change(id, Action::SetHealth(health))),
                old => {
                    // Registering keeps a check's status, so new tags would briefly have the old, better health.
                    if old.is_some_and(|old| old < health) {
                        self.changes.push(change(id, Action::SetHealth(health)));
                    }
                    self.changes
                        .push(change(id, Action::Register(original.to_copy(target.other()).into(), health)));
                }
            }
        }
        for (id, instance) in &present.instances {
            if instance.is_copy() && original(id).is_none() {
                // The removal needs further checks, which may fail.
                if shown(id).is_some_and(|health| health != Health::Critical) {
                    self.changes.push(change(id, Action::SetHealth(Health::Critical)));
                }
                self.changes.push(change(id, Action::Remove));
            } else {
                self.changes
                    .extend(maintenance(id, target, present, source).map(|action| change(id, action)));
            }
        }
        self.changes.extend(maintenance("", target, present, source).map(|action| change("", action)));
    }
}

/// Maintenance is mirrored separately from the instance, because a service from a file is native in both agents.
fn maintenance(id: &str, target: System, present: &Registrations, source: &Registrations) -> Option<Action> {
    let wanted = source.checks(id).find(|check| check.is_maintenance() && !check.is_mirrored());
    match (wanted, present.checks(id).find(|check| check.is_maintenance())) {
        (Some(check), None) => Some(Action::Maintain(Some(format!(
            "{MIRROR_PREFIX} set in {}: {}",
            target.other(),
            check.notes
        )))),
        (None, Some(check)) if check.is_mirrored() => Some(Action::Maintain(None)),
        _ => None,
    }
}
