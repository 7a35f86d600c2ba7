//! Lets a replica continue under another node name.
//!
//! A renamed host cannot be told from a clone whose original is still running behind a partition. The replica therefore takes
//! no part in Raft until enough other voters have recorded its new name that the old one can never be in a quorum again. A
//! clone may also lack what the original has acknowledged, so the replica is then in [doubt](crate::doubt) until its log is as
//! long as theirs.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io;

use futures_util::future::join_all;
use openraft::raft::{VoteRequest, VoteResponse};
use tokio::time::{sleep, timeout};

use super::Audit;
use super::survey::Received;
use crate::doubt::{Bound, Doubt};
use crate::evidence::notes::Name;
use crate::host::{Lane, Level, lock};
use crate::journal::Lost;
use crate::member::Member;
use crate::repair;
use crate::types::{Membership, Types, Vote};

/// The name under which the other replicas know this one.
fn own_name(member: &Member) -> Name {
    let identity = member.machine.identity();
    member
        .network
        .name_of(identity.replica)
        .unwrap_or_else(|| Name { node: identity.node.clone(), generation: 0 })
}

/// Whether this replica runs under a new name, or another node has claimed its ID since.
pub(super) fn is_needed(member: &Member, reports: &[Received]) -> bool {
    let (own, node) = (own_name(member), &member.shared.settings.node);
    let mut known_as = reports.iter().filter_map(|it| it.report.asker.as_ref());
    own.node != *node || known_as.any(|name| next_generation(name, node) > own.generation)
}

/// The lowest generation with which `node` can hold a replica that is known under this name.
fn next_generation(known: &Name, node: &str) -> u64 {
    known.generation + u64::from(known.node != node)
}

/// The node that runs this same replica, and has at least as good a claim to it.
pub(super) fn rightful_holder<'a>(member: &Member, reports: &'a [Received]) -> Option<&'a str> {
    let (me, generation) = (member.machine.identity().replica, own_name(member).generation);
    let holds =
        |it: &&Received| it.replica == me && !it.report.is_renaming && it.report.generation >= generation;
    reports.iter().find(holds).map(|it| &*it.node)
}

/// Whether every quorum that includes this replica also includes one of `others`, or no other voter at all.
fn are_enough(me: u64, others: &BTreeSet<u64>, membership: &Membership) -> bool {
    membership.get_joint_config().iter().all(|voters| {
        let spare_votes = voters.len() - (voters.len() / 2 + 1);
        voters.iter().eq([&me]) || voters.intersection(others).count() > spare_votes
    })
}

/// Renames this replica whenever that is needed, and resolves its doubts in between.
pub(super) async fn run(member: &Member) -> Infallible {
    let (audit, heartbeat) = (&member.audit, member.shared.settings.heartbeat);
    loop {
        if audit.is_renaming() {
            // A failed attempt is repeated, and the status says what it waits for.
            if claim(member).await.is_none() {
                sleep(heartbeat).await;
            }
            continue;
        }
        member.machine.set_node(&member.shared.settings.node);
        let repair = async {
            repair::run(member).await;
            std::future::pending().await
        };
        tokio::select! {
            biased;
            () = audit.wait_until(Audit::is_renaming) => {}
            () = repair => {}
        }
    }
}

