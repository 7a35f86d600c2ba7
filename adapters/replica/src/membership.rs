//! The leader's side of growth and replacement. One change runs at a time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::convert::Infallible;
use std::io;
use std::sync::Mutex;
use std::time::Duration;

use openraft::ChangeMembers;
use openraft_rt::Instant as _;
use tokio::time::{Instant, sleep};

use crate::host::{Lane, Level, Settings, lock};
use crate::member::Member;
use crate::message::Request;
use crate::status::{MemberState, Peer, Quorum};
use crate::types::Membership;

/// A member that has acknowledged nothing for this long is replaced or removed.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// In heartbeats: a member is current if it has responded within this time, and has everything that is older.
const CURRENT_WITHIN: u32 = 20;
/// A spare whose invitation has failed is not invited again for this long.
const INVITATION_PAUSE: Duration = Duration::from_secs(5);

/// A member with the time since its last response.
#[derive(Clone, Debug)]
pub(crate) struct Observed {
    pub(crate) state: MemberState,
    pub(crate) silence: Duration,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// What the store is waiting for, if anything.
    Wait(Option<String>),
    Invite {
        replica: u64,
        node: String,
    },
    SetVoters(BTreeSet<u64>),
    RemoveLearner(u64),
}

/// Decides the next change. `peers` omits spares that must not be invited now.
pub(crate) fn plan(settings: &Settings, members: &[Observed], peers: &[Peer]) -> Step {
    let (voters, mut learners): (Vec<_>, Vec<_>) = members.iter().partition(|it| it.state.is_voter);
    // Gossip can be outdated, so a member that still responds is never lost.
    let is_lost = |it: &Observed| {
        let has_new_id = |peer: &Peer| peer.node == it.state.node && peer.advert.replica != it.state.replica;
        it.silence >= SILENCE_MAX
            || it.silence >= settings.heartbeat * CURRENT_WITHIN && peers.iter().any(has_new_id)
    };
    let lost: Vec<&MemberState> = voters.iter().filter(|it| is_lost(it)).map(|it| &it.state).collect();
    let announced = |it: &&Observed| match peers.iter().find(|peer| peer.advert.replica == it.state.replica) {
        Some(peer) => peer.advert.voters,
        None if it.state.node == settings.node => settings.voters,
        None => 0,
    };
    let growth =
        usize::from(voters.iter().map(announced).min().unwrap_or(0).min(5)).saturating_sub(voters.len());
    let needed = lost.len() + growth;

    learners.sort_by_key(|it| !it.state.is_current);
    if let Some(extra) = learners.iter().find(|it| is_lost(it)).or(learners.get(needed)) {
        return Step::RemoveLearner(extra.state.replica);
    }
    let ready: Vec<&MemberState> = learners.iter().map(|it| &it.state).filter(|it| it.is_current).collect();
    let mut ids: BTreeSet<u64> = voters.iter().map(|it| it.state.replica).collect();
    if let (Some(new), Some(first)) = (ready.first(), lost.first()) {
        ids.remove(&lost.iter().find(|it| it.node == new.node).unwrap_or(first).replica);
        ids.insert(new.replica);
        return Step::SetVoters(ids);
    }
    if growth > 0 && ready.len() >= growth {
        ids.extend(ready.iter().map(|it| it.replica));
        return Step::SetVoters(ids);
    }
    if learners.len() == needed {
        return Step::Wait(learners.last().map(|it| format!("waiting for {} to catch up", it.state.node)));
    }

    let is_member = |peer: &Peer| members.iter().any(|it| it.state.replica == peer.advert.replica);
    let spares = peers.iter().filter(|peer| peer.is_alive && peer.advert.store.is_none() && !is_member(peer));
    let (usable, other_key): (Vec<_>, Vec<_>) =
        spares.partition(|it| it.advert.key_fingerprint == settings.key_fingerprint);
    let returned = usable.iter().find(|peer| lost.iter().any(|it| it.node == peer.node));
    // Two voters on one node would fail together. Its earlier voter is replaced first.
    let elsewhere = usable.iter().find(|peer| members.iter().all(|it| it.state.node != peer.node));
    Step::Wait(Some(match (returned.or(elsewhere), other_key.first(), lost.first()) {
        (Some(spare), ..) => return Step::Invite { replica: spare.advert.replica, node: spare.node.clone() },
        (_, Some(spare), _) => {
            format!("the spare {} cannot join, because it has a different store_key", spare.node)
        }
        (.., Some(voter)) => format!(
            "waiting for a spare to replace {}: start an agent with -store={}",
            voter.node, settings.voters
        ),
        _ => format!(
            "waiting for spares: start {} more with -store={}",
            needed - learners.len(),
            settings.voters
        ),
    }))
}

/// How many more of the current voters can fail. During a joint change, both sets of voters need a majority.
fn failure_tolerance(membership: &Membership, members: &[Observed]) -> u8 {
    let surplus = |voters: &BTreeSet<u64>| {
        let current =
            members.iter().filter(|it| it.state.is_current && voters.contains(&it.state.replica)).count();
        current.saturating_sub(voters.len() / 2 + 1) as u8
    };
    membership.get_joint_config().iter().map(surplus).min().unwrap_or(0)
}

