//! Limits how many registrations and removals a client sends to its store at the same time.
//!
//! Without a limit, a burst of requests to a slow store would all advance at the same pace, time out together and start
//! over, so that almost none would ever succeed. Heartbeats do not wait here.

use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use crate::discovery::error::Error;

/// Half of the time that a registration allows for a request. That time is 4 s, or a third of a shorter TTL.
const WAIT_MAX: Duration = Duration::from_secs(2);

pub(super) struct Turns(Semaphore);

impl Turns {
    pub(super) const fn new(concurrent_max: usize) -> Turns {
        Turns(Semaphore::const_new(concurrent_max))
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
        let turn = timeout(wait, self.0.acquire()).await.ok().and_then(Result::ok);
        turn.ok_or_else(|| Error::unreachable(store, "it is still busy with earlier requests of this client"))
    }

    pub(super) fn are_all_taken(&self) -> bool {
        self.0.available_permits() == 0
    }
}
