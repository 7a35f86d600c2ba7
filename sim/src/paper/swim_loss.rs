//! Fig. 4 of the SWIM paper: how many members remain in a group that forms under 10% packet loss.

use std::time::Duration;

use tidings_core::{Decision, Output, State, Time};

use super::pool::Pool;
use super::stats::{self, Estimate};
use super::swim::{PERIOD, STEPS, Variant, configure, multicast, reports};
use super::table::{Band, Row, Table};
use crate::Cluster;
use crate::rng::{Purpose, SeededRng};

const MEMBERS: usize = 17;
/// Fraction of packets and multicasts that a receiver drops.
const LOSS: f64 = 0.1;
/// The times of the first join, the last join, and the final count of the group.
const FIRST_JOIN: Duration = Duration::from_millis(3_600);
const LAST_JOIN: Duration = Duration::from_millis(79_000);
const END: Duration = Duration::from_secs(175);
/// Group sizes in the paper's one run, in the order of [`Variant::ALL`].
const PUBLISHED: [f64; 3] = [2.0, 4.0, 12.0];

/// The loss rate at which the published final sizes for the variants without suspicion would be typical.
const LESS_LOSS: f64 = 0.065;

/// For each variant, the range (low, high) in which our mean is known to fall instead, and the reason.
const STATED: [(f64, f64, &str); 3] =
    [(0.9, 1.5, ATTRITION), (1.1, 1.6, ATTRITION), (16.5, 17.0, ALL_REFUTE)];

/// Why fewer members remain than published in the variants without suspicion.
const ATTRITION: &str = "the paper's own formula predicts a smaller group than the paper reports. If a packet arrives \
    with probability q = 0.9, each member has a (1 - q^2)(1 - q^4) = 6.5% chance per protocol period of being \
    wrongly declared failed. The last member joins at 79 s, and only 4% of the members present then survive the \
    remaining 48 periods. The published group sizes are typical of 6.5% packet loss, not 10% (see the last two \
    rows). Our result changes little if each new member initially knows only one other member, or if that other \
    member cannot be removed from the group";

/// Why more members remain than published in the variant with suspicion.
const ALL_REFUTE: &str = "our members always refute a false suspicion before it times out. Each run has about 60 \
    false suspicions, and the timeout is 9 protocol periods. Even with a timeout of 3 periods, an average of 16.8 of \
    the 17 members would remain. The paper does not say why 5 of its 17 members did not refute their suspicions in \
    time";

/// One run with this loss rate for packets and multicasts. Returns the final group size in the view of the
/// oldest member.
///
/// A process ends when it learns that it was declared failed, and never restarts. New members exchange state
/// with all others, since the paper's coordinator notified all of them.
#[must_use]
pub fn group_in_the_end(variant: Variant, loss: f64, seed: u64) -> usize {
    let plan = Cluster::lan(MEMBERS).seed(seed).alone();
    let mut cluster = plan.configure(|_, config| configure(config, MEMBERS, variant)).traced().start();
    cluster.loss(loss);
    let reports = reports(&mut cluster);
    let out = cluster.collect(|_, host, output| {
        let Output::Trace(trace) = output else { return None };
        matches!(trace.decision, Decision::Refuted { accusation: State::Dead, .. }).then_some(host)
    });
    let mut draw = SeededRng::of(seed, Purpose::Work, 6);
    let pause = (LAST_JOIN - FIRST_JOIN) / (MEMBERS as u32 - 1);
    let mut joined: Vec<usize> = Vec::new();
    while cluster.now() < Time::ZERO + END {
        let next = FIRST_JOIN + pause * joined.len() as u32;
        if joined.len() < MEMBERS && cluster.now() >= Time::ZERO + next {
            let there: Vec<usize> =
                joined.iter().copied().filter(|host| cluster.host(*host).node().is_some()).collect();
            if !there.is_empty() {
                cluster.join(joined.len(), &there);
            }
            joined.push(joined.len());
        }
        cluster.run(PERIOD / STEPS);
        if variant == Variant::Basic {
            multicast(&mut cluster, &reports, loss, &mut draw);
        }
        for host in out.take() {
            cluster.crash(host);
        }
    }
    let Some(eldest) = cluster.living().first().copied() else { return 0 };
    (0..MEMBERS)
        .filter(|of| matches!(cluster.state(eldest, *of), Some(State::Alive | State::Suspect)))
        .count()
}

/// Fig. 4. Checks that our means rank the variants as the paper does, and that each published final size, which comes
/// from a single run, falls within the central 95% of our runs.
#[must_use]
pub fn table(seeds: &[u64], pool: &Pool) -> Table {
    let mut table = Table::new(format!(
        "SWIM, group size after {} s with 10 % loss, {} runs (Fig. 4)",
        END.as_secs(),
        seeds.len()
    ));
    let sizes = |variant: Variant, loss: f64| {
        pool.map(variant.name(), seeds, |seed| group_in_the_end(variant, loss, *seed) as f64)
    };
    let all = Variant::ALL.map(|variant| sizes(variant, LOSS));
    for (index, published) in PUBLISHED.into_iter().enumerate() {
        let name = format!("{}: mean, and 95 % of the runs", Variant::ALL[index].name());
        let row = Row::new(name, published, spread(&all[index]), Band::Holds(published));
        let (low, high, because) = STATED[index];
        table.rows.push(row.stated(low, high, because));
    }
    for (low, high, name) in [(0, 1, "Inf - Basic"), (1, 2, "Inf+Susp - Inf")] {
        let gaps: Vec<f64> = all[high].iter().zip(&all[low]).map(|(high, low)| high - low).collect();
        let published = PUBLISHED[high] - PUBLISHED[low];
        let name = format!("{name}, mean");
        let band = Band::Within(0.1, MEMBERS as f64);
        table.rows.push(Row::new(name, published, stats::mean(&gaps), band));
    }
    for (variant, published) in [Variant::Basic, Variant::Inf].into_iter().zip(PUBLISHED) {
        let name = format!("{} with a loss of {} %", variant.name(), LESS_LOSS * 100.0);
        table.rows.push(Row::new(name, published, spread(&sizes(variant, LESS_LOSS)), Band::Free));
    }
    table.notes.push(
        "each published value comes from a single run, so we check that it falls within the range that covers the \
         middle 95% of our results"
            .into(),
    );
    table
}

/// The mean, with the range of the central 95% of the samples as its bounds.
fn spread(sizes: &[f64]) -> Estimate {
    let mut sorted = sizes.to_vec();
    stats::sort(&mut sorted);
    let at = |share| stats::quantile(&sorted, share).value;
    Estimate { value: stats::mean(sizes).value, low: at(0.025), high: at(0.975) }
}
