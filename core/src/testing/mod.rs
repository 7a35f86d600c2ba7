//! Support for simulators and fuzzers.
//!
//! In every build, simulated nodes can share memory ([`ViewPool`]), start as members of an established cluster
//! ([`Node::converged`](crate::Node::converged)), and report their resource usage
//! ([`Node::holdings`](crate::Node::holdings)). Everything else requires the `testing` feature.

mod holdings;
mod pool;
mod registry;
mod warm;

#[cfg(feature = "testing")]
pub mod bugs;
#[cfg(feature = "testing")]
pub mod fuzz;
#[cfg(all(feature = "testing", debug_assertions))]
pub(crate) mod garble;
#[cfg(feature = "testing")]
pub mod rare;

pub use self::pool::ViewPool;

/// Whether this build has the hooks for deliberate bugs and rare branches.
#[cfg(feature = "testing")]
pub const HOOKS: bool = cfg!(debug_assertions);
