//! Collects the reports of all other replicas of the store, including those that are not in this replica's membership.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::review::review;
use crate::codec::MEMBERS_MAX;
use crate::evidence::report::{Comparison, Report};
use crate::host::{Lane, Settings, lock};
use crate::member::Member;
use crate::permissions::{Standing, Witness};
use crate::status::Peer;

/// In heartbeats: the interval at which a replica is asked if it had the same data, and if anything is unclear.
const CALM_INTERVAL: u32 = 20;
const BUSY_INTERVAL: u32 = 4;
/// In heartbeats: an older report does not count.
const REPORT_AGE_MAX: u32 = 60;

#[derive(Clone)]
pub(super) struct Received {
    pub(super) node: String,
    pub(super) replica: u64,
    pub(super) report: Report,
    /// When the request was sent. The report is no older than that.
    pub(super) asked: Instant,
}

impl Received {
    pub(super) fn witness(&self, settings: &Settings) -> Witness<'_> {
        let is_recent = self.asked.elapsed() < settings.current_within();
        Witness { node: &self.node, replica: self.replica, report: &self.report, is_recent }
    }
}

/// The latest report from each node.
#[derive(Default)]
pub(super) struct Survey(BTreeMap<String, Received>);

impl Survey {
    pub(super) fn recent(&mut self, heartbeat: Duration) -> Vec<Received> {
        self.0.retain(|_, it| it.asked.elapsed() < heartbeat * REPORT_AGE_MAX);
        self.0.values().cloned().collect()
    }
}

/// The other replicas of this store according to gossip, live ones first.
pub(super) fn replicas_among(member: &Member, peers: &[Peer]) -> Vec<Peer> {
    let store = &member.machine.identity().store.id;
    let holds_store = |peer: &&Peer| peer.advert.store.as_ref().is_some_and(|it| it.id == *store);
    let mut replicas: Vec<Peer> = peers.iter().filter(holds_store).cloned().collect();
    replicas.sort_by_key(|peer| !peer.is_alive);
    replicas
}

/// Asks one replica for its report now.
pub(super) async fn refresh(member: &Member, replica: u64, node: &str) -> Option<()> {
    let (asked, report) =
        (Instant::now(), member.network.client_at(replica, node, Lane::Control).report().await?);
    lock(&member.audit.survey)
        .0
        .insert(node.to_owned(), Received { node: node.to_owned(), replica, report, asked });
    member.review();
    Some(())
}

/// Gossip can also list a replica under a former name, or a clone of it.
fn is_member_on(member: &Member, replica: u64, node: &str) -> bool {
    member
        .membership()
        .get_node(&replica)
        .is_some_and(|listed| member.network.node_of(replica, listed) == node)
}

/// Keeps the survey up to date, and has the audit review each report. A silent replica does not delay the others.
pub(super) async fn run(member: &Member) -> Infallible {
    let (heartbeat, audit) = (member.shared.settings.heartbeat, &member.audit);
    let (mut requests, mut in_flight) = (FuturesUnordered::new(), BTreeSet::new());
    let mut last_asked = BTreeMap::<String, Instant>::new();
    // By replica: when the first request since its last response was sent.
    let mut unanswered = BTreeMap::<u64, Instant>::new();
    let mut ticks = interval(heartbeat * 2);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            Some((node, replica, asked, report)) = requests.next() => {
                in_flight.remove::<String>(&node);
                if Option::is_some(&report) && is_member_on(member, replica, &node) {
                    unanswered.remove(&replica);
                }
                let survey = &mut lock(&audit.survey).0;
                match report {
                    _ if survey.get(&node).is_some_and(|it| it.asked > asked) => {}
                    Some(report) => drop(survey.insert(node.clone(), Received { node, replica, report, asked })),
                    None => drop(survey.remove(&node)),
                }
            }
            _ = ticks.tick() => {}
        }
        let cluster = member.shared.host.cluster();
        let (replicas, membership) = (replicas_among(member, &cluster.peers), member.membership());
        review(member, &cluster);

        unanswered.retain(|id, _| {
            let can_respond = replicas.iter().any(|it| it.advert.replica == *id && it.advert.can_compare());
            can_respond && membership.voter_ids().any(|voter| voter == *id)
        });
        let overdue =
            unanswered.iter().filter(|(_, at)| at.elapsed() >= member.shared.settings.current_within());
        member.shared.advertise(|advert| advert.unreachable = overdue.map(|(id, _)| *id).collect());

        last_asked.retain(|_, at| at.elapsed() < heartbeat * CALM_INTERVAL);
        // Gossip can consider a member failed that still responds.
        let is_worth_asking = |peer: &Peer| {
            peer.advert.can_compare()
                && (peer.is_alive || membership.get_node(&peer.advert.replica).is_some())
        };
        for Peer { node, advert, .. } in replicas.into_iter().filter(is_worth_asking).take(MEMBERS_MAX) {
            let is_calm = member.permissions().standing == Standing::Trusted
                && matches!(audit.comparison_with(&node), Comparison::Equal(_));
            let is_due =
                last_asked.get(&node).is_none_or(|at| !is_calm && at.elapsed() >= heartbeat * BUSY_INTERVAL);
            if is_due && in_flight.len() < MEMBERS_MAX && in_flight.insert(node.clone()) {
                let (replica, asked) = (advert.replica, Instant::now());
                last_asked.insert(node.clone(), asked);
                if is_member_on(member, replica, &node) {
                    unanswered.entry(replica).or_insert(asked);
                }
                requests.push(async move {
                    let report = member.network.client_at(replica, &node, Lane::Control).report().await;
                    (node, replica, asked, report)
                });
            }
        }
    }
}
