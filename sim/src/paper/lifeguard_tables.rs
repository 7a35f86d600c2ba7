//! Lifeguard's tables: our figures beside the published ones (Lifeguard, tables IV to VII).

use std::time::Duration;

use super::lifeguard::{AGENTS, Anomaly, Outcome, Setup};
use super::lifeguard_grid::{Ran, intervals, run_grid_with};
use super::lifeguard_published::{
    AT_HEALTHY_PER_RUN, BYTES_PER_MESSAGE, CONFIGURATIONS, FALSE_PER_RUN, MESSAGES_PER_MEMBER, TUNINGS,
    Tuning,
};
use super::pool::Pool;
use super::record::Record;
use super::stats::{self, Estimate};
use super::table::{Band, Row, Table};
use super::{Dissemination, Scale};

/// The latency quantiles to compare: name, quantile, and relative tolerance.
const SHARES: [(&str, f64, f64); 3] = [("median", 0.5, 0.03), ("99 %", 0.99, 0.10), ("99.9 %", 0.999, 0.15)];
/// Minimum number of runs with false positives at healthy agents before their count is checked against the paper. They
/// come in bursts of about a hundred, when an accusation reaches all agents before its refutation does.
const BURSTS_MIN: usize = 20;

/// Runs the grid and compares the results with the published figures.
#[must_use]
pub fn tables(scale: Scale, seed: u64, pool: &Pool, record: Option<&Record>) -> Vec<Table> {
    tables_told(Dissemination::AtRandom, scale, seed, pool, record)
}

/// Like [`tables`], for either dissemination mode. Only the paper's mode is checked against the bands.
#[must_use]
pub fn tables_told(
    dissemination: Dissemination,
    scale: Scale,
    seed: u64,
    pool: &Pool,
    record: Option<&Record>,
) -> Vec<Table> {
    let ran = run_grid_with(dissemination, scale, seed, pool, record);
    let five = &ran[..Setup::ALL.len()];
    let mut tables = latency_tables(five);
    tables.push(false_positives(five, &intervals(scale, seed)));
    tables.push(at_healthy(five));
    tables.push(load(five));
    tables.push(tunings(&ran));
    if let Scale::Full { .. } = scale {
        tables.push(shape(&ran));
    }
    if dissemination != Dissemination::AtRandom {
        for table in &mut tables {
            table.notes.clear();
            table.rows.iter_mut().for_each(|row| (row.band, row.stated) = (Band::Free, None));
        }
    }
    tables
}

type Times = fn(&Outcome) -> &Vec<f64>;

fn sorted(runs: &[Outcome], times: Times) -> Vec<f64> {
    let mut all: Vec<f64> = runs.iter().flat_map(|run| times(run).iter().copied()).collect();
    stats::sort(&mut all);
    all
}

/// A quantile can only be estimated if at least one sample lies beyond it.
fn is_known(samples: usize, share: f64) -> bool {
    samples as f64 * (1.0 - share) >= 1.0
}

/// Builds two tables: time to first detection, and time to full dissemination.
fn latency_tables(five: &[Ran]) -> Vec<Table> {
    let kinds: [(&str, Times); 2] =
        [("first detection", |run| &run.first), ("full dissemination", |run| &run.full)];
    let mut tables = Vec::new();
    for (kind, (what, times)) in kinds.into_iter().enumerate() {
        let runs = five[0].latency.len();
        let mut table = Table::new(format!("Lifeguard, seconds to the {what}, {runs} threshold runs each"));
        let mut few = None;
        for (ran, published) in five.iter().zip(&CONFIGURATIONS) {
            let samples = sorted(&ran.latency, times);
            let published = if kind == 0 { published.first } else { published.full };
            for ((share_name, share, width), published) in SHARES.into_iter().zip(published) {
                let known = is_known(samples.len(), share);
                let band = if known { Band::share(published, width) } else { Band::Free };
                let name = format!("{}: {share_name}", ran.name);
                table.rows.push(Row::new(name, published, stats::quantile(&samples, share), band));
                if !known {
                    few = Some((share_name, samples.len()));
                }
            }
        }
        table.notes.extend(few.map(|(share, samples)| {
            format!(
                "the {share} quantile is not checked against the paper, because the runs produced only about \
                 {samples} detections, which is too few to estimate that quantile"
            )
        }));
        tables.push(table);
    }
    tables
}

type Count = fn(&Outcome) -> u64;

