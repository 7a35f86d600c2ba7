//! All suspicions, and their timers (`core/docs/gossip.md#suspicion`).
//!
//! A suspicion waits for confirmations, but the members that could give them may die meanwhile. So from the minimum
//! time-out on, this node checks whether enough of them are left.

use alloc::vec::Vec;
use core::time::Duration;

use hashbrown::HashMap;

use crate::cluster::Cluster;
use crate::context::Context;
use crate::context::timers::Key;
use crate::gossip::Gossip;
use crate::interface::time::Time;
use crate::interface::trace::Decision;
use crate::members::member::State;
use crate::members::table::{Members, Name};
use crate::swim::Swim;
use crate::swim::detection::restart::is_restarting;
use crate::swim::detection::suspicion::Suspicion;
use crate::transport::Transport;

/// The suspicions by the names of their members.
#[derive(Clone, Debug)]
pub(crate) struct Suspicions {
    by_name: HashMap<Name, Suspicion, foldhash::fast::FixedState>,
    /// Number of confirmed suspicions. Cached, since each suspicion reads it after a mass failure.
    confirmed: usize,
}

impl Suspicions {
    pub(crate) fn new(hash_seed: u64) -> Self {
        let by_name = HashMap::with_hasher(foldhash::fast::FixedState::with_seed(hash_seed));
        Suspicions { by_name, confirmed: 0 }
    }

