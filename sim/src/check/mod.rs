//! The simulator's invariants and their checkers.
//!
//! An invariant is a condition that must always hold. A [`Violation`] reports the invariant's name from the table
//! below, the members involved and the time.
//!
//! The M (membership), S (Serf features, such as user events and queries) and R (registry) invariants are checked at
//! every event on a host. The L (liveness) invariants apply only while latency is low and no fault [excuses](#exemptions) them. L2, L5,
//! L6, L8, L13 and R11 are checked after the last fault, once the cluster has converged. M17 is checked by `tidings-sim
//! run --twice`. L15 to L24 are the exception: they apply only in runs with [lasting faults](crate::LastingFault). L25 is
//! checked whenever a fault has ended. The D invariants apply only in runs with [several datacenters](crate::federation).
//!
//! In the table, a *view* is a node's member list. The *spread bound* is the time allowed for an update to reach every
//! member, by gossip plus one push/pull (a full state exchange between two nodes). `check/bounds.rs` computes this and
//! the other deadlines.
//!
#![doc = include_str!("invariants.md")]
//!
#![doc = include_str!("exemptions.md")]
//!
//! # Testing the checkers
//!
//! The checkers do not parse logs. They observe inputs, outputs, the node's own trace, and immutable views, which are cheap to
//! store.
//!
//! With the `testing` feature, the core contains deliberate bugs that scripts enable by name
//! (`bugs = ["RefutesInVain"]` under `[config]`). `tests/bugs.rs` asserts that each bug is caught by the invariants it
//! breaks, and prints a table of bugs and invariants
//! (`cargo test -p tidings-sim-tests --test simulator bugs -- --nocapture`). `tests/invariants` has purpose-built
//! histories for violations that no single bug causes.

mod accidents;
mod audience;
mod bounds;
mod conflict;
mod context;
mod deferred;
mod exchanges;
pub(crate) mod former_members;
mod lifecycle;
mod liveness;
mod membership;
mod memory;
mod nacks;
mod old_news;
mod packets;
mod probes;
mod queues;
pub(crate) mod quiescence;
mod received;
mod registry;
mod rings;
mod routine;
mod scene;
mod serf;
mod support;
mod suspicion;
mod tainted;
mod transition;
mod updates;

use tidings_core::wire::frame::Side;
use tidings_core::{
    Command, Decision, Event, Input, Member, Output, State, StreamAction, StreamEvent, Trace, View,
};

use self::context::CheckContext;
use self::scene::Scene;
use self::support::claim::Claim;
use self::support::names;
use crate::faults::Severity;
use crate::machine::host::Host;
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::{Observation, Violation};
use crate::world::{Watch, World};

/// A watcher that checks the [built-in invariants](crate::check) at every event of a run. Attach it with
/// [`World::watch_from_now`].
///
/// The checks read the nodes' protocol traces, so build the cluster with [`Plan::traced`](crate::Plan::traced).
#[derive(Clone, Debug, Default)]
pub struct Checks {
    /// Activity flags of each host, stored separately from the much larger `PerHost` state.
    busy: Vec<routine::Busy>,
    hosts: Vec<PerHost>,
    accidents: accidents::Accidents,
    deferred: deferred::Deferred,
    old_news: old_news::OldNews,
    lifecycle: lifecycle::Lifecycle,
    names: names::Names,
    membership: membership::Membership,
    packets: packets::Packets,
    serf: serf::Serf,
    liveness: liveness::Liveness,
    queues: queues::Queues,
    registry: registry::Registries,
    conflicts: conflict::Conflicts,
    audiences: audience::Audiences,
    exchanges: exchanges::Exchanges,
    tainted: tainted::TaintedMembers,
    /// If set, violations of all other invariants are ignored.
    only: Option<&'static str>,
}

/// The checkers' state for a host's current process.
#[derive(Clone, Debug, Default)]
struct PerHost {
    membership: membership::HostState,
    probes: probes::HostState,
    packets: packets::HostState,
    serf: serf::HostState,
    /// The host's resource usage may have grown since the last check.
    filled: bool,
}

impl Checks {
    /// Creates a watcher that reports violations of any built-in invariant.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates a watcher that reports only violations of `invariant`, given by its full name, such as `"M4 no
    /// resurrection"`.
    #[must_use]
    pub fn only(invariant: &'static str) -> Self {
        Checks { only: Some(invariant), ..Self::default() }
    }

    /// Checks the changes of a host's view since the last check.
    fn check_view<R: Rider>(&mut self, world: &World<R>, cx: CheckContext<'_>) -> Option<Violation> {
        let host = &world.hosts()[cx.host];
        let node = host.node()?;
        let seen = &mut self.hosts[cx.host];
        if node.shows(&seen.membership.view) {
            return None;
        }
        let view = node.view();
        let before = seen.membership.replace_view(view.clone());
        seen.probes.known(view.all().len());
        let mut changed = Vec::new();
        before.all().diff(view.all(), |old, new| changed.push((old.cloned(), new.cloned())));
        let scene = &mut Scene { world, cx, names: &mut self.names, tainted: &mut self.tainted };
        for (old, new) in changed {
            let found = self.membership.changed(scene, &mut seen.membership, old.as_ref(), new.as_ref());
            if found.is_some() {
                return found;
            }
        }
        seen.membership.transitions.reset();
        None
    }

