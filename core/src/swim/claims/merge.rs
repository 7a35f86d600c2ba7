//! Merges claims into the member table. Only this file changes a member's state (`core/docs/gossip.md#precedence`).

use core::net::SocketAddr;

use crate::cluster::Cluster;
use crate::context::Context;
use crate::context::notice::Notice;
use crate::context::timers::Key;
use crate::gossip::random::Waiter;
use crate::interface::event::Event;
use crate::interface::trace::{Cause, Decision};
use crate::members::claim::{Accusation, AliveClaim};
use crate::members::member::{Incarnation, Member, State, Status};
use crate::members::table::{Members, Name};
use crate::swim::Swim;
use crate::swim::claims::address_change::{AddressChange, forbid_repeat};
use crate::swim::claims::admission::{admit, admit_incarnation};
use crate::swim::claims::announce::Accuse;
use crate::swim::claims::own_failures::notify_of_failure;
use crate::swim::claims::precedence::{VersionedState, overrides, refutation};
use crate::swim::claims::refutations::queue_refutation;
use crate::swim::claims::verification::may_be_outdated;
use crate::swim::detection::restart::set_restarting;
use crate::swim::detection::suspicion::Suspicion;
use crate::transport::Transport;
use crate::wire::member::CRC_SINCE;
use crate::wire::message::{Alive, Flag};

impl Swim {
    /// A peer at `source` claims that a member is alive.
    pub(crate) fn apply_alive(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        source: SocketAddr,
        claim: &AliveClaim<'_>,
    ) {
        cx.metrics.alive_in += 1;
        self.merge_alive(cx, cluster, source, claim);
    }

    /// Merges an alive claim without counting it in the metrics.
    pub(crate) fn merge_alive(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        source: SocketAddr,
        claim: &AliveClaim<'_>,
    ) {
        let about_us = *claim.name == *cluster.members.local.name;
        if about_us && cluster.members.local.is_leaving() {
            return;
        }
        if let Err(reason) = admit(cx, &cluster.members, claim) {
            return cx.refuse(source, reason);
        }
        let Some(incarnation) = admit_incarnation(cx, &cluster.members, claim.name, claim.incarnation) else {
            return;
        };
        let claim = &AliveClaim { incarnation, ..*claim };
        let known = cluster.members.known(claim.name);
        // Most claims say nothing new.
        if let Some(member) = known.filter(|it| !about_us && it.identity.addr == claim.addr)
            && !overrides_held(cx, State::Alive, claim.incarnation, member)
        {
            return request_refutation(cx, &mut cluster.transport, member, claim);
        }
        let known = known.cloned();
        let mut moved = false;
        if let Some(member) = &known {
            if member.identity.addr != claim.addr {
                match self.takeover(cx, &mut cluster.members, &mut cluster.transport, member, claim) {
                    AddressChange::Valid => moved = true,
                    AddressChange::Outdated | AddressChange::Pending => return,
                    AddressChange::Conflict => {
                        cx.event(Event::Conflict { existing: member.clone(), addr: claim.addr });
                        if about_us {
                            cx.notices.push(Notice::OwnNameClaimed);
                        }
                        return;
                    }
                }
            }
            let held = member.incarnation;
            if about_us {
                let same = claim.incarnation == held && claim.matches(&member.identity);
                if claim.incarnation >= held && !same {
                    self.own_failures.on_earlier_run(claim.incarnation);
                    self.refute(cx, cluster, claim.incarnation, State::Alive, claim.name);
                }
                if !moved && source != cluster.members.local.addr && matches!(cx.cause, Cause::Stream(_)) {
                    self.on_listed_by_peer(cx, &mut cluster.members, &mut cluster.transport, member);
                }
                return;
            }
            if moved && (claim.incarnation <= held || matches!(member.state, State::Alive | State::Suspect)) {
                forbid_repeat(cx, member);
            }
        } else if claim.incarnation == 0 {
            // An unknown member starts at incarnation 0, which this does not exceed.
            return;
        } else if let Some(member) =
            cluster.members.get(claim.name).filter(|it| may_be_outdated(cx, it, claim))
        {
            return self.verify_return(cx, member.identity.name.clone(), claim);
        }
        self.accept_alive(cx, cluster, claim, known);
        if moved {
            let name = shared_name(&cluster.members, claim.name);
            self.name_moved(cx, &name);
        }
    }

