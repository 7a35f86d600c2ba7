//! The client library's elections at agents. What requests a lock from an agent is the library's own code, in `ballots` and
//! `semaphore`; what that uses of the rest of the library is here, under the same names, with streams of the simulator in place
//! of HTTP over TCP.

#[path = "../../../../adapters/client/src/discovery/error.rs"]
#[allow(dead_code, unreachable_pub, reason = "only elections are tried")]
pub(crate) mod error;
pub(crate) mod store;

use tidings_core::discovery::Outcome;

/// The outcome that the core gets for an error.
pub(crate) fn outcome(error: &error::Error) -> Outcome {
    error.outcome()
}