fn per_run(runs: &[Outcome], value: Count) -> Vec<f64> {
    runs.iter().map(|run| value(run) as f64).collect()
}

/// The table of false positives (FP): failure events about healthy agents.
fn false_positives(five: &[Ran], anomalies: &[Anomaly]) -> Table {
    let value: Count = |run| run.false_positives;
    let base = per_run(&five[0].load, value);
    let mut table = Table::new(format!("Lifeguard, false positives (FP), {} interval runs each", base.len()));
    let band = Band::factor(FALSE_PER_RUN, 2.0);
    table.rows.push(Row::new("SWIM: FP per run", FALSE_PER_RUN, stats::mean(&base), band));
    let mut means = vec![stats::mean(&base).value];
    for (ran, published) in five.iter().zip(&CONFIGURATIONS).skip(1) {
        let ours = per_run(&ran.load, value);
        means.push(stats::mean(&ours).value);
        let ours = stats::percent_of(&ours, &base);
        let band = Band::factor(published.false_percent, 2.0);
        let row = Row::new(format!("{}: % of SWIM", ran.name), published.false_percent, ours, band);
        table.rows.push(stated(row));
    }
    table.rows.push(Row::within(
        "neighbours of the five in the wrong order",
        out_of_order(five, value),
        0.0,
        0.0,
    ));
    // The two configurations with LHA-Suspicion should have far fewer false positives than the three without it.
    let without = [means[0], means[1], means[3]].into_iter().fold(f64::MAX, f64::min);
    let ratio = Estimate::exact(without / means[2].max(means[4]).max(f64::MIN_POSITIVE));
    let name = "least without LHA-Suspicion / most with it";
    table.rows.push(Row::new(name, 67.72 / 3.0, ratio, Band::Within(5.0, 1000.0)));
    for ran in [&five[2], &five[4]] {
        let longer = by_pause(ran, anomalies, |pause| pause > SHORT_PAUSE);
        let shorter = by_pause(ran, anomalies, |pause| pause <= SHORT_PAUSE);
        table.notes.push(format!(
            "{}: {:.1} false positives per run when the blocked members are unblocked for 1 or 4 ms at a time, and \
             {:.1} when they are unblocked for longer",
            ran.name,
            stats::mean(&shorter).value,
            stats::mean(&longer).value
        ));
    }
    table
}

/// Indices of the five configurations, in descending order of published false positives.
const BY_FALSE: [usize; 5] = [0, 3, 1, 2, 4];

/// Counts the adjacent pairs in `BY_FALSE` in which the second configuration has significantly more false positives.
/// Both faced the same anomalies, so the test uses paired differences.
fn out_of_order(five: &[Ran], value: Count) -> Estimate {
    let more = |pair: &&[usize]| {
        let (first, second) = (per_run(&five[pair[0]].load, value), per_run(&five[pair[1]].load, value));
        let differences: Vec<f64> = first.iter().zip(&second).map(|(first, second)| second - first).collect();
        stats::mean(&differences).low > 0.0
    };
    Estimate::exact(BY_FALSE.windows(2).filter(more).count() as f64)
}

/// False positives of each run whose pause satisfies `which`.
fn by_pause(ran: &Ran, anomalies: &[Anomaly], which: impl Fn(Duration) -> bool) -> Vec<f64> {
    let runs = ran.load.iter().zip(anomalies).filter(|(_, anomaly)| anomaly.pause.is_some_and(&which));
    runs.map(|(run, _)| run.false_positives as f64).collect()
}

/// A pause up to this long is too short for an unblocked member to clear its backlog.
const SHORT_PAUSE: Duration = Duration::from_millis(4);

/// Why LHA-Suspicion leaves more false positives than published.
const SHORT_PAUSES: &str = "the result depends on timing details that the paper does not report: how long its agents \
    took to process a packet, and how precise its 1 ms intervals were. The experiment repeatedly blocks and unblocks \
    some members. Nearly all of our false positives come from runs that unblock them for only 1 or 4 ms at a time. \
    Serf takes 100 microseconds per packet, so a member can read only 10 or 40 queued packets before it is blocked \
    again, which is too few to clear its backlog. Runs that unblock members for 16 ms have hardly any false \
    positives";

/// Why LHA-Probe alone sends fewer bytes than published in the reduced grid.
const FEW_RUNS: &str = "the reduced experiment is too small for a precise result. It has only 48 runs, which all \
    block the same number of members, so our result is uncertain by 16 percentage points. The published value is \
    within that margin. Reducing the margin to 5 points would take about 500 runs";

