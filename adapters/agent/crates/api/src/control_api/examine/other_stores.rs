//! Findings about stores, and copies of the store, that exist next to the one that the cluster uses.

use tidings_agent_member::control::Control;
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_agent_store::tracker::{StoreState, Stray, StrayKind, UNSHARED, UNSHARED_ADVICE};
use tidings_core::diagnosis::ProblemKind;

use super::finding::Finding;

pub(super) fn findings(control: &Control) -> Vec<Finding> {
    let unshared = control.store().has_unshared_dev_store().then(|| {
        let members = vec![control.node().config().name.clone()];
        Finding::new("store-not-shared", members, format!("{UNSHARED}."), format!("{UNSHARED_ADVICE}."))
    });
    let is_outage = matches!(control.store().state(), StoreState::Away(_) | StoreState::Leaderless(_));
    let strays = control.store().strays().into_iter().map(|it| stray(it, is_outage));
    strays.chain(unshared).chain(rejected(control)).collect()
}

/// New servers can outnumber the members that remember the old store, and then notice nothing themselves.
fn rejected(control: &Control) -> Option<Finding> {
    let waiting = control.store().members_waiting_for_lost_store();
    let host = &waiting.first()?.1;
    let members = waiting.iter().filter(|it| it.1 == *host).map(|it| it.0.clone()).collect();
    let host = EscapedText(host);
    let seen =
        format!("These members reject the current store, because they remember another one on {host}.");
    let advice = format!("If that store is gone for good, run `tidings force-leave {host}`.");
    Some(Finding::new("store-rejected", members, seen, advice))
}

/// Corrects the advice for the former name of a store host, because the protocol's diagnosis knows nothing of stores.
pub(super) fn advise_on_former_name(control: &Control, finding: &mut Finding) {
    let [name] = &finding.members[..] else { return };
    if finding.trouble == ProblemKind::FormerName.to_string() && control.store().is_single_host(name) {
        finding.advice = format!(
            "{name} has hosted the store. If it is still running, stop it, because two hosts can grant the same lock. \
             If it was renamed, check that the new name has the same data directory, and run `tidings \
             force-leave {name}`. Until then, agents of version 0.4.0 or earlier may reject store requests."
        );
    }
}

fn stray(Stray { host, kind }: Stray, is_outage: bool) -> Finding {
    let (what, advice) = match kind {
        // A restored store looks the same, and may be the only copy of the data.
        StrayKind::Unrelated if is_outage => (
            "a second store",
            format!(
                "If you restored a backup on {host}, start its agent, and run `tidings force-leave` for each host of the \
                 lost store. Otherwise, restart {host} without -store, or run `tidings force-leave {host}` if it is gone."
            ),
        ),
        StrayKind::Unrelated => (
            "a second store",
            format!("Restart {host} without -store. If it is gone, run `tidings force-leave {host}`."),
        ),
        StrayKind::InMemory => {
            ("a -dev store with data", format!("Restart {host}, which empties the store in its memory."))
        }
        StrayKind::OldCopy => (
            "an old copy of the store",
            format!(
                "Stop the agent on {host}, and move store.log, replica.log and known-store.json out of its data \
                 directory. Then start it with the same -store setting as the replicas."
            ),
        ),
    };
    let seen =
        format!("{host} hosts {what}, which the other agents ignore. Its own clients cannot use any store.");
    Finding::new("store-stray", vec![host], seen, advice)
}
