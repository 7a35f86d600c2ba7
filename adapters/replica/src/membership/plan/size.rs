//! Decides how many voters the store should have.
//!
//! A voter with `-store=N` asks for N. A store whose voters are all elastic follows the number of servers instead. It never
//! takes a failure for a request to shrink, because a series of failures or partitions would then leave a single copy.

use super::{Observed, RESTART_GRACE, Situation};
use crate::status::{Peer, voters_for};

/// Service units stop servers with a leave, so leaves must not take a store that tolerates a failure down to one copy.
const SHRUNK_SIZE_MIN: usize = 3;

/// What a voter's configuration says about the size.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wish {
    Voters(usize),
    Elastic,
    /// Its advert is missing.
    Unknown,
}

impl Situation<'_> {
    fn wish(&self, voter: &Observed) -> Wish {
        let peer = self
            .peers
            .iter()
            .find(|it| it.advert.replica == voter.state.replica && it.node == voter.state.node);
        let (voters, is_elastic) = match peer {
            Some(peer) => (peer.advert.voters, peer.advert.is_elastic),
            None if voter.state.node == self.settings.node => {
                (self.configured_voters, self.settings.is_elastic)
            }
            None => (0, false),
        };
        match voters {
            _ if is_elastic => Wish::Elastic,
            0 => Wish::Unknown,
            _ => Wish::Voters(voters.into()),
        }
    }

    /// A lost voter has no say, because it cannot be restarted with other settings.
    fn wishes(&self) -> impl Iterator<Item = Wish> {
        self.voters().filter(|it| !self.is_lost(it)).map(|it| self.wish(it))
    }

    fn is_elastic(&self) -> bool {
        self.wishes().all(|wish| wish == Wish::Elastic)
    }

    /// The running servers that could become voters.
    fn other_servers(&self) -> impl Iterator<Item = &Peer> {
        self.peers.iter().filter(|peer| {
            peer.is_alive
                && peer.advert.is_elastic
                && peer.advert.store.as_ref().is_none_or(|store| store.id == self.store.id)
                && self.voters().all(|voter| voter.state.replica != peer.advert.replica)
        })
    }

    /// The store should grow if it has fewer voters than this.
    pub(in crate::membership) fn wanted_size(&self) -> usize {
        if !self.is_elastic() {
            let fixed = self.voters().filter_map(|voter| match self.wish(voter) {
                Wish::Voters(voters) => Some(voters),
                Wish::Unknown => Some(0),
                Wish::Elastic => None,
            });
            return fixed.min().unwrap_or(0).min(5);
        }
        let is_staying =
            |it: &&Observed| it.outage() < self.settings.current_within() && !self.is_leaving(it);
        let servers = self.voters().filter(is_staying).count() + self.other_servers().count();
        usize::from(voters_for(servers)).max(self.size_min())
    }

    /// The number of voters that the store lacks.
    pub(super) fn growth(&self) -> usize {
        self.wanted_size().saturating_sub(self.voters().count())
    }

    /// The least size after a step of growth. The first step must be complete, so that of two stores that were created at the
    /// same time, only one finds enough spares.
    pub(super) fn size_min(&self) -> usize {
        match self.voters().count() {
            1 if self.is_elastic() => self.settings.first_size(),
            1 => self.wanted_size(),
            voters => voters,
        }
    }

    /// The size that operators have asked for, if it is smaller than the store.
    pub(super) fn reduced_size(&self) -> Option<usize> {
        let size = if self.is_elastic() { self.size_after_leaves() } else { self.size_that_all_accept() };
        size.filter(|size| *size < self.voters().count())
    }

    fn size_that_all_accept(&self) -> Option<usize> {
        self.wishes().map(|wish| if let Wish::Voters(voters) = wish { voters } else { usize::MAX }).max()
    }

    fn size_after_leaves(&self) -> Option<usize> {
        let is_usable = |peer: &&Peer| self.obstacle(peer).is_none();
        let (voters, spares) = (self.voters().count(), self.other_servers().filter(is_usable).count());
        if voters == 2 {
            // Such a store tolerates no failure that a single voter does not.
            return (spares == 0 && self.voters().any(|it| self.is_leaving(it))).then_some(1);
        }
        let gone: Vec<&Observed> = self.voters().filter(|it| it.is_gone).collect();
        // Dropping a single voter adds no tolerance, and the server may only be restarting.
        let is_due = gone.len() > 1 || gone.iter().any(|it| it.silence >= RESTART_GRACE);
        // If another voter is down as well, the next one to leave would take the quorum with it.
        let is_down = |it: &&Observed| it.silence >= self.settings.current_within();
        let is_urgent =
            !gone.is_empty() && self.leaving.is_some() && self.voters().filter(is_down).count() > 1;
        (is_due || is_urgent)
            .then(|| usize::from(voters_for(voters - gone.len() + spares)).max(SHRUNK_SIZE_MIN))
    }

    /// Whether a `force-leave` of this voter would let the store shrink.
    pub(super) fn may_drop(&self, voter: Option<&Observed>) -> bool {
        self.is_elastic()
            && self.voters().count() > SHRUNK_SIZE_MIN
            && voter.is_some_and(|it| !it.is_gone && !it.state.is_current)
    }
}
