//! The simulator's invariants and their checkers.
//!
//! An invariant is a condition that must always hold. A [`Violation`] reports the invariant's name from the table
//! below, the members involved and the time.
//!
//! The M (membership), S (Serf features, such as user events and queries) and R (registry) invariants are checked at
//! every event on a host. The L (liveness) invariants apply only while no fault is active and latency is low. L2, L5,
//! L6, L8, L13 and R11 are checked after the last fault, once the cluster has converged. M17 is checked by `tidings-sim
//! run --twice`. L15 to L24 are the exception: they apply only in runs with [lasting faults](crate::LastingFault).
//!
//! In the table, a *view* is a node's member list. The *spread bound* is the time allowed for an update to reach every
//! member, by gossip plus one push/pull (a full state exchange between two nodes). `check/bounds.rs` computes this and
//! the other deadlines.
//!
//! | Invariant | Requirement |
//! |---|---|
//! | M1 incarnation-monotone | The incarnation stored for a member never decreases, unless the member was forgotten or its name moved to another address. |
//! | M2 owner-only incarnation | No node stores or sends a higher incarnation for a member than that member has issued. |
//! | M3 precedence | Every change of a member's state follows the precedence rules, and every change that the rules require has been applied after a packet is handled. With a registry, a possibly outdated alive claim or an unconfirmed dead claim may wait 2.5 s for pings. |
//! | M4 no resurrection | A member marked dead or left becomes alive again only at a higher incarnation, unless a process at another address takes over its free name. |
//! | M5 left stays left | A member marked as left is never suspected, and never marked as failed. |
//! | M6 self is alive | A running member that is not leaving considers itself alive, and refutes an accusation with a higher incarnation in the same step. |
//! | M7 suspicion window | A suspicion that times out lasts between its minimum and maximum timeout, and less only if three witnesses (two in a cluster of three) found the port closed. Each accuser counts once, and no accuser extends the timeout. |
//! | M8 one probe | A member has at most one probe in progress, and never probes itself or a member it considers dead or left. |
//! | M9 round robin | The number of probes between two probes of the same target is less than twice the number of live members, plus one per newcomer. Probes of the ring neighbor and confirmation probes do not count. |
//! | M10 retransmit limit | An update is sent no more often than the limit for the view's size allows, and never after a newer update about the same member was sent. |
//! | M11 packet bound | A datagram does not exceed the configured size, including encryption, label and checksum. |
//! | M12 LHM bounds | The local health score stays below its maximum, and multiplies probe timeouts by at most that maximum. Only a closed port shortens the timeouts. |
//! | M13 buddy | A ping to a suspect member carries the suspicion, so that the member can refute it. |
//! | M14 nack timing | A helper whose indirect probe gets no ack sends one nack, at the configured time, and never after an ack. |
//! | M15 conflict | If several running members share a name, at most one survives the vote, and all members eventually map the name to the winner's address. |
//! | M16 events match state | Replaying member events from the start reproduces the member list, and every event is a change. A member that departed before the node knew it is listed without an event. |
//! | M17 determinism | The same seed and build produce the same trace, byte for byte. |
//! | M18 told once | On the rings, a member sends an update to three live members (four more if it is the originator), once each. Suspicions and an owner's own registry records may be resent. |
//! | M19 digests | Digests go only to members on the rings, and list only updates that the sender has. |
//! | M20 clusters stay apart | A node of another cluster at a former member's address is never merged by a push/pull, or by gossip once all members have declared the former member failed, unless an application joins that address. |
//! | M21 firewall is no crash | A member that pauses behind a firewall that has long rejected its connections gets the full suspicion timeout. |
//! | S1 Lamport | Lamport clocks never decrease, exceed every witnessed time, and resume above the values on disk after a restart. |
//! | S2 at most once | A member delivers a user event at most once, even across restarts, and never delivers one older than the deduplication window. |
//! | S3 no phantom | Every user event and query delivered was issued by a member, with that name and payload. |
//! | S4 query | A query is delivered to exactly the members that match its filters. The originator receives at most one ack and one response from each member, and none after the deadline. |
//! | S5 intent order | A join or leave intent takes effect only if its Lamport time is newer than that of the stored status. An intent for an unknown member is kept for a bounded time. |
//! | S6 size limits | An oversized event, query or response is rejected by the node that issues it, never truncated. |
//! | S7 tags | The tags stored for a member are a set that it published, and change in incarnation order. |
//! | S8 no old events | A new node without replay delivers no event from before its first push/pull, whichever side connected. |
//! | S9 old news | Hearing of an earlier departure never revives the member, brings it back after the node pruned or reaped it, or postpones its reaping. |
//! | L1 completeness | No view shows a crashed member as alive after a full probe cycle plus the maximum suspicion timeout plus the spread bound. |
//! | L2 convergence | After the last fault, all running members converge on the same members, tags, records and event clock. |
//! | L3 heal | Members that consider each other dead reconnect without an operator. |
//! | L4 refutation | A falsely suspected member is considered alive again within one probe interval (scaled by local health) plus the spread bound. |
//! | L5 quiescence | When nothing changes, gossip queues drain, and the only traffic is probes and anti-entropy. |
//! | L6 no livelock | When nothing changes, no member events are delivered, and every local health score returns to 0. |
//! | L7 bounded memory | Queues, intents, buffers and tables stay within their configured limits for any input. |
//! | L8 spread | Without faults, an event or a service change reaches every running member within the spread bound. |
//! | L9 join | Within the spread bound, a newcomer and the members known to its contact all learn of each other. |
//! | L10 made up for | Without faults, a member has an update 2 s after a digest advertised it. |
//! | L11 restarted seed | A process that restarted without state knows a member within 2 s of being probed. |
//! | L12 retry pace | A seed search counts no more retries than intervals have passed, and jitter adds at most an eighth to each pause. |
//! | L13 former members | Members with rings or a registry come to agree on who has failed or left, and on the tags of failed members. They therefore agree on the owner of every key. |
//! | L14 leave is no failure | Without faults, a member whose leave has succeeded is not listed as failed, even if it left during its join. |
//! | L15 failure arrives | While faults last, members with a path stop offering an instance within 3 s of a failed check. |
//! | L16 change arrives | While faults last, registrations, recoveries and deregistrations arrive within 10 s where a path can carry them. |
//! | L17 hung probe fails | An instance whose probes hang stops being offered, even if a client keeps registering it. |
//! | L18 crash is noticed | While faults last, members with a path stop offering a crashed, suspended or cut-off member's instances within 30 s. |
//! | L19 bounded dials | While faults last, a member opens at most 150 TCP connections in 10 s. |
//! | L20 something checked | In a run with lasting faults, a failure and a registration or recovery had to reach another member. |
//! | L21 unreachable is withdrawn | Within 20 s, no member offers the instances of a host that can call out but that no peer can reach. |
//! | L22 no false failure | While faults last, a running member with a path is not declared failed. An unreachable one is a member again after 20 s, and stays one. |
//! | L23 no revival | No member reports that a host has joined while that host is down or suspended, unless it has yet to hear of the failure. |
//! | L24 resumed host agrees | Within 3 s of resuming, a host stops offering the instances of the members that its peers know to be gone. |
//! | R1 owner writes | A record is stored only as its owner wrote it, and dropped only if the owner deleted it or was forgotten. Another member may also delete a departed owner's claim to an external node, a property whose TTL is over, or an instance that has a newer, unhealthy version. A member that has reached `records_bytes_max` may drop the output of checks, and the instances and checks of the largest owners. |
//! | R2 version order | A record's stored version never decreases, and no record is stored from a generation that its owner has declared void. The exception is a full member's copy of a check without output, which has the version just before the original. |
//! | R3 TTL not early | A TTL check does not expire until the TTL has passed since the last refresh, by the owner's clock. |
//! | R4 TTL not late | A TTL check has expired once the owner's clock is past the TTL. Without faults, all members learn of the expiry within the spread bound. |
//! | R5 no resurrection | A record that was deleted comes back only in a newer version. |
//! | R6 member death | A failed member's services remain and are shown as critical. Services are hidden if their member left, and removed if it was forgotten. |
//! | R7 reads see own writes | A write is readable immediately on the node that made it, and after a restart if it was confirmed. Readers see exactly what is stored, plus placeholders for missing checks. |
//! | R8 no early removal | A check that probes removes its instance only after three failures in a row, and gives an instance that has never passed a minute. |
//! | R9 no stale health | Restored checks are probed right away. After more than 10 s of downtime, they are critical until then. |
//! | R10 name holder's records | No host stores a record from a duplicate of a live and reachable member, unless some host has accepted the duplicate as that member. |
//! | R11 failed members' records | Members with a registry come to agree on the records of failed members, whenever they joined. |
//! | R12 leave keeps writes | When a leave succeeds, a peer has each of the member's properties and services. |
//! | R13 restart reported | A member that knew another member's earlier run has reported the new generation once by the time it has the new node record, whatever the clocks say. |
//! | R14 property TTL | An owner with a correct clock keeps a property that has more than a second left. Without faults, no member has a property 15 s after its TTL, however often members restart. |
//! | R15 offered as published | A lookup returns an instance as passing or warning only if its owner has published that registration as at least that healthy, counting all its checks and its node's checks. |
//! | R16 no false recovery | A member that has seen an instance's check fail offers the instance again only if it has recovered at its owner. |
//! | R17 healthy stays offered | An instance that keeps passing at its owner does not vanish or turn unhealthy in lookups. Like R16, this applies until the owner fails or restarts. |
//!
//! A forged or corrupted packet exempts the members it names from the invariants that assume genuine messages
//! (`check/tainted.rs`). The checkers do not parse logs. They observe inputs, outputs, the node's own trace, and
//! immutable views, which are cheap to store.
//!
//! While a fault slows a host or makes its clock wrong, the simulator allows that host to miss deadlines. The same
//! applies to operations that began during the fault and finish after it. This exemption covers M7 (the suspicion
//! timeout), M12 (probe timeouts scaled by local health), M14 (the timing of nacks) and S5 (how long an intent is
//! kept).
//!
//! # Testing the checkers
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
        if let Some(found) =
            self.liveness.see(world, host, observed).or_else(|| self.packets.rings.overdue(world))
        {
            return Some(found);
        }
        self.deferred.see(world.now(), observed);
        let found = self.accidents.see(world, cx, observed).or(self.old_news.see(world, cx, observed));
        let found = found.or(self.lifecycle.see(world, cx, observed, || self.liveness.is_healing(world)));
        if let Some(found) = found.filter(|_| !self.tainted.any()) {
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
                self.packets.rings.on_fault(world.now());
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
            Observation::Lost { .. } => None,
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
                if let (Event::Query(query), false) = (event, self.tainted.concern_queries())
                    && let Some(found) = self.audiences.on_query(cx, machine, query)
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
