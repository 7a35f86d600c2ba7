//! The measurements of multi-datacenter runs.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// A measured duration, in milliseconds unless another unit is given.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Figure {
    /// A request between two agents of one cluster.
    LocalQuestion,
    /// An uncached query while gateways are down.
    FirstWithGatewaysDown,
    /// A repeated query that requires a current response, while gateways are down.
    LaterWithGatewaysDown,
    /// From a change to a blocking query's response, while gateways are down.
    ChangeWithGatewaysDown,
    /// An uncached query, in round trips of the WAN link.
    FirstQuestion,
    /// A repeated query.
    LaterQuestion,
    /// From a change to a blocking query's response, in round trips.
    Change,
    /// Like `Change`, for a change made while the watch is being reopened after the previous change.
    CloseChange,
    /// An uncached query over a lossy link.
    QuestionWithLoss,
    /// An uncached query over a lossy link that ends with an error.
    ErrorWithLoss,
    /// From the start of the run until all agents of one cluster have a route to another cluster and current cached
    /// responses from it, in seconds.
    KnownAfterStart,
    /// Like `KnownAfterStart`, measured from the end of a WAN partition.
    KnownAfterCut,
    /// Like `KnownAfterStart`, measured from the return of a gateway that is the only one running in its datacenter.
    KnownAfterReturn,
    /// Time to reject a query for a datacenter that has a different WAN key.
    OtherKey,
    /// Time to reject a query for a datacenter name that several clusters claim.
    Disputed,
}

const MILLISECONDS: &str = "ms";
const SECONDS: &str = "s";
const ROUND_TRIPS: &str = "round trips";

impl Figure {
    /// The title of the figure's table row, and its unit.
    const fn row(self) -> (&'static str, &'static str) {
        match self {
            Figure::LocalQuestion => ("D1 local query", MILLISECONDS),
            Figure::FirstWithGatewaysDown => ("D2 gateways down: first query", MILLISECONDS),
            Figure::LaterWithGatewaysDown => ("D2 gateways down: later query", MILLISECONDS),
            Figure::ChangeWithGatewaysDown => ("   gateways down: change", MILLISECONDS),
            Figure::FirstQuestion => ("D3 first query", ROUND_TRIPS),
            Figure::LaterQuestion => ("D3 later query", MILLISECONDS),
            Figure::Change => ("D3 change", ROUND_TRIPS),
            Figure::CloseChange => ("D3 change soon after another", ROUND_TRIPS),
            Figure::QuestionWithLoss => ("   loss: first query", MILLISECONDS),
            Figure::ErrorWithLoss => ("   loss: error response", MILLISECONDS),
            Figure::KnownAfterStart => ("D4 known after the start", SECONDS),
            Figure::KnownAfterCut => ("D4 known after a partition", SECONDS),
            Figure::KnownAfterReturn => ("D4 known after a gateway's return", SECONDS),
            Figure::OtherKey => ("D5 rejected: wrong WAN key", MILLISECONDS),
            Figure::Disputed => ("D6 rejected: disputed name", MILLISECONDS),
        }
    }
}

/// The samples of one run or many. They are displayed as a table.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Figures(BTreeMap<Figure, Vec<f64>>);

impl Figures {
    /// Adds a sample. `round_trip` is the RTT of the link, for figures that are measured in round trips.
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

    /// The largest sample of a figure, if there is one.
    #[must_use]
    pub fn max(&self, figure: Figure) -> Option<f64> {
        self.samples(figure).iter().copied().reduce(f64::max)
    }
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:34} {:>8} {:>9} {:>9} {:>9}", "", "samples", "median", "99 %", "max")?;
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
