//! Active confirmation: three members probe a suspect as soon as they receive the suspicion, instead of when their round
//! robin reaches it (`core/docs/gossip.md#rules`).

use crate::collections::hash;
use crate::context::Context;
use crate::context::timers::Tick;
use crate::interface::trace::Cause;
use crate::members::member::{Member, State};
use crate::members::table::{Members, Name};
use crate::swim::Swim;
use crate::swim::detection::restart::is_restarting;
use crate::swim::detection::suspicion::Suspicion;

/// Members that confirm a suspicion.
const CONFIRMERS: usize = 3;
/// Suspects that wait for this node's probe at most. Others are left to the round robin.
pub(crate) const QUEUED_MAX: usize = 16;

impl Swim {
    /// Has a suspect probed next, if this node is one of its confirmers.
    pub(crate) fn queue_confirmation(&mut self, cx: &mut Context, members: &Members, name: &Name) {
        if !matches!(cx.cause, Cause::Packet(_)) || !self.needs_confirmation(cx, members, name) {
            return;
        }
        if self.probing.current.as_ref().is_some_and(|probe| probe.target.name == *name) {
            return self.try_port_if_closed(cx);
        }
        let queue = &self.probing.suspects;
        if queue.len() < QUEUED_MAX && !queue.contains(name) && is_confirmer(members, name) {
            self.probing.suspects.push(name.clone());
            if self.probing.current.is_none() {
                cx.timers.set_tick(Tick::Probe, cx.now);
            }
        }
    }

    /// Takes the next queued suspect for which this node's accusation would still count.
    pub(crate) fn next_to_confirm(&mut self, cx: &Context, members: &Members) -> Option<Member> {
        while let Some(name) = self.probing.suspects.pop() {
            if self.needs_confirmation(cx, members, &name) {
                return members.known(&name).cloned();
            }
        }
        None
    }

    /// Has the running probe try TCP at once, if another member found its target's port closed.
    pub(crate) fn try_port_if_closed(&self, cx: &mut Context) {
        if let Some(probe) = &self.probing.current
            && !probe.late
            && self.suspicions.get(&probe.target.name).is_some_and(Suspicion::lacks_witnesses)
        {
            cx.timers.set_tick(Tick::ProbeLate, cx.now);
        }
    }

    fn needs_confirmation(&self, cx: &Context, members: &Members, name: &Name) -> bool {
        let counts =
            |suspicion: &Suspicion| suspicion.would_confirm(&members.local.name, suspicion.lacks_witnesses());
        members.has_fast_detection()
            && !is_restarting(cx, name)
            && self.suspicions.get(name).is_some_and(counts)
    }
}

/// Whether this node is among the first alive members in an order that all members share, and that differs for each suspect
/// (rendezvous hashing). The search ends at the third member with a lower rank: after `3 ln n` steps on average.
fn is_confirmer(members: &Members, suspect: &str) -> bool {
    let (Some(suspect), Some(me)) = (members.known(suspect), members.known(&members.local.name)) else {
        return false;
    };
    let rank = |member: &Member| hash::mix(suspect.identity.ring_hash, member.identity.ring_hash);
    let own_rank = rank(me);
    let is_before = |member: &&Member| member.state == State::Alive && rank(member) < own_rank;
    members.trie().iter().filter(is_before).nth(CONFIRMERS - 1).is_none()
}
