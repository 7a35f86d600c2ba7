//! Decides from the replicas' reports which of them is wrong, if that can be known.

use std::collections::BTreeSet;

use super::Witness;
use crate::evidence::report::{Comparison, Voters};

/// What follows for one replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Dispute {
    /// No replica differs from it.
    #[default]
    Undisputed,
    /// Some differ, but a majority of its voters does not, and has the same history.
    Supported,
    /// The data differs, and no majority is on its side. It keeps working, because the checksum itself could be wrong.
    Unresolved,
    /// Another history may be the store's, so it must stop until one side is repaired or shut down.
    Contested,
    /// A majority agrees against it, with this difference.
    Outvoted(Comparison),
}

impl Dispute {
    /// Whether the replica differs from others, and no majority is on its side.
    pub(crate) const fn is_open(self) -> bool {
        !matches!(self, Dispute::Undisputed | Dispute::Supported)
    }
}

/// This replica and those that have reported. A renamed one may be a clone, and does not count yet.
pub(crate) fn witnesses<'a>(me: Witness<'a>, others: &[Witness<'a>]) -> Vec<Witness<'a>> {
    others.iter().copied().filter(|it| !it.report.is_renaming).chain([me]).collect()
}

/// `all` includes `me`.
pub(super) fn decide(me: Witness<'_>, all: &[Witness<'_>]) -> Dispute {
    if let Some(difference) = outvoted(me, all) {
        return Dispute::Outvoted(difference);
    }
    let differs = |other: &&Witness<'_>| me.report.compare(other.report).is_difference();
    if !all.iter().any(|other| differs(&other)) {
        return Dispute::Undisputed;
    }
    let may_be_the_store = |rival: &Witness<'_>| {
        let (own, voters) = (&me.report.voters, &rival.report.voters);
        let side = ids(all.iter().filter(|it| {
            it.report.history.contradicts(&me.report.history)
                && !it.report.history.contradicts(&rival.report.history)
        }));
        let is_newer = voters.since > own.since && !own.are_those_of(&voters.membership);
        is_newer || voters.has_majority(&side) && voters.membership.voter_ids().count() > 1
    };
    let mut rivals = all.iter().filter(|it| me.report.history.contradicts(&it.report.history));
    if rivals.any(|rival| may_be_the_store(rival) && outvoted(*rival, all).is_none()) {
        return Dispute::Contested;
    }
    match me.report.voters.has_majority(&ids(all.iter().filter(|it| !differs(it)))) {
        true => Dispute::Supported,
        false => Dispute::Unresolved,
    }
}

fn ids<'a>(witnesses: impl Iterator<Item = &'a Witness<'a>>) -> BTreeSet<u64> {
    witnesses.map(|it| it.replica).collect()
}

/// The newest committed membership that any of them knows.
pub(crate) fn newest_voters<'a>(all: &[Witness<'a>]) -> Option<&'a Voters> {
    all.iter().map(|it| &it.report.voters).max_by_key(|voters| voters.since)
}

/// The difference between `accused` and a majority of the newest membership, if there is one.
fn outvoted(accused: Witness<'_>, all: &[Witness<'_>]) -> Option<Comparison> {
    let voters = newest_voters(all)?;
    let opponents: Vec<(Witness<'_>, Comparison)> = all
        .iter()
        .map(|it| (*it, accused.report.compare(it.report)))
        .filter(|it| it.1.is_difference())
        .collect();
    let has_majority = |(first, difference): &&(Witness<'_>, Comparison)| {
        let agrees = |other: &Witness<'_>| match first.report.compare(other.report) {
            Comparison::Equal(_) => true,
            Comparison::Pending => *difference == Comparison::OtherHistory,
            Comparison::OtherData(_) | Comparison::OtherHistory => false,
        };
        let side: Vec<Witness<'_>> = opponents.iter().map(|it| it.0).filter(agrees).collect();
        voters.has_majority_by(|set| {
            let members = side.iter().filter(|it| set.contains(&it.replica));
            let independent: BTreeSet<u64> = members.map(|it| original(*it, accused, &side)).collect();
            // One replica's word is never enough, even if it is the only voter.
            if independent.len() > 1 { independent.len() } else { 0 }
        })
    };
    opponents.iter().find(has_majority).map(|it| it.1)
}

/// The replica whose word `witness` merely repeats in a dispute with `accused`, or else the witness itself.
fn original<'a>(mut witness: Witness<'a>, accused: Witness<'_>, side: &[Witness<'a>]) -> u64 {
    // Two replicas can each have fetched a snapshot from the other.
    for _ in 0..side.len() {
        let origin = &witness.report.origin;
        // Two voters that have elected a leader together decide the history, whichever of them had the longer log.
        let is_known_voter = accused.report.voters.membership.voter_ids().any(|id| id == witness.replica);
        let is_independent = origin.confirmed_by.contains(&accused.replica)
            || accused.report.origin.is_unconfirmed_copy()
            || is_known_voter && accused.report.history.contradicts(&witness.report.history);
        let Some(source) = origin.source.filter(|source| *source != accused.replica && !is_independent)
        else {
            return witness.replica;
        };
        match side.iter().find(|it| it.replica == source) {
            Some(source) => witness = *source,
            None => return source,
        }
    }
    side.iter().map(|it| it.replica).min().unwrap_or(witness.replica)
}

