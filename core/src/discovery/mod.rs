//! Service registration and leader election against a store, as state machines without I/O.
//!
//! A store (etcd, ZooKeeper, Consul, an agent) holds leases for as long as they are renewed. [`Registrar`] maintains
//! one registration; [`Candidate`] takes part in an election and tracks how long it may safely lead. Both emit
//! requests, and take the outcomes and the time as input. The client library drives them, and so does the simulator in
//! virtual time.
//!
//! Drive them like a [`Node`](crate::Node): pass inputs, drain the requests, and come back no later than
//! `poll_timeout`. Superfluous calls are harmless.
//!
//! The rules, with their bounds: `core/docs/discovery.md`.

mod backoff;
mod candidate;
mod registrar;
#[cfg(test)]
mod tests;

use core::time::Duration;

pub use self::backoff::Backoff;
#[doc(hidden)]
pub use self::candidate::Bid;
#[doc(hidden)]
pub use self::candidate::Standing;
pub use self::candidate::{Candidate, ElectionRequest, ElectionState};
#[doc(hidden)]
#[allow(deprecated)]
pub use self::registrar::Keeper;
#[doc(hidden)]
pub use self::registrar::Link;
#[doc(hidden)]
pub use self::registrar::Upkeep;
pub use self::registrar::{Registrar, RegistrationRequest, RegistrationStatus};

/// The outcome of a request to a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It was done.
    Done,
    /// The lease or the record no longer exists.
    Gone,
    /// The store rejected it and would do so again: credentials, a quota, an invalid name.
    Refused,
    /// There is no answer, or none that counts. The request may have been carried out.
    Failed,
}

/// Together with the longest back-off, this bounds how soon a recovered store is contacted again.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// Pause before a refused request is retried.
const REFUSED_PAUSE: Duration = Duration::from_secs(30);
