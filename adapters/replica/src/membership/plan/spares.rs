//! Decides which spares become learners, and when a learner is given up.

use std::time::Duration;

use tokio::time::Instant;

use super::{Observed, Situation, Step};
use crate::lineage::Lineage;
use crate::space::Size;
use crate::status::{Peer, StoreName};

/// A learner that has been down or failing for this long makes way for the next spare.
pub(in crate::membership) const LEARNER_GRACE: Duration = Duration::from_secs(15);

impl Situation<'_> {
    /// Removes a learner that is unlikely to become a voter.
    pub(super) fn drop_learner(&self) -> Option<Step> {
        let (learner, reason) = match self.learners().find(|it| self.is_stuck(it)) {
            Some(stuck) => (stuck, stuck.failure.as_ref().map_or("it does not respond", |it| &it.reason)),
            // A server that keeps crashing is never stuck, but must not hold up a healthy spare or a leave.
            None => {
                let crashed = self.learners().find(|it| it.short_lives > 0 && !it.state.is_current)?;
                let is_in_the_way = self.learners().count() >= self.learners_needed()
                    && matches!(self.find_spare(), Some(Step::Invite { .. }));
                (is_in_the_way || crashed.keeps_crashing())
                    .then_some((crashed, "it has not stayed healthy"))?
            }
        };
        Some(Step::RemoveLearner(
            learner.state.replica,
            (!self.has_new_id(learner)).then(|| reason.to_owned()),
        ))
    }

    /// Silence alone gets more time, because the learner may be installing a large snapshot.
    fn is_stuck(&self, learner: &Observed) -> bool {
        self.is_lost(learner)
            || learner.failure.as_ref().is_some_and(|it| it.duration >= LEARNER_GRACE)
            || !self.is_alive(learner) && learner.silence >= LEARNER_GRACE
    }

    /// A signal does not tell a restart from a removal, so a spare catches up for every voter that is away.
    pub(super) fn learners_needed(&self) -> usize {
        let is_away = |it: &&Observed| self.is_due(it) || it.outage() >= self.settings.current_within();
        self.growth() + self.voters().filter(is_away).count()
    }

    pub(super) fn find_spare(&self) -> Option<Step> {
        let on_node =
            |peer: &Peer| self.members.iter().filter(|it| it.state.node == peer.node).collect::<Vec<_>>();
        let is_replaced_by =
            |it: &Observed, peer: &Peer| it.state.replica != peer.advert.replica && self.is_lost(it);
        // A member that was removed takes a few seconds to become a spare.
        let is_free = |peer: &&Peer| {
            peer.is_alive
                && peer.advert.store.as_ref().is_none_or(|store| store.id == self.store.id)
                && on_node(peer).iter().all(|it| is_replaced_by(it, peer))
        };
        // A node that is back with an empty disk comes first, and one that has failed before comes last.
        let rank = |peer: &&Peer| {
            let retry_at = self.setbacks.get(&peer.node).map(|it| it.retry_at);
            (self.obstacle(peer).is_some(), peer.advert.store.is_some(), retry_at, on_node(peer).is_empty())
        };
        let spare = self.peers.iter().filter(is_free).min_by_key(rank)?;
        let (replica, node) = (spare.advert.replica, spare.node.clone());
        Some(match self.obstacle(spare) {
            Some(reason) => Step::Blocked(format!("the spare {node} cannot join, because {reason}")),
            None if spare.advert.store.is_some() => Step::AwaitSpare(node),
            None => Step::Invite { replica, node },
        })
    }

    /// Why a store with one voter may be an accident, and must not take the real store's spares.
    fn rival(&self) -> Option<String> {
        // A host that was rolled back to before the conversion converts itself again. A predecessor is no rival: a
        // recovered store must grow even if one of the old replicas is back.
        let is_related =
            |other: &StoreName| matches!(other.lineage(self.store), Lineage::Sibling | Lineage::Successor);
        match self.peers.iter().find(|it| it.is_alive && it.advert.store.as_ref().is_some_and(is_related)) {
            _ if self.voters().count() > 1 => None,
            Some(peer) => Some(format!("{} has another store that comes from the same data", peer.node)),
            // A server with `bootstrap` creates a new store if it has lost its disk and finds nobody.
            None => (self.has_other_store && self.settings.is_elastic)
                .then(|| "the cluster has another store".to_owned()),
        }
    }

    pub(super) fn obstacle(&self, spare: &Peer) -> Option<String> {
        if spare.advert.key_fingerprint != self.settings.key_fingerprint {
            return Some("it has a different store_key".to_owned());
        }
        if let Some(reason) = self.rival() {
            return Some(reason);
        }
        let needed = 2 * self.store_size + self.settings.free_min();
        if let Some(capacity) = spare.advert.capacity.filter(|it| *it < needed) {
            return Some(format!(
                "its disk has only {} free, and needs twice the size of the store",
                Size(capacity)
            ));
        }
        self.setbacks.get(&spare.node).filter(|it| Instant::now() < it.retry_at).map(|it| it.reason.clone())
    }
}
