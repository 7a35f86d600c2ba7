//! A latency histogram with fixed buckets.

use std::time::Duration;

/// Upper bounds of the buckets, in seconds. They range from a read in memory to a request that waits for a failed store.
pub(crate) const BOUNDS: [f64; 12] =
    [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 2.5, 10.0];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Histogram {
    /// For each of [`BOUNDS`], the number of samples that do not exceed it.
    pub buckets: [u64; BOUNDS.len()],
    pub count: u64,
    pub sum: Duration,
}

impl Histogram {
    pub fn record(&mut self, time: Duration) {
        let first = BOUNDS.partition_point(|bound| *bound < time.as_secs_f64());
        self.buckets[first..].iter_mut().for_each(|bucket| *bucket += 1);
        self.count += 1;
        self.sum += time;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_are_cumulative_and_include_their_bound() {
        let mut histogram = Histogram::default();
        for millis in [1, 3, 1000, 60_000] {
            histogram.record(Duration::from_millis(millis));
        }
        assert_eq!(histogram.buckets, [0, 1, 1, 2, 2, 2, 2, 2, 2, 3, 3, 3]);
        assert_eq!((histogram.count, histogram.sum), (4, Duration::from_millis(61_004)));
    }
}
