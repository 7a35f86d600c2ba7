//! The leader's side of growth, shrinking and replacement. One change runs at a time.

pub(crate) mod departure;
mod plan;
pub(crate) mod superfluous;
mod tolerance;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::convert::Infallible;
use std::io;
use std::time::Duration;

use openraft::ChangeMembers;
use openraft_rt::Instant as _;
use tokio::time::{Instant, sleep};

use self::departure::Departure;
use self::plan::{LEARNER_GRACE, Observed, STABILIZATION_TIME, Setback, Situation, Step};
use crate::host::{Lane, Level, lock};
use crate::member::Member;
use crate::message::Request;
use crate::status::{Cluster, Contact, MemberState, Peer, Quorum};
use crate::types::{LogId, Membership};

/// A spare whose invitation has failed is not invited again for this long.
const INVITATION_PAUSE: Duration = Duration::from_secs(5);
/// A learner that has made no progress is not invited again for this long.
const LEARNER_PAUSE: Duration = Duration::from_secs(30);

/// While this reserved entry has a value, a failed voter is replaced only after its node has left the cluster.
pub const KEEP_FAILED_VOTERS: &[u8] = b"\0tidings/keep-failed-voters";

/// What a leader knows about the members.
#[derive(Default)]
pub(crate) struct Roster {
    members: Vec<Observed>,
    broken_links: Vec<(u64, u64)>,
    departure: Option<Departure>,
    /// The voter that an operator wants to lead.
    successor: Option<String>,
    /// The disk capacity that a majority of the voters has, counting only those that are up to date.
    pub(crate) quorum_capacity: Option<u64>,
}

impl Roster {
    pub(crate) fn contacts(&self) -> Vec<Contact> {
        let contact = |it: &Observed| {
            let [round_trip_ms, silence_ms, stable_ms] =
                [it.round_trip, it.silence, it.stable_for].map(|time| time.as_millis() as u64);
            Contact { replica: it.state.replica, round_trip_ms, silence_ms, stable_ms }
        };
        self.members.iter().map(contact).collect()
    }
}

/// What the leader remembers about a member from one observation to the next.
struct History {
    heard: Instant,
    matched: Option<LogId>,
    is_current: bool,
    short_lives: u8,
    /// It was a voter when this leader took over, and has not failed since. It may have been healthy for long.
    is_age_unknown: bool,
    stable_since: Instant,
}

/// `None` for this replica, and for version 0.3.0.
fn capacity_of(voter: &MemberState, peers: &[Peer]) -> Option<u64> {
    peers.iter().find(|it| it.advert.replica == voter.replica && it.node == voter.node)?.advert.capacity
}

fn quorum_capacity(members: &[Observed], peers: &[Peer]) -> Option<u64> {
    let voters = members.iter().map(|it| &it.state).filter(|it| it.is_voter);
    let mut capacities: Vec<u64> = voters
        .clone()
        .filter(|it| it.is_current)
        .map(|it| capacity_of(it, peers).unwrap_or(u64::MAX))
        .collect();
    capacities.sort_unstable();
    capacities.into_iter().nth_back(voters.count() / 2)
}

/// The voter that should lead instead, if this leader's disk is about to limit the store although a majority has more room.
fn roomier_voter(member: &Member) -> Option<MemberState> {
    let (settings, space) = (&member.shared.settings, member.space());
    let size_max = settings.size_max(space.capacity);
    if space.data < size_max - size_max / 8 {
        return None;
    }
    let (peers, roster) = (member.shared.host.cluster().peers, lock(&member.roster));
    let voters = roster.members.iter().filter(|it| it.state.is_voter);
    // The margin keeps the leadership from moving back and forth between similar disks.
    let wanted = space.data.max(size_max) * 5 / 4;
    let roomy = voters
        .clone()
        .filter(|it| it.is_working(settings))
        .filter_map(|it| Some((capacity_of(&it.state, &peers)?, &it.state)));
    let roomy: Vec<_> = roomy.filter(|(capacity, _)| settings.size_max(*capacity) > wanted).collect();
    let (_, best) = roomy.iter().max_by_key(|(capacity, _)| *capacity)?;
    (roomy.len() > voters.count() / 2).then(|| (*best).clone())
}

