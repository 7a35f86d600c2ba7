//! M1, M3, M4, M5 and S5: a member's entry before and after a step.

use std::net::SocketAddr;
use std::sync::Arc;

use tidings_core::{Decision, Member, State, Status, Time};

use super::context::CheckContext;
use super::support::names::{ByName, NameId, Names};
use crate::machine::host::Host;
use crate::watch::{Violation, exercised};
use crate::world::describe_tags;

/// A host's traced decisions since its view was last checked. One step may pass through states that no view shows.
#[derive(Clone, Debug, Default)]
pub(super) struct Transitions {
    forgotten: Vec<Arc<str>>,
    /// Members that the Serf layer has erased.
    erased: Vec<Arc<str>>,
    /// Departed members that came back.
    returned: Vec<Return>,
    /// When each member was declared dead. Tracked only if `dead_reclaim` frees dead members' names after a delay.
    dead: ByName<Time>,
    /// When a name last moved to another address without a higher incarnation.
    taken_over: ByName<Time>,
    /// Members that did not respond when their name was claimed from another address, with their old address and the
    /// time.
    silent: ByName<(SocketAddr, Time)>,
}

#[derive(Clone, Debug)]
struct Return {
    member: Arc<str>,
    /// When the member came back, by the host's clock.
    at: Time,
    /// The member's name was free for any address to claim.
    free: bool,
}

impl Transitions {
    pub(super) fn on_decision<R>(
        &mut self,
        cx: CheckContext<'_>,
        host: &Host<R>,
        names: &mut Names,
        decision: &Decision,
    ) {
        match decision {
            Decision::Silent { member, addr } => {
                self.silent.insert(names.id(member), (*addr, cx.local));
            }
            Decision::Forgotten { member } => self.forgotten.push(member.clone()),
            Decision::Status { member, after: Status::None, .. } => self.erased.push(member.clone()),
            Decision::State { member, before, after, .. } => {
                let reclaim = host.config().members.dead_reclaim;
                match (before, after) {
                    (_, State::Forgotten) => self.forgotten.push(member.clone()),
                    (_, State::Dead) if !reclaim.is_zero() => {
                        self.dead.insert(names.id(member), cx.local);
                    }
                    (Some(State::Dead | State::Left), State::Alive) => {
                        let dead = self.dead.get(&names.id(member));
                        let long = || dead.is_none_or(|since| cx.local.since(*since) > reclaim);
                        let free = *before == Some(State::Left) || !reclaim.is_zero() && long();
                        self.returned.push(Return { member: member.clone(), at: cx.local, free });
                    }
                    _ => {}
                }
            }
            _ => {}
        }
    }

    /// Resets after a check of the view.
    pub(super) fn reset(&mut self) {
        self.forgotten.clear();
        self.erased.clear();
        self.returned.clear();
    }

    /// Whether SWIM has forgotten a member.
    pub(super) fn has_forgotten(&self, name: &str) -> bool {
        self.forgotten.iter().any(|known| **known == *name)
    }

    /// Whether a new claim about a member may be older than its previous entry.
    pub(super) fn starts_over(&self, name: &str) -> bool {
        self.has_forgotten(name) || self.returned.iter().any(|back| back.free && *back.member == *name)
    }

    /// Checks one member's entry before and after a step.
    pub(super) fn step<R>(
        &mut self,
        cx: CheckContext<'_>,
        host: &Host<R>,
        id: NameId,
        old: &Member,
        new: &Member,
    ) -> Option<Violation> {
        let forgotten = old.state() == State::Forgotten || self.has_forgotten(new.name());
        let found = if forgotten {
            None
        } else if old.addr() == new.addr() {
            check_same_address(cx, old, new)
        } else {
            self.elsewhere(cx, host, id, old, new)
        };
        found.or_else(|| self.stays_left(cx, old, new)).or_else(|| self.status(cx, old, new))
    }

