//! Decides how a replica continues under another node name.
//!
//! A renamed host cannot be told from a clone whose original is still running behind a partition. The replica therefore takes
//! no part in Raft until enough other voters have accepted its *claim* that the old name can never be in a quorum again. A
//! clone may also lack what the original has acknowledged, so the replica is then in [doubt](super::doubt) until its log is as
//! long as theirs. If an operator vouches that it is no clone, an ordinary majority is enough, and there is no doubt.
//!
//! A claim that only some voters have accepted shuts out both names, so it can be withdrawn. The replica saves each claim
//! before it sends it, and removes it in the write that completes it. Only the run that made a claim may complete it. A claim
//! that a later run finds on disk has therefore never completed, and never will. A host with a third name withdraws
//! nothing, because it may be a clone of one that is still claiming.

use std::collections::{BTreeMap, BTreeSet};

use super::dispute::Dispute;
use super::doubt::{Bound, Doubt};
use super::{Evidence, Witness};
use crate::evidence::notes::Name;
use crate::evidence::report::Voters;
use crate::journal::Lost;
use crate::types::Membership;

/// What a replica has tried since it started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Attempts {
    /// The claim that it may still complete, and the node that it takes over from.
    pub(crate) running: Option<(Name, String)>,
    /// Earlier claims that some voter cannot take back, because version 0.5.0 has accepted them.
    pub(crate) irrevocable: BTreeSet<Name>,
}

#[derive(Clone, Debug)]
pub(crate) struct Rename {
    /// The node that has last held or claimed this replica.
    pub(crate) former: String,
    /// Under that name, it would need no claim.
    pub(crate) may_return: bool,
    pub(crate) step: Step,
}

#[derive(Clone, Debug)]
pub(crate) enum Step {
    Wait,
    /// This node runs the same replica, and has at least as good a claim to it.
    Yield(String),
    Claim(Claim),
}

#[derive(Clone, Debug)]
pub(crate) struct Claim {
    pub(crate) name: Name,
    /// The voters to ask, each with its node.
    pub(crate) voters: BTreeMap<u64, String>,
    pub(super) claimant: u64,
    pub(super) membership: Membership,
    pub(super) is_vouched: bool,
}

/// A replica still holds a claim that this one has given up.
#[derive(Clone, Debug)]
pub(crate) struct Withdrawal {
    pub(crate) replica: u64,
    pub(crate) node: String,
    pub(crate) claim: Name,
}

impl Claim {
    /// The replica's doubt under its new name, if the voters that have accepted are enough.
    pub(crate) fn complete(&self, accepted: &BTreeMap<u64, Bound>, doubt: Doubt) -> Option<Doubt> {
        let ids = accepted.keys().copied().collect();
        // Fewer voters do not bound what a damaged log has lost.
        let is_bounded = are_enough(self.claimant, &ids, &self.membership);
        let bound = accepted.values().copied().reduce(Bound::join).filter(|_| is_bounded);
        self.is_enough(ids).then_some(if bound.is_some() { Doubt { lost: Lost::Vote, bound } } else { doubt })
    }

    pub(super) fn is_enough(&self, others: BTreeSet<u64>) -> bool {
        let voters = || Voters { membership: self.membership.clone(), since: None };
        are_enough(self.claimant, &others, &self.membership)
            || self.is_vouched && voters().has_majority(&others.into_iter().chain([self.claimant]).collect())
    }
}

/// Whether every quorum that includes this replica also includes one of `others`, or no other voter at all.
fn are_enough(me: u64, others: &BTreeSet<u64>, membership: &Membership) -> bool {
    membership.get_joint_config().iter().all(|voters| {
        let spare_votes = voters.len() - (voters.len() / 2 + 1);
        voters.iter().eq([&me]) || voters.intersection(others).count() > spare_votes
    })
}

/// The name that another replica has finished claiming, if it applies to this replica's history.
pub(crate) fn completed(me: Witness<'_>, Witness { node, replica, report, .. }: Witness<'_>) -> Option<Name> {
    let is_complete = replica != me.replica && report.generation > 0 && !report.is_renaming;
    (is_complete && !me.report.history.contradicts(&report.history))
        .then(|| Name { node: node.to_owned(), generation: report.generation })
}

pub(super) fn withdrawals(evidence: &Evidence<'_>) -> impl Iterator<Item = Withdrawal> {
    evidence.believed().filter_map(|it| {
        Some(Withdrawal {
            claim: abandoned_claim(evidence, it)?.clone(),
            replica: it.replica,
            node: it.node.to_owned(),
        })
    })
}

fn abandoned_claim<'a>(evidence: &Evidence<'_>, witness: &Witness<'a>) -> Option<&'a Name> {
    let Attempts { running, irrevocable } = evidence.attempts;
    witness.report.asker.as_ref().filter(|name| {
        evidence.notes.renames.claims.contains(name)
            && [&*evidence.name.node, &name.node].contains(&evidence.me.node)
            && running.as_ref().is_none_or(|(running, _)| running != *name)
            && !irrevocable.contains(name)
    })
}

