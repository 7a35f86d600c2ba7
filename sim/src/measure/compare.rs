//! Compares two simulation scripts, or two configurations of one script, on measurements such as failure detection time
//! and network traffic.
//!
//! Both scripts run with the same seeds, and the parts that they have in common make the same random choices. Results
//! are compared seed by seed, which is less noisy than comparing two overall means.

use std::fmt;

use crate::paper::stats::{Estimate, mean, quantile, sort};
use crate::report::run_recorded;
use crate::report::{Alarm, News, Recording};
use crate::run::Outcome;
use crate::script::Script;

/// Number of bins in a histogram.
const BINS: usize = 16;
const BARS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// Names of the measurements taken from each simulation run, such as failure detection time. Each name labels the value
/// at the same index in [`Figures`].
pub const FIGURES: [&str; 10] = [
    "first detection, mean, s",
    "known to all, mean, s",
    "false positives (FP)",
    "of them by healthy members (FP-)",
    "refutations",
    "events known to 99 %, mean, ms",
    "datagrams a second, each",
    "bytes a second, each",
    "agreed after the last fault, s",
    "violations",
];

/// The measurements of one run, in the order of [`FIGURES`]. An entry is `None` if there was nothing to measure.
pub type Figures = [Option<f64>; FIGURES.len()];

/// Runs a script with `seed`, and returns the measurements named in [`FIGURES`].
#[must_use]
pub fn measure(script: &Script, seed: u64) -> Figures {
    let (outcome, recording) = run_recorded(script, seed);
    figures(&recording, &outcome)
}

pub(crate) fn figures(recording: &Recording, outcome: &Outcome) -> Figures {
    let (datagrams, bytes, member_seconds) = recording.totals();
    let each = |sum: f64| (member_seconds > 0.0).then_some(sum / member_seconds);
    let events = recording.items.iter().filter(|item| item.news == News::Event);
    [
        average(recording.crash_seconds(|crash| crash.first).into_iter()),
        average(recording.crash_seconds(|crash| crash.full).into_iter()),
        Some(recording.false_positives() as f64),
        Some(recording.failure_count(Alarm::FalseByHealthy) as f64),
        Some(recording.refuted as f64),
        average(events.filter_map(|item| item.times[2]).map(|time| 1000.0 * time.as_secs_f64())),
        each(datagrams),
        each(bytes),
        outcome.healed_after.map(|time| time.as_secs_f64()),
        Some(f64::from(u8::from(outcome.violation.is_some()))),
    ]
}

fn average(values: impl Iterator<Item = f64>) -> Option<f64> {
    let (sum, count) = values.fold((0.0, 0.0), |(sum, count), value| (sum + value, count + 1.0));
    (count > 0.0).then_some(sum / count)
}

/// The measurements of two scripts that were run with the same seeds. Print it with `{}` to compare them.
#[derive(Clone, Debug, Default)]
pub struct Comparison {
    /// Each seed, with the measurements of both scripts.
    pub runs: Vec<(u64, [Figures; 2])>,
}

impl Comparison {
    fn column(&self, figure: usize, side: usize) -> Vec<f64> {
        self.runs.iter().filter_map(|(_, sides)| sides[side][figure]).collect()
    }

    /// Returns how much the two scripts differ in one measurement: the second script's value minus the first's,
    /// averaged over the seeds. `figure` is the measurement's index in [`FIGURES`]. Returns `None` if no seed has both
    /// values.
    #[must_use]
    pub fn difference(&self, figure: usize) -> Option<Estimate> {
        let both = self.runs.iter().filter_map(|(_, [a, b])| Some(b[figure]? - a[figure]?));
        let both: Vec<f64> = both.collect();
        (!both.is_empty()).then(|| mean(&both))
    }

    /// Formats the runs as CSV, with one line per seed and script. A field is empty if there was nothing to measure.
    #[must_use]
    pub fn csv(&self) -> String {
        let names = FIGURES.map(|name| format!("\"{name}\""));
        let mut csv = format!("seed,script,{}\n", names.join(","));
        for (seed, sides) in &self.runs {
            for (name, figures) in ["A", "B"].into_iter().zip(sides) {
                let fields = figures.map(|figure| figure.map_or_else(String::new, |value| value.to_string()));
                csv.push_str(&format!("{seed},{name},{}\n", fields.join(",")));
            }
        }
        csv
    }
}

