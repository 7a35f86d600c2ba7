//! Merges claims into the member table. Only this file changes a member's state (`core/docs/gossip.md#precedence`).

use core::net::SocketAddr;

use bytes::Bytes;

use crate::context::Context;
use crate::context::timers::Key;
use crate::interface::event::Event;
use crate::interface::trace::{Cause, Decision};
use crate::swim::claims::address_change::AddressChange;
use crate::swim::claims::precedence::{VersionedState, overrides, refutation};
use crate::swim::detection::restart::{is_restarting, set_restarting};
use crate::swim::detection::suspicion::Suspicion;
use crate::swim::spreading::gossip::Waiter;
use crate::swim::table::claim::{Accusation, AliveClaim};
use crate::swim::table::member::{Incarnation, Member, State, Status};
use crate::swim::table::members::Name;
use crate::swim::{Notice, Swim};
use crate::wire::member::CRC_SINCE;
use crate::wire::message::{Alive, Dead, Flag, Suspect};

impl Swim {
    /// A peer at `source` claims that a member is alive.
    pub(crate) fn apply_alive(&mut self, cx: &mut Context, source: SocketAddr, claim: &AliveClaim<'_>) {
        cx.metrics.alive_in += 1;
        self.merge_alive(cx, source, claim);
    }

    /// Merges an alive claim without counting it in the metrics.
    pub(crate) fn merge_alive(&mut self, cx: &mut Context, source: SocketAddr, claim: &AliveClaim<'_>) {
        let about_us = *claim.name == *self.me;
        if about_us && self.leaving {
            return;
        }
        if let Err(reason) = self.admit(cx, claim) {
            return cx.refuse(source, reason);
        }
        let Some(incarnation) = self.admit_incarnation(cx, claim.name, claim.incarnation) else { return };
        let claim = &AliveClaim { incarnation, ..*claim };
        let known = self.members.known(claim.name).cloned();
        let mut moved = false;
        if let Some(member) = &known {
            if member.identity.addr != claim.addr {
                match self.takeover(cx, member, claim) {
                    AddressChange::Valid => moved = true,
                    AddressChange::Outdated | AddressChange::Pending => return,
                    AddressChange::Conflict => {
                        cx.event(Event::Conflict { existing: member.clone(), addr: claim.addr });
                        if about_us {
                            self.notices.push(Notice::OwnNameClaimed);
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
                    self.refute(cx, claim.incarnation, State::Alive, claim.name);
                }
                if !moved && source != self.addr && matches!(cx.cause, Cause::Stream(_)) {
                    self.on_listed_by_peer(cx, member);
                }
                return;
            }
            if !moved && !overrides_held(cx, State::Alive, claim.incarnation, member) {
                return self.request_refutation(cx, member, claim);
            }
            if moved && (claim.incarnation <= held || matches!(member.state, State::Alive | State::Suspect)) {
                self.forbid_repeat(cx, member);
            }
        } else if claim.incarnation == 0 {
            // An unknown member starts at incarnation 0, which this does not exceed.
            return;
        }
        self.accept_alive(cx, claim, known);
        if moved {
            let name = self.shared_name(claim.name);
            self.name_moved(&name);
        }
    }

    /// Sends a member both claims if a peer's state describes it differently at the same incarnation, as after a
    /// restart or a damaged packet. Neither claim is newer, so both persist until the member receives the wrong one and
    /// refutes it. In memberlist that takes a push/pull with the right peer: half an hour with 50 members.
    ///
    /// Suspects are skipped: their refutation replaces both claims anyway.
    fn request_refutation(&mut self, cx: &mut Context, member: &Member, claim: &AliveClaim<'_>) {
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
            self.packets.begin().push_with(|out| alive.encode(out));
            self.packets.finish(cx, claim.addr, identity.versions.protocol_max >= CRC_SINCE);
        }
    }

    fn accept_alive(&mut self, cx: &mut Context, claim: &AliveClaim<'_>, known: Option<Member>) {
        let forgotten = if known.is_none() { self.members.get(claim.name).cloned() } else { None };
        let remembered = known.as_ref().or(forgotten.as_ref());
        let meta = if known.is_some() && bug!(cx, DropsTags) { &[] } else { claim.meta };
        let identity = AliveClaim { meta, ..*claim }.identity(remembered);
        let before = known.as_ref().map(|member| member.state);
        let moved = known.as_ref().is_some_and(|member| member.identity.addr != identity.addr);
        let meta_changed = known.as_ref().is_some_and(|member| member.identity.meta != identity.meta);
        let member = Member {
            hash: remembered.map_or_else(|| self.members.hash(claim.name), |member| member.hash),
            identity,
            status: remembered.map_or(Status::None, |member| member.status),
            status_ltime: remembered.map_or_else(Default::default, |member| member.status_ltime),
            incarnation: claim.incarnation,
            state: State::Alive,
        };
        let name = member.identity.name.clone();
        self.own_failures.on_other_member(cx);
        if let Some(before) = remembered {
            self.notify_of_failure(cx, before, claim);
        }
        self.end_suspicion(cx, &name);
        set_restarting(cx, &name, claim.is_restarting);
        self.members.replace(remembered, member.clone());
        trace_change(cx, &member, before, &name);
        self.gossip_alive(cx, &member, None);
        match before {
            None | Some(State::Dead | State::Left | State::Forgotten) => {
                let departed_for = self.members.departed(&name).map(|it| it.age(cx.now));
                self.members.clear_departed(&name);
                cx.timers.cancel(&Key::Forget(name.clone()));
                self.notices.push(Notice::Alive { name, departed_for });
            }
            _ if meta_changed || moved => self.notices.push(Notice::Updated(name)),
            _ => {}
        }
    }

    /// Applies a suspect message.
    pub(crate) fn apply_suspect(&mut self, cx: &mut Context, accusation: &Accusation<'_>) {
        cx.metrics.suspect_in += 1;
        let Some(incarnation) = self.admit_incarnation(cx, accusation.node, accusation.incarnation) else {
            return;
        };
        let accusation = &Accusation { incarnation, ..*accusation };
        self.on_accusation(cx, accusation, State::Suspect);
        let Some(member) = self.members.known(accusation.node) else { return };
        if member.state == State::Suspect && accusation.incarnation >= member.incarnation {
            return self.confirm(cx, accusation);
        }
        if !overrides_held(cx, State::Suspect, accusation.incarnation, member) {
            let held = member.incarnation;
            return self.queue_refutation(cx, accusation, held);
        }
        let (member, name) = (member.clone(), member.identity.name.clone());
        if *name == *self.me {
            return self.refute(cx, accusation.incarnation, State::Suspect, accusation.from);
        }
        let from: Name = self.shared_name(accusation.from);
        if accusation.flag == Some(Flag::Restart) {
            set_restarting(cx, &name, true);
        }
        self.begin_suspicion(cx, &name, from.clone());
        let suspected = Member { incarnation: accusation.incarnation, state: State::Suspect, ..member };
        self.change(cx, suspected, Some(member.state), &from);
        self.on_accuser_counted(cx, &name, accusation);
    }

    /// Handles a further accusation of a suspect. Most messages about a failure end here, mostly as duplicates.
    fn confirm(&mut self, cx: &mut Context, accusation: &Accusation<'_>) {
        debug_assert!(self.suspicions.get(accusation.node).is_some(), "a suspect has a suspicion");
        if accusation.flag == Some(Flag::Restart) {
            set_restarting(cx, &self.shared_name(accusation.node), true);
        }
        let earlier = self.suspicions.began(accusation.node, cx.now, self.rings.age(cx));
        let is_witness = accusation.flag == Some(Flag::Closed);
        let counts = |suspicion: &Suspicion| suspicion.would_confirm(accusation.from, is_witness);
        if self.suspicions.get(accusation.node).is_some_and(counts) {
            let (name, from) = (self.shared_name(accusation.node), self.shared_name(accusation.from));
            self.suspicions.confirm(&name, from, is_witness);
            self.awareness.on_failure_confirmed(cx, &name);
            return self.on_accuser_counted(cx, &name, accusation);
        }
        if accusation.flag == Some(Flag::Firewalled) {
            self.report_firewall(cx, accusation.node);
        }
        if earlier {
            self.schedule_suspicion(cx, &self.shared_name(accusation.node));
        }
    }

    /// Stops counting a suspect's closed port, and tells the cluster. The message repeats an accusation, so that it does not
    /// count as another confirmation.
    pub(in crate::swim) fn report_firewall(&mut self, cx: &mut Context, name: &str) {
        let name = self.shared_name(name);
        if !self.mark_firewalled(cx, &name) {
            return;
        }
        self.schedule_suspicion(cx, &name);
        let (Some(suspicion), Some(member)) = (self.suspicions.get(&name), self.members.get(&name)) else {
            return;
        };
        let (from, incarnation) = (suspicion.first_accuser().clone(), member.incarnation);
        self.gossip_accusation(cx, Accuse::Suspect, &Accusation::new(&name, &from, incarnation), None);
    }

    /// An accusation has begun a suspicion, or confirmed it.
    fn on_accuser_counted(&mut self, cx: &mut Context, name: &Name, accusation: &Accusation<'_>) {
        if accusation.flag == Some(Flag::Firewalled) || self.firewalls.contains(name) {
            self.mark_firewalled(cx, name);
        }
        let is_witness = accusation.flag == Some(Flag::Closed);
        if is_witness {
            self.add_witness(cx, name);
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
        if !(self.is_tcp_only(cx) && matches!(cx.cause, Cause::Stream(_))) {
            self.gossip_accusation(cx, Accuse::Suspect, accusation, None);
        }
        if confirmations == 0 || is_witness && witnesses == 1 {
            self.queue_confirmation(cx, name);
        }
    }

    /// Applies a dead message. One from the member itself means that it has left.
    pub(crate) fn apply_dead(
        &mut self,
        cx: &mut Context,
        accusation: &Accusation<'_>,
        waiter: Option<Waiter>,
    ) {
        cx.metrics.dead_in += 1;
        let Some(incarnation) = self.admit_incarnation(cx, accusation.node, accusation.incarnation) else {
            return;
        };
        let accusation = &Accusation { incarnation, ..*accusation };
        self.on_accusation(cx, accusation, State::Dead);
        let Some(member) = self.members.known(accusation.node) else { return };
        let before = member.state;
        if !overrides_held(cx, State::Dead, accusation.incarnation, member) {
            let held = member.incarnation;
            return self.queue_refutation(cx, accusation, held);
        }
        let (member, name) = (member.clone(), member.identity.name.clone());
        if *name == *self.me && !self.leaving {
            return self.refute(cx, accusation.incarnation, State::Dead, accusation.from);
        }
        let crashed_at = self.suspicions.get(&name).map_or(Some(cx.now), |it| it.crashed_at(cx.now));
        let attested = self.suspicions.get(&name).is_none_or(Suspicion::is_attested);
        if attested || *accusation.from != *self.me {
            self.awareness.on_failure_confirmed(cx, &name);
        }
        self.end_suspicion(cx, &name);
        set_restarting(cx, &name, false);
        let state = if accusation.node == accusation.from { State::Left } else { State::Dead };
        let from = self.shared_name(accusation.from);
        let departed = Member { incarnation: accusation.incarnation, state, ..member };
        self.change(cx, departed, Some(before), &from);
        self.members.mark_departed(&name, cx.now, state == State::Dead, crashed_at);
        cx.timers.set(Key::Forget(name.clone()), cx.now + cx.config.gossip.to_the_dead);
        self.gossip_accusation(cx, Accuse::Dead, accusation, waiter);
        self.notices.push(Notice::Departed(name));
    }

    /// The members that this node suspects, in no order.
    pub(crate) fn suspects(&self) -> impl Iterator<Item = &str> {
        self.suspicions.names().map(|name| &**name)
    }

    /// A suspicion has timed out without a refutation.
    pub(crate) fn on_suspicion_over(&mut self, cx: &mut Context, name: &str) {
        // It ends with the state that it was about.
        let suspicion = self.suspicions.get(name);
        let member = self.members.known(name).filter(|member| member.state == State::Suspect);
        debug_assert!(
            suspicion.is_some() && member.is_some(),
            "the deadline of a suspicion is cancelled when it ends"
        );
        let Some(member) = member else { return };
        let confirmations = suspicion.map_or(0, Suspicion::confirmations);
        cx.trace(|| Decision::SuspicionOver { member: member.identity.name.clone(), confirmations });
        let (node, me) = (member.identity.name.clone(), self.me.clone());
        let accusation = Accusation::new(&node, &me, member.incarnation);
        self.apply_dead(cx, &accusation, None);
    }

    /// A member is dead or left for so long that SWIM forgets it (the Serf layer may not).
    pub(crate) fn on_forget(&mut self, cx: &mut Context, name: &str) {
        self.members.stop_gossip_to(name);
        let Some(member) = self.members.known(name).cloned() else { return };
        if !matches!(member.state, State::Dead | State::Left) || *name == *self.me {
            return;
        }
        let (before, node) = (member.state, member.identity.name.clone());
        if member.status == Status::None {
            self.members.remove(name);
        } else {
            self.change(cx, Member { state: State::Forgotten, ..member }, Some(before), &node);
            self.notices.push(Notice::Forgotten(node.clone()));
        }
        cx.trace(|| Decision::Forgotten { member: node });
    }

    /// Asserts that this node lives, with a higher incarnation than it was accused at.
    pub(crate) fn refute(&mut self, cx: &mut Context, accused: Incarnation, accusation: State, from: &str) {
        self.incarnation = refutation(self.incarnation, accused);
        if bug!(cx, RefutesInVain) {
            self.incarnation = accused;
        }
        if rare!(cx, RefutesFar) {
            self.incarnation = self.incarnation.saturating_add(7);
        }
        cx.metrics.refutations += 1;
        let accuser = self.members.known(from).filter(|_| accusation != State::Alive && *from != *self.me);
        if let Some(accuser) = accuser {
            cx.trouble_log.accused(cx.now, &accuser.identity.name);
        }
        self.notices.push(Notice::Refuted);
        self.awareness.on_missed(cx, [None]);
        let incarnation = self.incarnation;
        cx.trace(|| Decision::Refuted { from: from.into(), accusation, accused, incarnation });
        self.assert_self(cx, None);
    }

    /// Marks this node alive at its current incarnation, and gossips that.
    pub(crate) fn assert_self(&mut self, cx: &mut Context, waiter: Option<Waiter>) {
        let me = self.me.clone();
        let Some(member) = self.own_record() else { return };
        self.end_suspicion(cx, &me);
        let before = member.state;
        let member = Member { incarnation: self.incarnation, state: State::Alive, ..member };
        self.change(cx, member.clone(), Some(before), &me);
        self.gossip_alive(cx, &member, waiter);
    }

    fn end_suspicion(&mut self, cx: &mut Context, name: &str) {
        if let Some(name) = self.suspicions.end(name) {
            cx.timers.cancel(&Key::Suspicion(name));
        }
    }

    /// Writes a member whose state or incarnation changed.
    fn change(&mut self, cx: &mut Context, member: Member, before: Option<State>, from: &Name) {
        trace_change(cx, &member, before, from);
        self.members.put(member);
    }

    /// A name as the table shares it, or a new one.
    fn shared_name(&self, name: &str) -> Name {
        self.members.get(name).map_or_else(|| name.into(), |member| member.identity.name.clone())
    }

    /// The table's record of a member that is about to be gossiped.
    fn record_to_gossip(&self, name: &str) -> Option<Member> {
        let member = self.members.get(name).cloned();
        debug_assert!(member.is_some(), "{name} was put into the table before it is gossiped");
        member
    }

    /// Gossips a member's alive message.
    fn gossip_alive(&mut self, cx: &mut Context, member: &Member, waiter: Option<Waiter>) {
        let bytes = self.alive(cx, member);
        self.broadcast_member(cx, member, member.name(), bytes, waiter);
    }

    /// The alive message of a member.
    pub(crate) fn alive(&mut self, cx: &Context, member: &Member) -> Bytes {
        let identity = &member.identity;
        let message = Alive {
            node: &identity.name,
            addr: identity.addr.ip(),
            port: identity.addr.port(),
            incarnation: member.incarnation,
            meta: &identity.meta,
            versions: Some(identity.versions),
        };
        self.packets.encode(|out| {
            message.encode(out);
            if is_restarting(cx, &identity.name) {
                Flag::Restart.append_to(out);
            }
        })
    }

    fn gossip_accusation(
        &mut self,
        cx: &mut Context,
        what: Accuse,
        accusation: &Accusation<'_>,
        waiter: Option<Waiter>,
    ) {
        let Accusation { node, from, incarnation, flag } = *accusation;
        let Some(member) = self.record_to_gossip(node) else { return };
        let flag = if is_restarting(cx, &member.identity.name) {
            // Members that joined after the announcement learn of it here.
            Some(Flag::Restart)
        } else if self.suspicions.get(node).is_some_and(Suspicion::is_firewalled) {
            Some(Flag::Firewalled)
        } else {
            flag
        };
        let bytes = self.packets.encode(|out| match what {
            Accuse::Suspect => {
                Suspect { node, from, incarnation }.encode(out);
                flag.into_iter().for_each(|flag| flag.append_to(out));
            }
            Accuse::Dead => Dead { node, from, incarnation }.encode(out),
        });
        self.broadcast_member(cx, &member, from, bytes, waiter);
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

#[derive(Clone, Copy, Debug)]
enum Accuse {
    Suspect,
    Dead,
}
