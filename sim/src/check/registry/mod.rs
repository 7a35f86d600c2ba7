//! R1 to R10, and R15 to R17: the hosts' records and catalogs.
//!
//! Each agent is the only writer of its records, and tracks the TTLs of its checks itself. Other agents receive only
//! the result.

mod answers;
mod capacity;
mod duplicates;
mod forwards;
mod issued;
mod obligations;
mod probed;
mod readers;
mod records;
#[cfg(test)]
mod tests;
mod ttl;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tidings_core::registry::RegistryView;
use tidings_core::registry::check::Health;
use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::record::{Key, Kind, Stamp};
use tidings_core::{Command, Decision, Event, Input, Node, Output, Status, Time, Token};

use self::duplicates::Duplicates;
use self::forwards::Forwards;
use self::issued::Issued;
pub(super) use self::issued::of;
use self::obligations::Obligations;
use self::probed::ProbedChecks;
use self::readers::Readers;
use self::records::RecordHistory;
use self::ttl::Ttls;
use self::writes::Writes;
use crate::check::context::CheckContext;
use crate::faults::Severity;
use crate::machine::host::Host;
use crate::rider::Rider;
use crate::watch::{Observation, Violation, exercised};
use crate::world::World;

/// An owner counts in milliseconds, and each restart moves its simulated wall clock by one more.
const TTL_ROUNDING: Duration = Duration::from_millis(100);

/// The registry checkers.
#[derive(Clone, Debug, Default)]
pub(super) struct Registries {
    issued: Issued,
    hosts: Vec<HostState>,
    obligations: Obligations,
    forwards: Forwards,
    duplicates: Duplicates,
    /// When each version of a property with a TTL expires, in world time.
    ttl_ends: BTreeMap<(Key, Stamp), Time>,
}

#[derive(Clone, Debug, Default)]
struct HostState {
    /// The checker has seen this host start.
    known: bool,
    view: RegistryView,
    held: RecordHistory,
    readers: Readers,
    ttls: Ttls,
    /// The stored version of each property with a TTL, and when it expires by the host's clock.
    expiring: BTreeMap<Key, (Stamp, Time)>,
    probed: ProbedChecks,
    /// When the host's process ended, in world time.
    stopped: Option<Time>,
    writes: Writes,
    /// Members forgotten since the last check.
    forgotten: BTreeSet<Arc<str>>,
    /// The registry command in the last input.
    last_command: Option<(Token, RegistryCommand)>,
    /// The host's time at the last input.
    last: Time,
}

