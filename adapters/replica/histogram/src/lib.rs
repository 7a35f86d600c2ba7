//! Histograms that record nothing. The workspace patches them in for the `base2histogram` crate.
//!
//! `openraft` always collects statistics about itself, although Tidings does not enable the feature that reads them.
//! The real crate computes 26 MiB of lookup tables for its first histogram, which is twice the rest of an idle replica.
//! This crate has only the items that `openraft` needs to compile.

use std::fmt;
use std::marker::PhantomData;

/// A histogram that stays empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Histogram<T = ()>(PhantomData<T>);

impl<T> Histogram<T> {
    /// Allocates nothing.
    #[must_use]
    pub const fn new() -> Self {
        Histogram(PhantomData)
    }

    /// Discards a sample.
    pub const fn record(&mut self, _value: u64) {}

    /// Discards several equal samples.
    pub const fn record_n(&mut self, _value: u64, _count: u64) {}

    /// Always zero.
    #[must_use]
    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats::default()
    }
}

/// The number of samples, and their percentiles.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "each field is named after its percentile")]
pub struct PercentileStats {
    pub samples: u64,
    pub p0_1: u64,
    pub p1: u64,
    pub p5: u64,
    pub p10: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not recorded")
    }
}

/// A chart of empty histograms.
#[derive(Clone, Copy, Debug, Default)]
pub struct AsciiChart;

impl AsciiChart {
    /// A chart without series.
    #[must_use]
    pub const fn new() -> Self {
        AsciiChart
    }

    /// Discards a series.
    #[must_use]
    pub const fn add(self, _name: &str, _histogram: Histogram) -> Self {
        self
    }

    /// The chart as text.
    #[must_use]
    pub const fn detailed(&self) -> &'static str {
        "not recorded"
    }
}