fn keeps_failed_voters(member: &Member) -> bool {
    member.machine.contents().store().get(KEEP_FAILED_VOTERS).is_some_and(|entry| !entry.value.is_empty())
}

/// Another voter that could lead right now: the one on `node`, or else the nearest.
fn working_voter(member: &Member, node: Option<&str>) -> Option<MemberState> {
    let (settings, roster) = (&member.shared.settings, lock(&member.roster));
    let others = roster.members.iter().filter(|it| it.state.is_voter && it.state.node != settings.node);
    let suitable =
        others.filter(|it| it.is_working(settings) && node.is_none_or(|node| it.state.node == node));
    suitable.min_by_key(|it| it.round_trip).map(|it| it.state.clone())
}

pub(crate) fn request_transfer(member: &Member, node: Option<&str>) -> Option<String> {
    let successor = working_voter(member, node)?.node;
    lock(&member.roster).successor = Some(successor.clone());
    Some(successor)
}

/// Returns when another voter should lead, because an operator wants that or because it has more disk space.
pub(crate) async fn await_successor(member: &Member) -> MemberState {
    loop {
        sleep(member.shared.settings.election_timeout_max()).await;
        let requested = lock(&member.roster).successor.take();
        if let Some(voter) = requested.and_then(|node| working_voter(member, Some(&node))) {
            member.shared.log(Level::Info, format_args!("As requested, {} will lead the store", voter.node));
            return voter;
        }
        if let Some(voter) = roomier_voter(member) {
            member.shared.log(
                Level::Warn,
                format_args!("This replica is short of disk space, so {} will lead the store", voter.node),
            );
            return voter;
        }
    }
}

/// How many more of the current voters can fail. During a joint change, both sets of voters need a majority.
fn failure_tolerance(membership: &Membership, members: &[MemberState], broken_links: &[(u64, u64)]) -> u8 {
    let surplus = |voters: &BTreeSet<u64>| {
        let current = members.iter().filter(|it| it.is_current && voters.contains(&it.replica));
        tolerance::spare_votes(voters.len(), &current.map(|it| it.replica).collect(), broken_links)
            .unwrap_or(0)
    };
    membership.get_joint_config().iter().map(surplus).min().unwrap_or(0)
}

/// Watches the members and changes the membership, for as long as this replica leads.
pub(crate) async fn manage(member: &Member) -> Infallible {
    lock(&member.network.links).clear();
    tokio::select! {
        biased;
        never = observe(member) => never,
        never = change(member) => never,
    }
}

