//! The checks that every [`ActorTest`](super::ActorTest) makes: the service recovers, and a seed determines the run.

use std::collections::BTreeMap;

use tidings_core::Actor;
use tidings_core::actor::CallId;

use crate::actor::ActorRider;
use crate::expect::names;
use crate::faults::{Fault, FaultKind, RestartMode};
use crate::harness::cluster::Cluster;
use crate::net::HostId;
use crate::script::Script;
use crate::timeline::{Entry, Timeline};
use crate::watch::Violation;
use crate::workload::Task;

/// The name of the violation for a service that does not recover.
pub(super) const RECOVERY: &str = "recovery";
/// Events that are shown before the first difference.
const CONTEXT: usize = 5;

/// The running members that have replied to none of the `calls`, unless the members that are down can explain that.
pub(super) fn silent_members<A: Actor>(
    cluster: &Cluster<ActorRider<A>>,
    calls: &[(HostId, CallId)],
    script: &Script,
) -> Vec<HostId> {
    let (running, all) = (cluster.living(), script.members);
    let mut has_replied = BTreeMap::<HostId, bool>::new();
    for (host, id) in calls.iter().filter(|(host, _)| running.contains(host)) {
        *has_replied.entry(*host).or_default() |= cluster.reply(*id).is_some();
    }
    let silent = Vec::from_iter(has_replied.iter().filter(|(_, has)| !**has).map(|(host, _)| *host));
    // A service may wait for a majority, or for the one member that owns a key.
    let is_excused = 2 * running.len() <= all || running.len() < all && silent.len() < has_replied.len();
    if is_excused { Vec::new() } else { silent }
}

/// Whether a script can take a member's data away, after which a service may rightly reject all calls.
fn can_lose_data(script: &Script) -> bool {
    let loses_disk = |fault: &Fault| match fault.what {
        FaultKind::Crash { comes_back, .. }
        | FaultKind::CrashAt { comes_back, .. }
        | FaultKind::PowerLoss { comes_back, .. } => comes_back != RestartMode::WithState,
        FaultKind::RestartAlone { .. } | FaultKind::ReuseAddress { .. } | FaultKind::Replace { .. } => true,
        _ => false,
    };
    script.fault.iter().any(loses_disk)
        || script.work.iter().any(|it| matches!(it.what, Task::Start { .. } | Task::Double { .. }))
}

/// Requires replies to the `calls` that were made after the cluster had converged.
pub(super) fn recovery<A: Actor>(
    cluster: &Cluster<ActorRider<A>>,
    calls: &[(HostId, CallId)],
    script: &Script,
) -> Result<(), Violation> {
    let silent = silent_members(cluster, calls, script);
    let is_whole = cluster.living().len() == cluster.hosts().len() && !can_lose_data(script);
    let check = cluster.world.timeline.as_ref().and_then(|it| it.last_history_check());
    let first = calls.first().map(|(_, id)| *id);
    let what = if !silent.is_empty() {
        format!("{} replied to no call", names(cluster, &silent))
    } else if is_whole && check.is_some_and(|it| it.last_known < first) {
        "no call had a known outcome".to_owned()
    } else {
        return Ok(());
    };
    Err(Violation {
        invariant: RECOVERY.into(),
        at: cluster.now(),
        members: silent.iter().map(|host| cluster.host(*host).name().to_owned()).collect(),
        what: format!(
            "{what} after the faults had ended and the cluster had converged\nif that is right for this service, use \
             `ActorTest::require_replies(false)`"
        ),
    })
}

/// Describes where two runs of one seed diverge, if they do.
pub(super) fn difference<A: Actor>(seed: u64, runs: [&Cluster<ActorRider<A>>; 2]) -> Option<String> {
    if runs[0].digest() == runs[1].digest() {
        return None;
    }
    let [first, second] = runs.map(Cluster::timeline);
    // A long run keeps only its last events.
    let omitted = first.omitted.max(second.omitted);
    let [a, b] =
        [&first, &second].map(|it| it.entries.get((omitted - it.omitted) as usize..).unwrap_or_default());
    let same = a.iter().zip(b).take_while(|(a, b)| a == b).count();
    let text = |entries: &[Entry]| Timeline { entries: entries.to_vec(), ..Timeline::default() }.to_string();
    let next = |entries: &[Entry]| entries.get(same..=same).map_or("(no further event)\n".to_owned(), text);
    let place = match (same == a.len().max(b.len()), same == 0 && omitted > 0) {
        (true, _) => {
            "Their timelines are equal, so they differ in a part of a long value, or in earlier events.\n"
                .to_owned()
        }
        (_, is_cut) => format!(
            "{}{}the first run continues with:\n{}the second run continues with:\n{}",
            if is_cut {
                "They already differ in the earliest events that were kept.\n"
            } else {
                "Both begin alike, up to:\n"
            },
            text(&a[same.saturating_sub(CONTEXT)..same]),
            next(a),
            next(b),
        ),
    };
    Some(format!(
        "seed {seed} is not deterministic: two runs differ, so a failure could not be replayed. {place}\
         Likely causes are iterating over or printing a `HashMap` or a `HashSet` (use a `BTreeMap` or a `BTreeSet`), the \
         real clock (use `Context::now`), other random numbers than those of `Context::random`, and state that outlives a \
         run, such as a `static`. To test anyway, use `ActorTest::require_determinism(false)`."
    ))
}

/// Whether shrinking has kept a failure. All panics have the same name, so their messages must match too, except for numbers.
pub(super) fn is_same_failure(a: &Violation, b: &Violation) -> bool {
    let words = |it: &Violation| {
        String::from_iter(it.what.lines().next().unwrap_or_default().chars().filter(|c| !c.is_ascii_digit()))
    };
    a.invariant == b.invariant && (a.invariant != "panic" || words(a) == words(b))
}
