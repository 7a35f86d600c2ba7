//! Lets a voter leave the cluster without endangering the store.
//!
//! The voter repeats its request until the leader decides. The request is a lease, so nothing has to be logged: the leader
//! forgets a voter that stops asking, and a new leader starts over.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use thiserror::Error;
use tokio::time::{Instant, sleep, timeout};

use super::plan::Step;
use super::tolerance::spare_votes;
use super::{INVITATION_PAUSE, stabilization_of};
use crate::host::{Lane, Settings, lock};
use crate::member::Member;
use crate::message::{LeaveStep, Request, Response};
use crate::network::Network;
use crate::replica::Shared;
use crate::snapshot::Identity;
use crate::status::{Advert, Role};

/// Time for a spare to catch up, and for other voters to leave first.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(600);
/// In heartbeats: the time to wait for a leader.
const LEADER_TIMEOUT: u32 = 100;
/// In heartbeats: the time in which a follower notices that it cannot reach another, and gossip tells the leader.
const LINK_CHECK_TIME: u32 = 55;

/// Why an agent may leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Departed {
    /// The store does not count on it.
    NotAVoter,
    /// A spare votes in its place.
    Replaced,
    /// There is no spare, so the store is short of a voter.
    Unreplaced,
}

/// Why a voter should keep running.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum LeaveError {
    #[error("the other working voters would have no quorum. Bring the missing voters back, or start a spare")]
    NoQuorum,
    #[error(
        "no leader responds, so the store may need this copy of its data. Run `tidings store status` for details"
    )]
    NoLeader,
    #[error(
        "the leader {0} runs an older version, which cannot hand a voter's place to a spare. Upgrade it first"
    )]
    OldLeader(String),
    #[error("the handover has failed: {0}")]
    Failed(String),
}

/// The one voter whose leave the leader is deciding.
pub(super) struct Departure {
    pub(super) replica: u64,
    since: Instant,
    asked: Instant,
    /// What the leader has last planned with this voter leaving.
    pub(super) step: Option<Step>,
}

impl Departure {
    pub(super) fn has_expired(&self, settings: &Settings) -> bool {
        self.asked.elapsed() > settings.current_within()
    }
}

/// The leader's response to a replica that wants to leave.
pub(crate) fn decide(member: &Member, replica: u64) -> io::Result<LeaveStep> {
    let (settings, metrics, roster) = (&member.shared.settings, member.metrics(), &mut *lock(&member.roster));
    if roster.members.is_empty() || member.quorum_silence() > settings.election_timeout_max() {
        return Err(io::Error::other("it is not the leader"));
    }
    let configs = [&metrics.membership_config, &metrics.committed_membership_config];
    if configs.iter().all(|config| config.voter_ids().all(|id| id != replica)) {
        return Ok(LeaveStep::Replaced);
    }
    let now = Instant::now();
    let departure = roster.departure.get_or_insert(Departure { replica, since: now, asked: now, step: None });
    if departure.replica != replica {
        return Ok(LeaveStep::Wait("another voter to leave first".to_owned()));
    }
    departure.asked = now;
    // By then, a spare that has just started is known, and a voter that has just stopped is missed.
    let is_settled = departure.since.elapsed() >= settings.current_within();
    let step = match &departure.step {
        Some(Step::Await(node) | Step::AwaitSpare(node) | Step::Invite { node, .. }) => {
            LeaveStep::Wait(format!("the spare {node} to catch up"))
        }
        Some(Step::AwaitStable(node)) => LeaveStep::Wait(format!("the spare {}", stabilization_of(node))),
        Some(Step::SetVoters(_)) => LeaveStep::Wait("the voters to change".to_owned()),
        // An invitation that has failed once gets another attempt.
        Some(Step::Blocked(reason)) if is_settled && departure.since.elapsed() > 2 * INVITATION_PAUSE => {
            LeaveStep::Failed(reason.clone())
        }
        Some(Step::NoSpare(_)) if is_settled => {
            let voters = roster.members.iter().filter(|it| it.state.is_voter);
            let others = voters.clone().filter(|it| it.state.replica != replica && it.is_working(settings));
            let others = others.filter(|it| !it.keeps_crashing()).map(|it| it.state.replica).collect();
            match [&[][..], &roster.broken_links]
                .map(|links| spare_votes(voters.clone().count(), &others, links))
            {
                [None, _] => LeaveStep::NoQuorum,
                [_, None] => LeaveStep::Failed(
                    "the other voters cannot all reach each other. Run `tidings store status` for details"
                        .to_owned(),
                ),
                // The others will have to elect a leader.
                _ if replica == member.machine.identity().replica
                    && departure.since.elapsed() < settings.heartbeat * LINK_CHECK_TIME =>
                {
                    LeaveStep::Wait("the other voters to check their connections".to_owned())
                }
                _ => LeaveStep::Unreplaced,
            }
        }
        _ => LeaveStep::Wait("the leader to find a spare".to_owned()),
    };
    if matches!(step, LeaveStep::Failed(_) | LeaveStep::NoQuorum) {
        roster.departure = None;
    }
    Ok(step)
}