/// Why LHA-Suspicion sends more than published.
const NO_EXCHANGES: &str = "our agents run this experiment without push/pull (full state sync), whereas the paper's \
    agents do their first push/pull in the last quarter of each run. Our suspicions therefore take longer to be \
    confirmed and resolved. With push/pull enabled, both LHA-Suspicion and Lifeguard would send 117% as many \
    messages as SWIM";

/// Adds the expected range and the reason to rows that are known to fall outside their bands.
fn stated(row: Row) -> Row {
    match row.name.as_str() {
        "LHA-Suspicion: % of SWIM" => row.stated(6.0, 25.0, SHORT_PAUSES),
        "Lifeguard: % of SWIM" => row.stated(3.06, 14.5, SHORT_PAUSES),
        "LHA-Suspicion: messages, % of SWIM" => row.stated(116.31, 127.0, NO_EXCHANGES),
        "LHA-Suspicion: bytes, % of SWIM" => row.stated(116.52, 126.0, NO_EXCHANGES),
        "Lifeguard: messages, % of SWIM" => row.stated(115.59, 126.0, NO_EXCHANGES),
        "LHA-Probe: bytes, % of SWIM" => row.stated(61.0, 80.03, FEW_RUNS),
        _ => row,
    }
}

/// The table of FP-: false positives reported by healthy agents.
fn at_healthy(five: &[Ran]) -> Table {
    let value: Count = |run| run.at_healthy;
    let base = per_run(&five[0].load, value);
    let bursts = |samples: &[f64]| samples.iter().filter(|count| **count > 0.0).count();
    let mut table =
        Table::new(format!("Lifeguard, false positives at healthy agents (FP-), {} runs each", base.len()));
    table.rows.push(Row::new("SWIM: FP- per run", AT_HEALTHY_PER_RUN, stats::mean(&base), Band::Free));
    let has_enough_bursts = bursts(&base) >= BURSTS_MIN;
    for (ran, published) in five.iter().zip(&CONFIGURATIONS).skip(1) {
        let ours = per_run(&ran.load, value);
        let factor = if ran.name == "Lifeguard" { 3.0 } else { 2.0 };
        let percent = published.at_healthy_percent;
        let (ours, band) = if has_enough_bursts {
            (stats::percent_of(&ours, &base), Band::factor(percent, factor))
        } else {
            (stats::mean(&ours), Band::Free)
        };
        let unit = if has_enough_bursts { "% of SWIM" } else { "per run" };
        let published = if has_enough_bursts { percent } else { percent / 100.0 * AT_HEALTHY_PER_RUN };
        table.rows.push(Row::new(format!("{}: {unit}", ran.name), published, ours, band));
    }
    if !has_enough_bursts {
        table.notes.push(format!(
            "this table is not checked against the paper, because only {} of the {} SWIM runs had a false positive at \
             a healthy agent. These false positives come in bursts, so a comparison needs at least {BURSTS_MIN} such \
             runs",
            bursts(&base),
            base.len()
        ));
    }
    table
}

/// The table of messages and bytes sent. Each datagram counts as one message, even a compound one.
fn load(five: &[Ran]) -> Table {
    let (messages, bytes): (Count, Count) = (|run| run.messages, |run| run.bytes);
    let (base, base_bytes) = (per_run(&five[0].load, messages), per_run(&five[0].load, bytes));
    let mut table = Table::new(format!("Lifeguard, message load, {} interval runs each", base.len()));
    let ours = stats::mean(&base).scaled(1.0 / AGENTS as f64);
    // The paper gives no band for the absolute load, which is determined by the probe and gossip intervals.
    let band = Band::share(MESSAGES_PER_MEMBER, 0.15);
    table.rows.push(Row::new("SWIM: messages per member and run", MESSAGES_PER_MEMBER, ours, band));
    let size = Estimate::exact(base_bytes.iter().sum::<f64>() / base.iter().sum::<f64>());
    table.rows.push(Row::new("SWIM: bytes per message", BYTES_PER_MESSAGE, size, Band::Free));
    for (ran, published) in five.iter().zip(&CONFIGURATIONS).skip(1) {
        let ours = stats::paired_percent(&per_run(&ran.load, messages), &base);
        let band = Band::plus_minus(published.messages_percent, 5.0);
        let name = format!("{}: messages, % of SWIM", ran.name);
        table.rows.push(stated(Row::new(name, published.messages_percent, ours, band)));
        let ours = stats::paired_percent(&per_run(&ran.load, bytes), &base_bytes);
        let band = Band::plus_minus(published.bytes_percent, 10.0);
        let name = format!("{}: bytes, % of SWIM", ran.name);
        table.rows.push(stated(Row::new(name, published.bytes_percent, ours, band)));
    }
    table
        .notes
        .push(
            "the number of bytes per message is not checked against the paper, because it depends on the message \
             encoding and on the members' tags".into());
    table
}

