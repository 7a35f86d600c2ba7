//! SWIM's tables: our figures beside the published ones.

use super::pool::Pool;
use super::stats::{self, Estimate};
use super::swim::{Variant, crash, crash_with, load};
use super::table::{Band, Row, Table};
use super::{Dissemination, Scale, swim_loss};

/// Group sizes for the experiment without failures (load) and those with one crash (detection, dissemination).
const LOAD_SIZES: [usize; 5] = [5, 16, 28, 40, 55];
const DETECTION_SIZES: [usize; 5] = [8, 16, 24, 32, 40];
const DISSEMINATION_SIZES: [usize; 5] = [6, 16, 28, 40, 56];
/// Expected periods from a crash to its first detection when members are not synchronized: one until the
/// first probe of the crashed member starts, and one until that probe fails. In lockstep, counted in
/// whole rounds, the value is e / (e - 1) = 1.58.
const DETECTION: f64 = 2.0;

/// Why five messages in a period are not as rare as published.
const POISSON: &str = "a member is sometimes pinged by several others in the same protocol period. Each of the 27 \
    other members pings it with probability 1/27. In 1.9% of periods, it therefore sends five or more messages: its \
    own ping and at least four acks";

/// Runs all experiments and compares the results with the published figures.
#[must_use]
pub fn tables(scale: Scale, seed: u64, pool: &Pool) -> Vec<Table> {
    let runs = scale.runs(300, 1000);
    let seeds: Vec<u64> = (seed..seed + runs).collect();
    vec![
        load_table(&seeds, pool),
        detection_table(&seeds, pool),
        dissemination_table(&seeds, pool),
        swim_loss::table(&seeds, pool),
    ]
}

fn load_table(seeds: &[u64], pool: &Pool) -> Table {
    let mut table = Table::new("SWIM, messages sent per member and period, no failures (Fig. 2)");
    let seeds = &seeds[..seeds.len().min(20)];
    for members in LOAD_SIZES {
        let loads = pool.map("message load", seeds, |seed| load(members, *seed));
        let means: Vec<f64> = loads.iter().map(|load| load.mean).collect();
        let band = Band::Within(1.98, 2.15);
        table.rows.push(Row::new(format!("N = {members}: mean"), 2.0, stats::mean(&means), band));
        if members == 28 {
            let few = loads.iter().map(|load| load.few).sum();
            let share = stats::share(few, loads.iter().map(|load| load.all).sum());
            let name = "N = 28: share of periods with fewer than 5";
            let row = Row::new(name, 0.99, share, Band::Within(0.99, 1.0));
            table.rows.push(row.stated(0.975, 0.99, POISSON));
        }
    }
    table.notes.push(
        "in the paper, the mean is between 1.98 and 2.15 messages for every group size N, and members receive as many \
         messages as they send"
            .into(),
    );
    table
}

fn detection_table(seeds: &[u64], pool: &Pool) -> Table {
    let mut table = Table::new("SWIM, periods from a crash to its first detection (Fig. 3a)");
    for variant in Variant::ALL {
        let mut means = Vec::new();
        for members in DETECTION_SIZES {
            let runs = pool.map("first detection", seeds, |seed| crash(members, variant, *seed).first);
            let ours = stats::mean(&runs);
            means.push(ours.value);
            let name = format!("{}, N = {members}: mean", variant.name());
            table.rows.push(Row::new(name, DETECTION, ours, Band::share(DETECTION, 0.1)));
            let inside = runs.iter().filter(|run| (0.5..=4.4).contains(*run)).count();
            let name = format!("{}, N = {members}: share within 0.5 .. 4.4", variant.name());
            let share = stats::share(inside, runs.len());
            table.rows.push(Row::new(name, 1.0, share, Band::Within(0.95, 1.0)));
        }
        let largest = means.iter().copied().fold(0.0, f64::max);
        let spread = largest / means.iter().copied().fold(f64::MAX, f64::min);
        let name = format!("{}: largest mean / smallest (no trend with N)", variant.name());
        table.rows.push(Row::new(name, 1.0, Estimate::exact(spread), Band::Within(1.0, 1.2)));
    }
    table.notes.push(
        "the expected mean is 2.0 protocol periods: one until the crashed member is first probed, and one for that \
         probe to fail. The mean would be 1.58 if all members started their periods at the same time"
            .into(),
    );
    table.notes.push(
        "in the paper, each run detects the crash after 0.5 to 4.4 protocol periods, so we check that at least 95% of \
         our runs do too"
            .into(),
    );
    table
}

/// Why updates reach small groups sooner than published.
const SOONER: &str = "the member that detects the crash immediately reports it to the next member that it probes, \
    instead of waiting for another protocol period. For N = 6, theory also predicts a median below 1: in Bailey's \
    epidemic model, an update reaches half of the group after ln(N - 1) / 2 = 0.80 periods";

/// Periods until each member learned of a crash, over all runs, in ascending order.
fn receipts(
    what: &str,
    dissemination: Dissemination,
    members: usize,
    seeds: &[u64],
    pool: &Pool,
) -> Vec<f64> {
    let runs = pool.map(what, seeds, |seed| crash_with(members, Variant::Inf, dissemination, *seed).heard);
    let mut times: Vec<f64> = runs.into_iter().flatten().collect();
    stats::sort(&mut times);
    times
}

fn dissemination_table(seeds: &[u64], pool: &Pool) -> Table {
    let mut table = Table::new("SWIM, periods from the first detection to each member's receipt (Fig. 3b)");
    let mut medians = Vec::new();
    for members in DISSEMINATION_SIZES {
        let times = receipts("dissemination", Dissemination::AtRandom, members, seeds, pool);
        let median = stats::quantile(&times, 0.5);
        medians.push(median.value);
        let row = Row::within(format!("N = {members}: median"), median, 1.0, 3.0);
        table.rows.push(match members {
            6 => row.stated(0.2, 0.6, SOONER),
            16 => row.stated(0.95, 1.0, SOONER),
            _ => row,
        });
        let inside = times.iter().filter(|time| **time < 5.6).count();
        let name = format!("N = {members}: share below 5.6");
        table.rows.push(Row::new(name, 1.0, stats::share(inside, times.len()), Band::Within(0.999, 1.0)));
        let name = format!("N = {members}: median, on rings");
        let ours = stats::quantile(
            &receipts("dissemination on rings", Dissemination::OnRings, members, seeds, pool),
            0.5,
        );
        table.rows.push(Row { name, published: None, ours, band: Band::Free, stated: None });
    }
    let growth = Estimate::exact(medians[medians.len() - 1] - medians[0]);
    table.rows.push(Row::within("growth of the median from N = 6 to 56", growth, 0.5, 2.0));
    let steps = medians.windows(2).filter(|pair| pair[1] < pair[0]).count();
    table.rows.push(Row::within("sizes at which the median falls", Estimate::exact(steps as f64), 0.0, 0.0));
    table.notes.push(
        "in the paper, the median is between 1.0 and 3.0 protocol periods and grows slowly with the group size N, and \
         every member learns of the crash within about 5.6 periods"
            .into(),
    );
    table
}
