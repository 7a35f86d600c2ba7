//! Decides whether this replica may vote, lead and serve, and tells operators why not.

use std::time::Duration;

use tokio::time::Instant;

use super::decision::{Decision, Witness, decide};
use super::survey::{Received, replicas_among};
use super::{DIVERGED_COPIES_MAX, rename, witnesses};
use crate::evidence::report::Comparison;
use crate::host::{Level, lock};
use crate::member::Member;
use crate::network::Standing;
use crate::status::{Cluster, Peer};
use crate::types::term_and_position;

/// After a start, the only voter of a larger store waits this long for a sign of the other replicas, unless it joins a
/// cluster that has none.
const SEARCH_TIME: Duration = Duration::from_secs(30);
const NO_MAJORITY: &str = "No majority of independent copies agrees, so nothing is repaired";

/// Sets this replica's standing according to the latest reports. It is first called before the replica receives a message.
pub(crate) fn review(member: &Member, cluster: &Cluster) {
    let (shared, audit) = (&member.shared, &member.audit);
    member.network.note_versions(&cluster.peers);
    let (own, reports) = (member.report(None), audit.reports(member));
    let me = Witness { replica: member.machine.identity().replica, report: &own };
    let compared: Vec<(&Received, Comparison)> =
        reports.iter().filter(|it| !it.report.is_renaming).map(|it| (it, own.compare(&it.report))).collect();
    let differing: Vec<&Received> =
        compared.iter().filter(|it| it.1.is_difference()).map(|it| it.0).collect();
    let (is_renaming, search) = (rename::is_needed(member, &reports), search(member, cluster));
    let knows_voters = match &search {
        Search::Finished => true,
        Search::Running => false,
        Search::Found(_) => reports.iter().any(|it| it.report.voters.since > *member.membership().log_id()),
    };
    let decision = decide(me, &witnesses(me, &reports));

    let mut state = lock(&audit.state);
    if let Decision::Outvoted(difference) = decision {
        state.outvoted.get_or_insert((difference, Instant::now()));
    }
    let decision = state.outvoted.map_or(decision, |it| Decision::Outvoted(it.0));
    let is_disputed = !matches!(decision, Decision::Undisputed | Decision::Supported);
    let problem = problem(member, decision, is_renaming, &search, &differing);
    state.comparisons = compared.iter().map(|(it, comparison)| (it.node.clone(), *comparison)).collect();
    (state.is_disputed, state.may_rename) = (is_disputed, !is_disputed && knows_voters);
    let was_renaming = std::mem::replace(&mut state.is_renaming, is_renaming);
    let is_new = std::mem::replace(&mut state.problem, problem.clone()) != problem;
    drop(state);

    if let Some(problem) = problem.filter(|_| is_new) {
        shared.log(
            if is_disputed { Level::Warn } else { Level::Info },
            format_args!("Replicated store: {problem}"),
        );
    }
    let standing = match search {
        _ if is_renaming || matches!(decision, Decision::Outvoted(_) | Decision::Contested) => {
            Standing::Excluded
        }
        Search::Running | Search::Found(_) => Standing::Following,
        Search::Finished => Standing::Trusted,
    };
    if member.network.set_standing(standing) != standing || was_renaming != is_renaming {
        member.raft.runtime_config().elect(standing == Standing::Trusted && !shared.is_stopping());
        audit.changed.notify_waiters();
    }
    shared.advertise(|advert| {
        advert.voters_since = own.voters.since.as_ref().map(term_and_position);
        advert.differs_from = differing.iter().map(|it| it.replica).collect();
        advert.is_disputed = is_disputed;
    });
}

fn problem(
    member: &Member,
    decision: Decision,
    is_renaming: bool,
    search: &Search,
    differing: &[&Received],
) -> Option<String> {
    let others = || differing.iter().map(|it| &*it.node).collect::<Vec<_>>().join(", ");
    let what = match (decision, search) {
        (Decision::Outvoted(_), _) if member.shared.diverged_copies() >= DIVERGED_COPIES_MAX => {
            "differs from a majority of the voters again, and has stopped. It fetches the data again after you remove the \
             diverged copies from set-aside in its data directory"
                .to_owned()
        }
        (Decision::Outvoted(_), _) => "differs from a majority of the voters, and will fetch the data again".to_owned(),
        (Decision::Contested, _) => format!("has stopped, because its history contradicts that of {}. {NO_MAJORITY}", others()),
        _ if is_renaming => {
            "holds a replica that has run under another node name, and waits until a majority of the voters, not counting \
             itself, has accepted the new name. They must be running, with version 0.5.0 or later"
                .to_owned()
        }
        (Decision::Unresolved, _) => format!("differs from {}. {NO_MAJORITY}", others()),
        (_, Search::Running) => "is the only voter in its files, and looks for other replicas before it serves".to_owned(),
        (_, Search::Found(other)) => format!(
            "is the only voter in its files, but {other} knows later voters, so it does not serve. Start the other replicas"
        ),
        (_, Search::Finished) => return None,
    };
    Some(format!("{} {what}", member.shared.settings.node))
}

/// The only voter can commit alone, so it must first make sure that it still is the only one.
enum Search {
    Finished,
    Running,
    /// This node shows that the store has had other voters since.
    Found(String),
}

fn search(member: &Member, cluster: &Cluster) -> Search {
    let (shared, membership) = (&member.shared, member.membership());
    if !membership.voter_ids().eq([member.machine.identity().replica]) {
        shared.finish_search();
        return Search::Finished;
    }
    let own = membership.log_id().as_ref().map(term_and_position);
    // Version 0.4.0 does not say when its voters have changed, but it could not lead if this replica were the only one.
    let knows_later = |peer: &Peer| match peer.advert.can_compare() {
        true => peer.advert.voters_since > own,
        false => peer.is_alive && peer.advert.quorum.is_some(),
    };
    if let Some(peer) = replicas_among(member, &cluster.peers).into_iter().find(knows_later) {
        return Search::Found(peer.node);
    }
    let seen = 1 + cluster.peers.iter().filter(|peer| peer.is_alive).count();
    let is_finished = shared.has_searched()
        || seen >= shared.settings.first_size() && (cluster.is_synced || !shared.settings.is_elastic)
        || cluster.is_complete && shared.host.has_joined()
        || shared.uptime() >= SEARCH_TIME;
    if is_finished {
        shared.finish_search();
    }
    if is_finished { Search::Finished } else { Search::Running }
}
