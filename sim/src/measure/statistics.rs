//! Statistics over many seeds, with confidence intervals: detection, dissemination and convergence times,
//! false positives and traffic.

use std::fmt;

use serde::Serialize;
use tidings_core::Time;

use crate::paper::stats::{Estimate, mean, quantile};
pub use crate::report::run_recorded;
use crate::report::{News, Recording};
use crate::run::Outcome;

/// The name and unit of each figure.
const FIGURES: [(&str, &str); 6] = [
    ("first detection of a crash", "s"),
    ("detection at all members", "s"),
    ("an event at all members", "s"),
    ("agreement after the last fault", "s"),
    ("false failures", "per member-hour"),
    ("datagrams sent", "per member-second"),
];
const SHARES: [f64; 4] = [0.5, 0.9, 0.99, 0.999];

/// Samples collected from many runs.
///
/// ```
/// use tidings_sim::script::mixed;
/// use tidings_sim::statistics::{Statistics, run_recorded};
///
/// let mut statistics = Statistics::default();
/// for seed in 0..3 {
///     let (outcome, recording) = run_recorded(&mixed(5), seed);
///     statistics.add(&outcome, &recording);
/// }
/// let figures = statistics.figures();
/// let agreement = figures.iter().find(|figure| figure.name.starts_with("agreement")).unwrap();
/// assert_eq!(agreement.samples, 3);
/// println!("{statistics}");
/// ```
#[derive(Clone, Debug, Default)]
pub struct Statistics {
    samples: [Vec<f64>; FIGURES.len()],
}

/// Summary statistics of one metric, such as crash detection time, over all runs.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Figure {
    /// The name of the metric, such as `"first detection of a crash"`.
    pub name: &'static str,
    /// The unit of the mean and the quantiles.
    pub unit: &'static str,
    /// Number of samples. Depending on the metric, there is one sample per crash, per user event or per run.
    pub samples: usize,
    /// The mean of the samples, with its 95% confidence interval.
    pub mean: Bounded,
    /// The quantiles 0.5, 0.9, 0.99 and 0.999.
    pub quantiles: Vec<Bounded>,
}

/// A number with its 95% confidence interval. The bounds are `None` if there are too few samples.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Bounded {
    /// Which quantile this value is, such as 0.99, or `None` if the value is a mean.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub share: Option<f64>,
    /// The measured value, or `None` if there were no samples.
    pub value: Option<f64>,
    /// Lower bound of the confidence interval.
    pub low: Option<f64>,
    /// Upper bound of the confidence interval.
    pub high: Option<f64>,
}

impl Bounded {
    fn new(share: Option<f64>, estimate: Estimate) -> Self {
        let finite = |number: f64| number.is_finite().then_some(number);
        Bounded {
            share,
            value: finite(estimate.value),
            low: finite(estimate.low),
            high: finite(estimate.high),
        }
    }
}

impl Statistics {
    /// Adds the measurements of a run. Skips crashes that were never detected, and user events that did not reach all
    /// members within a minute.
    pub fn add(&mut self, outcome: &Outcome, recording: &Recording) {
        let [first, full, events, agreement, alarms, datagrams] = &mut self.samples;
        first.extend(recording.crash_seconds(|crash| crash.first));
        full.extend(recording.crash_seconds(|crash| crash.full));
        let items = recording.items.iter().filter(|item| item.news == News::Event);
        events.extend(items.filter_map(|item| item.times[3]).map(|time| time.as_secs_f64()));
        agreement.extend(outcome.healed_after.map(|time| time.as_secs_f64()));
        let member_seconds = recording.members as f64 * recording.to.since(Time::ZERO).as_secs_f64();
        if member_seconds > 0.0 {
            alarms.push(recording.false_positives() as f64 / member_seconds * 3600.0);
            datagrams.push(outcome.datagrams as f64 / member_seconds);
        }
    }

    /// Computes the mean and quantiles of each metric. The results do not depend on the order in which runs were added.
    #[must_use]
    pub fn figures(&self) -> Vec<Figure> {
        let figure = |((name, unit), samples): (&(&'static str, &'static str), &Vec<f64>)| {
            let mut sorted = samples.clone();
            sorted.sort_by(f64::total_cmp);
            let bounded = |share: f64| Bounded::new(Some(share), quantile(&sorted, share));
            Figure {
                name,
                unit,
                samples: sorted.len(),
                mean: Bounded::new(None, mean(&sorted)),
                quantiles: SHARES.into_iter().map(bounded).collect(),
            }
        };
        FIGURES.iter().zip(&self.samples).map(figure).collect()
    }
}

impl fmt::Display for Statistics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:31}{:>8}  mean and quantiles, with 95% confidence intervals", "", "samples")?;
        for figure in self.figures() {
            // Show short times in milliseconds, or they would all print as 0.00 s.
            let highest = figure.quantiles.iter().filter_map(|quantile| quantile.value).fold(0.0, f64::max);
            let (unit, scale) = match figure.unit {
                "s" if highest > 0.0 && highest < 1.0 => ("ms", 1000.0),
                unit => (unit, 1.0),
            };
            write!(f, "{:31}{:>8}  {}", figure.name, figure.samples, text(&figure.mean, scale))?;
            for quantile in &figure.quantiles {
                write!(f, "  {}% {}", quantile.share.unwrap_or(0.0) * 100.0, text(quantile, scale))?;
            }
            writeln!(f, "  {unit}")?;
        }
        Ok(())
    }
}

fn text(number: &Bounded, scale: f64) -> String {
    let scaled = |number: Option<f64>| number.map(|number| number * scale);
    match (scaled(number.value), scaled(number.low), scaled(number.high)) {
        (Some(value), Some(low), Some(high)) => format!("{value:.2} ({low:.2} to {high:.2})"),
        (Some(value), _, _) => format!("{value:.2}"),
        (None, _, _) => "-".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_do_not_depend_on_the_order_of_the_runs() {
        let of =
            |samples: Vec<f64>| Statistics { samples: [samples, vec![], vec![], vec![], vec![], vec![]] };
        let up: Vec<f64> = (0..1000).map(|n| f64::from(n) * 0.1).collect();
        let down: Vec<f64> = up.iter().rev().copied().collect();
        assert_eq!(of(up.clone()).figures(), of(down).figures());
        let figures = of(up).figures();
        let median = figures[0].quantiles[0];
        assert!((median.value.unwrap() - 49.95).abs() < 0.1, "{median:?}");
        assert!(median.low.unwrap() > 46.0 && median.high.unwrap() < 54.0, "{median:?}");
    }

    #[test]
    fn short_times_are_shown_in_milliseconds() {
        let samples = [vec![12.5], vec![], vec![0.0042], vec![], vec![0.25], vec![]];
        let text = Statistics { samples }.to_string();
        let line = |name: &str| text.lines().find(|line| line.starts_with(name)).unwrap().to_owned();
        let (crash, event, wrong) = (line("first"), line("an event"), line("false"));
        assert!(crash.contains(" 12.50 ") && crash.ends_with(" s"), "{crash}");
        assert!(event.contains(" 4.20 ") && event.ends_with(" ms"), "{event}");
        assert!(wrong.contains(" 0.25 ") && wrong.ends_with(" per member-hour"), "{wrong}");
    }

    #[test]
    fn a_figure_without_samples_has_no_value() {
        let figure = &Statistics::default().figures()[0];
        assert_eq!((figure.samples, figure.mean.value, figure.quantiles[0].value), (0, None, None));
        assert!(Statistics::default().to_string().contains("first detection"));
    }
}
