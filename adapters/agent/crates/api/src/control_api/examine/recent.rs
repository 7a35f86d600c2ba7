//! Shares the result of a check, so that clients cannot multiply its probes.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::Instant;

/// Clones share the result.
#[derive(Clone, Default)]
pub struct Recent<T>(Arc<Mutex<Option<(Instant, T)>>>);

impl<T: Clone> Recent<T> {
    /// Runs `check`, unless another is running or has ended within `max_age`.
    pub(super) async fn get_or(&self, max_age: Duration, check: impl Future<Output = T>) -> T {
        let (called, mut last) = (Instant::now(), self.0.lock().await);
        if let Some((_, result)) = last.as_ref().filter(|(ended, _)| *ended + max_age > called) {
            return result.clone();
        }
        let result = check.await;
        last.insert((Instant::now(), result)).1.clone()
    }
}
