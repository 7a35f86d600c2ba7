//! Decides what the mirror changes at one agent.
//!
//! The plan depends only on what the two agents have, so a restarted mirror continues where the last one stopped. A copy
//! is never a source, which rules out loops.

use std::fmt;

use tidings_agent_catalog::mirror::{listed_checks, notes};
use tidings_core::registry::check::Health;

use super::api::System;
use super::instance::{Check, Instance, MIRROR_PREFIX, Registrations, worst};

/// A copy as the mirror registers it.
#[derive(Debug, PartialEq)]
pub(super) struct Duplicate {
    pub(super) instance: Instance,
    pub(super) health: Health,
    /// The notes of its check.
    pub(super) notes: String,
}

impl Duplicate {
    fn of(original: &Instance, source: &Registrations, target: System) -> Box<Duplicate> {
        let checks = || source.checks(&original.id);
        let own = checks().filter(|it| !it.is_mirrored() && !it.is_maintenance());
        Box::new(Duplicate {
            instance: original.to_copy(target.other()),
            // An instance that has just replaced a copy may have no other check than the mirror's yet.
            health: worst(checks().filter(|it| !(it.is_mirrored() && it.is_maintenance()))),
            notes: notes(&own.map(|it| (it.id.clone(), it.kind.clone())).collect()),
        })
    }
}

#[derive(Debug, PartialEq)]
pub(super) enum Action {
    SetHealth(Health),
    /// Creates or replaces a copy.
    Register(Box<Duplicate>),
    /// Replaces a native registration with a copy, and removes the checks with these IDs.
    Retire(Box<Duplicate>, Vec<String>),
    /// Sends a heartbeat to a TTL check that both agents have.
    Forward(Health),
    Remove,
    /// Removes the mirror's check from a native registration that has replaced a copy.
    Release,
    /// Starts maintenance with this reason, or ends it.
    Maintain(Option<String>),
}

#[derive(Debug, PartialEq)]
pub(super) struct Change {
    pub(super) target: System,
    /// The ID of an instance, or of a check for [`Action::Forward`]. It is empty for the node.
    pub(super) id: String,
    pub(super) action: Action,
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Change { target, id, action } = self;
        let name = if id.is_empty() { "the node".to_owned() } else { format!("{id:?}") };
        match action {
            Action::SetHealth(health) => write!(f, "mark {name} as {} in {target}", health.as_str()),
            Action::Register(copy) => write!(f, "copy {name} to {target} ({})", copy.health.as_str()),
            Action::Retire(..) => {
                write!(
                    f,
                    "replace {name} in {target} with a copy, because it has moved to {}",
                    target.other()
                )
            }
            Action::Forward(health) => {
                write!(f, "forward the heartbeats of check {name} to {target} ({})", health.as_str())
            }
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
    /// The registrations of the copies that are up to date, and need only a heartbeat.
    pub(super) renewals: Vec<Change>,
}

impl Plan {
    /// Plans for the agent of `target`, which has `present`. `source` is `None` while the other agent is unreachable.
    pub(super) fn add(&mut self, target: System, present: &Registrations, source: Option<&Registrations>) {
        let change = |id: &str, action| Change { target, id: id.to_owned(), action };
        let shown = |id: &str| present.mirrored_health(id).map(Check::health);
        for id in present.instances.keys().filter(|id| present.native(id).is_some() && shown(id).is_some()) {
            self.changes.push(change(id, Action::Release));
        }
        let Some(source) = source else { return };
        let original = |id: &str| source.native(id).filter(|instance| instance.unsupported().is_none());
        for id in source.instances.keys().filter(|id| present.native(id).is_none()) {
            let Some(original) = original(id) else { continue };
            let copy = Duplicate::of(original, source, target);
            let health = copy.health;
            let has_other_checks = |it: &Check| it.notes != copy.notes && listed_checks(&it.notes).is_some();
            let is_current = present.instances.get(id).is_some_and(|it| it.differences(original).is_empty())
                && !present.mirrored_health(id).is_some_and(has_other_checks);
            match shown(id) {
                Some(old) if is_current && old == health => {
                    self.renewals.push(change(id, Action::Register(copy)))
                }
                Some(_) if is_current => self.changes.push(change(id, Action::SetHealth(health))),
                old => {
                    // Registering keeps a check's status, so new tags would briefly have the old, better health.
                    if old.is_some_and(|old| old < health) {
                        self.changes.push(change(id, Action::SetHealth(health)));
                    }
                    self.changes.push(change(id, Action::Register(copy)));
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

/// Retires the registration in `target` that an application has left behind, unless it is gone already. Otherwise, the
/// mirror would copy that registration back once the application deregisters.
pub(super) fn retirement(
    id: &str,
    target: System,
    present: &Registrations,
    source: &Registrations,
) -> Option<Change> {
    let successor =
        source.native(id).filter(|it| it.unsupported().is_none() && present.native(id).is_some())?;
    let checks = present.checks(id).filter(|it| !it.is_mirrored() && !it.is_maintenance());
    let action =
        Action::Retire(Duplicate::of(successor, source, target), checks.map(|it| it.id.clone()).collect());
    Some(Change { target, id: id.to_owned(), action })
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
