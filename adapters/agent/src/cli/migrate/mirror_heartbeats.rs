//! Forwards the heartbeats of TTL checks that both agents have, as they do if the check is defined in a file.
//!
//! An application sends its heartbeats to one agent, the receiver. The mirror repeats the receiver's status at the other
//! agent, with a mark in the output. When a real heartbeat overwrites that mark, the application has moved, and the
//! direction reverses. A marked check is never a source, so the two checks cannot keep each other passing.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_core::registry::check::Health;
use tokio::time::Instant;

use super::api::System;
use super::instance::{Check, MIRROR_PREFIX, Registrations};
use super::mirror_plan::{Action, Change};

/// Agents do not report a check's TTL, so this has to suit the shortest TTLs in use.
const RENEWAL_INTERVAL: Duration = Duration::from_millis(500);

struct Route {
    receiver: System,
    /// Whether each agent's check had a real heartbeat in the previous reading, indexed by [`System`].
    was_reported: [bool; 2],
    /// The last status that was forwarded in this direction, and when.
    sent: Option<(Health, Instant)>,
}

/// The routes by check ID.
#[derive(Default)]
pub(super) struct Heartbeats(BTreeMap<String, Route>);

impl Heartbeats {
    /// The heartbeats to send now, most urgent first. `is_moving` excludes instances by their ID.
    pub(super) fn due(
        &mut self,
        [consul, tidings]: [&Registrations; 2],
        is_moving: impl Fn(&str) -> bool,
    ) -> Vec<Change> {
        let (mut previous, mut due) = (std::mem::take(&mut self.0), Vec::new());
        for new in tidings.all_checks().filter(|it| it.kind == "ttl" && !it.is_mirrored()) {
            // Consul reports no type for a check that is defined outside of a service.
            let is_same = |old: &&Check| old.id == new.id && matches!(&*old.kind, "ttl" | "");
            let Some(old) = consul.checks(&new.service_id).find(is_same) else { continue };
            if is_moving(&new.service_id) {
                continue;
            }
            let checks = [old, new];
            let mut route = previous.remove(&new.id).unwrap_or_else(|| Route::new(checks));
            route.follow(checks);
            if let Some(health) = route.status_to_send(checks) {
                let change = Change {
                    target: route.receiver.other(),
                    id: new.id.clone(),
                    action: Action::Forward(health),
                };
                due.push((route.sent.filter(|(sent, _)| *sent == health).map(|(_, time)| time), change));
            }
            self.0.insert(new.id.clone(), route);
        }
        due.sort_by_key(|(time, _)| *time);
        due.into_iter().map(|(_, change)| change).collect()
    }

    /// Records a heartbeat that an agent has accepted, and returns whether its status or direction is new.
    pub(super) fn mark_sent(&mut self, id: &str, health: Health) -> bool {
        let Some(route) = self.0.get_mut(id) else { return false };
        route.sent.replace((health, Instant::now())).is_none_or(|(before, _)| before != health)
    }
}

impl Route {
    /// A status in Tidings may be only the initial one from the file, so Consul is the receiver unless it has the mark.
    fn new(checks: [&Check; 2]) -> Route {
        let receiver =
            if is_marked(checks[System::Consul as usize]) { System::Tidings } else { System::Consul };
        Route { receiver, was_reported: checks.map(is_reported), sent: None }
    }

    /// Reverses the direction if the other agent has received a heartbeat.
    fn follow(&mut self, checks: [&Check; 2]) {
        let other = self.receiver.other();
        let check = checks[other as usize];
        // With `discard_check_output` there are no marks, and only a status can reveal a heartbeat.
        let has_improved = self.sent.is_some_and(|(sent, _)| check.health() < sent);
        if is_reported(check) && (!self.was_reported[other as usize] || has_improved) {
            (self.receiver, self.sent) = (other, None);
        }
        self.was_reported = checks.map(is_reported);
    }

    fn status_to_send(&self, checks: [&Check; 2]) -> Option<Health> {
        let source = checks[self.receiver as usize];
        let health = source.health();
        let is_current = self.sent.is_some_and(|(sent, time)| {
            sent == health && (health == Health::Critical || time.elapsed() < RENEWAL_INTERVAL)
        });
        (!is_current && (health == Health::Critical || !is_marked(source))).then_some(health)
    }
}

/// Consul keeps the last output of an expired check, after a text of its own.
fn is_marked(check: &Check) -> bool {
    check.output.contains(MIRROR_PREFIX)
}

/// Whether the status comes from neither the mirror nor an expired TTL.
fn is_reported(check: &Check) -> bool {
    !is_marked(check) && !check.output.starts_with("TTL expired")
}