    /// Checks the effects of a host's last input.
    fn last_step<R: Rider>(&mut self, world: &World<R>, cx: CheckContext<'_>) -> Option<Violation> {
        let host = world.host(cx.host);
        let Checks { hosts, names, packets, deferred, tainted, .. } = self;
        let seen = &mut hosts[cx.host];
        let from = seen.packets.received_from.take();
        let defer = |held: &Member, claim: &Claim| {
            let is_confirmed = seen.membership.has_confirmed_suspicion(claim.member);
            let waits =
                from.is_some_and(|from| deferred::may_wait(host.config(), held, claim, from, is_confirmed));
            if waits && !tainted.any() {
                deferred.add(world, cx, *claim);
            }
            waits
        };
        let claims = seen.packets.received.take();
        let found = claims
            .and_then(|it| received::ignored(cx, host, names, &seen.membership.transitions, &it, defer));
        if let Some(found) = found.or_else(|| deferred.overdue(world, cx, names)) {
            return Some(found);
        }
        seen.probes.rest(host.node()?);
        let overdue = packets.nacks.overdue(cx, host, &mut seen.packets.pending_nacks);
        overdue.or_else(|| self.check_view(world, cx))
    }

    /// Records the input that a host is about to handle.
    fn next_step<R: Rider>(&mut self, world: &World<R>, cx: CheckContext<'_>, input: &Input<'_>) {
        let Checks { hosts, names, packets, audiences, exchanges, tainted, .. } = self;
        let seen = &mut hosts[cx.host];
        match input {
            Input::Datagram { from, payload } => {
                packets.on_arrival(
                    &mut Scene { world, cx, names, tainted },
                    &mut seen.packets,
                    *from,
                    payload,
                );
                if seen.membership.leaving {
                    seen.packets.received = None;
                }
            }
            Input::Stream { id, event: StreamEvent::Accepted { from } } => {
                exchanges.opened(world, cx, *id, Side::Accepted, *from);
            }
            Input::Stream { id, event } if !seen.membership.leaving => {
                seen.packets.received = exchanges.on_event(cx, world.host(cx.host), names, *id, event);
            }
            Input::Command { token, command } => {
                seen.membership.leaving |= matches!(command, Command::Leave);
                audiences.on_command(cx.host, *token, command);
            }
            _ => {}
        }
    }

