//! Time bounds for the liveness checkers. They apply unless a fault can explain missing them.
//!
//! Gossip occasionally misses a member, with a probability that decreases as the retransmit limit grows, and
//! anti-entropy repairs the miss. The spread bound (the time for an update to reach every member) therefore covers
//! gossip plus one push/pull by the missed member.

use std::time::Duration;

use tidings_core::{Config, Time};

use crate::faults::Severity;
use crate::machine::host::Host;
use crate::net::Net;
use crate::rider::Rider;
use crate::world::World;

/// The bounds apply only if latency is at most the probe timeout divided by this.
const PROMPT: u32 = 4;
/// Natural logarithm of the probability that counts as impossible: 1e-9.
const NEVER: f64 = -20.7;
/// Minimum number of reconnect rounds allowed for a heal. Both sides learn in the first round that they are considered
/// dead and have refuted it by the second, and one dial may fail.
const ROUNDS_MIN: f64 = 3.0;
/// A heal that may need more rounds than this gets no deadline.
const ROUNDS_MAX: f64 = 1000.0;

/// The spread bound among `n` members; `None` without anti-entropy.
pub(super) fn spread(config: &Config, n: usize) -> Option<Duration> {
    let decades = (n + 1).checked_ilog10().map_or(1, |log| log + 1);
    let limit = config.gossip.fixed_limit.unwrap_or(config.gossip.retransmit_mult * decades);
    // Two trips: the accusation to its subject, then the refutation to all members.
    let gossip = 2 * (config.gossip.interval * limit + 2 * config.probe.interval);
    Some(gossip + push_pull(config, n)? + config.stream.timeout)
}

/// Time between two full-state exchanges initiated by one member (`core/docs/gossip.md#pushpull`).
fn push_pull(config: &Config, n: usize) -> Option<Duration> {
    let steps = if n > 32 { libm::log2(n as f64) - 4.0 } else { 1.0 };
    config.push_pull.interval.map(|interval| interval.mul_f64(steps.ceil()))
}

/// L13 and R11: time until push/pull alone has informed `peers` of the `n` members, if only those peers take part. A
/// push/pull reaches another of them with a probability of `(peers - 1) / (n - 1)`.
pub(super) fn anti_entropy(config: &Config, n: usize, peers: usize) -> Option<Duration> {
    let rounds = (libm::log2(peers as f64) - NEVER) * (n - 1) as f64 / (peers - 1) as f64;
    Some(push_pull(config, n)?.mul_f64(rounds) + config.gossip.to_the_dead)
}

/// L4: time until a falsely suspected member is alive again at the host that suspected it. The probe interval is scaled
/// by the worst possible local health.
pub(super) fn refutation(config: &Config, n: usize) -> Option<Duration> {
    Some(config.probe.interval * config.awareness.max + spread(config, n)?)
}

/// L1: time until no member considers a crashed member alive. The crashed member is probed within `2n - 1` periods,
/// scaled by the worst local health. Then the maximum suspicion timeout passes, and the update spreads.
pub(super) fn completeness(config: &Config, n: usize) -> Option<Duration> {
    let cycle = config.probe.interval * config.awareness.max.max(1) * (2 * n as u32 - 1);
    let suspicion = config.suspicion.fixed.unwrap_or_else(|| {
        let scale = config.suspicion.mult * config.suspicion.max_mult.max(1.0);
        config.probe.interval.mul_f64(scale * libm::log10(n as f64).max(1.0))
    });
    Some(cycle + suspicion + spread(config, n)?)
}

/// L3: time until members that see each other as dead have reconnected. `log_miss_chance` is the logarithm of
/// the chance that every reconnect of one round fails.
pub(super) fn heal(config: &Config, n: usize, log_miss_chance: f64) -> Option<Duration> {
    let rounds = (2.0 * (NEVER / log_miss_chance.min(-1e-9)).ceil()).max(ROUNDS_MIN) + 1.0;
    if rounds > ROUNDS_MAX {
        return None;
    }
    Some(config.members.reconnect_interval.mul_f64(rounds) + refutation(config, n)?)
}

/// M15: time until an address conflict is resolved: the vote, and the update that starts it.
pub(super) fn conflict_vote(config: &Config, n: usize) -> Option<Duration> {
    let decades = (n + 1).checked_ilog10().map_or(1, |log| log + 1);
    let vote = config.gossip.interval * config.queries.timeout_mult * decades;
    Some(2 * vote + spread(config, n)?)
}

/// M15: time until the winner replaces the loser in all views. The loser is declared dead, its entry blocks
/// other addresses for a while, and then the winner's update spreads.
pub(super) fn replacement(config: &Config, n: usize) -> Option<Duration> {
    Some(completeness(config, n)? + config.gossip.to_the_dead + spread(config, n)?)
}

/// S9 and R14: how much longer a period may last that several hosts measure in turn.
pub(super) fn time_lost_by_all<R: Rider>(world: &World<R>) -> Duration {
    let of_one =
        |host: &Host<R>| [host.time_lost(Time::ZERO, world.now()), host.stalls.clock_error(world.now())];
    world.hosts().iter().flat_map(of_one).fold(Duration::ZERO, Duration::saturating_add)
}

/// Whether an invariant's deadline applies now, given the severity of the faults that it tolerates. If a fault prevents that,
/// this counts as an excused check.
pub(super) fn apply<R: Rider>(
    world: &World<R>,
    config: &Config,
    invariant: &str,
    tolerated: Severity,
) -> bool {
    is_prompt(world.net(), config) && !world.exercised.excuses(invariant, world.severity() > tolerated)
}

/// Whether latency is low enough for the bounds to apply.
pub(super) fn is_prompt(net: &Net, config: &Config) -> bool {
    let most = config.probe.timeout / PROMPT;
    std::iter::once(&net.latency).chain(net.zones.values()).all(|latency| latency.delay(u64::MAX) <= most)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_follow_the_rules_they_come_from() {
        let mut config = Config::lan("a", "127.0.0.1:1".parse().unwrap());
        let secs = |bound: Option<Duration>| bound.map(|bound| bound.as_secs());
        // Gossip takes 2 * (0.2 * 4 + 2), plus one push/pull interval and one stream timeout.
        assert_eq!(secs(spread(&config, 8)), Some(5 + 30 + 10));
        assert_eq!(secs(spread(&config, 100)), Some(8 + 90 + 10));
        assert_eq!(secs(refutation(&config, 8)), Some(8 + 45));
        // Fifteen periods of eight seconds, the longest suspicion, the spread bound.
        assert_eq!(secs(completeness(&config, 8)), Some(15 * 8 + 24 + 45));
        // In every round each member reaches another.
        assert_eq!(secs(heal(&config, 8, f64::NEG_INFINITY)), Some(4 * 30 + 53));
        // A round reaches no member half the time, so 30 such rounds in a row count as impossible.
        assert_eq!(secs(heal(&config, 8, -0.69)), Some(61 * 30 + 53));
        assert_eq!(heal(&config, 8, 0.0), None, "no member ever tries");
        config.push_pull.interval = None;
        assert_eq!(spread(&config, 8), None);
    }
}
