//! The parameter grids of the Lifeguard experiments, either complete or reduced.

use std::time::Duration;

use super::lifeguard::{Anomaly, Outcome, Setup, run_with};
use super::lifeguard_published::TUNINGS;
use super::pool::Pool;
use super::record::Record;
use super::{Dissemination, Scale};
use crate::rng::{Purpose, SeededRng};

/// A configuration and its results in both experiments.
#[derive(Clone, Debug)]
pub struct Ran {
    /// Its name in the tables.
    pub name: String,
    /// The Lifeguard components that were enabled.
    pub setup: Setup,
    /// Results of the threshold experiment.
    pub latency: Vec<Outcome>,
    /// Results of the interval experiment; empty if it was not run.
    pub load: Vec<Outcome>,
}

/// A configuration's name, its setup, and whether to run the interval experiment for it.
type GridRun = (String, Setup, bool);

/// The five configurations, then the tunings of full Lifeguard that are not among them.
fn grid_runs(scale: Scale) -> Vec<GridRun> {
    let full = matches!(scale, Scale::Full { .. });
    let mut grid_runs: Vec<GridRun> =
        Setup::ALL.iter().map(|(name, setup)| ((*name).to_owned(), *setup, true)).collect();
    for tuning in &TUNINGS {
        let setup = Setup::tuned(tuning.alpha, tuning.beta);
        let known = grid_runs.iter().any(|(_, known, _)| *known == setup);
        // The reduced grid only measures latency, and only for tunings with published figures.
        if !known && (full || tuning.latency.is_some()) {
            grid_runs.push((format!("alpha {}, beta {}", tuning.alpha, tuning.beta), setup, full));
        }
    }
    grid_runs
}

/// Runs of the threshold experiment.
#[must_use]
pub fn thresholds(scale: Scale, seed: u64) -> Vec<Anomaly> {
    match scale {
        Scale::Reduced => grid(&[4, 12, 20, 28], &[16_384, 32_768], &[None], 6, seed),
        Scale::Full { times } => grid(&MEMBERS, &LASTS, &[None], times.unwrap_or(10), seed),
    }
}

/// Runs of the interval experiment.
#[must_use]
pub fn intervals(scale: Scale, seed: u64) -> Vec<Anomaly> {
    let pauses = [1, 4, 16, 64, 256, 1024, 4096, 16_384].map(Some);
    match scale {
        // Use only the mean number of members, but every duration and pause, because a few of those combinations
        // produce most of the false positives.
        Scale::Reduced => grid(&[16], &LASTS, &pauses, 1, seed),
        Scale::Full { times } => grid(&MEMBERS, &LASTS, &pauses, times.unwrap_or(10), seed),
    }
}

const MEMBERS: [usize; 9] = [1, 4, 8, 12, 16, 20, 24, 28, 32];
/// Anomaly durations, in milliseconds.
const LASTS: [u64; 6] = [128, 512, 2048, 8192, 16_384, 32_768];

/// Builds `times` runs for every combination. All configurations get the same seeds, so they face the same anomalies.
fn grid(members: &[usize], lasts: &[u64], pauses: &[Option<u64>], times: u64, seed: u64) -> Vec<Anomaly> {
    let mut runs = Vec::new();
    for &members in members {
        for &lasts in lasts {
            for &pause in pauses {
                for _ in 0..times {
                    let seed = seed.wrapping_add(runs.len() as u64);
                    let (lasts, pause) = (Duration::from_millis(lasts), pause.map(Duration::from_millis));
                    runs.push(Anomaly { members, lasts, pause, seed });
                }
            }
        }
    }
    runs
}

/// Runs everything in shuffled order, so that the time spent predicts the time left.
#[must_use]
pub fn ran(scale: Scale, seed: u64, pool: &Pool, record: Option<&Record>) -> Vec<Ran> {
    run_grid_with(Dissemination::AtRandom, scale, seed, pool, record)
}

/// Like [`ran`], for either dissemination mode.
pub(super) fn run_grid_with(
    dissemination: Dissemination,
    scale: Scale,
    seed: u64,
    pool: &Pool,
    record: Option<&Record>,
) -> Vec<Ran> {
    let (thresholds, intervals) = (thresholds(scale, seed), intervals(scale, seed));
    let grid_runs = grid_runs(scale);
    let mut jobs: Vec<(usize, &Anomaly)> = Vec::new();
    for (index, (_, _, load)) in grid_runs.iter().enumerate() {
        jobs.extend(thresholds.iter().map(|anomaly| (index, anomaly)));
        jobs.extend(intervals.iter().filter(|_| *load).map(|anomaly| (index, anomaly)));
    }
    let order = SeededRng::of(seed, Purpose::Work, 4).choose(jobs.len(), jobs.len());
    let outcomes = pool.map("Lifeguard", &order, |job| {
        let (index, anomaly) = jobs[*job];
        let setup = &grid_runs[index].1;
        let Some(record) = record else { return run_with(setup, dissemination, anomaly) };
        let key = match dissemination {
            Dissemination::AtRandom => format!("{setup:?} {anomaly:?}"),
            Dissemination::OnRings => format!("{setup:?} {anomaly:?} on rings"),
        };
        record.get(&key).cloned().unwrap_or_else(|| {
            let outcome = run_with(setup, dissemination, anomaly);
            record.add(&key, &outcome);
            outcome
        })
    });
    let mut sorted: Vec<(usize, Outcome)> = order.into_iter().zip(outcomes).collect();
    sorted.sort_by_key(|(job, _)| *job);
    let mut outcomes = sorted.into_iter().map(|(_, outcome)| outcome);
    let ran = grid_runs.into_iter().map(|(name, setup, load)| {
        let latency = outcomes.by_ref().take(thresholds.len()).collect();
        let load = outcomes.by_ref().take(if load { intervals.len() } else { 0 }).collect();
        Ran { name, setup, latency, load }
    });
    ran.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_grids_are_the_papers() {
        let full = Scale::Full { times: None };
        assert_eq!(thresholds(full, 1).len(), 540);
        assert_eq!(intervals(full, 1).len(), 4320);
        let names: Vec<String> = grid_runs(full).into_iter().map(|(name, ..)| name).collect();
        assert_eq!(names.len(), 5 + 8, "alpha 5, beta 6 is Lifeguard itself: {names:?}");
        assert_eq!(grid_runs(Scale::Reduced).len(), 5 + 2);
        let mut seeds: Vec<u64> = intervals(full, 1).iter().map(|anomaly| anomaly.seed).collect();
        seeds.dedup();
        assert_eq!(seeds.len(), 4320, "each run has a seed of its own");
    }
}