async fn observe(member: &Member) -> Infallible {
    let (settings, me) = (&member.shared.settings, member.machine.identity().replica);
    let (mut histories, mut applied) = (BTreeMap::<u64, History>::new(), VecDeque::new());
    loop {
        let metrics = member.metrics();
        let (membership, now) = (metrics.membership_config.membership(), Instant::now());
        applied.push_back((now, metrics.last_applied));
        applied.retain(|(at, _)| now - *at < settings.current_within());
        histories.retain(|id, _| membership.get_node(id).is_some());
        lock(&member.network.links).retain(|id, _| membership.get_node(id).is_some());
        let observe = |(id, node): (&u64, &String)| {
            let acknowledged = metrics.heartbeat.as_ref().and_then(|all| all.get(id)?.as_ref());
            let age = if *id == me { Some(Duration::ZERO) } else { acknowledged.map(|at| at.elapsed()) };
            let matched = metrics.replication.as_ref().and_then(|all| *all.get(id)?);
            let node = member.network.node_of(*id, node);
            // The margin makes even the fastest restart last for a round of this loop.
            let has_reconnected = |age| {
                let since_disconnect = member.shared.host.since_disconnect(&node);
                since_disconnect.is_none_or(|time| time > age + settings.heartbeat * 2)
            };
            let is_responding =
                age.is_some_and(|age| age < settings.current_within() && has_reconnected(age));
            let is_voter = membership.voter_ids().any(|voter| voter == *id);
            let is_current = *id == me || is_responding && matched >= applied[0].1;

            let history = histories.entry(*id).or_insert(History {
                heard: now,
                matched,
                is_current,
                short_lives: 0,
                is_age_unknown: is_voter,
                stable_since: now,
            });
            history.heard =
                age.and_then(|age| now.checked_sub(age)).map_or(history.heard, |at| at.max(history.heard));
            let was_current = std::mem::replace(&mut history.is_current, is_current);
            if was_current && history.heard - history.stable_since >= STABILIZATION_TIME {
                (history.short_lives, history.is_age_unknown) = (0, false);
            } else if was_current && !is_responding && !std::mem::take(&mut history.is_age_unknown) {
                history.short_lives = history.short_lives.saturating_add(1);
            }
            if was_current != is_current {
                history.stable_since = now;
            }
            let mut links = lock(&member.network.links);
            let link = links.entry(*id).or_default();
            if std::mem::replace(&mut history.matched, matched) < matched || matched >= metrics.last_applied {
                link.failure = None;
            }
            let silence = now - history.heard;
            let is_silent = silence >= settings.current_within();
            Observed {
                is_kept: is_voter
                    && (!is_current || history.short_lives > 0)
                    && keeps_failed_voters(member)
                    && !member.shared.host.has_left(&node),
                is_gone: settings.is_elastic && is_silent && member.shared.host.has_left(&node),
                state: MemberState { node, replica: *id, is_voter, is_current },
                silence,
                round_trip: link.round_trips.median(),
                stable_for: now - history.stable_since,
                short_lives: history.short_lives,
                failure: link.failure.clone(),
            }
        };
        let mut members: Vec<Observed> = membership.nodes().map(observe).collect();
        members.sort_by(|a, b| a.state.node.cmp(&b.state.node));
        // Health checks must not pass between two crashes.
        let published = |it: &Observed| MemberState {
            is_current: it.state.is_current && !it.keeps_crashing(),
            ..it.state.clone()
        };
        let (states, cluster) = (Vec::from_iter(members.iter().map(published)), member.shared.host.cluster());
        let broken_links = tolerance::broken_links(&states, &cluster.peers);
        let failure_tolerance = failure_tolerance(membership, &states, &broken_links);
        lock(&member.roster).broken_links.clone_from(&broken_links);
        let wanted_voters = settings.is_elastic.then(|| {
            let size = situation(member, &members, &cluster, &BTreeMap::new()).wanted_size();
            u8::try_from(size).unwrap_or(u8::MAX)
        });
        let quorum = Quorum { members: states, failure_tolerance, wanted_voters, broken_links };
        member.shared.advertise(|advert| advert.quorum = Some(quorum));
        lock(&member.roster).members = members;
        sleep(settings.heartbeat).await;
    }
}

/// The situation while no voter is leaving.
fn situation<'a>(
    member: &'a Member,
    members: &'a [Observed],
    cluster: &'a Cluster,
    setbacks: &'a BTreeMap<String, Setback>,
) -> Situation<'a> {
    Situation {
        settings: &member.shared.settings,
        configured_voters: member.shared.voters(),
        store: &member.machine.identity().store,
        store_size: member.machine.size(),
        members,
        peers: &cluster.peers,
        setbacks,
        leaving: None,
        is_new: member.machine.is_new(),
        has_difference: member.audit.has_difference(),
        has_other_store: cluster.has_other_store,
    }
}