    pub(crate) fn len(&self) -> usize {
        self.by_name.len()
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Suspicion> {
        self.by_name.get(name)
    }

    pub(super) fn get_mut(&mut self, name: &str) -> Option<&mut Suspicion> {
        self.by_name.get_mut(name)
    }

    /// Takes the suspects whose grace period waits for the socket. They are sorted, so that a run can be replayed.
    pub(super) fn take_blocked(&mut self) -> Vec<Name> {
        let all = self.by_name.iter_mut();
        let mut names: Vec<Name> = all
            .filter_map(|(name, it)| core::mem::take(&mut it.grace.is_blocked).then(|| name.clone()))
            .collect();
        names.sort_unstable();
        names
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &Name> {
        self.by_name.keys()
    }

    fn begin(&mut self, name: Name, suspicion: Suspicion) {
        debug_assert!(!suspicion.has_confirmation(), "a new suspicion has no confirmations");
        let before = self.by_name.insert(name, suspicion);
        debug_assert!(before.is_none(), "a member is under one suspicion at a time");
    }

    /// Backdates a suspicion by an accusation's age; returns whether its start moved.
    pub(crate) fn began(&mut self, name: &str, now: Time, age: Duration) -> bool {
        self.by_name.get_mut(name).is_some_and(|suspicion| suspicion.backdate(now, age))
    }

    /// Counts an accuser that [would count](Suspicion::would_confirm).
    pub(crate) fn confirm(&mut self, name: &str, from: Name, is_witness: bool) {
        if let Some(suspicion) = self.by_name.get_mut(name) {
            let before = suspicion.has_confirmation();
            self.confirmed += usize::from(suspicion.confirm(from, is_witness) && !before);
        }
    }

    pub(crate) fn end(&mut self, name: &str) -> Option<Name> {
        let (name, suspicion) = self.by_name.remove_entry(name)?;
        self.confirmed -= usize::from(suspicion.has_confirmation());
        Some(name)
    }

    /// Number of confirmed suspicions other than this one.
    fn confirmed_beside(&self, suspicion: &Suspicion) -> usize {
        self.confirmed - usize::from(suspicion.has_confirmation())
    }

    pub(crate) fn release_memory(&mut self) {
        self.by_name.shrink_to(0);
    }
}

impl Swim {
    /// Whether a member has departed or is a confirmed suspect. Its silence then does not affect local health.
    pub(crate) fn is_suspected_by_others(&self, members: &Members, name: &str) -> bool {
        members.known(name).is_none_or(|member| match member.state {
            State::Alive => false,
            State::Suspect => self.suspicions.get(name).is_some_and(Suspicion::has_confirmation),
            State::Dead | State::Left | State::Forgotten => true,
        })
    }

    /// Begins a suspicion with the time-outs that apply to this member now.
    pub(crate) fn begin_suspicion(&mut self, cx: &Context, cluster: &Cluster, name: &Name, from: Name) {
        let mut suspicion = Suspicion::new(&cx.config, cluster.members.trie().live(), from, cx.now);
        if is_restarting(cx, name) {
            suspicion.extend(&cx.config, cx.config.suspicion.restart);
        } else if cluster.members.has_fast_detection() {
            suspicion.shorten(&cx.config);
        }
        suspicion.backdate(cx.now, cluster.gossip.rings.age(cx));
        self.suspicions.begin(name.clone(), suspicion);
    }

    /// The accuser that was counted last found the suspect's port closed.
    pub(crate) fn add_witness(&mut self, cx: &Context, gossip: &Gossip, name: &str) {
        if let Some(suspicion) = self.suspicions.by_name.get_mut(name) {
            suspicion.add_witness(cx.now, gossip.rings.age(cx));
        }
    }

    /// Stops counting a suspect's closed port as evidence. Returns whether that is new.
    pub(crate) fn mark_firewalled(&mut self, cx: &mut Context, name: &Name) -> bool {
        let is_new = self.suspicions.by_name.get_mut(name).is_some_and(Suspicion::mark_firewalled);
        if is_new {
            cx.trace(|| Decision::Firewalled { member: name.clone() });
        }
        is_new
    }

    /// Sets when a suspect is declared dead, if it does not refute.
    pub(crate) fn schedule_suspicion(&self, cx: &mut Context, name: &Name) {
        let Some(suspicion) = self.suspicions.get(name) else { return };
        if bug!(cx, NeverBuries) {
            return;
        }
        let mut at = suspicion.first_check().max(cx.now);
        if bug!(cx, DoubtsForLong) {
            at = cx.now + 20 * suspicion.deadline().max(cx.now).since(cx.now);
        }
        cx.timers.set(Key::Suspicion(name.clone()), at);
    }

    /// Extends a suspicion for which fast detection has ceased to apply: the suspect restarts, a member without fast detection
    /// has joined, or this node has stalled and may have missed the refutation.
    fn review_suspicion(&mut self, cx: &mut Context, members: &Members, transport: &Transport, name: &Name) {
        let is_fast = members.has_fast_detection();
        let Some(suspicion) = self.suspicions.get_mut(name) else { return };
        let has_stalled = transport.stall.last_stalled(cx.now).is_some_and(|at| at >= suspicion.start());
        let restart = is_restarting(cx, name).then_some(cx.config.suspicion.restart);
        let is_exempt = !is_fast || has_stalled || restart.is_some();
        if is_exempt && suspicion.extend(&cx.config, restart.unwrap_or_default()) {
            let remaining = suspicion.deadline().since(cx.now);
            cx.trace(|| Decision::SuspicionExtended { member: name.clone(), remaining });
        }
    }

    /// When to check a suspicion again, or `None` if it has timed out.
    fn next_suspicion_check(&self, cx: &Context, members: &Members, name: &str) -> Option<Time> {
        let suspicion = self.suspicions.get(name).filter(|suspicion| suspicion.deadline() > cx.now)?;
        if suspicion.first_check() > cx.now {
            return Some(suspicion.first_check());
        }
        // Unconfirmed suspects count as confirmers: a slow member suspects many, which must not shorten its timeouts.
        let remaining = members.trie().live().saturating_sub(self.suspicions.confirmed_beside(suspicion));
        let next = (cx.now + cx.config.gossip.interval).min(suspicion.deadline());
        (!suspicion.lacks_confirmers(&cx.config.suspicion, remaining)).then_some(next)
    }

    /// After the minimum time-out: ends the suspicion, or schedules another check.
    pub(crate) fn on_suspicion_due(&mut self, cx: &mut Context, cluster: &mut Cluster, name: &Name) {
        self.review_suspicion(cx, &cluster.members, &cluster.transport, name);
        let next_check = self.next_suspicion_check(cx, &cluster.members, name);
        let grace_check = self.advance_grace(cx, cluster, name, next_check.is_none());
        match next_check.into_iter().chain(grace_check).min() {
            Some(at) => cx.timers.set(Key::Suspicion(name.clone()), at),
            None => self.on_suspicion_over(cx, cluster, name),
        }
    }
}
