//! M2, M3, M5 to M7, M12, M16 and S7: the members' views, and their claims and events.

use std::net::SocketAddr;

use tidings_core::{
    Cause, Decision, Event, Incarnation, Member, MemberEventKind, State, Status, Trace, View,
};

use super::context::CheckContext;
use super::old_news::is_old_news;
use super::scene::Scene;
use super::support::claim::Claim;
use super::support::names::{ByName, NameId, Names};
use super::suspicion::Suspicion;
use super::transition::{Transitions, is_live};
use crate::machine::host::Host;
use crate::rider::Rider;
use crate::watch::{Violation, exercised};
use crate::world::describe_tags;

/// What members have published about themselves.
#[derive(Clone, Debug, Default)]
pub(super) struct Membership {
    /// Indexed by `NameId`.
    owners: Vec<Issued>,
}

#[derive(Clone, Debug, Default)]
struct Issued {
    /// The highest incarnation that the member has issued.
    highest: Incarnation,
    /// The tags that the member has published, in order.
    metas: Vec<Published>,
}

/// Tags that one run of a member published, with their range of incarnations.
#[derive(Clone, Debug)]
struct Published {
    meta: bytes::Bytes,
    first: Incarnation,
    last: Incarnation,
}

impl Issued {
    /// Records that the member has these tags at this incarnation.
    fn publish(&mut self, meta: &bytes::Bytes, incarnation: Incarnation) {
        self.highest = self.highest.max(incarnation);
        if self.has_published(meta, incarnation, incarnation) {
            return;
        }
        match self.metas.last_mut() {
            Some(newest) if newest.meta == *meta && newest.last < incarnation => newest.last = incarnation,
            _ => self.metas.push(Published { meta: meta.clone(), first: incarnation, last: incarnation }),
        }
    }

    /// Whether the member published these tags at some incarnation in `from..=to`.
    fn has_published(&self, meta: &bytes::Bytes, from: Incarnation, to: Incarnation) -> bool {
        self.metas.iter().any(|known| known.meta == *meta && known.first <= to && from <= known.last)
    }
}

/// The members as an application knows them: the initial view, plus the events delivered since.
#[derive(Clone, Debug, Default)]
struct Notified {
    start: View,
    /// The last delivered status, address and tags.
    since: ByName<(Status, SocketAddr, bytes::Bytes)>,
}

impl Notified {
    fn get(&self, id: NameId, name: &str) -> Status {
        let before = || self.start.get(name).map_or(Status::None, Member::status);
        self.since.get(&id).map_or_else(before, |(status, ..)| *status)
    }

