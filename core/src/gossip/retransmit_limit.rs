//! Retransmit limits by cluster size (`core/docs/gossip.md#dissemination`).

use crate::config;

/// The retransmit limit in a cluster of `members`.
pub(crate) fn transmit_limit(config: &config::Gossip, members: usize) -> u32 {
    config.fixed_limit.unwrap_or_else(|| config.retransmit_mult.saturating_mul(decades(members + 1)))
}

/// The retransmit limit of a registry change among `members` with a registry: one round more.
///
/// If `n` members send `c` copies each, about `n * e^-c` miss a change and must wait for anti-entropy. With 8 copies
/// and 60 members, one change in 50 misses a member. That suffices for SWIM's messages, which recur, but hundreds of
/// checks may change together and are gossiped once. An extra round makes a miss `e^3` or 20 times rarer, one in 1,000,
/// for three more copies per member. Real misses are slightly rarer, because a member never sends to the same peer
/// twice in a row.
pub(crate) fn change_limit(config: &config::Gossip, members: usize) -> u32 {
    transmit_limit(config, members).saturating_add(config.nodes as u32)
}

/// `ceil(log10(n))`, in integers.
pub(crate) fn decades(n: usize) -> u32 {
    n.saturating_sub(1).checked_ilog10().map_or(0, |log| log + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_transmit_limit_grows_with_the_logarithm_of_the_cluster() {
        let config = crate::Config::lan("a", "127.0.0.1:1".parse().unwrap()).gossip;
        for (members, limit) in [(1, 4), (9, 4), (10, 8), (12, 8), (99, 8), (100, 12), (999, 12), (1000, 16)]
        {
            assert_eq!(transmit_limit(&config, members), limit, "{members} members");
        }
        for (members, limit) in [(9, 7), (60, 11), (999, 15), (10_000, 23)] {
            assert_eq!(change_limit(&config, members), limit, "{members} members");
        }
        assert_eq!(decades(1), 0);
        assert_eq!(decades(10), 1);
        assert_eq!(decades(11), 2);
    }
}