    pub(super) fn accept_alive(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        claim: &AliveClaim<'_>,
        known: Option<Member>,
    ) {
        let forgotten = if known.is_none() { cluster.members.get(claim.name).cloned() } else { None };
        let remembered = known.as_ref().or(forgotten.as_ref());
        let meta = if known.is_some() && bug!(cx, DropsTags) { &[] } else { claim.meta };
        let identity = AliveClaim { meta, ..*claim }.identity(remembered);
        let before = known.as_ref().map(|member| member.state);
        let moved = known.as_ref().is_some_and(|member| member.identity.addr != identity.addr);
        let meta_changed = known.as_ref().is_some_and(|member| member.identity.meta != identity.meta);
        let member = Member {
            hash: remembered.map_or_else(|| cluster.members.hash(claim.name), |member| member.hash),
            identity,
            status: remembered.map_or(Status::None, |member| member.status),
            status_ltime: remembered.map_or_else(Default::default, |member| member.status_ltime),
            incarnation: claim.incarnation,
            state: State::Alive,
        };
        let name = member.identity.name.clone();
        self.own_failures.on_other_member(cx);
        if let Some(before) = remembered {
            notify_of_failure(cx, &cluster.members, &mut cluster.transport, before, claim);
        }
        self.end_suspicion(cx, &name);
        self.end_verification(cx, &name);
        set_restarting(cx, &name, claim.is_restarting);
        cluster.members.replace(remembered, member.clone());
        trace_change(cx, &member, before, &name);
        self.gossip_alive(cx, cluster, &member, None);
        match before {
            None | Some(State::Dead | State::Left | State::Forgotten) => {
                let departed_for = cluster.members.departed(&name).map(|it| it.age(cx.now));
                cluster.members.clear_departed(&name);
                cx.timers.cancel(&Key::Forget(name.clone()));
                cx.notices.push(Notice::Alive { name, departed_for });
            }
            _ if meta_changed || moved => cx.notices.push(Notice::Updated(name)),
            _ => {}
        }
    }

    /// Applies a suspect message.
    pub(crate) fn apply_suspect(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        accusation: &Accusation<'_>,
    ) {
        cx.metrics.suspect_in += 1;
        let Some(incarnation) =
            admit_incarnation(cx, &cluster.members, accusation.node, accusation.incarnation)
        else {
            return;
        };
        let accusation = &Accusation { incarnation, ..*accusation };
        self.on_accusation(cx, &cluster.members, accusation, State::Suspect);
        let Some(member) = cluster.members.known(accusation.node) else { return };
        if member.state == State::Suspect && accusation.incarnation >= member.incarnation {
            return self.confirm(cx, cluster, accusation);
        }
        if !overrides_held(cx, State::Suspect, accusation.incarnation, member) {
            let held = member.incarnation;
            return queue_refutation(cx, &cluster.members, &mut cluster.transport, accusation, held);
        }
        let (member, name) = (member.clone(), member.identity.name.clone());
        if *name == *cluster.members.local.name {
            return self.refute(cx, cluster, accusation.incarnation, State::Suspect, accusation.from);
        }
        let from: Name = shared_name(&cluster.members, accusation.from);
        if accusation.flag == Some(Flag::Restart) {
            set_restarting(cx, &name, true);
        }
        self.begin_suspicion(cx, cluster, &name, from.clone());
        let suspected = Member { incarnation: accusation.incarnation, state: State::Suspect, ..member };
        change(cx, &mut cluster.members, suspected, Some(member.state), &from);
        self.on_accuser_counted(cx, cluster, &name, accusation);
    }