    /// The member's address and tags.
    fn identity(&self, id: NameId, name: &str) -> Option<(SocketAddr, &bytes::Bytes)> {
        let before = || self.start.get(name).map(|member| (member.addr(), &member.identity().meta));
        self.since.get(&id).map_or_else(before, |(_, addr, tags)| Some((*addr, tags)))
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct HostState {
    /// The host's view at the last check.
    pub(super) view: View,
    /// Number of live members in the host's view, updated from its traces.
    live: usize,
    /// The host has received a leave command.
    pub(super) leaving: bool,
    notified: Notified,
    suspicions: ByName<Suspicion>,
    /// A suspicion has timed out, so the next change of a state is its result.
    is_timing_out: bool,
    pub(super) transitions: Transitions,
}

impl HostState {
    /// Whether the host suspects this member, and knows that its port was found closed.
    pub(super) fn has_closed_port(&self, member: NameId) -> bool {
        self.suspicions.get(&member).is_some_and(Suspicion::has_closed_port)
    }

    pub(super) fn has_confirmed_suspicion(&self, member: NameId) -> bool {
        self.suspicions.get(&member).is_some_and(Suspicion::is_confirmed)
    }

    pub(super) fn starting(view: View) -> Self {
        let notified = Notified { start: view.clone(), since: ByName::default() };
        HostState { live: view.all().live(), view, notified, ..HostState::default() }
    }

    /// Stores the view after a step; returns the previous one.
    pub(super) fn replace_view(&mut self, view: View) -> View {
        self.live = view.all().live();
        std::mem::replace(&mut self.view, view)
    }

    pub(super) fn suspects_any(&self) -> bool {
        !self.suspicions.is_empty()
    }
}

impl Membership {
    /// Records the current incarnation and tags of a running host.
    pub(super) fn published<R>(&mut self, names: &mut Names, host: &Host<R>) {
        let Some(own) = host.node().and_then(|node| node.members().local()) else { return };
        let index = names.id(own.name()).index();
        if self.owners.len() <= index {
            self.owners.resize_with(index + 1, Issued::default);
        }
        self.owners[index].publish(&own.identity().meta, own.incarnation());
    }

    /// Records the current incarnation and tags of every host with this name.
    fn refresh<R: Rider>(&mut self, scene: &mut Scene<'_, R>, name: &str) {
        for host in scene.world.hosts().iter().filter(|host| host.name() == name) {
            self.published(scene.names, host);
        }
    }

    /// The highest incarnation that a member has issued so far, or 0 if there is no such member.
    fn issued<R: Rider>(
        &mut self,
        scene: &mut Scene<'_, R>,
        id: NameId,
        at_least: Incarnation,
    ) -> Incarnation {
        let known = |owners: &[Issued]| owners.get(id.index()).map_or(0, |owners| owners.highest);
        if known(&self.owners) < at_least {
            let name = scene.names.text(id).to_owned();
            self.refresh(scene, &name);
        }
        known(&self.owners)
    }

    /// M2: checks a claim that a host sends.
    pub(super) fn check_claim<R: Rider>(
        &mut self,
        scene: &mut Scene<'_, R>,
        claim: &Claim,
    ) -> Option<Violation> {
        let Claim { member, incarnation, .. } = *claim;
        if scene.cx.exercised.excuses(invariant!(M2), scene.tainted.concern(member)) {
            return None;
        }
        exercised!(scene.cx, M2);
        let issued = self.issued(scene, member, incarnation);
        if incarnation <= issued {
            return None;
        }
        let what = format!(
            "the node sent a message about {} with incarnation {incarnation}, but that member has only reached \
             incarnation {issued}",
            scene.names.text(member)
        );
        scene.cx.violation(invariant!(M2), scene.names.text(member), what)
    }

    /// Checks a change to one member's entry in a host's view.
    pub(super) fn changed<R: Rider>(
        &mut self,
        scene: &mut Scene<'_, R>,
        seen: &mut HostState,
        old: Option<&Member>,
        new: Option<&Member>,
    ) -> Option<Violation> {
        let Scene { world, cx, .. } = *scene;
        let Some(new) = new else {
            let old = old?;
            seen.notified
                .since
                .insert(scene.names.id(old.name()), (Status::None, old.addr(), bytes::Bytes::new()));
            return None;
        };
        let name = new.name();
        let id = scene.names.id(name);
        if name == cx.name {
            self.published(scene.names, &world.hosts()[cx.host]);
            exercised!(cx, M6);
            if !seen.leaving && new.state() != State::Alive {
                return cx.violation(
                    invariant!(M6),
                    name,
                    format!(
                        "the node is running and is not leaving, but its own state in its member list is \
                         {:?}",
                        new.state()
                    ),
                );
            }
        }
        // The entry that SWIM compared the update with. SWIM has no entry for a forgotten member.
        let mut held = old;
        if let Some(old) = old {
            let transitions = &mut seen.transitions;
            if let Some(found) = transitions.step(cx, world.host(cx.host), id, old, new) {
                return Some(found);
            }
            held = held.filter(|old| old.state() != State::Forgotten && !transitions.has_forgotten(name));
        }
        if !cx.exercised.excuses(invariant!(S7), scene.tainted.concern(id)) {
            // This also covers streams, which are not decoded.
            let issued = self.issued(scene, id, new.incarnation());
            if new.incarnation() > issued {
                let what = format!(
                    "the node's member list shows {name} with incarnation {}, but {name} has only reached incarnation \
                     {issued}",
                    new.incarnation()
                );
                return cx.violation(invariant!(M2), name, what);
            }
            if let Some(found) = self.tags(scene, id, held, new) {
                return Some(found);
            }
        }
        check_events_match(cx, seen, id, new)
    }

    /// S7: tags change only when the incarnation rises, and only to tags that the member published at an incarnation
    /// within that rise. Incarnations order a member's claims within a run and across restarts, although a restart
    /// without stored state begins at a low incarnation.
    ///
    /// For an alive member, the tags must have been published at the entry's incarnation. Otherwise, an accusation in
    /// the same step may have raised the entry's incarnation above that of the tags, so any incarnation above the
    /// previous one is accepted.
    fn tags<R: Rider>(
        &mut self,
        scene: &mut Scene<'_, R>,
        id: NameId,
        held: Option<&Member>,
        new: &Member,
    ) -> Option<Violation> {
        let meta = &new.identity().meta;
        if held.is_some_and(|held| held.identity().meta == *meta) {
            return None;
        }
        exercised!(scene.cx, S7);
        // A member that takes over a free name has its own incarnations.
        let held = held.filter(|held| held.addr() == new.addr());
        let (risen, to) = (held.map_or(0, |held| held.incarnation().saturating_add(1)), new.incarnation());
        let from = if new.state() == State::Alive { risen.max(to) } else { risen };
        let published = |owners: &[Issued]| {
            let owners = owners.get(id.index());
            from <= to && owners.is_some_and(|owners| owners.has_published(meta, from, to))
        };
        if published(&self.owners) {
            return None;
        }
        self.refresh(scene, new.name());
        if published(&self.owners) {
            return None;
        }
        let what = format!(
            "the node's member list shows {} with {}, but that member did not publish those tags at the listed \
             incarnation",
            new.name(),
            describe_tags(&new.tags())
        );
        scene.cx.violation(invariant!(S7), new.name(), what)
    }
}

const EVENTS: &str = invariant!(M16);

/// M16: once all events are delivered, they match the view.
fn check_events_match(cx: CheckContext<'_>, seen: &HostState, id: NameId, new: &Member) -> Option<Violation> {
    let name = new.name();
    let notified = seen.notified.get(id, name);
    let held = match new.status() {
        Status::Leaving => Status::Alive,
        other => other,
    };
    if notified != held {
        return cx.violation(
            EVENTS,
            name,
            format!(
                "the node's member list shows {name} as {held}, but the member events that the node delivered imply \
                 the status {notified}"
            ),
        );
    }
    if held == Status::Alive
        && seen.notified.identity(id, name).map(|(_, tags)| tags) != Some(&new.identity().meta)
    {
        return cx.violation(
            EVENTS,
            name,
            format!(
                "the node's member list now shows {name} with {}, but the node delivered no member event for this \
                 change", describe_tags(&new.tags())),
        );
    }
    None
}

/// M16: each event is a change.
pub(super) fn on_event(
    cx: CheckContext<'_>,
    names: &mut Names,
    seen: &mut HostState,
    event: &Event,
) -> Option<Violation> {
    let Event::Members(member_event) = event else { return None };
    exercised!(cx, M16);
    for member in &member_event.members {
        let name = member.name();
        let id = names.id(name);
        let before = seen.notified.get(id, name);
        let after = match member_event.kind {
            MemberEventKind::Join => Status::Alive,
            MemberEventKind::Leave => Status::Left,
            MemberEventKind::Failed => Status::Failed,
            MemberEventKind::Update => before,
            MemberEventKind::Reap => Status::None,
        };
        // A node that starts alone delivers its own join, before or after the checker is attached.
        let itself = name == cx.name && !seen.notified.since.contains_key(&id);
        let change = before != after || member_event.kind == MemberEventKind::Update || itself;
        if !change || member_event.kind != MemberEventKind::Join && before == Status::None {
            let what = format!(
                "the node delivered a {} event for {name}, which is not valid when the previous status is \
                     {before}",
                member_event.kind
            );
            return cx.violation(EVENTS, name, what);
        }
        let tags = &member.identity().meta;
        if member_event.kind == MemberEventKind::Update
            && seen.notified.identity(id, name) == Some((member.addr(), tags))
        {
            return cx.violation(
                EVENTS,
                name,
                format!(
                    "the node delivered an update event for {name}, although that member's address and tags did not \
                     change (it still has {})",
                    describe_tags(&member.tags())
                ),
            );
        }
        seen.notified.since.insert(id, (after, member.addr(), tags.clone()));
    }
    None
}

/// M3, M7 and M12: checks a traced decision.
pub(super) fn on_trace<R>(
    cx: CheckContext<'_>,
    host: &Host<R>,
    names: &mut Names,
    seen: &mut HostState,
    trace: &Trace,
) -> Option<Violation> {
    seen.transitions.on_decision(cx, host, names, &trace.decision);
    match &trace.decision {
        Decision::State { member, before, after, .. } => {
            exercised!(cx, M3);
            seen.live += usize::from(is_live(*after));
            seen.live -= usize::from(before.is_some_and(is_live));
            if let (Some(State::Left), State::Suspect | State::Dead) = (before, after) {
                let what =
                    format!("{member} had left the cluster, but the node changed its state to {after:?}");
                return cx.violation(invariant!(M5), member, what);
            }
            let legal = match (before, after) {
                (None | Some(State::Forgotten), after) => *after == State::Alive,
                (Some(State::Alive), after) => *after != State::Forgotten,
                (Some(State::Suspect), after) => {
                    matches!(after, State::Alive | State::Dead | State::Left)
                }
                (Some(State::Dead | State::Left), after) => matches!(after, State::Alive | State::Forgotten),
            };
            if !legal {
                let what = format!(
                    "the node changed the state of {member} from {before:?} to {after:?}, which the protocol does not \
                     allow"
                );
                return cx.violation(invariant!(M3), member, what);
            }
            let doubt = seen.suspicions.remove(&names.id(member));
            // With a registry, a member that a peer reports as gone is also declared dead when it ignores pings.
            let is_timeout = std::mem::take(&mut seen.is_timing_out) || !host.config().registry.enabled;
            if let (Some(doubt), State::Dead, Cause::Timer, true) = (doubt, after, &trace.cause, is_timeout) {
                exercised!(cx, M7);
                return doubt.on_timeout(cx, host, member);
            }
            None
        }
        Decision::Status { member, after, .. } if is_old_news(host, trace) => {
            // No event announces this member, so a join or failure event for it now violates M16.
            let addr = host.member(member).map_or(host.addr(), |it| it.addr());
            seen.notified.since.insert(names.id(member), (*after, addr, bytes::Bytes::new()));
            None
        }
        Decision::Suspicion { member, from, confirmations, remaining } => {
            let (id, from_id) = (names.id(member), names.id(from));
            if let Some(doubt) = seen.suspicions.get_mut(&id) {
                exercised!(cx, M7);
                return doubt.on_confirmed(cx, member, from_id, from, *confirmations, *remaining);
            }
            // The view may have changed within the step.
            let is_fast = seen.view.has_fast_detection() || host.node()?.members().has_fast_detection();
            seen.suspicions.insert(id, Suspicion::new(cx.local, seen.live, is_fast, from_id, *remaining));
            None
        }
        Decision::SuspicionOver { .. } => {
            seen.is_timing_out = true;
            None
        }
        Decision::PortClosed { member, .. } => {
            seen.suspicions.get_mut(&names.id(member))?.on_port_closed(cx.local);
            None
        }
        Decision::Firewalled { member } => {
            seen.suspicions.get_mut(&names.id(member))?.on_firewalled();
            None
        }
        Decision::SuspicionExtended { member, remaining } => {
            seen.suspicions.get_mut(&names.id(member))?.on_extended(cx.local + *remaining);
            None
        }
        Decision::Awareness { after, .. } => {
            exercised!(cx, M12);
            let most = host.config().awareness.max;
            if *after < most {
                return None;
            }
            cx.violation(
                invariant!(M12),
                "",
                format!("the node's local health score is {after}, but the score must stay below {most}"),
            )
        }
        _ => None,
    }
}