    fn on_trace<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        trace: &Trace,
    ) -> Option<Violation> {
        let host = &world.hosts()[cx.host];
        let (seen, names) = (&mut self.hosts[cx.host], &mut self.names);
        seen.packets.updates.on_trace(names, trace);
        if let Decision::Forgotten { member }
        | Decision::State {
            member, before: Some(State::Dead | State::Left), after: State::Alive, ..
        } = &trace.decision
        {
            self.packets.rings.reset_counts(cx.world_time, cx.host, member);
        }
        if let Decision::State { member, after: State::Dead | State::Left, .. } = &trace.decision {
            self.packets.rings.on_departed(world, cx.host, member);
        }
        let found = membership::on_trace(cx, host, names, &mut seen.membership, trace);
        found.or_else(|| probes::on_trace(cx, host, names, &mut seen.probes, &seen.membership, trace))
    }

    /// Updates a host's activity flags after a check.
    fn note<R: Rider>(&mut self, world: &World<R>, host: HostId, observed: &Observation<'_>) {
        let Some(seen) = self.hosts.get(host) else { return };
        let busy = &mut self.busy[host];
        if let Observation::Output(Output::Trace(trace)) = observed
            && routine::is_probe(&trace.decision)
        {
            busy.suspicions |= seen.probes.buddy.is_some();
            return;
        }
        busy.suspicions = seen.membership.suspects_any() || seen.probes.buddy.is_some();
        busy.helps = !seen.packets.pending_nacks.is_empty();
        if !routine::is_routine(observed) {
            busy.is_dirty = true;
        } else if let Observation::Input(_) = observed {
            busy.is_dirty = false;
        }
        if let Observation::Started = observed {
            busy.registry = world.host(host).config().registry.enabled;
        }
    }

    fn observe<R: Rider>(
        &mut self,
        world: &World<R>,
        host: HostId,
        observed: &Observation<'_>,
    ) -> Option<Violation> {
        let machine: &Host<R> = world.hosts().get(host)?;
        if self.hosts.len() < world.hosts().len() {
            self.hosts.resize_with(world.hosts().len(), PerHost::default);
            self.busy.resize(world.hosts().len(), routine::Busy::default());
        }
        let local = machine.clock().local(world.now());
        let name = &machine.config().name;
        let cx = CheckContext { world_time: world.now(), local, name, host, exercised: &world.exercised };
        if let Observation::Output(Output::Trace(trace)) = observed
            && routine::is_probe(&trace.decision)
        {
            self.accidents.on_probe(world, host, &trace.decision);
            let PerHost { probes, membership, .. } = &mut self.hosts[host];
            return probes::on_trace(cx, machine, &mut self.names, probes, membership, trace);
        }
        if let Observation::Fault { .. } | Observation::Lost { .. } = observed
            && world.severity_of(observed) == Severity::Negligible
        {
            return self.queues.see(world, observed);
        }
        if let Some(found) =
            self.liveness.see(world, host, observed).or_else(|| self.packets.rings.overdue(world))
        {
            return Some(found);
        }
        if let Some(found) = self.queues.see(world, observed) {
            return Some(found);
        }
        self.deferred.see(cx, observed);
        let found = self.accidents.see(world, cx, observed).or(self.old_news.see(world, cx, observed));
        let found = found.or(self.lifecycle.see(world, cx, observed, || self.liveness.is_healing(world)));
        if let Some(found) = found.filter(|it| !cx.exercised.excuses(&it.invariant, self.tainted.any())) {
            return Some(found);
        }
        let Checks { registry, liveness, conflicts, names, tainted, .. } = self;
        if (self.busy[host].registry || matches!(observed, Observation::Started | Observation::Fault { .. }))
            && let Some(found) =
                registry.see(world, cx, observed, tainted.concern_serf(), || liveness.is_healing(world))
        {
            return Some(found);
        }
        if let Some(found) = conflicts.see(&mut Scene { world, cx, names, tainted }, observed) {
            return Some(found);
        }
        match observed {
            Observation::Started => {
                let view = machine.node()?.view();
                self.hosts[host] = PerHost::start(view);
                self.membership.published(&mut self.names, machine);
                self.packets.sent.started(cx, machine);
                self.packets.rings.on_started(world.now(), host);
                serf::started(cx, machine, &mut self.hosts[host].serf)
            }
            Observation::Stopped => {
                self.membership.published(&mut self.names, machine);
                None
            }
            Observation::Fault { .. } => {
                self.tainted.on_fault(world);
                self.packets.rings.on_fault(cx);
                None
            }
            Observation::Input(input) => {
                let found = self.last_step(world, cx);
                if found.is_some() {
                    return found;
                }
                self.next_step(world, cx, input);
                let seen = &mut self.hosts[host];
                let found = memory::bounded(cx, machine, &mut seen.filled, input);
                seen.filled |= !routine::is_routine(observed);
                found.or_else(|| self.serf.on_input(cx, machine, &mut seen.serf, input))
            }
            Observation::Output(output) => {
                self.hosts[host].filled |= !routine::is_routine(observed);
                self.on_output(world, cx, output)
            }
            Observation::Lost { .. } => {
                self.packets.rings.on_fault(cx);
                None
            }
        }
    }

    fn on_output<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        output: &Output,
    ) -> Option<Violation> {
        let (machine, host) = (world.host(cx.host), cx.host);
        match output {
            Output::Trace(trace) => self.on_trace(world, cx, trace),
            Output::Datagram { to, payload } => {
                let Checks { packets, membership, hosts, names, tainted, .. } = self;
                let scene = &mut Scene { world, cx, names, tainted };
                packets.on_datagram(scene, &mut hosts[host], membership, *to, payload)
            }
            Output::Stream { id, action: StreamAction::Connect { to } } => {
                self.exchanges.opened(world, cx, *id, Side::Dialled, *to);
                None
            }
            Output::Event(event) => {
                if let Event::Query(query) = event
                    && let Some(found) = self.audiences.on_query(cx, machine, query)
                    && !cx.exercised.excuses(invariant!(S4), self.tainted.concern_queries())
                {
                    return Some(found);
                }
                let seen = &mut self.hosts[host];
                if let Event::Refused(_) = event {
                    seen.packets.received = None;
                    seen.packets.pending_nacks.refused(cx);
                }
                membership::on_event(cx, &mut self.names, &mut seen.membership, event)
                    .or_else(|| self.serf.on_event(cx, machine, &mut seen.serf, &self.tainted, event))
            }
            Output::Reply { token, result } => {
                self.audiences.on_reply(host, *token, result);
                self.serf.on_reply(cx, &mut self.hosts[host].serf, *token, result)
            }
            _ => None,
        }
    }
}

impl<R: Rider> Watch<R> for Checks {
    fn see(&mut self, world: &World<R>, host: HostId, observed: &Observation<'_>) -> Option<Violation> {
        if !self.tainted.watch() && self.busy.get(host).is_some_and(|busy| busy.can_skip(observed)) {
            return None;
        }
        let found = self.observe(world, host, observed);
        self.note(world, host, observed);
        found.filter(|found| self.only.is_none_or(|only| found.invariant == only))
    }
}

impl PerHost {
    fn start(view: View) -> Self {
        let mut probes = probes::HostState::default();
        probes.known(view.all().len());
        PerHost { membership: membership::HostState::starting(view), probes, ..PerHost::default() }
    }
}
