//! Support for simulators, fuzzing and the proof of the simulator's invariants.
//!
//! What simulators need is part of every build: nodes that share memory ([`ViewPool`]), that start in the middle of a
//! cluster ([`Node::converged`](crate::Node::converged)), and that report their resource usage
//! ([`Node::holdings`](crate::Node::holdings)). The rest exists with the feature `testing` alone.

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
