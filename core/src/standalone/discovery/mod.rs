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
//! # Guarantees
//!
//! - A running program's registration is restored within 5 s after the store recovers, provided that the store then
//!   responds within 0.2 s.
//! - At most one leader is active at a time, and a lock that allows several holders never has more holders than it
//!   allows. This requires that the store loses no confirmed writes, and that no clock runs more than 10% fast or slow.
//! - Every leader gets a larger fencing token than the previous leader. This requires that the store's index never goes
//!   backward, not even when the store loses data.
//!
//! The simulations in `sim/tests/discovery` check these guarantees while programs, agents, the store and the network
//! fail at each stage of a renewal. They also introduce deliberate bugs, such as a lock delay that is too short, and
//! check that each one is detected.
//!
//! # Renewals and retries
//!
//! Both state machines renew several times per TTL, so that one lost request does not cost them the lease.
//!
//! | Parameter | Value |
//! |---|---|
//! | Renewal interval of a registration | A third of the TTL, or the client's `check_interval` if that is shorter |
//! | Renewal interval of a candidate | A fifth of the TTL |
//! | Request timeout | 4 s, or the renewal interval if that is shorter |
//! | Retry after a failure | See [`Backoff`]. A leader retries a renewal after a fifth of its TTL at most |
//! | Retry after the store rejects a request | 30 s |
//!
//! A client that cannot deregister lets the registration expire. A candidate that cannot release its lease keeps trying
//! for an hour.
//!
//! Candidates form a queue in the store, and the first one leads. A candidate can reach the front with a lease that it
//! has not renewed recently, for example after a pause or an outage. If its last renewal is older than two fifths of
//! the TTL, it renews the lease before it starts to lead.
//!
//! # How a lease ends
//!
//! Tidings agents and ZooKeeper end a lease one TTL after they received the last renewal, or when the leader releases
//! it. The next candidate can lead immediately.
//!
//! etcd and Consul can end a lease while the holder's job is still running, so the next candidate must wait until the
//! old leader is certain to have stopped. On etcd, it watches the leader's renewals. Consul ends a session when its
//! node fails or leaves, or when a check turns critical, so the session has a lock delay.
//! `adapters/agent/docs/locks.md#lock-timing` has the resulting failover times.
//!
//! A leader whose lease has already ended still resigns once its job has stopped, so that its successor does not have
//! to wait for the rest of the TTL.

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
