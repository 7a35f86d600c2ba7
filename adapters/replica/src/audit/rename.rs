//! Sends and accepts the claims with which a replica continues under [another node name](crate::permissions::names).

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;

use futures_util::future::join_all;
use openraft::raft::{VoteRequest, VoteResponse};
use tokio::time::{sleep, timeout};

use super::survey;
use crate::evidence::notes::Name;
use crate::host::{Lane, Level, lock};
use crate::member::Member;
use crate::message::Request;
use crate::permissions::doubt::Bound;
use crate::permissions::names::{Claim, Rename, Step, Withdrawal};
use crate::repair;
use crate::types::{Types, Vote};

/// The name under which the other replicas know this one.
pub(super) fn own_name(member: &Member) -> Name {
    let identity = member.machine.identity();
    member
        .network
        .name_of(identity.replica)
        .unwrap_or_else(|| Name { node: identity.node.clone(), generation: 0 })
}

/// Renames this replica whenever that is needed, and resolves its doubts in between.
pub(super) async fn run(member: &Member) -> Infallible {
    let is_renaming = || member.permissions().rename.is_some();
    loop {
        // The status says what a failed attempt waits for.
        while is_renaming() {
            claim(member).await;
            sleep(member.shared.settings.heartbeat).await;
        }
        member.machine.set_node(&member.shared.settings.node);
        let repair = async {
            repair::run(member).await;
            std::future::pending().await
        };
        tokio::select! {
            biased;
            () = member.audit.wait_until(is_renaming) => {}
            () = repair => {}
        }
    }
}

/// The claim that this replica may make, and the node that it takes over from.
fn permitted_claim(member: &Member) -> Option<(Claim, String)> {
    let Rename { step: Step::Claim(claim), former, .. } = member.permissions().rename.clone()? else {
        return None;
    };
    Some((claim, former))
}

async fn claim(member: &Member) -> Option<()> {
    let (settings, me) = (&member.shared.settings, member.machine.identity().replica);
    let (Claim { name, voters, .. }, former) = &permitted_claim(member)?;
    if !voters.is_empty() {
        let is_in_doubt = !member.doubt().is_resolved();
        member.update_notes(|notes| notes.begin_claim(name, former, is_in_doubt)).await.ok()?;
        member.update_audit(|state| state.attempts.running = Some((name.clone(), former.clone())));
    }
    let ask = |(replica, node): (u64, String)| async move {
        let client = member.network.client_at(replica, &node, Lane::Control);
        let bound = timeout(settings.current_within(), client.claim(name.clone())).await.ok()??;
        // The voters may have changed since its last report.
        timeout(settings.current_within(), survey::refresh(member, replica, &node)).await.ok()??;
        Some((replica, bound))
    };
    let accepted: BTreeMap<u64, Bound> =
        join_all(voters.clone().into_iter().map(ask)).await.into_iter().flatten().collect();
    let (claim, _) = permitted_claim(member).filter(|(claim, _)| claim.name == *name)?;
    let doubt = claim.complete(&accepted, member.doubt())?;
    member.set_doubt(doubt);
    if !doubt.is_resolved() {
        member.log.mark_lost(doubt.lost).await.ok()?;
    }
    let is_member = member.is_member();
    member.update_notes(|notes| notes.complete_claim(me, name, is_member)).await.ok()?.then_some(())?;
    member.update_audit(|state| state.attempts = Default::default());
    member.shared.log(
        Level::Info,
        format_args!("This replica was known as {former:?}, and continues as {:?}", name.node),
    );
    Some(())
}

/// Takes back the claims that this replica has given up.
pub(super) async fn withdraw(member: &Member) -> Infallible {
    let settings = &member.shared.settings;
    let withdraw = |Withdrawal { replica, node, claim }| async move {
        let is_old =
            member.shared.host.cluster().peers.iter().any(|it| it.node == node && !it.advert.can_withdraw());
        let request = Request::Withdraw { claim: claim.clone(), before: own_name(member) };
        if is_old || !member.network.client_at(replica, &node, Lane::Control).ask(request).await.ok()? {
            lock(&member.audit.state).attempts.irrevocable.insert(claim);
        }
        survey::refresh(member, replica, &node).await
    };
    loop {
        member.audit.wait_until(|| !member.permissions().withdrawals.is_empty()).await;
        let withdrawals = member.permissions().withdrawals.clone();
        join_all(withdrawals.into_iter().map(|it| timeout(settings.current_within(), withdraw(it)))).await;
        sleep(settings.heartbeat * 4).await;
    }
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
    let is_member = member.is_member();
    if !member.update_notes(|notes| notes.accept_claim(replica, &name, is_member)).await? {
        return Err(io::Error::other("it knows a later name of the replica"));
    }
    // The library handles this after the entries and votes that it has already received from the old name. A snapshot can
    // come later, but is not acknowledged.
    member.raft.pre_vote(VoteRequest::new(Vote::new(0, replica), None)).await.map_err(io::Error::other)
}
