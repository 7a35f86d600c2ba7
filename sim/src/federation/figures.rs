//! What runs of several datacenters measure.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// A time that is measured. Its unit is milliseconds, unless another is named.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Figure {
    /// A request between two agents of one cluster.
    LocalQuestion,
    /// A first question while gateways are down.
    FirstWithGatewaysDown,
    /// A repeated question for a current answer while gateways are down.
    LaterWithGatewaysDown,
    /// From a change to a blocking query's answer while gateways are down.
    ChangeWithGatewaysDown,
    /// A first question, in round trips of the link.
    FirstQuestion,
    /// A repeated question.
    LaterQuestion,
    /// From a change to a blocking query's answer, in round trips.
    Change,
    /// The same while the watch is opened again after the previous change.
    CloseChange,
    /// A first question over a link that loses packets.
    QuestionWithLoss,
    /// One of these that ends with an error.
    ErrorWithLoss,
    /// From the start until all agents of one cluster have routes to another and current copies, in seconds.
    KnownAfterStart,
    /// The same from the end of a cut.
    KnownAfterCut,
    /// The same from the return of a gateway that is the only one on its side.
    KnownAfterReturn,
    /// The refusal of a question about a datacenter with another WAN key.
    OtherKey,
    /// The refusal of a question about a name that several clusters claim.
    Disputed,
}

const MILLISECONDS: &str = "ms";
const SECONDS: &str = "s";
const ROUND_TRIPS: &str = "round trips";

impl Figure {
    /// Its row's title, and its unit.
    const fn row(self) -> (&'static str, &'static str) {
        match self {
            Figure::LocalQuestion => ("D1 question at home", MILLISECONDS),
            Figure::FirstWithGatewaysDown => ("D2 gateways down: first question", MILLISECONDS),
            Figure::LaterWithGatewaysDown => ("D2 gateways down: later question", MILLISECONDS),
            Figure::ChangeWithGatewaysDown => ("   gateways down: change", MILLISECONDS),
            Figure::FirstQuestion => ("D3 first question", ROUND_TRIPS),
            Figure::LaterQuestion => ("D3 later question", MILLISECONDS),
            Figure::Change => ("D3 change", ROUND_TRIPS),
            Figure::CloseChange => ("D3 change soon after another", ROUND_TRIPS),
            Figure::QuestionWithLoss => ("   loss: first question", MILLISECONDS),
            Figure::ErrorWithLoss => ("   loss: error instead", MILLISECONDS),
            Figure::KnownAfterStart => ("D4 known after the start", SECONDS),
            Figure::KnownAfterCut => ("D4 known after a cut", SECONDS),
            Figure::KnownAfterReturn => ("D4 known after a gateway's return", SECONDS),
            Figure::OtherKey => ("D5 refused: another key", MILLISECONDS),
            Figure::Disputed => ("D6 refused: disputed name", MILLISECONDS),
        }
    }
}

/// The samples of one run or many. They are displayed as a table.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Figures(BTreeMap<Figure, Vec<f64>>);

impl Figures {
    /// `round_trip`: that of the link, for the figures that have it as their unit.
    pub(super) fn add(&mut self, figure: Figure, time: Duration, round_trip: Option<Duration>) {
        let unit = match (figure.row().1, round_trip) {
            (ROUND_TRIPS, Some(round_trip)) => round_trip,
            (SECONDS, _) => Duration::from_secs(1),
            _ => Duration::from_millis(1),
        };
        self.0.entry(figure).or_default().push(time.div_duration_f64(unit));
    }

    /// Adds the samples of another run.
    pub fn merge(&mut self, other: Figures) {
        other.0.into_iter().for_each(|(figure, samples)| self.0.entry(figure).or_default().extend(samples));
    }

    /// The samples of a figure, in its unit.
    #[must_use]
    pub fn samples(&self, figure: Figure) -> &[f64] {
        self.0.get(&figure).map_or(&[], Vec::as_slice)
    }

    /// The largest of them, if there is one.
    #[must_use]
    pub fn max(&self, figure: Figure) -> Option<f64> {
        self.samples(figure).iter().copied().reduce(f64::max)
    }
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:34} {:>8} {:>9} {:>9} {:>9}", "", "samples", "median", "99 %", "most")?;
        for (figure, samples) in &self.0 {
            let mut sorted = samples.clone();
            sorted.sort_by(f64::total_cmp);
            let [median, high, most] =
                [50, 99, 100].map(|percent| sorted[(sorted.len() * percent).div_ceil(100) - 1]);
            let (title, unit) = figure.row();
            write!(f, "\n{title:34} {:8} {median:9.2} {high:9.2} {most:9.2} {unit}", sorted.len())?;
        }
        Ok(())
    }
}
