//! Decides whether a replica may vote, lead and serve. No other code withholds a vote.
//!
//! [`decide`] is a pure function. [`audit`](crate::audit) collects its evidence, calls it after every change, and carries out
//! the result. Messages are checked against that result, and the status reports it.
//!
//! | file | purpose |
//! |---|---|
//! | `dispute` | who is wrong if replicas differ |
//! | `names` | which node holds a replica that was renamed or cloned |
//! | `doubt` | voting with a log that may lack acknowledged records |
//! | `messages` | which messages the permissions allow |
//! | `refusal` | reasons and remedies |
//! | `model` | an exhaustive search for two quorums, and for refusals without a way out |

pub(crate) mod dispute;
pub(crate) mod doubt;
mod messages;
#[cfg(test)]
mod model;
pub(crate) mod names;
pub(crate) mod refusal;

use std::collections::BTreeMap;

use self::dispute::Dispute;
use self::doubt::Doubt;
use self::names::{Attempts, Rename, Withdrawal};
use self::refusal::Refusal;
use crate::evidence::notes::{Name, Notes};
use crate::evidence::report::{Comparison, Report};
use crate::types::StoredMembership;

/// A replica that has reported. It can be the one that decides.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Witness<'a> {
    pub(crate) node: &'a str,
    pub(crate) replica: u64,
    pub(crate) report: &'a Report,
    /// It has responded so recently that it is probably still running.
    pub(crate) is_recent: bool,
}

/// The only voter can commit alone, so it must first make sure that it still is the only one.
pub(crate) enum Search {
    Finished,
    Running,
    /// This node shows that the store has had other voters since.
    Found(String),
}

/// What one replica knows.
pub(crate) struct Evidence<'a> {
    pub(crate) me: Witness<'a>,
    pub(crate) others: &'a [Witness<'a>],
    /// The name under which the voters have last accepted this replica.
    pub(crate) name: Name,
    pub(crate) notes: &'a Notes,
    pub(crate) attempts: &'a Attempts,
    /// See [`Settings::renamed_from`](crate::Settings::renamed_from).
    pub(crate) renamed_from: Option<&'a str>,
    /// The latest in its log, which may not be committed.
    pub(crate) membership: &'a StoredMembership,
    pub(crate) search: Search,
    pub(crate) doubt: Doubt,
    /// The difference for which it was outvoted earlier. The checksums that show it are soon replaced.
    pub(crate) outvoted: Option<Comparison>,
    pub(crate) may_set_aside: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Standing {
    Trusted,
    /// It may follow a leader and vote, but must not lead.
    Following,
    /// It must not vote, lead or serve.
    #[default]
    Excluded,
}

/// What a replica may do. The default permits no part in Raft.
#[derive(Debug, Default)]
pub(crate) struct Permissions {
    pub(crate) standing: Standing,
    /// Set unless the replica may do everything, and no difference is open.
    pub(crate) refusal: Option<Refusal>,
    pub(crate) dispute: Dispute,
    /// Set until the voters have accepted its node name.
    pub(crate) rename: Option<Rename>,
    pub(crate) withdrawals: Vec<Withdrawal>,
    /// Limits which leaders and candidates it may support.
    pub(crate) doubt: Doubt,
    /// It rejects the earlier names of these replicas.
    names: BTreeMap<u64, Name>,
}

pub(crate) fn decide(evidence: &Evidence<'_>) -> Permissions {
    let compare = || dispute::decide(evidence.me, &dispute::witnesses(evidence.me, evidence.others));
    let dispute = evidence.outvoted.map_or_else(compare, Dispute::Outvoted);
    Permissions::new(evidence, dispute, names::rename(evidence, dispute))
}

impl Evidence<'_> {
    /// Whether it knows which replicas must accept a new name.
    fn knows_voters(&self) -> bool {
        match self.search {
            Search::Finished => true,
            Search::Running => false,
            Search::Found(_) => self.believed().any(|it| it.report.voters.since > *self.membership.log_id()),
        }
    }

    /// The replicas whose names and voters apply to this one. A replica with another history never counts toward the same
    /// quorum, and would reject every claim. Two copies of the only voter have nobody else to settle their conflict.
    fn believed(&self) -> impl Iterator<Item = &Witness<'_>> {
        self.others.iter().filter(|it| {
            !self.me.report.history.contradicts(&it.report.history)
                || it.replica == self.me.replica && self.membership.voter_ids().eq([it.replica])
        })
    }

    fn differing(&self) -> Vec<String> {
        let differs =
            |it: &&Witness<'_>| !it.report.is_renaming && self.me.report.compare(it.report).is_difference();
        self.others.iter().filter(differs).map(|it| it.node.to_owned()).collect()
    }
}

impl Permissions {
    fn new(evidence: &Evidence<'_>, dispute: Dispute, rename: Option<Rename>) -> Permissions {
        let former = &evidence.notes.renames.former;
        // The operator has vouched that this log is not an outdated copy.
        let is_vouched = former.is_some() && former.as_deref() == evidence.renamed_from;
        let doubt = if is_vouched { Doubt::default() } else { evidence.doubt };
        let standing = match (dispute, &rename, &evidence.search) {
            (Dispute::Outvoted(_) | Dispute::Contested, ..) | (_, Some(_), _) => Standing::Excluded,
            (.., Search::Running | Search::Found(_)) => Standing::Following,
            (.., Search::Finished) => Standing::Trusted,
        };
        let refusal = match (dispute, &rename, &evidence.search) {
            (Dispute::Outvoted(_), ..) if evidence.may_set_aside => Some(Refusal::Outvoted),
            (Dispute::Outvoted(_), ..) => Some(Refusal::OutvotedTooOften),
            (Dispute::Contested, ..) => Some(Refusal::Contested(evidence.differing())),
            (_, Some(Rename { former, may_return, .. }), _) if evidence.knows_voters() => {
                Some(Refusal::Renamed { former: former.clone(), may_return: *may_return })
            }
            _ if !doubt.is_resolved() => {
                Some(former.clone().map_or(Refusal::Damaged, Refusal::MaybeOutdated))
            }
            (Dispute::Unresolved, ..) => Some(Refusal::Unresolved(evidence.differing())),
            (.., Search::Running) => Some(Refusal::Searching),
            (.., Search::Found(node)) => Some(Refusal::Superseded(node.clone())),
            (.., Search::Finished) => None,
        };
        let (withdrawals, names) = (names::withdrawals(evidence).collect(), evidence.notes.names.clone());
        Permissions { standing, refusal, dispute, rename, withdrawals, doubt, names }
    }
}