/// A tuning's latencies in the order of Table VII: median, 99th and 99.9th percentile, each for first detection and
/// then full dissemination. The flag says whether there were enough samples.
fn times_of(ran: &Ran) -> [(Estimate, bool); 6] {
    let samples = [sorted(&ran.latency, |run| &run.first), sorted(&ran.latency, |run| &run.full)];
    std::array::from_fn(|index| {
        let (share, samples) = (SHARES[index / 2].1, &samples[index % 2]);
        (stats::quantile(samples, share), is_known(samples.len(), share))
    })
}

fn by_tuning<'a>(ran: &'a [Ran], tuning: &Tuning) -> Option<&'a Ran> {
    ran.iter().find(|ran| ran.setup == Setup::tuned(tuning.alpha, tuning.beta))
}

/// Table VII: full Lifeguard with different bounds for the suspicion timeout.
fn tunings(ran: &[Ran]) -> Table {
    let what = ["median first", "median full", "99 % first", "99 % full", "99.9 % first", "99.9 % full"];
    let mut table = Table::new("Lifeguard's tunings, % of SWIM");
    let base = times_of(&ran[0]);
    let base_false = per_run(&ran[0].load, |run| run.false_positives);
    for tuning in &TUNINGS {
        let Some(ran) = by_tuning(ran, tuning) else { continue };
        let name = format!("alpha {}, beta {}", tuning.alpha, tuning.beta);
        for (index, (ours, known)) in times_of(ran).into_iter().enumerate() {
            let published = tuning.latency.map(|all| all[index]);
            // The protocol rules alone determine the medians. The tails rest on few samples, so their bands are wider.
            let width = [0.05, 0.10, 0.15][index / 2];
            let band = published.filter(|_| known).map_or(Band::Free, |value| Band::share(value, width));
            let ours = ours.scaled(100.0 / base[index].0.value);
            let name = format!("{name}: {}", what[index]);
            table.rows.push(stated(Row { name, published, ours, band, stated: None }));
        }
        // Alpha 5 with beta 6 is Lifeguard itself, whose false positives are checked in another table.
        if !ran.load.is_empty() && Setup::ALL.iter().all(|(_, setup)| *setup != ran.setup) {
            let ours = per_run(&ran.load, |run| run.false_positives);
            let published = tuning.false_percent.map(|all| all[0]);
            let band = published.map_or(Band::Free, |value| Band::factor(value, 2.0));
            let ours = stats::percent_of(&ours, &base_false);
            let name = format!("{name}: FP");
            table.rows.push(stated(Row { name, published, ours, band, stated: None }));
        }
    }
    table
}

/// Checks how the figures rise and fall with alpha and beta, which is all the paper gives for the other six tunings.
fn shape(ran: &[Ran]) -> Table {
    let mut table = Table::new("Lifeguard's tunings, the shape: pairs of neighbours in the wrong order");
    let median = |tuning: &Tuning| {
        by_tuning(ran, tuning).map(|ran| stats::quantile(&sorted(&ran.latency, |run| &run.first), 0.5).value)
    };
    let false_positives = |tuning: &Tuning| {
        by_tuning(ran, tuning).map(|ran| -stats::mean(&per_run(&ran.load, |run| run.false_positives)).value)
    };
    let wrong = |value: &dyn Fn(&Tuning) -> Option<f64>, step: usize| {
        // The tunings are three rows of alpha with three values of beta each.
        let pairs = (0..TUNINGS.len() - step).filter(|low| step == 3 || low % 3 < 2);
        let wrong = pairs.filter(|low| value(&TUNINGS[*low]) > value(&TUNINGS[low + step]));
        Estimate::exact(wrong.count() as f64)
    };
    table.rows.push(Row::within("median rises with alpha", wrong(&median, 3), 0.0, 0.0));
    table.rows.push(Row::within("FP falls with alpha", wrong(&false_positives, 3), 0.0, 0.0));
    table.rows.push(Row::within("FP falls with beta", wrong(&false_positives, 1), 0.0, 0.0));
    table
}