    /// M3 and M1: checks a name that moves to another address (`core/docs/gossip.md#changed-addresses`). The name is
    /// free if its member left or has been dead for the configured time. A free name may move without a higher
    /// incarnation, but only once in the time that SWIM remembers departed members. If the name is not free, the member
    /// must have been pinged, and the incarnation must be higher.
    fn elsewhere<R>(
        &mut self,
        cx: CheckContext<'_>,
        host: &Host<R>,
        id: NameId,
        old: &Member,
        new: &Member,
    ) -> Option<Violation> {
        let memory = host.config().gossip.to_the_dead;
        let was_pinged = self.silent.get(&id).is_some_and(|(addr, at)| {
            *addr == old.addr() && cx.local.since(*at) <= memory && new.incarnation() > old.incarnation()
        });
        if was_pinged {
            return None;
        }
        let back = self.returned.iter().rev().find(|back| back.free && *back.member == *new.name());
        let Some(Return { at, .. }) = back else {
            let what = format!(
                "the node's member list showed {} as {:?} at {}, but the node let {} take over the name while it was \
                 still in use",
                new.name(),
                old.state(),
                old.addr(),
                new.addr()
            );
            return cx.violation(invariant!(M3), new.name(), what);
        };
        if new.incarnation() > old.incarnation() {
            return None;
        }
        let before = self.taken_over.insert(id, *at)?;
        if at.since(before) >= host.config().gossip.to_the_dead {
            return None;
        }
        let what = format!(
            "the node accepted a new address for {} without a higher incarnation (new: {}, old: {}), for the second \
             time within {:?}",
            new.name(),
            new.incarnation(),
            old.incarnation(),
            at.since(before)
        );
        cx.violation(invariant!(M1), new.name(), what)
    }

    /// M5: a member that left never becomes failed, unless it came back in between.
    fn stays_left(&self, cx: CheckContext<'_>, old: &Member, new: &Member) -> Option<Violation> {
        if old.status() == Status::Left || new.status() == Status::Left {
            exercised!(cx, M5);
        }
        let state = old.state() == State::Left && new.state() == State::Dead;
        let status = old.status() == Status::Left && new.status() == Status::Failed;
        if !(state || status) || self.was_back(new.name()) {
            return None;
        }
        let what = format!("{} had left the cluster, but the node marked it as failed", new.name());
        cx.violation(invariant!(M5), new.name(), what)
    }

    /// Whether a departed member came back in this step.
    fn was_back(&self, name: &str) -> bool {
        self.returned.iter().any(|back| *back.member == *name)
    }

    /// S5: an intent takes effect only if it is newer than the status, and the status's Lamport time never decreases.
    fn status(&self, cx: CheckContext<'_>, old: &Member, new: &Member) -> Option<Violation> {
        let name = new.name();
        // The Serf layer keeps nothing about a pruned member.
        if new.status() == Status::None || self.erased.iter().any(|known| **known == *name) {
            return None;
        }
        // A departed member that comes back is alive without an intent.
        let intended = match (old.status(), new.status()) {
            (Status::Alive, Status::Leaving | Status::Left) | (Status::Failed, Status::Left) => true,
            (Status::Leaving, Status::Alive) => !self.was_back(name),
            _ => false,
        };
        let (before, after) = (old.status_ltime(), new.status_ltime());
        if intended || after != before {
            exercised!(cx, S5);
        }
        if after > before || after == before && !intended {
            return None;
        }
        let what = format!(
            "the node set the status of {name} to {} (Lamport time {after}), although that status is not newer than \
             the previous one, {} (Lamport time {before})",
            new.status(),
            old.status()
        );
        cx.violation(invariant!(S5), name, what)
    }
}

pub(super) const fn is_live(state: State) -> bool {
    matches!(state, State::Alive | State::Suspect)
}

/// M1, M3 and M4: while a member keeps its address, only a higher incarnation clears a suspicion, changes its tags or
/// revives it.
fn check_same_address(cx: CheckContext<'_>, old: &Member, new: &Member) -> Option<Violation> {
    let (name, before, after) = (new.name(), old.incarnation(), new.incarnation());
    exercised!(cx, M1);
    if !is_live(old.state()) {
        exercised!(cx, M4);
    }
    if after < before {
        return cx.violation(
            invariant!(M1),
            name,
            format!("the incarnation of {name} in the node's member list went down from {before} to {after}"),
        );
    }
    if after > before {
        return None;
    }
    let cleared = old.state() == State::Suspect && new.state() == State::Alive;
    if cleared || old.identity().meta != new.identity().meta {
        let tags = describe_tags(&new.tags());
        let what = format!(
            "the node changed its entry for {name} to {:?} with {tags}; this change requires a higher incarnation, \
             but the incarnation is still {after}",
            new.state()
        );
        return cx.violation(invariant!(M3), name, what);
    }
    if !is_live(old.state()) && is_live(new.state()) {
        let what = format!(
            "the node marked {name} as {:?} although it was {:?}; this change requires a higher incarnation (old: \
             {before}, new: {after})",
            new.state(),
            old.state()
        );
        return cx.violation(invariant!(M4), name, what);
    }
    None
}