impl Registries {
    #[inline]
    pub(super) fn see<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        observed: &Observation<'_>,
        tainted: bool,
        healing: impl Fn() -> bool,
    ) -> Option<Violation> {
        if let Observation::Fault { .. } = observed {
            if world.severity_of(observed) == Severity::Severe {
                self.obligations.void(cx);
            }
            return None;
        }
        let host = &world.hosts()[cx.host];
        if !host.config().registry.enabled {
            return None;
        }
        if self.hosts.len() < world.hosts().len() {
            self.hosts.resize_with(world.hosts().len(), HostState::default);
        }
        match observed {
            Observation::Started => {
                self.duplicates.started(world, cx);
                self.started(cx, host, host.node()?)
            }
            Observation::Stopped => {
                self.obligations.ended(cx.host);
                self.duplicates.stopped(cx.host);
                self.hosts[cx.host].stopped = Some(cx.world_time);
                None
            }
            Observation::Input(input) => self.input(world, cx, host.node()?, input, tainted),
            Observation::Output(Output::Trace(trace)) => self.decided(world, cx, &trace.decision, healing),
            Observation::Output(Output::RunCheck { id, spec }) => {
                self.hosts[cx.host].probed.on_probe(cx.local, *id, spec);
                None
            }
            Observation::Output(Output::Event(Event::Deregistered { check, .. })) => {
                self.hosts[cx.host].probed.on_removal(cx, check)
            }
            Observation::Output(Output::Event(Event::CheckChanged { check, status, .. })) => {
                self.issued.published.update(cx, host.node()?.registry());
                self.issued.published.check_changed(cx, check, *status);
                None
            }
            Observation::Output(Output::Reply { token, result }) => {
                self.hosts[cx.host].replied(*token, result.as_ref().err());
                self.answered(world, cx, *token, result.is_ok())
            }
            _ => None,
        }
    }

    /// A forwarded write that its owner confirmed must be durable at the owner.
    fn answered<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        token: Token,
        succeeded: bool,
    ) -> Option<Violation> {
        let (key, stamp) = match self.forwards.answered(cx, &self.issued, token, succeeded) {
            Ok(written) => written?,
            Err(violation) => return Some(violation),
        };
        let about = world.hosts().iter().position(|host| *host.name() == *key.owner)?;
        let record = world.host(about).node().and_then(|node| node.registry().get(&key).cloned())?;
        // The owner may have restarted without its disk.
        if record.stamp() == stamp {
            self.hosts[about].writes.confirmed_elsewhere(key, stamp);
        }
        None
    }

    fn started<R>(&mut self, cx: CheckContext<'_>, host: &Host<R>, node: &Node) -> Option<Violation> {
        let Registries { hosts, issued, obligations, .. } = self;
        obligations.started(cx.host, cx.world_time);
        let before = std::mem::take(&mut hosts[cx.host]);
        let seen = &mut hosts[cx.host];
        let view = node.registry();
        issued.published.started(cx, view.clone());
        let own = view.records().iter().filter(|record| *record.key().owner == *cx.name);
        for record in own {
            // Either an earlier run wrote the record, or it is this run's initial record.
            let this_run = record.stamp().generation >= node.config().registry.generation;
            if before.known && !this_run && !issued.has(record) {
                let what = format!(
                    "after a restart, the node has a record of its own that it never wrote: {}",
                    of(record)
                );
                return cx.violation(invariant!(R1), "", what);
            }
            issued.add(record.key(), record.stamp(), Some(record.digest()));
            issued.raise(record);
            issued.capacity.update(node, Some(record));
        }
        *seen = HostState { known: true, last: cx.local, ..HostState::default() };
        seen.held.begin(&view);
        seen.readers.follow(node, &view);
        seen.ttls.begin(node, cx.local);
        // The checker cannot know when these properties arrived.
        let expiring = view.records().iter().filter(|record| record.ttl().is_some());
        seen.expiring = expiring.map(|record| (record.key().clone(), (record.stamp(), cx.local))).collect();
        seen.view = view;
        seen.writes = before.writes;
        let downtime = before.stopped.map(|at| cx.world_time.since(at)).unwrap_or_default();
        let stale = seen.probed.begin(cx, node, downtime, host.stalls.clock_error(cx.world_time));
        seen.writes.restarted(cx, host, issued, &seen.view).or(stale)
    }

    fn input<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        node: &Node,
        input: &Input<'_>,
        tainted: bool,
    ) -> Option<Violation> {
        self.issued.published.update(cx, node.registry());
        let found =
            self.duplicates.verify(world, cx, node).or_else(|| self.obligations.verify(world, &self.issued));
        let seen = &mut self.hosts[cx.host];
        let found = found.or_else(|| seen.verify(&self.issued, cx, node, tainted));
        if found.is_some() {
            return found;
        }
        seen.last = cx.local;
        if let Input::CheckResult { id, status: Health::Passing | Health::Warning, .. } = input {
            seen.probed.on_success(cx.local, *id, cx.has_timers_due(world.host(cx.host)));
        }
        seen.last_command = match input {
            Input::Command { token, command: Command::Registry(command) } => {
                if let Some(owner) = node.decided_by(command) {
                    if !cx.has_timers_due(world.host(cx.host)) {
                        self.forwards.on_request(cx.host, *token, owner, command);
                    }
                    None
                } else {
                    Some((*token, (**command).clone()))
                }
            }
            _ => None,
        };
        None
    }

    /// A host counts the whole TTL itself, or what a peer had left of it by that peer's clock.
    fn may_expire<R: Rider>(&self, world: &World<R>, cx: CheckContext<'_>, key: &Key, stamp: Stamp) -> bool {
        let errors = || world.hosts().iter().map(|it| it.stalls.clock_error(cx.world_time));
        let clock_errors = || errors().fold(Duration::ZERO, Duration::saturating_add);
        let is_over = |end: &Time| {
            *end <= cx.world_time + TTL_ROUNDING
                || cx
                    .exercised
                    .excuses(invariant!(R1), end.since(cx.world_time + TTL_ROUNDING) <= clock_errors())
        };
        self.hosts[cx.host].has_expired(key, stamp, cx.local)
            || self.ttl_ends.get(&(key.clone(), stamp)).is_some_and(is_over)
    }

    fn decided<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        decision: &Decision,
        healing: impl Fn() -> bool,
    ) -> Option<Violation> {
        let is_alive = |name: &str| {
            let member =
                world.host(cx.host).node().and_then(|node| node.members().get(name).map(|it| it.status()));
            member == Some(Status::Alive)
        };
        match decision {
            Decision::RecordWritten { key, stamp, digest: None }
                if *key.owner != *cx.name
                    && key.kind == Kind::Node
                    && key.node != key.owner
                    && !is_alive(&key.owner) =>
            {
                self.issued.revoked.insert(((**key).clone(), *stamp));
            }
            Decision::RecordWritten { key, stamp, digest: None }
                if *key.owner != *cx.name && self.may_expire(world, cx, key, *stamp) =>
            {
                self.issued.revoked.insert(((**key).clone(), *stamp));
            }
            Decision::RecordWritten { key, stamp, .. } if *key.owner != *cx.name => {
                let what = format!(
                    "the node wrote the record {:?} {} (version {stamp}), but only the record's owner, {}, may write \
                     it",
                    key.kind, key.id, key.owner
                );
                return cx.violation(invariant!(R1), &key.owner, what);
            }
            Decision::RecordWritten { key, stamp, digest } => {
                self.issued.add(key, *stamp, *digest);
                self.issued.published.update(cx, world.host(cx.host).node()?.registry());
                let now = world.host(cx.host).node().and_then(|node| node.registry().get(key).cloned());
                now.iter().for_each(|record| self.issued.raise(record));
                self.issued.capacity.update(world.host(cx.host).node()?, now.as_ref());
                let ttl = now.and_then(|record| record.ttl());
                self.ttl_ends.extend(ttl.map(|ttl| (((**key).clone(), *stamp), cx.world_time + ttl)));
                if !cx.exercised.excuses(invariant!(L8), healing()) && !self.duplicates.contains(cx.host) {
                    self.obligations.make(world, cx, key, *stamp);
                }
            }
            Decision::Silent { member, .. } if **member == **cx.name => self.duplicates.found_silent(cx.host),
            Decision::Forgotten { member } | Decision::Status { member, after: Status::None, .. } => {
                self.hosts[cx.host].forgotten.insert(member.clone());
            }
            _ => {}
        }
        None
    }
}

