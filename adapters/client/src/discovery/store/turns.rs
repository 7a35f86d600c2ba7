//! Limits how many writes of instances a client sends to its store at the same time.
//!
//! Without a limit, a burst of requests to a slow store would all advance at the same pace, time out together and start
//! over, so that almost none would ever succeed. No fixed limit suits both a busy store and a distant one. Each timeout
//! therefore lowers the limit, and each response raises it again. A write's duration would be the wrong signal, because
//! fewer writes do not make a distant store faster. Heartbeats do not wait here.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use crate::discovery::error::Error;

/// A write waits for at most half of the time that a registration allows for a request. That time is a third of the
/// TTL, but between 1 and 4 s.
const WAIT_MIN: Duration = Duration::from_millis(500);
const WAIT_MAX: Duration = Duration::from_secs(2);

pub(super) struct Turns {
    permits: Semaphore,
    limit_max: usize,
    state: Mutex<State>,
    /// Each call of [`run`](Self::run) holds a clone.
    callers: Arc<()>,
}

struct State {
    /// The number of permits, free or taken. It is at least 1.
    limit: usize,
    /// The error of the last write, if the store was unreachable. That explains a long wait better than the queue does.
    outage: Option<Error>,
}

/// Adjusts the limit when it is dropped, because callers time out by dropping their write.
struct Turn<'a> {
    turns: &'a Turns,
    permit: Option<SemaphorePermit<'a>>,
    has_response: bool,
}

impl Turns {
    pub(super) fn new(limit: usize) -> Turns {
        let state = Mutex::new(State { limit, outage: None });
        Turns { permits: Semaphore::new(limit), limit_max: limit, state, callers: Arc::default() }
    }

    /// Waits for a turn that does not change the limit. `ttl` is that of the registration, if it is known.
    ///
    /// # Errors
    /// The turn would come so late that the request would time out while the store works on it.
    pub(super) async fn take(
        &self,
        store: &str,
        ttl: Option<Duration>,
    ) -> Result<SemaphorePermit<'_>, Error> {
        let wait = ttl.map_or(WAIT_MAX, |ttl| (ttl / 6).clamp(WAIT_MIN, WAIT_MAX));
        let late = || Error::unreachable(store, "timed out waiting for its responses to earlier requests");
        let permit = timeout(wait, self.permits.acquire()).await.ok().and_then(Result::ok);
        permit.ok_or_else(|| self.state().outage.clone().unwrap_or_else(late))
    }

    /// Runs a write in its turn, and adjusts the limit. Fails as [`take`](Self::take) does.
    pub(super) async fn run<T>(
        &self,
        store: &str,
        ttl: Option<Duration>,
        write: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let _caller = Arc::clone(&self.callers);
        let permit = Some(self.take(store, ttl).await?);
        let mut turn = Turn { turns: self, permit, has_response: false };
        let result = write.await;
        let outage = result.as_ref().err().filter(|it| matches!(it, Error::Unreachable { .. }));
        turn.has_response = outage.is_none();
        self.state().outage = outage.cloned();
        result
    }

    /// The number of writes that are running or waiting in [`run`](Self::run).
    pub(super) fn pending(&self) -> usize {
        Arc::strong_count(&self.callers) - 1
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut state = self.turns.state();
        if self.has_response {
            if state.limit < self.turns.limit_max {
                state.limit += 1;
                self.turns.permits.add_permits(1);
            }
        } else if state.limit > 1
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
    async fn the_limit_falls_with_timeouts_and_recovers_even_if_responses_are_slow() {
        let turns = Turns::new(8);
        let write = |time| {
            let write = turns.run("etcd", None, async move {
                sleep(time).await;
                Ok(())
            });
            timeout(2 * WAIT_MAX, write)
        };
        for (time, limit) in [(3 * WAIT_MAX, 1), (WAIT_MAX, 8)] {
            for _ in 0..20 {
                assert_eq!(write(time).await.is_ok(), time == WAIT_MAX);
            }
            assert_eq!((turns.permits.available_permits(), turns.pending()), (limit, 0));
        }
    }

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
