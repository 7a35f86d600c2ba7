//! How requests reach an agent, and the clock that times them. Simulations replace both to run elections in virtual time.

use std::pin::Pin;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::Method;
use tidings_net::http::{Client, HttpError, Reply};

#[doc(hidden)]
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

#[doc(hidden)]
pub trait Transport: Send + Sync {
    /// Sends a request to the agent at this index in the list of hosts. `path` includes the query.
    fn send<'a>(
        &'a self,
        agent: usize,
        method: Method,
        path: &'a str,
        body: Bytes,
        time_limit: Duration,
    ) -> BoxFuture<'a, Result<Reply, HttpError>>;

    fn sleep(&self, duration: Duration) -> BoxFuture<'_, ()>;

    fn now(&self) -> Instant;
}

/// Real HTTP connections, one client for each agent, and tokio's clock.
pub(super) struct Http(pub(super) Vec<Client>);

impl Transport for Http {
    fn send<'a>(
        &'a self,
        agent: usize,
        method: Method,
        path: &'a str,
        body: Bytes,
        time_limit: Duration,
    ) -> BoxFuture<'a, Result<Reply, HttpError>> {
        Box::pin(self.0[agent].send(method, path, body, time_limit))
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'_, ()> {
        Box::pin(tokio::time::sleep(duration))
    }

    fn now(&self) -> Instant {
        tokio::time::Instant::now().into_std()
    }
}
