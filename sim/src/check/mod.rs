//! The simulator's invariants, and their checkers.
//!
//! A [`Violation`] names its invariant as this table does, with the members and the time. M, S and R
//! (membership, the Serf layer, the registry) are checked at every event of a host. L (liveness) applies only
//! while no fault is active and latency is low; `check/bounds.rs` computes the deadlines. L2, L5, L6 and L8
//! are checked after the last fault, once the cluster has converged (`check/quiescence.rs`), and M17 by
//! `--twice`.
//!
//! | invariant | demands |
//! |---|---|
//! | M1 incarnation-monotone | The incarnation held for a member never falls, unless the member was forgotten or its name moved to another address. |
//! | M2 owner-only incarnation | No node holds or sends an incarnation of a member that is higher than the highest this member has issued. |
//! | M3 precedence | Each change of a member's state is one that the rules of precedence allow, and none that they call for is missing after a packet. |
//! | M4 no resurrection | A member held dead or left lives again only at a higher incarnation; taking over a free name from another address is the exception. |
//! | M5 left stays left | A member held as left is never suspected, and never turned into a failed one. |
//! | M6 self is alive | A running member that is not leaving holds itself alive, and answers an accusation with a higher incarnation in the same step. |
//! | M7 suspicion window | A suspicion that ends by its own timer lasts between its shortest and longest time, and less only with three witnesses of a closed port; each accuser counts once, and none makes it longer. |
//! | M8 one probe | A member has one probe under way at most, and probes neither itself nor a member it holds dead or left. |
//! | M9 round robin | Between two probes of the same target lie fewer than twice as many probes as there are live members, newcomers counted extra. Probes of the ring neighbour and confirmations do not count. |
//! | M10 retransmit limit | An update is sent no more often than the limit for the size of the view, and not at all once a newer one about the same member was sent. |
//! | M11 packet bound | A datagram is no longer than configured, encryption, label and checksum included; a Serf message straight to one member has its own limit. |
//! | M12 LHM bounds | The local health score stays below its maximum, and stretches the times of a probe by no more than that maximum. Only a closed port shortens them. |
//! | M13 buddy | A ping to a member held suspect carries the suspicion, so that the member can refute it. |
//! | M14 nack timing | A helper whose indirect probe gets no ack sends one nack, at the configured time, and never after an ack. |
//! | M15 conflict | Of several running members with one name, the vote leaves one at most, and all come to hold the name at its address. |
//! | M16 events match state | Member events, replayed from the start, give the member list; each of them is a change. |
//! | M17 determinism | The same seed and build give the same trace, to the last byte. |
//! | M18 told once | On the rings a member sends an update to three live members, four more if it is the originator, and to each once; suspicions, and an owner's own registry records, may be resent. |
//! | M19 digests | Digests go only to members on the rings, and name only updates that their sender knows. |
//! | M20 clusters stay apart | A node of another cluster at a former member's address is never merged by a push/pull, or by gossip once all members have declared the former member failed, unless an application joins that address. |
//! | M21 firewall is no crash | A member that pauses behind a firewall that has long rejected its connections gets the full suspicion timeout. |
//! | S1 Lamport | Lamport clocks never fall, show more than every time witnessed, and go on above what the disk holds after a restart. |
//! | S2 at most once | A member delivers a user event once at most, across restarts too, and none that is older than the deduplication window. |
//! | S3 no phantom | Every user event and query delivered was issued by a member, with that name and payload. |
//! | S4 query | A query is delivered exactly where its filters match; the originator receives one ack and one response of each member at most, none after the deadline. |
//! | S5 intent order | A join or leave intent counts only if its Lamport time is newer than the status held; one for an unknown member is kept for its bounded time. |
//! | S6 size limits | An event, query or response above its size limit is refused where it is issued, and never cut. |
//! | S7 tags | The tags held for a member are a set that it published, and move forward in the order of its incarnations. |
//! | S8 no old events | A new node without replay delivers no event from before its first push/pull, whichever side connected. |
//! | L1 completeness | No view has a crashed member as alive after a full probe cycle, the longest suspicion and the spread bound. |
//! | L2 convergence | After the last fault all running members come to hold the same members, tags, records and event clock. |
//! | L3 heal | Members that hold each other dead find each other again without an operator. |
//! | L4 refutation | A member suspected wrongly is held alive again within one stretched probe interval and the spread bound. |
//! | L5 quiescence | When nothing changes, gossip queues run empty and only probes and anti-entropy are left on the network. |
//! | L6 no livelock | When nothing changes, no member events are delivered, and every local health score is back at 0. |
//! | L7 bounded memory | Queues, intents, buffers and tables hold no more than the configuration allows, whatever comes in. |
//! | L8 spread | Without faults, an event or a change of a service reaches every running member within the spread bound. |
//! | L9 join | A newcomer and the members that its contact knows know each other within the spread bound. |
//! | L10 made up for | Without faults, a member has an update 2 s after a digest advertised it. |
//! | L11 restarted seed | A process that restarted without state knows a member within 2 s of being probed. |
//! | L12 retry pace | A seed search counts no more retries than intervals have passed, and jitter adds at most an eighth to each pause. |
//! | R1 owner writes | A record is held only as its owner wrote it, and dropped only if the owner deleted it or was forgotten. |
//! | R2 version order | The version held of a record never falls, and nothing is held from before the generation that its owner declared void. |
//! | R3 TTL not early | A check with a TTL does not expire before the owner's clock shows that time since the last refresh. |
//! | R4 TTL not late | It has expired once that clock shows more, and without faults all members receive that within the spread bound. |
//! | R5 no resurrection | A record that was deleted comes back only in a newer version. |
//! | R6 member death | Services of a failed member stay and are shown critical; those of one that left are hidden; those of a forgotten one are removed. |
//! | R7 reads see own writes | A write is read at once where it was made, and after a restart if it was confirmed; readers are shown what is held and nothing else. |
//!
//! Forged or corrupted packets suspend the invariants that assume genuine messages, for the members that they
//! name (`check/tainted.rs`). The checkers parse no logs: they see inputs, outputs, the node's own trace, and
//! immutable views, which are cheap to store.
//!
//! # Testing the checkers
//!
//! With the feature `testing`, the core has deliberate bugs, which scripts switch on by name
//! (`bugs = ["RefutesInVain"]` under `[config]`). `tests/bugs.rs` demands that each is found by the
//! invariants it breaks, and prints a table of both (`cargo test -p tidings-sim-tests --test simulator bugs -- --nocapture`);
//! `tests/invariants` has hand-made histories for what no single bug breaks.