/// Formats a figure with a precision that suits its magnitude.
fn short(value: f64) -> String {
    match value.abs() {
        size if size >= 100.0 => format!("{value:.0}"),
        size if size >= 10.0 => format!("{value:.1}"),
        _ => format!("{value:.2}"),
    }
}

/// Draws a one-line histogram of `values` over the range from `low` to `high`.
fn bars(values: &[f64], low: f64, high: f64) -> String {
    let mut counts = [0_usize; BINS];
    for value in values {
        let part = if high > low { (value - low) / (high - low) } else { 0.0 };
        counts[((part * BINS as f64) as usize).min(BINS - 1)] += 1;
    }
    let most = counts.iter().copied().max().unwrap_or(0).max(1);
    counts.iter().map(|count| BARS[(count * 8).div_ceil(most)]).collect()
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (figure, name) in FIGURES.iter().enumerate() {
            let sides = [self.column(figure, 0), self.column(figure, 1)];
            let all = || sides.iter().flatten().copied();
            let (low, high) = (all().fold(f64::INFINITY, f64::min), all().fold(f64::NEG_INFINITY, f64::max));
            writeln!(f, "{name}")?;
            for (side, mut values) in ["A", "B"].into_iter().zip(sides) {
                if values.is_empty() {
                    writeln!(f, "  {side}  nothing to measure")?;
                    continue;
                }
                let center = mean(&values);
                let drawn = bars(&values, low, high);
                sort(&mut values);
                writeln!(
                    f,
                    "  {side}  mean {:>8} {:<20} median {:>8}   95 % {:>8}   n {:>4}   |{drawn}| {} to {}",
                    short(center.value),
                    range(center),
                    short(quantile(&values, 0.5).value),
                    short(quantile(&values, 0.95).value),
                    values.len(),
                    short(low),
                    short(high),
                )?;
            }
            if let Some(apart) = self.difference(figure) {
                writeln!(f, "  B − A  {:>+9.2} {:<20} {}", apart.value, range(apart), verdict(apart))?;
            }
        }
        Ok(())
    }
}

fn range(estimate: Estimate) -> String {
    if estimate.low.is_finite() {
        format!("[{}, {}]", short(estimate.low), short(estimate.high))
    } else {
        "[one run only]".into()
    }
}

fn verdict(apart: Estimate) -> &'static str {
    if apart.low > 0.0 {
        "B is higher"
    } else if apart.high < 0.0 {
        "B is lower"
    } else if apart.low == apart.high {
        "identical for every seed"
    } else {
        "no significant difference"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn comparison(pairs: &[(f64, f64)]) -> Comparison {
        let run = |(seed, (a, b)): (usize, &(f64, f64))| {
            let side = |value: f64| {
                let mut figures = Figures::default();
                figures[2] = Some(value);
                figures
            };
            (seed as u64, [side(*a), side(*b)])
        };
        Comparison { runs: pairs.iter().enumerate().map(run).collect() }
    }

    #[test]
    fn a_difference_is_taken_seed_by_seed() {
        // The values vary widely between seeds, but the two values of each seed always differ by about one.
        let close = comparison(&[(1.0, 2.0), (50.0, 51.1), (200.0, 200.9), (7.0, 8.0)]);
        let apart = close.difference(2).expect("a difference");
        assert!((apart.value - 1.0).abs() < 1e-9 && apart.low > 0.9, "{apart:?}");
        assert_eq!(verdict(apart), "B is higher");
        assert_eq!(close.difference(0), None);
        let noise = comparison(&[(1.0, 2.0), (2.0, 1.0), (3.0, 3.0)]);
        assert_eq!(verdict(noise.difference(2).unwrap()), "no significant difference");
        assert!(close.to_string().contains("nothing to measure"));
    }

    #[test]
    fn distributions_are_drawn_over_the_same_range() {
        assert_eq!(bars(&[0.0, 10.0], 0.0, 10.0), format!("█{}█", " ".repeat(BINS - 2)));
        assert_eq!(bars(&[3.0, 3.0], 3.0, 3.0), format!("█{}", " ".repeat(BINS - 1)));
    }
}
