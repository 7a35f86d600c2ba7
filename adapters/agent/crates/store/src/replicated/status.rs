//! Asks all replicas about their state. It works without a leader, which is when it is needed most.

use std::collections::BTreeSet;
use std::time::Duration;

use http::Method;
use serde::{Deserialize, Serialize};
use tidings_agent_runtime::task::{self, BoxFuture};
use tidings_agent_web::params::Params;
use tidings_agent_web::request::Request;
use tidings_replica::{Advert, Contact, Role, Status};
use tidings_tokio::Handle;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::agreement::{DataState, data_of};
use crate::forward::write_request;
use crate::tls::StoreTls;
use crate::tracker::Replication;

/// The path at which a replica or spare responds with its [`Status`] as JSON.
pub const PATH: &str = "/member/replica/status";
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The most replicas, and the most spares, that are asked.
const ASKED_MAX: usize = 16;

/// A replicated store according to its replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplicaReport {
    pub leader: Option<String>,
    /// The N of `-store=N`, or the size that follows from the number of servers.
    pub wanted_voters: u8,
    pub voters: usize,
    /// How many more voters can fail before the store becomes unavailable.
    pub failure_tolerance: u8,
    /// Including spares, sorted by name.
    pub replicas: Vec<ReplicaRow>,
    /// What the store is waiting for.
    pub waiting: Vec<String>,
    /// The voters that are up to date, but have a broken link to another.
    #[serde(skip)]
    pub disconnected: BTreeSet<String>,
    /// The leader's own response.
    #[serde(skip)]
    pub leader_status: Status,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplicaRow {
    pub node: String,
    /// `None` if it did not respond.
    pub role: Option<Role>,
    /// A node can be a spare while its lost replica is still a voter.
    pub is_voter: bool,
    /// It follows the leader, and has caught up.
    pub is_current: bool,
    /// Those of its last log entry.
    pub term: Option<u64>,
    pub position: Option<u64>,
    pub data: DataState,
    /// The log position at which its data was last equal to that of the other voters.
    pub compared_position: Option<u64>,
    /// How many copies it has set aside because they differed from the store.
    pub diverged_copies: u8,
    /// The median time of the latest writes to its log.
    #[serde(skip)]
    pub sync_ms: u64,
    /// What the leader has measured. `None` for a spare, without a leader, and if the leader runs 0.3.0.
    #[serde(skip)]
    pub contact: Option<Contact>,
}

/// Each node with its response.
type Responses = Vec<(String, Option<Status>)>;

