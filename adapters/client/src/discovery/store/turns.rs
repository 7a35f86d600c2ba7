//! Limits how many writes of instances a client sends to its store at the same time.
//!
//! Without a limit, a burst of requests to a slow store would all advance at the same pace, time out together and start
//! over, so that almost none would ever succeed. Heartbeats do not wait here.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use crate::discovery::error::Error;

/// Half of the time that a registration allows for a request. That time is 4 s, or a third of a shorter TTL.
const WAIT_MAX: Duration = Duration::from_secs(2);

pub(super) struct Turns {
    permits: Semaphore,
    /// The error of the last write, if the store was unreachable. That explains a long wait better than the queue does.
    outage: Mutex<Option<Error>>,
}

impl Turns {
    pub(super) fn new(concurrent_max: usize) -> Turns {
        Turns { permits: Semaphore::new(concurrent_max), outage: Mutex::default() }
    }

    /// Waits for a turn, which lasts until the permit is dropped. `ttl` is that of the registration, if it is known.
    ///
    /// # Errors
    /// The turn would come so late that the request would time out while the store works on it.
    pub(super) async fn take(
        &self,
        store: &str,
        ttl: Option<Duration>,
    ) -> Result<SemaphorePermit<'_>, Error> {
        let wait = ttl.map_or(WAIT_MAX, |ttl| WAIT_MAX.min(ttl / 6));
        let busy = || Error::unreachable(store, "it is still busy with earlier requests of this client");
        let turn = timeout(wait, self.permits.acquire()).await.ok().and_then(Result::ok);
        turn.ok_or_else(|| self.outage().clone().unwrap_or_else(busy))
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
        *self.outage() = result.as_ref().err().filter(|it| matches!(it, Error::Unreachable { .. })).cloned();
        result
    }

    pub(super) fn are_all_taken(&self) -> bool {
        self.permits.available_permits() == 0
    }

    fn outage(&self) -> MutexGuard<'_, Option<Error>> {
        self.outage.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_write_that_gets_no_turn_reports_an_outage_until_it_has_ended() {
        let (turns, down) = (Turns::new(1), Error::unreachable("etcd", "connection refused"));
        for (earlier, expected) in [(Err(down), "connection refused"), (Ok(()), "still busy")] {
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
