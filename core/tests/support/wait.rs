//! Polling for something that happens in real time. Every wait fails the test when its time is up.

use std::time::{Duration, Instant};

/// Long enough for a busy machine. Only a failing test waits this long.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Polls until the condition holds. `what` appears in the failure.
#[track_caller]
pub fn until(what: &str, mut holds: impl FnMut() -> bool) {
    poll(|| holds().then_some(()).ok_or_else(|| what.to_owned()));
}

/// Polls until `check` returns a value. Its last error, which describes what it saw, appears in the failure.
#[track_caller]
pub fn poll<T>(check: impl FnMut() -> Result<T, String>) -> T {
    poll_within(TIMEOUT, check)
}

/// [`poll`] with another time limit.
#[track_caller]
pub fn poll_within<T>(limit: Duration, mut check: impl FnMut() -> Result<T, String>) -> T {
    let start = Instant::now();
    loop {
        match check() {
            Ok(value) => return value,
            Err(seen) => std::thread::sleep(next_pause(start, limit, &seen)),
        }
    }
}

/// [`until`] for async tests.
#[cfg(feature = "tokio")]
pub async fn until_async(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    poll_async(async || holds().await.then_some(()).ok_or_else(|| what.to_owned())).await;
}

/// [`poll`] for async tests.
#[cfg(feature = "tokio")]
pub async fn poll_async<T>(check: impl AsyncFnMut() -> Result<T, String>) -> T {
    poll_within_async(TIMEOUT, check).await
}

/// [`poll_within`] for async tests.
#[cfg(feature = "tokio")]
pub async fn poll_within_async<T>(limit: Duration, mut check: impl AsyncFnMut() -> Result<T, String>) -> T {
    let start = Instant::now();
    loop {
        match check().await {
            Ok(value) => return value,
            Err(seen) => tokio::time::sleep(next_pause(start, limit, &seen)).await,
        }
    }
}

/// Pauses grow with the wait, so that quick changes are seen at once and long waits cost little CPU time.
#[track_caller]
fn next_pause(start: Instant, limit: Duration, seen: &str) -> Duration {
    let waited = start.elapsed();
    assert!(waited < limit, "timed out after {limit:?}: {seen}");
    (waited / 16).clamp(Duration::from_millis(5), Duration::from_millis(100))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "timed out after 20ms: still starting")]
    fn a_wait_that_times_out_fails_with_what_it_last_saw() {
        poll_within(Duration::from_millis(20), || Err::<(), _>("still starting".to_owned()));
    }
}