impl ReplicaReport {
    /// `store_id` is `None` until the store has been created.
    pub fn gather<'a>(
        node: &'a Handle,
        tls: &'a StoreTls,
        store_id: Option<&'a str>,
        replication: &'a Replication,
    ) -> BoxFuture<'a, ReplicaReport> {
        Box::pin(async move {
            let request = write_request(&Request::of_agent(Method::GET, PATH.to_owned()), &Params::default());
            let replicas = replication.live_first(node).into_iter().take(ASKED_MAX);
            let spares =
                replication.spares.iter().filter(|it| !replication.replicas.contains(it)).take(ASKED_MAX);
            let mut asked = JoinSet::new();
            for name in replicas.chain(spares.cloned()) {
                let (node, tls, request) = (node.clone(), tls.clone(), request.clone());
                asked.spawn(task::boxed(async move {
                    let ask = tls.ask(&node, &name, request, RESPONSE_TIMEOUT);
                    let response = timeout(RESPONSE_TIMEOUT, ask).await.ok().and_then(Result::ok);
                    (name, response.and_then(|json| serde_json::from_slice(&json).ok()))
                }));
            }
            ReplicaReport::new(store_id, replication.voters, asked.join_all().await)
        })
    }

    pub fn new(store_id: Option<&str>, wanted_voters: u8, mut responses: Responses) -> ReplicaReport {
        responses.sort_by(|a, b| a.0.cmp(&b.0));
        let responded = || responses.iter().filter_map(|(node, status)| Some((node, status.as_ref()?)));
        let replicas = || {
            responded().filter(|(_, it)| it.advert.store.as_ref().is_some_and(|it| Some(&*it.id) == store_id))
        };
        let leaders = || replicas().filter(|(_, it)| it.advert.leads.is_some());
        let leader = leaders()
            .filter(|(_, it)| !leaders().any(|(_, other)| it.advert.is_superseded_by(&other.advert)))
            .max_by_key(|(_, it)| it.advert.leads);
        let quorum = leader.and_then(|(_, it)| it.advert.quorum.clone()).unwrap_or_default();
        // Without a leader, the longest log has the latest membership.
        let latest = leader.or_else(|| replicas().max_by_key(|(_, it)| it.last_entry));
        let voters = latest.map_or(&[][..], |(_, it)| &it.voters);

        let responding_voters: Vec<_> = replicas().filter(|(node, _)| voters.contains(node)).collect();
        let row = |node: &String, status: Option<&Status>| {
            let (data, compared_position) =
                status.map(|it| data_of(node, it, &responding_voters)).unwrap_or_default();
            // The leader notices a restart only after two seconds.
            let is_current = status.is_some_and(|status| {
                status.has_caught_up
                    && !status.is_lagging
                    && data != DataState::Differs
                    && leader.is_some_and(|(_, leader)| status.follows(leader))
                    && quorum.members.iter().any(|it| it.replica == status.advert.replica && it.is_current)
            });
            let (term, position) = status.and_then(|it| it.last_entry).unzip();
            let (role, is_voter) = (status.map(role_of), voters.contains(node));
            let member = quorum.members.iter().find(|it| it.node == *node);
            let contact = member.and_then(|member| {
                leader?.1.contacts.iter().find(|it| it.replica == member.replica).copied()
            });
            let sync_ms = status.map_or(0, |it| it.sync_ms);
            let diverged_copies = status.map_or(0, |it| it.advert.diverged_copies);
            ReplicaRow {
                node: node.clone(),
                role,
                is_voter,
                is_current,
                term,
                position,
                data,
                compared_position,
                diverged_copies,
                sync_ms,
                contact,
            }
        };
        let mut rows: Vec<ReplicaRow> =
            responses.iter().map(|(node, status)| row(node, status.as_ref())).collect();
        let members = BTreeSet::from_iter(voters.iter().chain(quorum.members.iter().map(|it| &it.node)));
        let unannounced =
            members.into_iter().filter(|member| responses.iter().all(|(node, _)| node != *member));
        rows.extend(unannounced.map(|node| row(node, None)));
        // A replica that was replaced while it was down still announces the store.
        rows.retain(|it| {
            leader.is_none()
                || it.role.is_some()
                || quorum.members.iter().any(|member| member.node == it.node)
        });
        rows.sort_by(|a, b| a.node.cmp(&b.node));

        let mut waiting: Vec<String> = Vec::new();
        for (node, status) in responded() {
            let Some(reason) = &status.waiting else { continue };
            let reason =
                if status.role == Role::Starting { format!("{node}: {reason}") } else { reason.clone() };
            if !waiting.contains(&reason) {
                waiting.push(reason);
            }
        }
        if let Some((reference, latest)) = latest {
            let others =
                replicas().filter(|(_, it)| it.advert.key_fingerprint != latest.advert.key_fingerprint);
            waiting.extend(others.map(|(node, _)| {
                format!("the store_key on {node} differs from that on {reference}: give all replicas the same key, and restart them")
            }));
        }
        let node_of = |replica: &u64| Some(&quorum.members.iter().find(|it| it.replica == *replica)?.node);
        let broken_links = quorum.broken_links.iter().filter_map(|(from, to)| node_of(from).zip(node_of(to)));
        waiting.extend(broken_links.clone().map(|(from, to)| {
            format!("{from} cannot reach {to}: allow TCP between their gossip ports, in both directions")
        }));
        if leader.is_none() && !voters.is_empty() {
            let has_served = replicas().any(|(_, it)| it.last_entry.is_some() && !it.is_new);
            // Such a voter is not missing, although no log has its name. Its own status has the remedy.
            let is_renamed = |(node, status): &(&String, &Status)| {
                matches!(status.role, Role::Follower | Role::Candidate)
                    && !status.voters.contains(node)
                    && responding_voters.iter().all(|(_, it)| it.advert.replica != status.advert.replica)
            };
            let renamed =
                BTreeSet::from_iter(replicas().filter(is_renamed).map(|(_, it)| it.advert.replica)).len();
            waiting.extend(advice_without_leader(&rows, voters.len(), renamed, has_served));
        }
        let current =
            rows.iter().filter(|it| it.is_voter && it.is_current && it.role != Some(Role::Learner)).count();
        let surplus = u8::try_from(current.saturating_sub(voters.len() / 2 + 1)).unwrap_or(u8::MAX);
        ReplicaReport {
            leader: leader.map(|(node, _)| node.clone()),
            // A store grows only once all of its voters ask for it.
            wanted_voters: quorum
                .wanted_voters
                .or_else(|| Advert::fewest_voters(replicas().map(|(_, it)| &it.advert)))
                .unwrap_or(wanted_voters),
            voters: voters.len(),
            failure_tolerance: quorum.failure_tolerance.min(surplus),
            replicas: rows,
            waiting,
            disconnected: broken_links.flat_map(|(from, to)| [from.clone(), to.clone()]).collect(),
            leader_status: leader.map(|(_, it)| it.clone()).unwrap_or_default(),
        }
    }

    /// The voters that are down, behind, or have lost their data.
    pub fn failing_voters(&self) -> impl Iterator<Item = &ReplicaRow> {
        self.replicas.iter().filter(|it| it.is_voter && (!it.is_current || it.role == Some(Role::Learner)))
    }

    /// The replicas whose data differs, and that have no majority on their side.
    pub fn differing(&self) -> impl Iterator<Item = &ReplicaRow> {
        self.replicas.iter().filter(|it| it.data == DataState::Differs)
    }

    /// Whether any voter can fail, and any other can then lead.
    pub fn is_redundant(&self) -> bool {
        self.failure_tolerance > 0 && self.differing().all(|it| !it.is_voter)
    }

    /// Whether all N voters are up to date and reach each other, and none is known to differ.
    pub fn is_healthy(&self) -> bool {
        self.leader.is_some()
            && self.voters >= usize::from(self.wanted_voters)
            && self.disconnected.is_empty()
            && self.failing_voters().next().is_none()
    }
}

