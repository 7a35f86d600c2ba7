//! The measurements of multi-datacenter runs.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// A kind of duration that is measured in a simulation of several datacenters, which query each other through agents
/// called *gateways*.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Figure {
    /// Latency of a request between two agents of one cluster, in milliseconds.
    LocalQuestion,
    /// Latency of an uncached query to another datacenter while some gateways are down, in milliseconds.
    FirstWithGatewaysDown,
    /// Latency of a repeated query to another datacenter while some gateways are down, in milliseconds. The query does
    /// not accept a stale cached response.
    LaterWithGatewaysDown,
    /// Like [`Change`](Self::Change), the time until a client sees a change made in another datacenter, but measured
    /// while some gateways are down, and in milliseconds.
    ChangeWithGatewaysDown,
    /// Latency of an uncached query to another datacenter, as a multiple of the round-trip time between the
    /// datacenters.
    FirstQuestion,
    /// Latency of a repeated query to another datacenter, which can use a cached response, in milliseconds.
    LaterQuestion,
    /// Time from a change in a remote datacenter until a blocking query (a long poll) returns the change, as a multiple
    /// of the round-trip time between the datacenters.
    Change,
    /// Time from a change in a remote datacenter until a blocking query (a long poll) returns the change, as a multiple
    /// of the round-trip time between the datacenters. Covers only changes made between two blocking queries: the
    /// previous one has returned, and the next one has not reached the remote datacenter yet.
    CloseChange,
    /// Latency of a successful uncached query to another datacenter over a link with packet loss, in milliseconds.
    QuestionWithLoss,
    /// Time until an uncached query to another datacenter over a link with packet loss fails, in milliseconds.
    ErrorWithLoss,
    /// Time from the start of the run until all agents of one datacenter can query another datacenter and get
    /// up-to-date responses, in seconds.
    KnownAfterStart,
    /// Time from the end of a WAN partition until all agents of one datacenter get up-to-date responses from the other
    /// datacenter again, in seconds.
    KnownAfterCut,
    /// Recovery time after all gateways of a datacenter were down, in seconds. Measured from the restart of the first
    /// gateway until queries between that datacenter and another get up-to-date responses again.
    KnownAfterReturn,
    /// Time until a query to another datacenter fails because the two datacenters use different WAN encryption keys, in
    /// milliseconds.
    OtherKey,
    /// Time until a query to another datacenter fails because several clusters use that datacenter's name, in
    /// milliseconds.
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

/// The durations measured in one or more multi-datacenter runs, grouped by [`Figure`]. Print it with `{}` for a table.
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

    /// Returns all measured values of `figure`, in the unit that its [`Figure`] variant documents.
    #[must_use]
    pub fn samples(&self, figure: Figure) -> &[f64] {
        self.0.get(&figure).map_or(&[], Vec::as_slice)
    }

    /// Returns the largest measured value of `figure`, or `None` if it was never measured.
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