    /// Handles a further accusation of a suspect. Most messages about a failure end here, mostly as duplicates.
    fn confirm(&mut self, cx: &mut Context, cluster: &mut Cluster, accusation: &Accusation<'_>) {
        debug_assert!(self.suspicions.get(accusation.node).is_some(), "a suspect has a suspicion");
        if accusation.flag == Some(Flag::Restart) {
            set_restarting(cx, &shared_name(&cluster.members, accusation.node), true);
        }
        let earlier = self.suspicions.began(accusation.node, cx.now, cluster.gossip.rings.age(cx));
        let is_witness = accusation.flag == Some(Flag::Closed);
        let counts = |suspicion: &Suspicion| suspicion.would_confirm(accusation.from, is_witness);
        if self.suspicions.get(accusation.node).is_some_and(counts) {
            let (name, from) = (
                shared_name(&cluster.members, accusation.node),
                shared_name(&cluster.members, accusation.from),
            );
            self.suspicions.confirm(&name, from, is_witness);
            self.awareness.on_failure_confirmed(cx, &name);
            return self.on_accuser_counted(cx, cluster, &name, accusation);
        }
        if accusation.flag == Some(Flag::Firewalled) {
            self.report_firewall(cx, cluster, accusation.node);
        }
        if earlier {
            self.schedule_suspicion(cx, &shared_name(&cluster.members, accusation.node));
        }
    }

    /// Stops counting a suspect's closed port, and tells the cluster. The message repeats an accusation, so that it does not
    /// count as another confirmation.
    pub(in crate::swim) fn report_firewall(&mut self, cx: &mut Context, cluster: &mut Cluster, name: &str) {
        let name = shared_name(&cluster.members, name);
        if !self.mark_firewalled(cx, &name) {
            return;
        }
        self.schedule_suspicion(cx, &name);
        let (Some(suspicion), Some(member)) = (self.suspicions.get(&name), cluster.members.get(&name)) else {
            return;
        };
        let (from, incarnation) = (suspicion.first_accuser().clone(), member.incarnation);
        self.gossip_accusation(
            cx,
            cluster,
            Accuse::Suspect,
            &Accusation::new(&name, &from, incarnation),
            None,
        );
    }

    /// An accusation has begun a suspicion, or confirmed it.
    fn on_accuser_counted(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        name: &Name,
        accusation: &Accusation<'_>,
    ) {
        if accusation.flag == Some(Flag::Firewalled) || self.firewalls.contains(name) {
            self.mark_firewalled(cx, name);
        }
        let is_witness = accusation.flag == Some(Flag::Closed);
        if is_witness {
            self.add_witness(cx, &cluster.gossip, name);
        }
        self.schedule_suspicion(cx, name);
        let Some(suspicion) = self.suspicions.get(name) else { return };
        let (confirmations, remaining) = (suspicion.confirmations(), suspicion.deadline().since(cx.now));
        let (from, witnesses) = (accusation.from, suspicion.witnesses());
        cx.trace(|| Decision::Suspicion {
            member: name.clone(),
            from: from.into(),
            confirmations,
            remaining,
        });
        if is_witness && witnesses > 0 {
            cx.trace(|| Decision::PortClosed { member: name.clone(), from: from.into() });
        }
        // Others would take what this node's frequent push/pulls bring for independent confirmations.
        if !(cluster.transport.is_tcp_only(cx) && matches!(cx.cause, Cause::Stream(_))) {
            self.gossip_accusation(cx, cluster, Accuse::Suspect, accusation, None);
        }
        if confirmations == 0 || is_witness && witnesses == 1 {
            self.queue_confirmation(cx, &cluster.members, name);
        }
    }