/// In Raft, a leader that has lost its quorum keeps its role until it hears of a successor.
fn role_of(Status { role, advert, .. }: &Status) -> Role {
    if *role == Role::Leader && advert.leads.is_none() && advert.quorum.is_none() {
        Role::Candidate
    } else {
        *role
    }
}

fn advice_without_leader(
    rows: &[ReplicaRow],
    voters: usize,
    renamed: usize,
    has_served: bool,
) -> Option<String> {
    let names = |is_named: fn(&ReplicaRow) -> bool| {
        rows.iter().filter(|it| is_named(it)).map(|it| &*it.node).collect::<Vec<_>>()
    };
    // A learner on the node of a voter is a new replica, and cannot vote in its place.
    let missing = names(|it| it.is_voter && (it.position.is_none() || it.role == Some(Role::Learner)));
    if !has_served {
        let holders = names(|it| it.role != Some(Role::Spare)).join(", ");
        return Some(format!(
            "the new store has no data yet. If it cannot get all its voters, stop the agents on {holders}, delete \
             store.log and replica.log in their data directories, and force-leave those agents with -prune"
        ));
    }
    (voters.saturating_sub(missing.len()) + renamed <= voters / 2).then(|| {
        format!(
            "a majority of the voters is needed: bring back {}. If their data is lost for good, run `tidings store \
             recover` on the replica with the highest term and position",
            missing.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use tidings_replica::{MemberState, Quorum, StoreName};

    use super::*;

    const NODES: [&str; 3] = ["a", "b", "c"];

    fn follower(replica: u64) -> Status {
        let store = Some(StoreName { id: "1".into(), predecessors: Vec::new() });
        Status {
            advert: Advert { replica, voters: 3, store, ..Advert::default() },
            role: Role::Follower,
            last_entry: Some((4, 10)),
            voters: NODES.map(str::to_owned).into(),
            has_caught_up: true,
            nonce: Some(1),
            ..Status::default()
        }
    }

    /// It has not noticed any failure yet.
    fn leader() -> Status {
        let member = |(replica, node): (u64, &str)| MemberState {
            node: node.into(),
            replica,
            is_voter: true,
            is_current: true,
        };
        let members = (0..).zip(NODES).map(member).collect();
        let quorum = Some(Quorum { members, failure_tolerance: 1, ..Quorum::default() });
        let status = follower(0);
        Status {
            advert: Advert { leads: Some(4), quorum, ..status.advert.clone() },
            role: Role::Leader,
            ..status
        }
    }

    fn report(statuses: [Option<Status>; 3]) -> ReplicaReport {
        let replaced = ("old".to_owned(), None);
        ReplicaReport::new(
            Some("1"),
            3,
            NODES.map(str::to_owned).into_iter().zip(statuses).chain([replaced]).collect(),
        )
    }

    #[test]
    fn a_store_is_healthy_only_if_every_voter_says_so() {
        let healthy = report([Some(leader()), Some(follower(1)), Some(follower(2))]);
        assert_eq!((healthy.is_healthy(), healthy.failure_tolerance, healthy.replicas.len()), (true, 1, 3));
        let restarted = Status { has_caught_up: false, ..follower(2) };
        let wiped = Status { role: Role::Spare, ..Status::default() };
        let rejoining = Status { role: Role::Learner, ..follower(7) };
        let of_other_term = Status { last_entry: Some((3, 10)), ..follower(2) };
        let of_other_leader = Status { nonce: Some(2), ..follower(2) };
        for third in
            [restarted, wiped, rejoining, of_other_term, of_other_leader].map(Some).into_iter().chain([None])
        {
            let report = report([Some(leader()), Some(follower(1)), third]);
            assert_eq!((report.is_healthy(), report.failure_tolerance), (false, 0), "{report:?}");
            assert_eq!(report.failing_voters().map(|it| &*it.node).collect::<Vec<_>>(), ["c"]);
        }
    }

    #[test]
    fn recovery_is_suggested_only_without_a_majority() {
        assert_eq!(report([None, Some(follower(1)), Some(follower(2))]).waiting, [""; 0]);
        let lost = report([None, Some(follower(1)), None]);
        assert!(
            lost.waiting[0].starts_with("a majority of the voters is needed: bring back a, c."),
            "{lost:?}"
        );
        let rejoining = Status { role: Role::Learner, ..follower(7) };
        assert_eq!(report([None, Some(follower(1)), Some(rejoining)]).waiting, lost.waiting);
        let new = report([None, Some(Status { is_new: true, ..follower(1) }), None]);
        assert!(new.waiting[0].starts_with("the new store has no data yet"), "{new:?}");
    }
}
