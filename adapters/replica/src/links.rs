//! What a replica has measured about its disk, and about its links to the other replicas.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

const SAMPLES: usize = 5;

/// The durations of the latest few operations.
#[derive(Default)]
pub(crate) struct Samples(VecDeque<Duration>);

impl Samples {
    pub(crate) fn record(&mut self, time: Duration) {
        self.0.truncate(SAMPLES - 1);
        self.0.push_front(time);
    }

    /// Missing samples count as zero, so that one slow operation never decides the result.
    pub(crate) fn median(&self) -> Duration {
        let mut sorted: [Duration; SAMPLES] =
            std::array::from_fn(|at| self.0.get(at).copied().unwrap_or_default());
        sorted.sort_unstable();
        sorted[SAMPLES / 2]
    }
}

/// A leader's link to one member.
#[derive(Default)]
pub(crate) struct Link {
    /// Those of heartbeats.
    pub(crate) round_trips: Samples,
    /// Set if sending entries or a snapshot has failed since the member has last made progress.
    pub(crate) failure: Option<Failure>,
}

#[derive(Clone, Debug)]
pub(crate) struct Failure {
    first: Instant,
    /// From the first failure to the latest. A long transfer that is still running does not add to it.
    pub(crate) duration: Duration,
    pub(crate) reason: String,
}

impl Link {
    pub(crate) fn on_failure(&mut self, reason: String) {
        let first = self.failure.as_ref().map_or_else(Instant::now, |it| it.first);
        self.failure = Some(Failure { first, duration: first.elapsed(), reason });
    }
}