impl HostState {
    fn has_expired(&self, key: &Key, stamp: Stamp, now: Time) -> bool {
        self.expiring.get(key).is_some_and(|(stored, due)| *stored == stamp && *due <= now)
    }

    /// Checks what the last input changed.
    fn verify(
        &mut self,
        issued: &Issued,
        cx: CheckContext<'_>,
        node: &Node,
        tainted: bool,
    ) -> Option<Violation> {
        let forgotten = std::mem::take(&mut self.forgotten);
        let view = node.registry();
        let changed = !view.same(&self.view);
        let mut changes = Vec::new();
        if changed {
            self.view.records().diff(view.records(), |old, new| changes.push((old.cloned(), new.cloned())));
            // These are a member's private copies, to which the rules of replication do not apply.
            changes.retain(|(old, new)| !old.iter().chain(new).any(|record| record.key().is_orphaned()));
            self.view = view;
        }
        let scene =
            records::RecordScene { cx, node, issued, view: &self.view, forgotten: &forgotten, tainted };
        for (old, new) in &changes {
            if let Some(new) = new
                && let Some(ttl) = new.ttl()
            {
                self.expiring.insert(new.key().clone(), (new.stamp(), self.last + ttl));
            }
            let found = self.held.changed(&scene, old.as_ref(), new.as_ref());
            let found = found.or_else(|| self.ttls.changed(cx, self.last, old.as_ref(), new.as_ref()?));
            if found.is_some() {
                return found;
            }
        }
        let found = self.held.forgotten(&scene).or_else(|| self.readers.changed(cx, node, &self.view));
        let found = found.or_else(|| self.readers.check_answers(&scene));
        if found.is_some() {
            return found;
        }
        if let Some((token, command)) = self.last_command.take() {
            exercised!(cx, R7);
            let found = readers::own_write(cx, &self.view, &command);
            if found.is_some() {
                return found;
            }
            self.writes.carried_out(cx, issued, token, &command);
            self.ttls.on_request(self.last, &command, node);
            self.probed.on_request(self.last, &command, node);
        }
        self.ttls.overdue(cx, self.last, node).or_else(|| self.probed.overdue(cx, self.last, node))
    }

    fn replied(&mut self, token: Token, error: Option<&tidings_core::CommandError>) {
        if error.is_some_and(is_refusal) {
            self.last_command = self.last_command.take().filter(|(last_command, _)| *last_command != token);
        }
        self.writes.replied(token, error.is_none());
    }
}

/// Whether this error means that the request changed nothing.
fn is_refusal(error: &tidings_core::CommandError) -> bool {
    use tidings_core::CommandError;
    use tidings_core::registry::command::RegistryError;

    !matches!(error, CommandError::Registry(RegistryError::NotKept(_)))
}