/// The name under which a witness addresses this replica. A membership can list a claim that has never completed.
fn known_name(me: Witness<'_>, witness: &Witness<'_>) -> Option<Name> {
    let Voters { membership, since } = &witness.report.voters;
    let is_peer = *since >= me.report.voters.since && membership.voter_ids().any(|id| id == witness.replica);
    let listed = membership.get_node(&me.replica).filter(|_| is_peer);
    witness.report.asker.clone().or_else(|| Some(Name { node: listed?.clone(), generation: 0 }))
}

/// `None` unless this replica runs under a new name, or another node has claimed its ID since.
pub(super) fn rename(evidence: &Evidence<'_>, dispute: Dispute) -> Option<Rename> {
    let Evidence { me, name: own, attempts: Attempts { running, .. }, .. } = evidence;
    let witnesses = Vec::from_iter(evidence.believed().filter(|it| abandoned_claim(evidence, it).is_none()));
    let mut later = Vec::from_iter(witnesses.iter().filter_map(|it| known_name(*me, it)));
    later.retain(|it| {
        it.next_generation(&own.node) > own.generation
            && running.as_ref().is_none_or(|(running, _)| running != it)
    });
    if own.node == me.node && later.is_empty() && running.is_none() {
        return None;
    }
    let rival =
        later.iter().filter(|it| it.node != me.node).max_by_key(|it| it.generation).map(|it| &it.node);
    let former = rival.or(running.as_ref().map(|(_, former)| former)).unwrap_or(&own.node).clone();
    let claim = claim(evidence, witnesses, &later, evidence.renamed_from == Some(&former));
    let holder = evidence.believed().find(|it| {
        it.replica == me.replica && !it.report.is_renaming && it.report.generation >= own.generation
    });
    // A copy that differs must not replace its original.
    let may_claim = evidence.knows_voters() && (!dispute.is_open() || claim.is_vouched);
    let step = match holder {
        Some(holder) if !dispute.is_open() => Step::Yield(holder.node.to_owned()),
        // A claim that cannot complete would only shut out the old name.
        None if may_claim && claim.is_enough(claim.voters.keys().copied().collect()) => Step::Claim(claim),
        _ => Step::Wait,
    };
    Some(Rename { may_return: later.is_empty() && former == own.node && former != me.node, former, step })
}

/// A claim that outranks the `later` names.
fn claim(
    evidence: &Evidence<'_>,
    mut witnesses: Vec<&Witness<'_>>,
    later: &[Name],
    is_vouched: bool,
) -> Claim {
    let Evidence { me, name: own, membership: logged, .. } = evidence;
    let newer = evidence.believed().map(|it| &it.report.voters).filter(|it| it.since > *logged.log_id());
    let membership = newer.max_by_key(|it| it.since).map_or(logged.membership(), |it| &it.membership).clone();
    witnesses.retain(|it| {
        it.is_recent && it.replica != me.replica && membership.voter_ids().any(|id| id == it.replica)
    });
    // If a voter has a clone too, the original is asked.
    witnesses.sort_by_key(|it| !it.report.is_renaming);
    let highest = later.iter().map(|it| it.generation).fold(own.generation, u64::max);
    let generation = match &evidence.attempts.running {
        // A copy from when the store had one voter must not outrank the names that later voters accept.
        _ if witnesses.is_empty() && later.is_empty() => own.generation,
        Some((running, _)) if running.generation > highest => running.generation,
        _ => evidence.notes.renames.claims.iter().map(|it| it.generation).fold(highest, u64::max) + 1,
    };
    let voters = witnesses.iter().map(|it| (it.replica, it.node.to_owned())).collect();
    Claim {
        name: Name { node: me.node.to_owned(), generation },
        voters,
        claimant: me.replica,
        membership,
        is_vouched,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Tries all subsets, so that no arithmetic is repeated here.
    #[test]
    fn the_old_name_has_no_quorum_exactly_if_enough_voters_have_accepted() {
        for count in 2..=5_u64 {
            let set = |bits: u64| (0..count).filter(|id| bits >> id & 1 == 1).collect::<BTreeSet<u64>>();
            let nodes: BTreeMap<u64, String> = (0..count).map(|id| (id, id.to_string())).collect();
            let membership = Membership::new(vec![set(u64::MAX)], nodes).unwrap();
            for accepted in (0..1 << count).step_by(2).map(set) {
                let mut quorums =
                    (1..1 << count).step_by(2).map(set).filter(|it| it.len() as u64 > count / 2);
                let is_fenced = quorums.all(|quorum| !quorum.is_disjoint(&accepted));
                assert_eq!(are_enough(0, &accepted, &membership), is_fenced, "{accepted:?} of {count}");
            }
        }
    }
}