/// `None` if the last change has not been observed yet.
fn next_step(
    member: &Member,
    membership: &Membership,
    setbacks: &mut BTreeMap<String, Setback>,
) -> Option<Step> {
    let (settings, cluster) = (&member.shared.settings, member.shared.host.cluster());
    let roster = &mut *lock(&member.roster);
    let (members, peers) = (&roster.members, &cluster.peers);
    roster.quorum_capacity = quorum_capacity(members, peers);
    roster.departure.take_if(|it| it.has_expired(settings));
    setbacks.retain(|node, _| peers.iter().any(|it| it.node == *node));
    let is_observed = |id| members.iter().any(|it| it.state.replica == id && it.state.is_voter);
    // A claim that may still be withdrawn is logged only for a new voter, which must not address the old name.
    let rename = |includes_claims: bool| {
        let (id, node) = lock(&member.network.notes).unlisted_name(membership, includes_claims)?;
        Some(Step::Rename(id, node))
    };
    let step = if let [_, new] = &membership.get_joint_config()[..] {
        Some(Step::SetVoters(new.clone()))
    } else if members.len() == membership.nodes().count() && membership.voter_ids().all(is_observed) {
        let leaving = roster.departure.as_ref().map(|it| it.replica);
        let step = Situation { leaving, ..situation(member, members, &cluster, setbacks) }.plan();
        rename(matches!(step, Step::SetVoters(_))).or(Some(step))
    } else {
        None
    };
    roster.departure.iter_mut().for_each(|it| it.step.clone_from(&step));
    step
}

fn stabilization_of(node: &str) -> String {
    format!("{node} to stay healthy for {} s", STABILIZATION_TIME.as_secs())
}

fn crash_loop_advice(member: &Member) -> Option<String> {
    let roster = lock(&member.roster);
    let node = &roster.members.iter().find(|it| it.state.is_voter && it.keeps_crashing())?.state.node;
    Some(format!("{node} keeps restarting or losing its connection: check its log"))
}

async fn change(member: &Member) -> Infallible {
    let (shared, mut setbacks) = (&member.shared, BTreeMap::new());
    // The removed replica that should become a spare, and since when.
    let mut awaited: Option<(String, Instant)> = None;
    loop {
        // Longer than the interval of `observe`, which therefore has seen the last change.
        sleep(shared.settings.heartbeat * 2).await;
        let membership = member.metrics().membership_config;
        let Some(step) = next_step(member, membership.membership(), &mut setbacks) else { continue };
        let name = |id: &u64| membership.get_node(id).map_or("", String::as_str);
        let waiting = match &step {
            Step::Await(node) | Step::AwaitSpare(node) => Some(format!("waiting for {node} to catch up")),
            Step::AwaitStable(node) => Some(format!("waiting for {}", stabilization_of(node))),
            Step::NoSpare(Some(reason)) | Step::Kept(reason) | Step::Blocked(reason) => Some(reason.clone()),
            _ => None,
        };
        shared.set_waiting(
            crash_loop_advice(member).into_iter().chain(waiting).reduce(|a, b| format!("{a}; {b}")),
        );
        let mut set_back = |node: &str, reason: String, pause: Duration| {
            shared.log(Level::Warn, format_args!("Failed to add the spare {node} to the store: {reason}"));
            setbacks.insert(node.to_owned(), Setback { reason, retry_at: Instant::now() + pause });
        };
        let awaited_before = awaited.take();
        let (change, description) = match step {
            // A replica that cannot reach the leader does not learn that it was removed.
            Step::AwaitSpare(node) => {
                let since =
                    awaited_before.filter(|(name, _)| *name == node).map_or_else(Instant::now, |(_, at)| at);
                if since.elapsed() < LEARNER_GRACE {
                    awaited = Some((node, since));
                } else {
                    set_back(
                        &node,
                        "it has not learned of its earlier removal; check its connection to the leader"
                            .to_owned(),
                        INVITATION_PAUSE,
                    );
                }
                continue;
            }
            Step::Idle
            | Step::Await(_)
            | Step::AwaitStable(_)
            | Step::NoSpare(_)
            | Step::Kept(_)
            | Step::Blocked(_) => continue,
            Step::Invite { replica, node } => {
                if let Err(error) = invite(member, replica, &node).await {
                    set_back(&node, error.to_string(), INVITATION_PAUSE);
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
            Step::Rename(id, node) => {
                let description = format!("The replica on {} is now on {node}", name(&id));
                (ChangeMembers::SetNodes([(id, node)].into()), description)
            }
            Step::RemoveLearner(id, reason) => {
                reason.into_iter().for_each(|reason| set_back(name(&id), reason, LEARNER_PAUSE));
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
