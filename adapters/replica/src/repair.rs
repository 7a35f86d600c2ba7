//! Lets a replica vote again after it has dropped a damaged last record, or was renamed.
//!
//! That record may have been acknowledged. If so, the leader has it, or some other voter does. The replica asks them how
//! far their logs go, and supports only a candidate whose log goes as far.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use tokio::time::{sleep, timeout};

use crate::host::{Lane, Level};
use crate::journal::Lost;
use crate::member::Member;
use crate::message::Request;
use crate::permissions::doubt::{Bound, Doubt};

/// Returns when the replica has nothing in doubt.
pub(crate) async fn run(member: &Member) {
    let shared = &member.shared;
    if !member.doubt().is_resolved() {
        await_complete_log(member).await;
        if member.log.mark_lost(Lost::Nothing).await.is_err() {
            return;
        }
        member.set_doubt(Doubt::default());
        shared.log(Level::Info, format_args!("This replica's log is complete again"));
    }
    // If this fails, the note is removed at the next start.
    let _ = member.update_notes(|notes| notes.renames.former = None).await;
}

async fn await_complete_log(member: &Member) {
    let settings = &member.shared.settings;
    let patience = 2 * settings.current_within();
    while !member.log.vote().is_some_and(|vote| member.permissions().doubt.allows(&vote, member.log.last())) {
        let found = tokio::select! {
            biased;
            Ok(Some(bound)) = timeout(patience, ask_leader(member)) => Some(bound),
            Ok(Some(bound)) = timeout(patience, ask_voters(member)) => Some(bound),
            else => None,
        };
        // Each bound is valid. An earlier one may name entries that their holder had not synced, and has lost since.
        let doubt = member.doubt();
        member.set_doubt(Doubt {
            bound: doubt.bound.into_iter().chain(found).min_by_key(|it| it.last),
            ..doubt
        });
        sleep(2 * settings.heartbeat).await;
    }
}

async fn ask_leader(member: &Member) -> Option<Bound> {
    let leader = member.shared.advertised_leader()?;
    let client = member.network.client(leader.advert.replica, &leader.node, Lane::Control);
    // It responds only after a quorum has confirmed its leadership.
    client.ask(Request::IsMember).await.ok()?;
    client.probe().await
}

async fn ask_voters(member: &Member) -> Option<Bound> {
    // Right after the start, the library's metrics do not have the members yet.
    let membership = &member.raft.with_raft_state(|it| it.membership_state.effective().clone()).await.ok()?;
    let (me, peers) = (member.machine.identity().replica, &member.shared.host.cluster().peers);
    // The lost record may have made the last leader a voter.
    let leader = member.log.vote().filter(|vote| vote.committed).map(|vote| vote.leader_id.voted_for);
    let voters: BTreeSet<u64> = membership.voter_ids().chain(leader).collect();
    let ask = |id: u64| async move {
        let node = membership
            .get_node(&id)
            .or_else(|| Some(&peers.iter().find(|it| it.advert.replica == id)?.node))?;
        let probe = |id| async move { member.network.client(id, node, Lane::Control).probe().await };
        if let Some(bound) = probe(id).await {
            return Some(bound);
        }
        // A voter that is back without its files has only what it has received since.
        let back =
            &peers.iter().find(|it| it.is_alive && it.node == *node && it.advert.replica != id)?.advert;
        if back.store.is_none() { Some(Bound::default()) } else { probe(back.replica).await }
    };
    let responses = join_all(voters.into_iter().filter(|id| *id != me).map(ask)).await;
    responses.into_iter().try_fold(Bound::default(), |all, one| Some(all.join(one?)))
}