    /// Applies a dead message. One from the member itself means that it has left.
    pub(crate) fn apply_dead(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        accusation: &Accusation<'_>,
        waiter: Option<Waiter>,
    ) {
        cx.metrics.dead_in += 1;
        let Some(incarnation) =
            admit_incarnation(cx, &cluster.members, accusation.node, accusation.incarnation)
        else {
            return;
        };
        let accusation = &Accusation { incarnation, ..*accusation };
        self.on_accusation(cx, &cluster.members, accusation, State::Dead);
        let Some(member) = cluster.members.known(accusation.node) else { return };
        if !overrides_held(cx, State::Dead, accusation.incarnation, member) {
            let held = member.incarnation;
            return queue_refutation(cx, &cluster.members, &mut cluster.transport, accusation, held);
        }
        let member = member.clone();
        if *member.name() == *cluster.members.local.name && !cluster.members.local.is_leaving() {
            return self.refute(cx, cluster, accusation.incarnation, State::Dead, accusation.from);
        }
        if self.is_doubtful_death(cx, accusation) {
            return self.verify_departure(cx, &member, Some(accusation.incarnation));
        }
        self.mark_departed(cx, &mut cluster.members, member, accusation);
        self.gossip_accusation(cx, cluster, Accuse::Dead, accusation, waiter);
    }

    /// Marks a live member as dead or left, without gossiping that.
    pub(super) fn mark_departed(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        member: Member,
        accusation: &Accusation<'_>,
    ) {
        let (name, before) = (member.identity.name.clone(), member.state);
        let crashed_at = self.suspicions.get(&name).map_or(Some(cx.now), |it| it.crashed_at(cx.now));
        let attested = self.suspicions.get(&name).is_none_or(Suspicion::is_attested);
        if attested || *accusation.from != *members.local.name {
            self.awareness.on_failure_confirmed(cx, &name);
        }
        self.end_suspicion(cx, &name);
        self.end_verification(cx, &name);
        set_restarting(cx, &name, false);
        let state = if accusation.node == accusation.from { State::Left } else { State::Dead };
        let from = shared_name(members, accusation.from);
        let departed = Member { incarnation: accusation.incarnation, state, ..member };
        change(cx, members, departed, Some(before), &from);
        members.mark_departed(&name, cx.now, state == State::Dead, crashed_at);
        cx.timers.set(Key::Forget(name.clone()), cx.now + cx.config.gossip.to_the_dead);
        cx.notices.push(Notice::Departed(name));
    }

    /// The members that this node suspects, in no order.
    pub(crate) fn suspects(&self) -> impl Iterator<Item = &str> {
        self.suspicions.names().map(|name| &**name)
    }

    /// A suspicion has timed out without a refutation.
    pub(crate) fn on_suspicion_over(&mut self, cx: &mut Context, cluster: &mut Cluster, name: &str) {
        // It ends with the state that it was about.
        let suspicion = self.suspicions.get(name);
        let member = cluster.members.known(name).filter(|member| member.state == State::Suspect);
        debug_assert!(
            suspicion.is_some() && member.is_some(),
            "the deadline of a suspicion is cancelled when it ends"
        );
        let Some(member) = member else { return };
        let confirmations = suspicion.map_or(0, Suspicion::confirmations);
        cx.trace(|| Decision::SuspicionOver { member: member.identity.name.clone(), confirmations });
        let (node, me) = (member.identity.name.clone(), cluster.members.local.name.clone());
        let accusation = Accusation::new(&node, &me, member.incarnation);
        self.apply_dead(cx, cluster, &accusation, None);
    }

    /// Asserts that this node lives, with a higher incarnation than it was accused at.
    pub(crate) fn refute(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        accused: Incarnation,
        accusation: State,
        from: &str,
    ) {
        self.incarnation = refutation(self.incarnation, accused);
        if bug!(cx, RefutesInVain) {
            self.incarnation = accused;
        }
        if rare!(cx, RefutesFar) {
            self.incarnation = self.incarnation.saturating_add(7);
        }
        cx.metrics.refutations += 1;
        let accuser = cluster
            .members
            .known(from)
            .filter(|_| accusation != State::Alive && *from != *cluster.members.local.name);
        if let Some(accuser) = accuser {
            cx.trouble_log.accused(cx.now, &accuser.identity.name);
        }
        cx.notices.push(Notice::Refuted);
        self.awareness.on_missed(cx, [None]);
        let incarnation = self.incarnation;
        cx.trace(|| Decision::Refuted { from: from.into(), accusation, accused, incarnation });
        self.assert_self(cx, cluster, None);
    }

