//! What a program does when, that registers itself with a store or leads others by one: state machines without I/O.
//!
//! A store keeps registrations and seats for as long as it is told so often enough: etcd, ZooKeeper, Consul, an agent.
//! [`Registrar`] keeps one registration there, [`Candidate`] stands for an election and knows how long it may believe that
//! it leads. Both say what to ask the store for, are told what came of it, and do the rest by the clock that they are
//! given. The client library drives them; the simulator does the same in virtual time.
//!
//! The law is that of a [`Node`](crate::Node): hand in what happened, take out what there is to do until there is
//! nothing more, come back at `poll_timeout` at the latest. Superfluous calls are harmless.
//!
//! The rules, with their bounds: `core/docs/discovery.md`.

mod backoff;
mod candidate;
mod keeper;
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
pub use self::keeper::Keeper;
#[doc(hidden)]
pub use self::keeper::Link;
#[doc(hidden)]
pub use self::keeper::Upkeep;
pub use self::keeper::{Registrar, RegistrationRequest, RegistrationStatus};

/// What came of a request to a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It was done.
    Done,
    /// What the request is about is not there any more: the lease, the record or the seat.
    Gone,
    /// The store says no, and would say so again: credentials, a quota, a name it does not take.
    Refused,
    /// There is no answer, or none that counts. The request may have been carried out.
    Failed,
}

/// An answer that takes longer than this is none. With the longest pause between attempts it bounds how soon a store
/// that is back is asked again.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// Time between attempts at what a store refuses.
const REFUSED_PAUSE: Duration = Duration::from_secs(30);
