//! Hedged requests: a slow request is also sent to other members, and the client moves to the one that responds first.
//!
//! The copies use spare connections. Dropping the current connection instead would slow every request down when all members
//! are merely busy.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use tokio::time::{Instant, timeout_at};

use super::{Attempt, Client, RetryPolicy, ServerConnection};
use crate::etcd::channel::{Requests, ResponseStream};
use crate::etcd::error::EtcdError;
use crate::etcd::race::first_success;

/// How long a request waits for a response before the next copy is sent.
const DELAY: Duration = Duration::from_millis(500);
/// Maximum number of copies. They span an etcd leader election, which takes 1 to 2 s by default.
const COPIES: usize = 7;

impl Client {
    /// A client on the same connection for small, urgent requests, such as lease renewals. If a retryable request has no
    /// response after half a second, a copy goes to the next member, and the first response counts.
    ///
    /// Waiting for a timeout would take too long: a paused member accepts connections but never responds, and the other
    /// members lose the requests that they forward to a paused etcd leader.
    #[must_use]
    pub fn hedged(&self) -> Client {
        Client { inner: self.inner.clone(), is_hedged: true }
    }

    pub(super) async fn with_hedging<A: Message + Default>(
        &self,
        method: &str,
        message: &Bytes,
        requests: Requests,
        retry: RetryPolicy,
        deadline: Instant,
    ) -> Result<(A, ResponseStream), EtcdError> {
        let (first, count) = (*self.inner.endpoint.borrow(), self.inner.config.endpoints.len());
        // Only the original request reports an outage, because its error covers all members. A rejection is a response.
        let attempts = (0..=COPIES).map(|copy| async move {
            if copy == 0 {
                return match self.with_retries(method, message, requests, retry, deadline).await {
                    Err(error @ EtcdError::Away(_)) => Err(Some(error)),
                    response => Ok((response, None)),
                };
            }
            let link = timeout_at(deadline, self.link_to((first + copy) % count)).await;
            let link = link.ok().flatten().ok_or(None)?;
            match self.attempt_at(&link, method, message, requests, retry, deadline).await {
                Ok(response) => Ok((Ok(response), Some(link))),
                Err(Attempt::Last(error)) => Ok((Err(error), None)),
                Err(Attempt::Again(_)) => Err(None),
            }
        });
        let (response, winner) = first_success(attempts, DELAY).await.map_err(|errors| {
            let outage = errors.into_iter().flatten().next();
            outage.unwrap_or_else(|| EtcdError::Away("timed out waiting for a response".to_owned()))
        })?;
        if let Some(link) = winner {
            // The canceled copies have marked their connections as slow, and one of them may have used this one.
            link.is_left.store(false, Relaxed);
            // The lock is taken while another request connects. That request then chooses the member.
            if let Ok(mut state) = self.inner.state.try_lock() {
                self.inner.switch_to(&mut state, link);
            }
        }
        response
    }

    /// A connection to the endpoint with this index. `None`: the member is unavailable.
    async fn link_to(&self, endpoint: usize) -> Option<Arc<ServerConnection>> {
        let current = self.inner.state.try_lock().ok().and_then(|state| state.link.clone());
        if let Some(link) = current.filter(|link| link.endpoint == endpoint && link.is_good()) {
            return Some(link);
        }
        let mut spare = self.inner.spares[endpoint].lock().await;
        if !spare.as_ref().is_some_and(|link| link.is_good()) {
            *spare = self.open(endpoint).await.ok().map(Arc::new);
        }
        spare.clone()
    }
}
