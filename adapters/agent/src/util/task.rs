//! Spawns tasks as boxed futures. Tokio compiles several thousand lines of code for each type that it spawns.

use std::pin::Pin;

use tokio::task::JoinHandle;

/// Prepares a future for a `JoinSet`.
pub(crate) fn boxed<'a, T>(
    future: impl Future<Output = T> + Send + 'a,
) -> Pin<Box<dyn Future<Output = T> + Send + 'a>> {
    Box::pin(future)
}

/// Replaces `tokio::spawn` in the agent.
pub(crate) fn spawn<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(boxed(future))
}
