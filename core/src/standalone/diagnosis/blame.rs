//! Finds the faulty members, given the pairs that fail to communicate.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;

/// Maximum number of faulty members, and of faulty links. Beyond that the entire network is at fault.
const FAULTY_MAX: usize = 64;

/// Two members, and how often their communication failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Pair {
    pub(super) a: usize,
    pub(super) b: usize,
    pub(super) failed: u32,
    pub(super) tried: u32,
}

/// Repeatedly removes the member that fails most, which clears those that failed only with it. It must fail with at
/// least two others, and in a share of attempts that is not `small`. Returns the faulty members and the pairs that
/// still fail.
pub(super) fn find_faulty(mut pairs: Vec<Pair>, small: impl Fn(u32, u32) -> bool) -> (Vec<usize>, Vec<Pair>) {
    let mut faulty = Vec::new();
    while faulty.len() < FAULTY_MAX {
        // Per member: failing partners, failures, attempts.
        let mut records: BTreeMap<usize, (u32, u32, u32)> = BTreeMap::new();
        for Pair { a, b, failed, tried } in &pairs {
            for one in [a, b] {
                let record = records.entry(*one).or_default();
                record.0 += u32::from(*failed > 0);
                record.1 += failed;
                record.2 += tried;
            }
        }
        let fails =
            |(_, (with, failed, tried)): &(usize, (u32, u32, u32))| *with >= 2 && !small(*failed, *tried);
        let share = |failed: u32, tried: u32| u64::from(failed) * 1000 / u64::from(tried.max(1));
        let worst = records
            .into_iter()
            .filter(fails)
            .max_by_key(|(one, (with, failed, tried))| (share(*failed, *tried), *with, Reverse(*one)));
        let Some((worst, _)) = worst else { break };
        pairs.retain(|pair| pair.a != worst && pair.b != worst);
        faulty.push(worst);
    }
    pairs.retain(|pair| pair.failed > 0 && !small(pair.failed, pair.tried));
    pairs.truncate(FAULTY_MAX);
    (faulty, pairs)
}

/// As [`find_faulty`] for trials that either work or do not, but returns a second list: members that fail with several
/// others, though not with most. One finding about such a member is easier to read than one for each of its links.
pub(super) fn find_blocked(pairs: Vec<Pair>) -> (Vec<usize>, Vec<usize>, Vec<Pair>) {
    let (faulty, links) = find_faulty(pairs, minority);
    let (partly_blocked, links) = find_faulty(links, |_, _| false);
    (faulty, partly_blocked, links)
}

/// Less than half: for trials that either work or do not.
pub(super) const fn minority(failed: u32, tried: u32) -> bool {
    2 * failed <= tried
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All pairs among `n` members; `fails` selects the failing ones.
    fn pairs(n: usize, fails: impl Fn(usize, usize) -> bool) -> Vec<Pair> {
        let all = (0..n).flat_map(|a| (a + 1..n).map(move |b| (a, b)));
        all.map(|(a, b)| Pair { a, b, failed: u32::from(fails(a, b)), tried: 1 }).collect()
    }

    #[test]
    fn a_member_that_fails_with_many_is_faulty_and_clears_the_others() {
        type Fails = fn(usize, usize) -> bool;
        let cases: [(usize, Fails, &[usize], usize); 7] = [
            (5, |_, _| false, &[], 0),
            (3, |a, b| a == 1 || b == 1, &[1], 0),
            (4, |_, b| b == 3, &[3], 0),
            (9, |a, b| [a, b].iter().any(|one| [2, 7].contains(one)), &[2, 7], 0),
            (2, |_, _| true, &[], 1),
            (5, |a, b| (a, b) == (1, 3), &[], 1),
            (7, |a, b| b == 6 || (a, b) == (1, 3), &[6], 1),
        ];
        for (n, fails, faulty, links) in cases {
            let (mut found, left) = find_faulty(pairs(n, fails), minority);
            found.sort_unstable();
            assert_eq!((&found[..], left.len()), (faulty, links), "{n} members");
        }
    }

    #[test]
    fn of_shares_the_highest_counts() {
        let pair = |a, b, failed| Pair { a, b, failed, tried: 12 };
        let few = |failed: u32, tried: u32| failed < 3 || 10 * failed < tried;
        // Half of all that 2 sends or gets is lost; a single packet between others.
        let all = [pair(0, 1, 1), pair(0, 2, 6), pair(1, 2, 5), pair(0, 3, 0), pair(1, 3, 0), pair(2, 3, 7)];
        let (faulty, links) = find_faulty(all.into(), few);
        assert_eq!((&faulty[..], links.len()), (&[2][..], 0));
        let (faulty, links) = find_faulty([pair(0, 1, 6), pair(0, 2, 0), pair(1, 2, 0)].into(), few);
        assert_eq!((faulty.len(), links.len()), (0, 1));
    }
}
