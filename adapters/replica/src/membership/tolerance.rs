//! How many voters the store can lose. The rest must be able to elect a leader, so the links between followers count too.

use std::collections::BTreeSet;

use crate::status::{MemberState, Peer};

/// See [`Quorum::broken_links`](crate::Quorum::broken_links). Each link is listed once.
pub(super) fn broken_links(members: &[MemberState], peers: &[Peer]) -> Vec<(u64, u64)> {
    let (current, mut links) = (members.iter().filter(|it| it.is_voter && it.is_current), Vec::new());
    for from in current.clone() {
        let Some(peer) = peers.iter().find(|it| it.node == from.node && it.advert.replica == from.replica)
        else {
            continue;
        };
        for to in current.clone().filter(|it| peer.advert.unreachable.contains(&it.replica)) {
            if from.replica != to.replica && !links.contains(&(to.replica, from.replica)) {
                links.push((from.replica, to.replica));
            }
        }
    }
    links
}

/// How many of the `working` voters can fail, so that a majority of all `voters` still reach each other. `None` if there is
/// no such majority now. One that is only connected through one voter may not be able to elect that voter.
pub(super) fn spare_votes(voters: usize, working: &BTreeSet<u64>, broken: &[(u64, u64)]) -> Option<u8> {
    let majority = voters / 2 + 1;
    let bit = |id: &u64| working.iter().position(|it| it == id).map(|at| 1_usize << at);
    let broken = Vec::from_iter(broken.iter().filter_map(|(a, b)| Some(bit(a)? | bit(b)?)));
    if broken.is_empty() {
        return working.len().checked_sub(majority).map(|spare| spare as u8);
    }
    // For each subset of the working voters. A store has at most nine.
    let mut has_quorum = vec![false; 1 << working.len()];
    for set in 0..has_quorum.len() {
        has_quorum[set] = set.count_ones() as usize >= majority
            && broken.iter().all(|link| set & link != *link)
            || (0..working.len()).any(|at| has_quorum[set & !(1 << at)]);
    }
    let largest_without =
        (0..has_quorum.len()).filter(|set| !has_quorum[*set]).map(usize::count_ones).max()?;
    (working.len() as u8).checked_sub(largest_without as u8 + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_failures_must_leave_a_connected_majority() {
        for (voters, working, broken, expected) in [
            (3, 3, &[][..], Some(1)),
            (3, 1, &[], None),
            (3, 3, &[(1, 2)], Some(0)),
            (3, 2, &[(1, 2)], Some(0)),
            (3, 2, &[(1, 0)], None),
            (5, 5, &[(1, 2)], Some(1)),
            (5, 5, &[(1, 2), (1, 3), (1, 4)], Some(1)),
            (5, 5, &[(1, 2), (3, 4)], Some(0)),
        ] {
            assert_eq!(
                spare_votes(voters, &(0..working).collect(), broken),
                expected,
                "{working} of {voters}, {broken:?}"
            );
        }
    }
}