    /// Marks this node alive at its current incarnation, and gossips that.
    pub(crate) fn assert_self(&mut self, cx: &mut Context, cluster: &mut Cluster, waiter: Option<Waiter>) {
        let me = cluster.members.local.name.clone();
        let Some(member) = cluster.members.own_record() else { return };
        self.end_suspicion(cx, &me);
        let before = member.state;
        let member = Member { incarnation: self.incarnation, state: State::Alive, ..member };
        change(cx, &mut cluster.members, member.clone(), Some(before), &me);
        self.gossip_alive(cx, cluster, &member, waiter);
    }

    fn end_suspicion(&mut self, cx: &mut Context, name: &str) {
        if let Some(name) = self.suspicions.end(name) {
            cx.timers.cancel(&Key::Suspicion(name));
        }
    }
}

fn trace_change(cx: &mut Context, member: &Member, before: Option<State>, from: &Name) {
    let (after, incarnation) = (member.state, member.incarnation);
    if before != Some(after) {
        cx.trace(|| Decision::State {
            member: member.identity.name.clone(),
            before,
            after,
            incarnation,
            from: from.clone(),
        });
    }
}

/// Whether a claim overrides the member's known state.
fn overrides_held(cx: &Context, state: State, incarnation: Incarnation, member: &Member) -> bool {
    let (claim, held) = (
        VersionedState { state, incarnation },
        VersionedState { state: member.state, incarnation: member.incarnation },
    );
    let accuses_the_left = (claim.state, held.state) == (State::Suspect, State::Left);
    overrides(claim, held)
        || claim.state != held.state && bug!(cx, IgnoresPrecedence)
        || accuses_the_left && bug!(cx, SuspectsTheLeft)
}

/// Sends a member both claims if a peer's state describes it differently at the same incarnation, as after a
/// restart or a damaged packet. Neither claim is newer, so both persist until the member receives the wrong one and
/// refutes it. In memberlist that takes a push/pull with the right peer: half an hour with 50 members.
///
/// Suspects are skipped: their refutation replaces both claims anyway.
fn request_refutation(cx: &mut Context, transport: &mut Transport, member: &Member, claim: &AliveClaim<'_>) {
    // Most claims are duplicates in a datagram, and end here.
    if !matches!(cx.cause, Cause::Stream(_)) || member.state != State::Alive {
        return;
    }
    if claim.incarnation != member.incarnation || claim.matches(&member.identity) {
        return;
    }
    let identity = &member.identity;
    // With long tags, both claims would not fit one packet.
    for (meta, versions) in [(&*identity.meta, identity.versions), (claim.meta, claim.versions)] {
        let alive = Alive {
            node: claim.name,
            addr: claim.addr.ip(),
            port: claim.addr.port(),
            incarnation: claim.incarnation,
            meta,
            versions: Some(versions),
        };
        transport.packets.begin().push_with(|out| alive.encode(out));
        transport.packets.finish(cx, claim.addr, identity.versions.protocol_max >= CRC_SINCE);
    }
}

/// A member is dead or left for so long that SWIM forgets it (the Serf layer may not).
pub(crate) fn on_forget(cx: &mut Context, members: &mut Members, name: &str) {
    members.stop_gossip_to(name);
    let Some(member) = members.known(name).cloned() else { return };
    if !matches!(member.state, State::Dead | State::Left) || *name == *members.local.name {
        return;
    }
    let (before, node) = (member.state, member.identity.name.clone());
    if member.status == Status::None {
        members.remove(name);
    } else {
        change(cx, members, Member { state: State::Forgotten, ..member }, Some(before), &node);
        cx.notices.push(Notice::Forgotten(node.clone()));
    }
    cx.trace(|| Decision::Forgotten { member: node });
}

/// Writes a member whose state or incarnation changed.
fn change(cx: &mut Context, members: &mut Members, member: Member, before: Option<State>, from: &Name) {
    trace_change(cx, &member, before, from);
    members.put(member);
}

/// A name as the table shares it, or a new one.
fn shared_name(members: &Members, name: &str) -> Name {
    members.get(name).map_or_else(|| name.into(), |member| member.identity.name.clone())
}