#[cfg(test)]
mod tests {
    use super::Dispute::*;
    use super::*;
    use crate::evidence::history::tests::history;
    use crate::evidence::notes::Origin;
    use crate::evidence::report::{Checksum, Report};
    use crate::types::{Membership, log_id};

    /// A replica whose voters have changed at this position, and whose last entry has this term.
    fn report(voters: &[u64], since: u64, term: u64, value: u64) -> Report {
        let nodes = voters.iter().map(|id| (*id, id.to_string()));
        let membership = Membership::new(
            vec![voters.iter().copied().collect()],
            std::collections::BTreeMap::from_iter(nodes),
        );
        Report {
            history: history(&[1, 1, term], 0, 3, 0),
            voters: Voters { membership: membership.unwrap(), since: Some(log_id(1, since)) },
            checksums: vec![Checksum { position: log_id(term, 3), version: 1, value }],
            ..Report::default()
        }
    }

    fn data(value: u64) -> Report {
        report(&[0, 1, 2], 2, 2, value)
    }

    fn copy(report: &Report, source: u64, confirmed_by: &[u64]) -> Report {
        Report {
            origin: Origin { source: Some(source), confirmed_by: confirmed_by.into() },
            ..report.clone()
        }
    }

    #[test]
    fn only_an_independent_majority_of_the_newest_voters_outvotes_a_replica() {
        let (by_data, by_history) = (Outvoted(Comparison::OtherData(3)), Outvoted(Comparison::OtherHistory));
        let (good, bad, sole) = (data(7), data(8), report(&[0], 1, 3, 0));
        let (fork, grown) = (report(&[0, 1, 2], 2, 3, 0), report(&[0, 3, 4], 3, 3, 0));
        let mut later = data(8);
        later.checksums[0].version = 2;
        let five = |value| report(&[0, 1, 2, 3, 4], 2, 2, value);
        let cases: Vec<(&str, Vec<Report>, Vec<Dispute>)> = vec![
            ("all equal", vec![data(7); 3], vec![Undisputed; 3]),
            ("another version", vec![data(7), data(7), later], vec![Undisputed; 3]),
            ("one differs", vec![data(8), data(7), data(7)], vec![by_data, Supported, Supported]),
            ("one against one", vec![data(8), data(7)], vec![Unresolved; 2]),
            ("all differ", vec![data(7), data(8), data(9)], vec![Unresolved; 3]),
            (
                "a copy of a suspect",
                vec![data(8), copy(&bad, 0, &[0]), data(7)],
                vec![Supported, Supported, Unresolved],
            ),
            (
                "two copies of a suspect that is gone",
                vec![copy(&bad, 9, &[1]), copy(&bad, 9, &[0]), data(7)],
                vec![Supported, Supported, Unresolved],
            ),
            (
                "copies of each other",
                vec![copy(&bad, 1, &[]), copy(&bad, 0, &[]), data(7)],
                vec![Supported, Supported, Unresolved],
            ),
            (
                "a copy from before the difference",
                vec![data(7), copy(&good, 0, &[0, 2]), data(8)],
                vec![Supported, Supported, by_data],
            ),
            (
                "two of five",
                vec![five(8), five(8), five(7), five(7), five(7)],
                vec![by_data, by_data, Supported, Supported, Supported],
            ),
            (
                "the former only voter",
                vec![sole.clone(), copy(&good, 0, &[]), copy(&good, 0, &[])],
                vec![by_history, Supported, Supported],
            ),
            ("the former only voter reaches one other", vec![sole, data(7)], vec![Contested, Unresolved]),
            ("the only voter's word", vec![report(&[0], 3, 3, 0), data(7)], vec![Supported, Contested]),
            (
                "ahead of a restored majority",
                vec![fork.clone(), copy(&fork, 0, &[]), data(7)],
                vec![Supported, Supported, by_history],
            ),
            (
                "a second quorum of copies",
                vec![
                    grown.clone(),
                    copy(&good, 0, &[0, 2]),
                    copy(&good, 0, &[0, 1]),
                    copy(&grown, 0, &[0, 4]),
                    copy(&grown, 0, &[0, 3]),
                ],
                vec![Contested; 5],
            ),
        ];
        for (what, reports, expected) in cases {
            let all: Vec<Witness<'_>> = (0..)
                .zip(&reports)
                .map(|(replica, report)| Witness { node: "", replica, report, is_recent: true })
                .collect();
            assert_eq!(all.iter().map(|me| decide(*me, &all)).collect::<Vec<_>>(), expected, "{what}");
        }
    }
}
