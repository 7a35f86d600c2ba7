//! Decides who votes.
//!
//! One rule covers growth, shrinking and replacement: the members are ranked, and the best ones fill the store's seats. A voter
//! therefore loses its seat only to a learner that is more likely to keep running, or because the store has fewer seats.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Observed, Situation, Step};
use crate::membership::tolerance::{broken_links, spare_votes};
use crate::status::{MemberState, voters_for};

/// A learner must be healthy for this long before the quorum depends on it, as in Consul. A bad deployment tends to crash
/// sooner, and a voter that has crashed cannot be removed without a quorum.
pub(in crate::membership) const STABILIZATION_TIME: Duration = Duration::from_secs(10);
/// This is enough for the seat of a voter that is down, which is of no use to the quorum anyway. Consul removes such a voter
/// without waiting for a successor, so procedures that were written for it stop the next server soon.
const REPLACEMENT_TIME: Duration = Duration::from_secs(5);
/// In Consul mode, a voter that has been silent for this long is replaced, if gossip also considers it failed.
const FAILED_SERVER_GRACE: Duration = Duration::from_secs(10);

/// A member's claim to a seat, from the strongest to the weakest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    Working,
    /// A voter that is behind, or may be restarting.
    Away,
    StableLearner,
    /// A voter that keeps crashing, but is never down for long.
    Unstable,
    Leaving,
    /// A learner that may only replace a voter that is down or dispensable.
    RecentLearner,
    /// A leaving voter that the store can [do without](Situation::can_spare_leaver).
    Dispensable,
    /// Unlike a lost voter, it keeps its say in the store's size.
    Failed,
    Lost,
    Gone,
    /// It gets no seat.
    UnfitLearner,
}

impl Situation<'_> {
    pub(super) fn rank(&self, member: &Observed) -> Rank {
        let is_working = member.is_working(self.settings);
        if !member.state.is_voter {
            return match member.stable_for {
                _ if !is_working => Rank::UnfitLearner,
                // A new store has nothing to lose, and its spares have waited before it was created.
                time if time >= STABILIZATION_TIME || self.is_new => Rank::StableLearner,
                time if time >= REPLACEMENT_TIME && member.short_lives == 0 => Rank::RecentLearner,
                _ => Rank::UnfitLearner,
            };
        }
        let is_failed = self.settings.bootstrap_expect.is_some()
            && member.silence >= FAILED_SERVER_GRACE
            && !self.is_alive(member)
            && !member.is_kept;
        if member.is_gone {
            Rank::Gone
        } else if self.is_lost(member) {
            Rank::Lost
        } else if is_failed {
            Rank::Failed
        } else if self.is_leaving(member) {
            if self.can_spare_leaver() { Rank::Dispensable } else { Rank::Leaving }
        } else if member.keeps_crashing() && !member.is_kept {
            Rank::Unstable
        } else if is_working {
            Rank::Working
        } else {
            Rank::Away
        }
    }

    /// Whether all voters have proven themselves, and would tolerate a failure without the one that is leaving. In Consul
    /// mode, the leave may come from a signal, and service managers kill a process as early as 10 s after that.
    fn can_spare_leaver(&self) -> bool {
        let is_proven = |it: &Observed| it.is_working(self.settings) && it.stable_for >= STABILIZATION_TIME;
        self.settings.is_elastic && self.voters().count() >= 5 && self.voters().all(is_proven)
    }

    /// Whether a learner may replace this voter.
    pub(super) fn is_due(&self, voter: &Observed) -> bool {
        self.rank(voter) > Rank::StableLearner
    }

    fn has_quorum<'a>(&self, voters: impl Iterator<Item = &'a Observed> + Clone) -> bool {
        voters.clone().filter(|it| it.is_working(self.settings)).count() > voters.count() / 2
    }

    /// The number of voters after the next change.
    fn seats(&self) -> usize {
        let voters = self.voters().count();
        if let Some(size) = self.reduced_size() {
            // During a dispute, the voters that would go may be the ones with the right data.
            return if self.has_quorum(self.voters()) && !self.has_difference { size } else { voters };
        }
        // A voter that is silent may be the one that the learners were started to replace. Growth would make the quorum larger
        // for good, because a failure never shrinks the store.
        if self.voters().any(|it| self.rank(it) != Rank::Working) {
            return voters;
        }
        let stable = self.learners().filter(|it| self.rank(it) == Rank::StableLearner).count();
        let size = usize::from(voters_for(voters + stable)).min(self.wanted_size());
        if size >= self.size_min() { size.max(voters) } else { voters }
    }

    /// `None` if the voters stay as they are.
    pub(super) fn next_voters(&self) -> Option<Step> {
        let mut ranked = Vec::from_iter(self.members.iter().filter(|it| self.rank(it) != Rank::UnfitLearner));
        // Keeping the leader avoids an election.
        ranked.sort_by_key(|it| (self.rank(it), it.state.node != self.settings.node));
        // Two voters on one node would fail together.
        let mut nodes = BTreeSet::new();
        ranked.retain(|it| nodes.insert(&it.state.node));
        let chosen = ranked.get(..self.seats()).filter(|chosen| self.has_quorum(chosen.iter().copied()))?;

        let ids = BTreeSet::from_iter(chosen.iter().map(|it| it.state.replica));
        if ids == self.voters().map(|it| it.state.replica).collect() {
            return None;
        }
        Some(self.check_links(chosen).map_or(Step::SetVoters(ids), Step::Blocked))
    }

    /// Why the store must not grow to these voters. Learners that reach only the leader could not elect its successor.
    fn check_links(&self, chosen: &[&Observed]) -> Option<String> {
        let assess = |voters: &[&Observed]| {
            let states =
                Vec::from_iter(voters.iter().map(|it| MemberState { is_voter: true, ..it.state.clone() }));
            let broken = broken_links(&states, self.peers);
            (spare_votes(states.len(), &states.iter().map(|it| it.replica).collect(), &broken), broken)
        };
        let voters = Vec::from_iter(self.voters());
        if chosen.len() <= voters.len() {
            return None;
        }
        let ((before, _), (after, broken)) = (assess(&voters), assess(chosen));
        let node = |id| Some(&chosen.iter().find(|it| it.state.replica == id)?.state.node);
        let (from, to) = broken.first().filter(|_| after < before)?;
        Some(format!(
            "the store cannot grow, because {} cannot reach {}: allow TCP between their gossip ports, in both directions",
            node(*from)?,
            node(*to)?
        ))
    }
}
