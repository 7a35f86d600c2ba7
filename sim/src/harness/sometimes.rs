//! Assertions that something happens in at least one seed.

use std::panic::Location;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::seeds::is_replay;

/// Asserts that a condition is true at least once during a test, in any of its seeds.
///
/// A test with random faults can pass only because it never reaches the case that it was written for. Create a
/// `Sometimes` for that case before you run the seeds, and call [`record`](Self::record) where the case can occur:
///
/// ```
/// use std::time::Duration;
/// use tidings_core::Status;
/// use tidings_sim::{Cluster, Sometimes, each_seed_parallel};
///
/// let is_detected = Sometimes::new("a crash is detected within two seconds");
/// each_seed_parallel(0..10, |seed| {
///     let mut cluster = Cluster::lan(5).seed(seed).start();
///     cluster.run(Duration::from_secs(5)).crash(3).run(Duration::from_secs(2));
///     is_detected.record(cluster.status(0, 3) == Some(Status::Failed));
/// });
/// ```
///
/// Clones share their count, so you can pass one to an actor or an invariant.
///
/// # Panics
/// When the last clone is dropped, normally at the end of the test, if the condition was never true. That includes a
/// test that never called `record`. The assertion is skipped if the test is already failing, or if `TIDINGS_SIM_SEED`
/// selects a single seed.
#[derive(Clone, Debug)]
#[must_use = "the assertion fails when it is dropped before its condition was true"]
pub struct Sometimes(Arc<Condition>);

#[derive(Debug)]
struct Condition {
    description: String,
    created: &'static Location<'static>,
    checks: AtomicU64,
    hits: AtomicU64,
}

impl Sometimes {
    /// Creates an assertion. `description` says what must happen, such as `"a response is lost"`.
    #[track_caller]
    pub fn new(description: impl Into<String>) -> Self {
        let (description, created) = (description.into(), Location::caller());
        Sometimes(Arc::new(Condition { description, created, checks: 0.into(), hits: 0.into() }))
    }

    /// Records whether the condition is true now.
    pub fn record(&self, is_true: bool) {
        self.0.checks.fetch_add(1, Ordering::Relaxed);
        self.0.hits.fetch_add(is_true.into(), Ordering::Relaxed);
    }

    /// Returns how many times [`record`](Self::record) has been called with `true`.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.0.hits.load(Ordering::Relaxed)
    }
}

impl Drop for Condition {
    fn drop(&mut self) {
        if *self.hits.get_mut() > 0 || std::thread::panicking() || is_replay() {
            return;
        }
        let reason = match *self.checks.get_mut() {
            0 => "the test never reached a call of `record`".to_owned(),
            checks => format!(
                "the condition was false each time (checks: {checks}); run more seeds, or change the faults"
            ),
        };
        panic!(
            "expected in some seed, but never happened: {} ({}): {reason}",
            self.description, self.created
        );
    }
}
