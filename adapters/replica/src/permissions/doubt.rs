//! What a replica may do while it may have forgotten something that it has acknowledged.

use crate::journal::Lost;
use crate::types::{LogId, Vote};

/// Bounds what the replica has lost: no vote or entry that has counted toward a quorum is later than this.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Bound {
    pub(crate) term: u64,
    pub(crate) last: Option<LogId>,
}

impl Bound {
    /// The bound that covers both.
    pub(crate) fn join(self, other: Bound) -> Bound {
        Bound { term: self.term.max(other.term), last: self.last.max(other.last) }
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Doubt {
    pub(crate) lost: Lost,
    /// `None` until a leader or all other voters have responded.
    pub(crate) bound: Option<Bound>,
}

impl Doubt {
    pub(crate) fn is_resolved(&self) -> bool {
        self.lost == Lost::Nothing
    }

    /// Whether a candidate with this last entry, which may be this replica, has all that was lost.
    pub(crate) fn allows_log(&self, last: Option<LogId>) -> bool {
        self.is_resolved() || self.bound.is_some_and(|bound| last >= bound.last)
    }

    /// Whether following this leader, or voting for this candidate, cannot contradict a lost vote.
    pub(crate) fn allows_vote(&self, vote: &Vote) -> bool {
        self.lost != Lost::Vote
            || self.bound.is_some_and(|bound| (vote.leader_id.term, vote.committed) > (bound.term, false))
    }

    pub(crate) fn allows(&self, vote: &Vote, last: Option<LogId>) -> bool {
        self.allows_vote(vote) && self.allows_log(last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::log_id;

    #[test]
    fn a_lost_vote_is_never_contradicted() {
        let bound = Some(Bound { term: 5, last: Some(log_id(4, 9)) });
        for (lost, bound, vote, is_allowed) in [
            (Lost::Entries, None, Vote::new_committed(4, 1), true),
            (Lost::Vote, None, Vote::new_committed(9, 1), false),
            (Lost::Vote, bound, Vote::new_committed(4, 1), false),
            (Lost::Vote, bound, Vote::new(5, 1), false),
            (Lost::Vote, bound, Vote::new_committed(5, 1), true),
            (Lost::Vote, bound, Vote::new(6, 1), true),
        ] {
            let doubt = Doubt { lost, bound };
            assert_eq!(doubt.allows_vote(&vote), is_allowed, "{doubt:?} {vote:?}");
            assert!(!doubt.allows(&vote, Some(log_id(4, 8))));
        }
    }
}