mod accidents;
mod audience;
mod bounds;
mod conflict;
mod context;
mod exchanges;
mod liveness;
mod membership;
mod memory;
mod nacks;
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
use tidings_core::{Command, Decision, Event, Input, Output, State, StreamAction, StreamEvent, Trace, View};

use self::context::CheckContext;
use self::scene::Scene;
use self::support::names;
use crate::machine::host::Host;
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::{Observation, Violation};
use crate::world::{Watch, World};

/// All checkers of safety.
///
/// Nodes must be traced ([`Plan::traced`](crate::Plan::traced)).
#[derive(Clone, Debug, Default)]
pub struct Checks {
    /// Activity flags of each host, apart from its larger state.
    busy: Vec<routine::Busy>,
    hosts: Vec<PerHost>,
    accidents: accidents::Accidents,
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
    /// Violations of other invariants are ignored.
    only: Option<&'static str>,
}

/// The checkers' state for a host's current process.
#[derive(Clone, Debug, Default)]
struct PerHost {
    membership: membership::HostState,
    probes: probes::HostState,
    packets: packets::HostState,
    serf: serf::HostState,
    /// Its resource usage may have grown since the last check.
    filled: bool,
}

impl Checks {
    /// Checkers that have seen nothing yet.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Checkers that report only this invariant.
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
        let Checks { hosts, names, packets, .. } = self;
        let seen = &mut hosts[cx.host];
        if let Some(claims) = seen.packets.received.take()
            && let Some(found) = received::ignored(cx, host, names, &seen.membership.transitions, &claims)
        {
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
        let cx = CheckContext { world_time: world.now(), local, name, host };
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
        if let Some(found) = self.accidents.see(world, cx, observed).filter(|_| !self.tainted.any()) {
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