async fn claim(member: &Member) -> Option<()> {
    let (settings, me) = (&member.shared.settings, member.machine.identity().replica);
    let (old, own, mut reports) = (own_name(member), member.membership(), member.audit.reports(member));
    if !member.audit.may_rename() {
        return None;
    }
    let newer = reports.iter().map(|it| &it.report.voters).filter(|it| it.since > *own.log_id());
    let membership = newer.max_by_key(|it| it.since).map_or(own.membership(), |it| &it.membership).clone();
    reports.retain(|it| it.asked.elapsed() < settings.current_within());
    // If a voter has a clone too, the original is asked.
    reports.sort_by_key(|it| !it.report.is_renaming);
    let is_other_voter =
        |it: &&Received| it.replica != me && membership.voter_ids().any(|id| id == it.replica);
    let voters: BTreeMap<u64, &Received> =
        reports.iter().filter(is_other_voter).map(|it| (it.replica, it)).collect();
    // A claim that only some have accepted would shut out the old name too.
    if !are_enough(me, &voters.keys().copied().collect(), &membership) {
        return None;
    }

    let known =
        voters.values().filter_map(|it| it.report.asker.as_ref()).chain((!voters.is_empty()).then_some(&old));
    let generation = known.map(|name| next_generation(name, &settings.node)).fold(old.generation, u64::max);
    let name = Name { node: settings.node.clone(), generation };
    let ask = |voter: &&Received| {
        let (client, name) =
            (member.network.client_at(voter.replica, &voter.node, Lane::Control), name.clone());
        let replica = voter.replica;
        async move { Some((replica, timeout(settings.current_within(), client.claim(name)).await.ok()??)) }
    };
    let accepted: BTreeMap<u64, Bound> =
        join_all(voters.values().map(ask)).await.into_iter().flatten().collect();
    if !are_enough(me, &accepted.keys().copied().collect(), &membership) {
        return None;
    }
    if let Some(bound) = accepted.into_values().reduce(Bound::join) {
        *lock(&member.network.doubt) = Doubt { lost: Lost::Vote, bound: Some(bound), is_from_rename: true };
        member.log.mark_lost(Lost::Vote).await.ok()?;
    }
    member.set_name(me, |_| Some(name)).await.ok()?;
    member.audit.on_renamed();
    member.shared.log(
        Level::Info,
        format_args!("This replica was known as {:?}, and continues as {:?}", old.node, settings.node),
    );
    Some(())
}

/// Records another replica's new name, which shuts out its old one. Returns this replica's vote and last entry.
///
/// # Errors
/// The replica still runs under its old name, a later claim is known, or the disk has failed.
pub(crate) async fn accept(member: &Member, replica: u64, name: Name) -> io::Result<VoteResponse<Types>> {
    if replica == member.machine.identity().replica {
        return Err(io::Error::other("it runs the same replica"));
    }
    let known = member.network.name_of(replica).map(|it| it.node);
    if let Some(old) =
        known.or_else(|| member.membership().get_node(&replica).cloned()).filter(|it| *it != name.node)
    {
        // Safety does not depend on this. It keeps a clone from taking the place of a healthy original.
        let client = member.network.client_at(replica, &old, Lane::Control);
        let report = timeout(member.shared.settings.election_timeout_max(), client.report()).await;
        if report.ok().flatten().is_some_and(|it| !it.is_renaming) {
            return Err(io::Error::other(format!("the replica still runs on {old}")));
        }
    }
    let is_latest =
        |known: Option<&Name>| known.is_none_or(|it| next_generation(it, &name.node) <= name.generation);
    member.set_name(replica, |known| is_latest(known).then(|| name.clone())).await?;
    // The library handles this after all messages that it has already received from the old name.
    member.raft.pre_vote(VoteRequest::new(Vote::new(0, replica), None)).await.map_err(io::Error::other)
}

impl Member {
    /// Durably replaces a replica's name with the result of `choose`.
    ///
    /// # Errors
    /// `choose` has returned `None`, or the name cannot be saved.
    pub(super) async fn set_name(
        &self,
        replica: u64,
        choose: impl FnOnce(Option<&Name>) -> Option<Name>,
    ) -> io::Result<()> {
        let (me, membership) = (self.machine.identity().replica, self.membership());
        let is_member = |id| id == me || membership.get_node(&id).is_some();
        let is_set = self.update_notes(|notes| {
            choose(notes.names.get(&replica)).is_some_and(|name| notes.set_name(replica, name, is_member))
        });
        if is_set.await? { Ok(()) } else { Err(io::Error::other("it knows a later name of the replica")) }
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
