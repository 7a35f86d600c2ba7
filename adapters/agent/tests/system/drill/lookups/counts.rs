//! The results of runs, and the table that compares systems.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// Why the faults leave a lookup without a right answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Exemption {
    GossipBlocked,
    OwnerWithoutPath,
    ReaderWithoutPath,
    LargeWithoutTcp,
    RestartWithoutTcp,
    ReturnWithoutTcp,
    RejectedWrite,
    RestartOnFailedDisk,
    FullCatalog,
}

impl Exemption {
    const fn description(self) -> &'static str {
        match self {
            Exemption::GossipBlocked => "the instance is reachable, but its agent is not",
            Exemption::OwnerWithoutPath => "the instance is reachable, but its agent has no working path",
            Exemption::ReaderWithoutPath => "the client's agent has no working path, but is not cut off",
            Exemption::LargeWithoutTcp => "a large registration needs TCP",
            Exemption::RestartWithoutTcp => "an agent restarted without working outgoing TCP",
            Exemption::ReturnWithoutTcp => "a host came back without working TCP",
            Exemption::RejectedWrite => "a failed disk or a leak made the agent reject a change to healthy",
            Exemption::RestartOnFailedDisk => "an agent restarted on a failed disk",
            Exemption::FullCatalog => "the instance was registered in a full catalog",
        }
    }
}

/// An answer counts once per kind, however many of its instances are wrong.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Counts {
    pub(super) lookups: usize,
    /// Answers with an instance that is dead, drained or removed, or whose address does not lead to it.
    pub(super) dead: usize,
    /// Answers without an instance that is healthy and reachable.
    pub(super) missing: usize,
    /// Answers of those two kinds that came long after the deadline. A busy machine does not explain them.
    pub(super) overdue: usize,
    /// Times that an instance came and went in a client's answers while nothing changed.
    pub(super) flaps: usize,
    /// Lookups that failed, and stretches in which a client has no samples.
    pub(super) failed: usize,
    pub(super) exempt: BTreeMap<Exemption, Share>,
}

/// The lookups that were made while an exemption applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Share {
    pub(super) lookups: usize,
    /// Those that failed, or had a dead or a missing instance.
    pub(super) wrong: usize,
}

impl Counts {
    pub(super) const fn has_errors(&self) -> bool {
        self.dead + self.missing + self.flaps + self.failed > 0
    }
}

/// A Markdown table with a column for each system, which has the counts of all its runs.
pub(super) fn table(systems: &[(String, Vec<Counts>)]) -> String {
    let row = |title: &str, count: &dyn Fn(&Counts) -> usize, has_runs: bool| {
        let cell = |(_, runs): &(String, Vec<Counts>)| {
            let (sum, affected) =
                (runs.iter().map(count).sum::<usize>(), runs.iter().filter(|it| count(it) > 0));
            match affected.count() {
                1 if has_runs => format!(" {sum} (1 run) |"),
                runs @ 2.. if has_runs => format!(" {sum} ({runs} runs) |"),
                _ => format!(" {sum} |"),
            }
        };
        format!("| {title} |{}\n", systems.iter().map(cell).collect::<String>())
    };
    let names: Vec<&str> = systems.iter().map(|(name, _)| name.as_str()).collect();
    let mut rows = vec![
        format!("| | {} |\n|---|{}\n", names.join(" | "), "---|".repeat(names.len())),
        row("Runs", &|_| 1, false),
        row("Runs with an error", &|it| it.has_errors().into(), false),
        row("Lookups", &|it| it.lookups, false),
        row("Answers with a dead, drained or removed instance", &|it| it.dead, true),
        row("Answers without a healthy, reachable instance", &|it| it.missing, true),
        row("Of both kinds, more than 10 s after the deadline", &|it| it.overdue, true),
        row("Flaps", &|it| it.flaps, true),
        row("Failed lookups", &|it| it.failed, true),
    ];
    let exemptions: BTreeSet<&Exemption> =
        systems.iter().flat_map(|(_, runs)| runs).flat_map(|it| it.exempt.keys()).collect();
    for exemption in exemptions {
        let cell = |(_, runs): &(String, Vec<Counts>)| {
            let shares = runs.iter().filter_map(|it| it.exempt.get(exemption));
            let (wrong, lookups) = shares.fold((0, 0), |sum, it| (sum.0 + it.wrong, sum.1 + it.lookups));
            format!(" {wrong} of {lookups} ({}%) |", (100 * wrong + lookups / 2) / lookups.max(1))
        };
        let cells: String = systems.iter().map(cell).collect();
        rows.push(format!("| Wrong or failed while {} |{cells}\n", exemption.description()));
    }
    rows.concat()
}
