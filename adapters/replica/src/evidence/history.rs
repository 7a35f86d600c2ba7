//! A summary of a replica's log, which shows whether two logs can belong to the same history.
//!
//! Raft assumes that a term and a position identify an entry, and that a committed entry stays. Neither holds after a disk
//! was rolled back: the same term can get a second leader, and a new leader can lack committed entries. Each leader therefore
//! writes a random nonce into its term, and each message says which terms the sender's log has and how much is committed.

use std::ops::RangeInclusive;

use tidings_core::Malformed;
use tidings_core::wire::msgpack::Reader;

use crate::codec::{Out, read_array, read_counter, read_list, read_optional, require, write_optional};
use crate::types::{LogId, term_of};

/// Only this many of the latest terms are remembered. An older difference is left to the checksums.
const TERMS_MAX: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Term {
    number: u64,
    /// The first position that is known to have this term.
    start: u64,
    /// `None` until the first marker, and if the leader ran version 0.4.0 or earlier.
    nonce: Option<u64>,
}

/// The terms of a log in ascending order, including those of entries that were compacted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Timeline(Vec<Term>);

impl Timeline {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn last_nonce(&self) -> Option<u64> {
        self.0.last()?.nonce
    }

    /// Takes the next entry, and its nonce if it is a marker. Entries that do not start a term may be left out.
    pub(crate) fn record(&mut self, id: &LogId, nonce: Option<u64>) {
        let number = term_of(id);
        match self.0.last_mut() {
            Some(last) if last.number == number => last.nonce = last.nonce.or(nonce),
            Some(last) if last.number > number || last.start >= id.index => {}
            _ => {
                self.0.drain(..(self.0.len() + 1).saturating_sub(TERMS_MAX));
                self.0.push(Term { number, start: id.index, nonce });
            }
        }
    }

    /// The terms that the entry at this position can have. The position must be in the log.
    fn terms_at(&self, position: u64) -> RangeInclusive<u64> {
        match self.0.iter().rfind(|term| term.start <= position) {
            Some(term) => term.number..=term.number,
            None => 0..=self.0.first().map_or(u64::MAX, |first| first.number),
        }
    }

    /// Whether the two logs are known to have different entries at or before this position.
    fn differs_until(&self, other: &Timeline, end: u64) -> bool {
        let starts = self.0.iter().chain(&other.0).map(|term| term.start);
        starts.filter(|start| *start <= end).any(|position| {
            let (own, others) = (self.terms_at(position), other.terms_at(position));
            own.end() < others.start() || others.end() < own.start()
        })
    }

    fn has_other_nonce(&self, other: &Timeline) -> bool {
        let is_other =
            |a: &Term, b: &Term| a.number == b.number && a.nonce.zip(b.nonce).is_some_and(|(a, b)| a != b);
        self.0.iter().any(|own| other.0.iter().any(|others| is_other(own, others)))
    }

    pub(crate) fn write(&self, w: &mut Out<'_>) {
        w.array(self.0.len());
        for Term { number, start, nonce } in &self.0 {
            write_optional(w.array(3).uint(*number).uint(*start), *nonce);
        }
    }

    pub(crate) fn read(r: &mut Reader<'_>) -> Result<Timeline, Malformed> {
        let terms: Vec<Term> = read_list(r, TERMS_MAX, |r| {
            read_array(r, 3)?;
            Ok(Term { number: read_counter(r)?, start: read_counter(r)?, nonce: read_optional(r)? })
        })?;
        require(terms.is_sorted_by(|a, b| a.number < b.number && a.start < b.start))?;
        Ok(Timeline(terms))
    }
}

/// What a replica's log holds. A position of 0 means none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct History {
    pub(crate) timeline: Timeline,
    /// The replica knows that the entries up to this position are committed.
    pub(crate) committed: u64,
    pub(crate) last: u64,
}

impl History {
    /// Whether Raft can never bring the two logs together. This does not happen unless a disk was rolled back or copied.
    pub(crate) fn contradicts(&self, other: &History) -> bool {
        self.timeline != other.timeline
            && (self.timeline.has_other_nonce(&other.timeline)
                || self.timeline.differs_until(&other.timeline, self.committed.min(other.committed)))
    }