/// Watches the members and changes the membership, for as long as this replica leads.
pub(crate) async fn manage(member: &Member) -> Infallible {
    let observed = Mutex::default();
    tokio::select! {
        biased;
        never = observe(member, &observed) => never,
        never = change(member, &observed) => never,
    }
}

async fn observe(member: &Member, observed: &Mutex<Vec<Observed>>) -> Infallible {
    let (heartbeat, me) = (member.shared.settings.heartbeat, member.machine.identity().replica);
    let (mut heard, mut applied) = (BTreeMap::<u64, Instant>::new(), VecDeque::new());
    loop {
        let metrics = member.metrics();
        let (membership, now) = (metrics.membership_config.membership(), Instant::now());
        applied.push_back(metrics.last_applied);
        applied.drain(..applied.len().saturating_sub(CURRENT_WITHIN as usize));
        heard.retain(|id, _| membership.get_node(id).is_some());
        let observe = |(id, node): (&u64, &String)| {
            let acknowledged = metrics.heartbeat.as_ref().and_then(|all| all.get(id)?.as_ref());
            let age = if *id == me { Some(Duration::ZERO) } else { acknowledged.map(|at| at.elapsed()) };
            let heard = heard.entry(*id).or_insert(now);
            *heard = age.and_then(|age| now.checked_sub(age)).map_or(*heard, |at| at.max(*heard));
            let matched = metrics.replication.as_ref().and_then(|all| *all.get(id)?);
            let is_responding = age.is_some_and(|age| age < heartbeat * CURRENT_WITHIN);
            let is_current = *id == me || is_responding && matched >= applied[0];
            let is_voter = membership.voter_ids().any(|voter| voter == *id);
            Observed {
                state: MemberState { node: node.clone(), replica: *id, is_voter, is_current },
                silence: now - *heard,
            }
        };
        let mut members: Vec<Observed> = membership.nodes().map(observe).collect();
        members.sort_by(|a, b| a.state.node.cmp(&b.state.node));
        let failure_tolerance = failure_tolerance(membership, &members);
        let quorum =
            Quorum { members: members.iter().map(|it| it.state.clone()).collect(), failure_tolerance };
        member.shared.advertise(|advert| advert.quorum = Some(quorum));
        *lock(observed) = members;
        sleep(heartbeat).await;
    }
}

async fn change(member: &Member, observed: &Mutex<Vec<Observed>>) -> Infallible {
    let (shared, mut failed) = (&member.shared, BTreeMap::<u64, Instant>::new());
    loop {
        // Longer than the interval of `observe`, which therefore has seen the last change.
        sleep(shared.settings.heartbeat * 2).await;
        let membership = member.metrics().membership_config;
        let step = if let [_, new] = &membership.get_joint_config()[..] {
            Step::SetVoters(new.clone())
        } else {
            let members = lock(observed).clone();
            let is_observed =
                |id: &u64| members.iter().any(|it| it.state.replica == *id && it.state.is_voter);
            if members.len() != membership.nodes().count()
                || !membership.voter_ids().all(|id| is_observed(&id))
            {
                continue;
            }
            failed.retain(|_, at| at.elapsed() < INVITATION_PAUSE);
            let mut peers = shared.host.cluster().peers;
            peers.iter_mut().for_each(|peer| peer.is_alive &= !failed.contains_key(&peer.advert.replica));
            plan(&shared.settings, &members, &peers)
        };
        let name = |id: &u64| membership.get_node(id).map_or("", String::as_str);
        let (change, description) = match step {
            Step::Wait(reason) => {
                shared.set_waiting(reason);
                continue;
            }
            Step::Invite { replica, node } => {
                if let Err(error) = invite(member, replica, &node).await {
                    shared.log(
                        Level::Warn,
                        format_args!("Failed to add the spare {node} to the store: {error}"),
                    );
                    failed.insert(replica, Instant::now());
                }
                continue;
            }
            Step::SetVoters(ids) => {
                let mut names: Vec<&str> = ids.iter().map(name).collect();
                names.sort_unstable();
                (
                    ChangeMembers::ReplaceAllVoters(ids),
                    format!("The store's voters are now {}", names.join(", ")),
                )
            }
            Step::RemoveLearner(id) => {
                (ChangeMembers::RemoveNodes([id].into()), format!("Removed the learner {}", name(&id)))
            }
        };
        // A change fails if another is still in progress or leadership is lost. The next round starts from what happened.
        if member.raft.change_membership(change, false).await.is_ok() {
            shared.log(Level::Info, format_args!("{description}"));
        }
    }
}

async fn invite(member: &Member, replica: u64, node: &str) -> io::Result<()> {
    let _invited = member.invite(replica);
    let predecessors = member.machine.identity().store.predecessors.clone();
    if !member.network.client(replica, node, Lane::Control).ask(Request::Invite { predecessors }).await? {
        return Err(io::Error::other("it has declined"));
    }
    member.raft.add_learner(replica, node.to_owned(), false).await.map_err(io::Error::other)?;
    member.shared.log(Level::Info, format_args!("Added {node} to the store as a learner"));
    Ok(())
}
