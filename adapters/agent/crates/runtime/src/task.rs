//! Spawns tasks as boxed futures. Tokio compiles several thousand lines of code for each type that it spawns.

use std::pin::Pin;

use tokio::task::JoinHandle;

/// An `async fn` is compiled again in every crate that awaits it, along with everything that it awaits. A large one
/// that other crates call returns this type instead, so that it is compiled once.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Prepares a future for a `JoinSet`.
pub fn boxed<'a, T: Send + 'a>(future: impl Future<Output = T> + Send + 'a) -> BoxFuture<'a, T> {
    let future = Box::pin(future);
    super::env::simulated!(process => crate::simulation::wrap_task(process, future));
    future
}

/// Replaces `tokio::spawn` in the agent.
pub fn spawn<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(boxed(future))
}

// `tokio::select!`, except that the seed of a simulation picks among the branches that are ready.
#[cfg(not(feature = "simulation"))]
pub use tokio::select;

#[cfg(feature = "simulation")]
pub use crate::seeded_select as select;
