//! Limits how many writes of instances a client sends to its store at the same time.
//!
//! Without a limit, a burst of requests to a slow store would all advance at the same pace, time out together and start
//! over, so that almost none would ever succeed. No fixed limit suits both a busy store and a distant one, so the limit
//! follows the time that writes take. Heartbeats do not wait here.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout};

use crate::discovery::error::Error;

/// Half of the time that a registration allows for a request. That time is 4 s, or a third of a shorter TTL.
const WAIT_MAX: Duration = Duration::from_secs(2);
const INITIAL_LIMIT: usize = 16;

pub(super) struct Turns {
    permits: Semaphore,
    limit_max: usize,
    state: Mutex<State>,
}

struct State {
    /// The number of permits, free or taken. It is at least 1.
    limit: usize,
    /// The error of the last write, if the store was unreachable. That explains a long wait better than the queue does.
    outage: Option<Error>,
}

/// Permission for one write. Dropping it adjusts the limit, also if the write was canceled.
pub(super) struct Turn<'a> {
    turns: &'a Turns,
    permit: Option<SemaphorePermit<'a>>,
    started: Instant,
    /// The time that remains for a write after the longest wait.
    budget: Duration,
}

impl Turns {
    pub(super) fn new(limit_max: usize) -> Turns {
        let limit = INITIAL_LIMIT.min(limit_max);
        Turns { permits: Semaphore::new(limit), limit_max, state: Mutex::new(State { limit, outage: None }) }
    }

    /// Waits for a turn. `ttl` is that of the registration, if it is known.
    ///
    /// # Errors
    /// The turn would come so late that the request would time out while the store works on it.
    pub(super) async fn take(&self, store: &str, ttl: Option<Duration>) -> Result<Turn<'_>, Error> {
        let wait = ttl.map_or(WAIT_MAX, |ttl| WAIT_MAX.min(ttl / 6));
        let Ok(Ok(permit)) = timeout(wait, self.permits.acquire()).await else {
            let outage = self.state().outage.clone();
            return Err(outage.unwrap_or_else(|| {
                Error::unreachable(store, "timed out waiting for its responses to earlier requests")
            }));
        };
        Ok(Turn { turns: self, permit: Some(permit), started: Instant::now(), budget: wait })
    }

    /// Runs a write in its turn. Fails as [`take`](Self::take) does.
    pub(super) async fn run<T>(
        &self,
        store: &str,
        ttl: Option<Duration>,
        write: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let _turn = self.take(store, ttl).await?;
        let result = write.await;
        self.state().outage =
            result.as_ref().err().filter(|it| matches!(it, Error::Unreachable { .. })).cloned();
        result
    }

    pub(super) fn are_all_taken(&self) -> bool {
        self.permits.available_permits() == 0
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let (took, mut state) = (self.started.elapsed(), self.turns.state());
        // The limit can double before the longer queue shows in a write's time, so the two thresholds are far apart.
        if took < self.budget / 4 && state.limit < self.turns.limit_max {
            state.limit += 1;
            self.turns.permits.add_permits(1);
        } else if took > self.budget * 3 / 4
            && state.limit > 1
            && let Some(permit) = self.permit.take()
        {
            state.limit -= 1;
            permit.forget();
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_write_that_gets_no_turn_reports_an_outage_until_it_has_ended() {
        let (turns, down) = (Turns::new(1), Error::unreachable("etcd", "connection refused"));
        for (earlier, expected) in [(Err(down), "connection refused"), (Ok(()), "earlier requests")] {
            let _ = turns.run("etcd", None, async { earlier }).await;
            let slow = turns.run("etcd", None, async {
                sleep(2 * WAIT_MAX).await;
                Ok(())
            });
            let (_, waiting) = tokio::join!(biased; slow, turns.run("etcd", None, async { Ok(()) }));
            assert!(waiting.as_ref().unwrap_err().to_string().contains(expected), "{waiting:?}");
        }
    }
}