/// Asks the leader until it has decided. This also works while the replica itself is not running.
pub(crate) async fn request(shared: &Shared) -> Result<Departed, LeaveError> {
    let (settings, started) = (&shared.settings, Instant::now());
    let (mut responded, mut has_waited, voters) = (started, false, shared.status().voters);
    loop {
        let status = shared.status();
        let step = match status.role {
            _ if shared.is_stopping() => return Err(LeaveError::Failed("the agent is stopping".to_owned())),
            Role::Spare => Some(LeaveStep::Replaced),
            _ => ask_leader(shared, status.advert).await?,
        };
        match step {
            Some(LeaveStep::Replaced) => {
                // An elastic store with two voters shrinks if it has no spare.
                let has_shrunk = voters.len() == 2
                    && shared.host.cluster().peers.iter().all(|it| !it.is_alive || voters.contains(&it.node));
                return Ok(if has_waited && !has_shrunk { Departed::Replaced } else { Departed::NotAVoter });
            }
            Some(LeaveStep::Unreplaced) => return Ok(Departed::Unreplaced),
            Some(LeaveStep::NoQuorum) => return Err(LeaveError::NoQuorum),
            Some(LeaveStep::Failed(reason)) => return Err(LeaveError::Failed(reason)),
            Some(LeaveStep::Wait(what)) if started.elapsed() > HANDOVER_TIMEOUT => {
                return Err(LeaveError::Failed(format!("timed out waiting for {what}")));
            }
            Some(LeaveStep::Wait(what)) => {
                (responded, has_waited) = (Instant::now(), true);
                shared.set_leaving(Some(format!("Waiting for {what}")));
            }
            None if responded.elapsed() > settings.heartbeat * LEADER_TIMEOUT => {
                return Err(LeaveError::NoLeader);
            }
            None => shared.set_leaving(Some("Waiting for the store's leader".to_owned())),
        }
        sleep(settings.heartbeat).await;
    }
}

/// `None` if no leader responds.
async fn ask_leader(
    shared: &Shared,
    Advert { replica, store, .. }: Advert,
) -> Result<Option<LeaveStep>, LeaveError> {
    if let Some(Ok(step)) = shared.member().map(|member| decide(&member, replica)) {
        return Ok(Some(step));
    }
    let Some((store, leader)) = store.zip(shared.advertised_leader()) else { return Ok(None) };
    if leader.is_alive && leader.advert.capacity.is_none() {
        return Err(LeaveError::OldLeader(leader.node));
    }
    let identity = Identity { store, replica, node: shared.settings.node.clone() };
    let client = Network::new(Arc::clone(&shared.host), identity, None).client(
        leader.advert.replica,
        &leader.node,
        Lane::Control,
    );
    let (sent, lease) = (Instant::now(), shared.settings.current_within());
    Ok(match timeout(lease, client.call(Lane::Control, Request::Leave)).await {
        // After a pause of this process, the leader may have let another voter go.
        Ok(Ok(Response::Leave(step))) if sent.elapsed() < lease => Some(step),
        _ => None,
    })
}
