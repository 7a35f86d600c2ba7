//! In-memory networks and connections, for tests in virtual time and for custom transports.
//!
//! Members on a `Network` use no real sockets. If you pause tokio's clock, a test can skip through long waits:
//!
//! ```
//! use std::time::Duration;
//! use tidings_core::{Config, Status};
//! use tidings_tokio::memory::Network;
//! use tidings_tokio::{Options, node};
//!
//! # #[tokio::main(flavor = "current_thread", start_paused = true)]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! // In a `#[tokio::test(start_paused = true)]`:
//! let network = Network::new();
//! let config = |name| Config::lan(name, ([0, 0, 0, 0], 7946).into());
//! let (a, _, task) = node(config("a"), Options::default(), network.host([10, 0, 0, 1]))?;
//! tokio::spawn(task);
//! let (b, _, task) = node(config("b"), Options::default(), network.host([10, 0, 0, 2]))?;
//! tokio::spawn(task);
//!
//! b.join(vec!["10.0.0.1".into()], false).await?;
//! b.shutdown().await?;
//! tokio::time::sleep(Duration::from_secs(60)).await;
//! assert_eq!(a.view().get("b").map(|member| member.status()), Some(Status::Failed));
//! # Ok(())
//! # }
//! ```
//!
//! A `Network` does not simulate latency or packet loss. To inject faults, use `tidings-sim`.

#[cfg(feature = "rt")]
mod network;
mod pipe;

#[cfg(feature = "rt")]
pub use self::network::{Host, MemoryDatagrams, MemoryListener, Network};
pub use self::pipe::Pipe;