    /// Whether following the owner of the other log would take a committed entry from this one.
    pub(crate) fn would_lose_commits_to(&self, other: &History) -> bool {
        self.committed > other.last || self.timeline.differs_until(&other.timeline, self.committed)
    }

    /// The latest term that the last committed entry can have.
    pub(crate) fn committed_term(&self) -> u64 {
        *self.timeline.terms_at(self.committed).end()
    }

    pub(crate) fn write(&self, w: &mut Out<'_>) {
        self.timeline.write(w.array(3));
        w.uint(self.committed).uint(self.last);
    }

    pub(crate) fn read(r: &mut Reader<'_>) -> Result<History, Malformed> {
        read_array(r, 3)?;
        let history =
            History { timeline: Timeline::read(r)?, committed: read_counter(r)?, last: read_counter(r)? };
        require(history.committed <= history.last).map(|()| history)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use quickcheck::quickcheck;

    use super::*;
    use crate::types::log_id;

    /// `log` has the term of each entry from position 1 on. The replica knows the entries after `unknown`.
    pub(crate) fn history(log: &[u64], unknown: usize, committed: usize, nonce: u64) -> History {
        let mut timeline = Timeline::default();
        for (position, term) in (1..).zip(log).skip(unknown) {
            timeline.record(&log_id(*term, position), Some(if *term == 9 { nonce } else { *term }));
        }
        History { timeline, committed: committed as u64, last: log.len() as u64 }
    }

    #[test]
    fn only_committed_entries_and_nonces_contradict() {
        let own = history(&[1, 2, 2, 9, 9], 0, 4, 0);
        for (what, other, contradicts, loses_commits) in [
            ("the same", own.clone(), false, false),
            ("empty", History::default(), false, true),
            ("behind", history(&[1, 2], 0, 2, 0), false, true),
            ("ahead", history(&[1, 2, 2, 9, 10, 10], 0, 6, 0), false, false),
            ("an uncommitted suffix", history(&[1, 2, 3, 3, 3], 0, 2, 0), false, true),
            ("a committed suffix", history(&[1, 2, 3], 0, 3, 0), true, true),
            ("a second leader of a term", history(&[1, 2, 2, 9], 0, 1, 1), true, false),
            ("compacted", history(&[1, 2, 2, 9, 9, 11], 5, 6, 0), false, false),
            ("compacted, in an earlier term", history(&[1, 2, 2, 2, 2, 3], 5, 6, 0), true, true),
        ] {
            assert_eq!([own.contradicts(&other), other.contradicts(&own)], [contradicts; 2], "{what}");
            assert_eq!(own.would_lose_commits_to(&other), loses_commits, "{what}");
        }
    }

    fn terms(first: u64, steps: &[u8]) -> Vec<u64> {
        let step = |term: &mut u64, step: &u8| {
            *term += u64::from(step.is_multiple_of(4));
            Some(*term)
        };
        steps.iter().scan(first, step).collect()
    }

    quickcheck! {
        /// Compares the summaries with the logs themselves. Forgetting old terms may hide a difference, but never adds one.
        fn a_contradiction_is_a_difference_between_committed_entries(
            shared: Vec<u8>,
            suffixes: (Vec<u8>, Vec<u8>),
            picks: (usize, usize, usize)
        ) -> bool {
            let shared = terms(10, &shared);
            let next = shared.last().copied().unwrap_or(10);
            let [a, b] = [suffixes.0, suffixes.1].map(|steps| [shared.clone(), terms(next, &steps)].concat());
            let (a_committed, b_committed) = (picks.0 % (a.len() + 1), picks.1 % (b.len() + 1));
            let end = a_committed.min(b_committed);
            let differs = a[..end] != b[..end];
            let (own, whole) = (history(&a, 0, a_committed, 0), history(&b, 0, b_committed, 0));
            let partial = history(&b, picks.2 % (b_committed + 1), b_committed, 0);
            let is_complete = [&own, &whole].iter().all(|it| it.timeline.0.len() < TERMS_MAX);
            let found = [own.contradicts(&whole), own.contradicts(&partial)];
            if differs { found[0] || !is_complete } else { found == [false; 2] }
        }
    }
}
