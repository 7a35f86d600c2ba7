//! Findings about replicas whose data differs (`adapters/agent/docs/replicated-store.md#when-replicas-differ`).

use tidings_agent_store::replicated::files::{DIVERGED, SET_ASIDE};
use tidings_agent_store::replicated::status::{ReplicaReport, ReplicaRow};

use super::finding::Finding;

pub const DIVERGED_REPLICA: &str = "store-diverged";

/// A voter differs, or the store has stopped because of a difference.
pub(super) fn problem(report: &ReplicaReport) -> Option<Finding> {
    let is_serious = report.leader.is_none() || report.differing().any(|it| it.is_voter);
    differing(report).filter(|_| is_serious)
}

/// Differences that do not affect the voters.
pub(super) fn warnings(report: &ReplicaReport) -> impl Iterator<Item = Finding> {
    let copy = |ReplicaRow { node, .. }: &ReplicaRow| {
        let seen = format!(
            "The replica on {node} differed from the majority, and set its files aside. They may hold writes that the store \
             has lost."
        );
        let advice = format!(
            "The log of {node} says why. Save anything that you need from {SET_ASIDE}/*{DIVERGED} in its data directory, and \
             then delete those directories."
        );
        Finding::new("store-diverged-copy", vec![node.clone()], seen, advice)
    };
    let others = differing(report).filter(|_| problem(report).is_none());
    others.into_iter().chain(report.replicas.iter().filter(|it| it.diverged_copies > 0).map(copy))
}

fn differing(report: &ReplicaReport) -> Option<Finding> {
    let members: Vec<String> = report.differing().map(|it| it.node.clone()).collect();
    if members.is_empty() {
        return None;
    }
    let effect = if report.leader.is_none() { " The store has no leader." } else { "" };
    let seen = format!("The data on {} differs from that of other replicas.{effect}", members.join(", "));
    let advice = "A replica that a majority has outvoted repairs itself within seconds. Otherwise, start any missing voters. If \
        the difference remains, decide which data is right, then stop each other replica and move its store.log and \
        replica.log elsewhere. `tidings store status` has the details.";
    Some(Finding::new(DIVERGED_REPLICA, members, seen, advice))
}
