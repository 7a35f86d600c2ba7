//! Storage backends for service registrations and leader elections.
//!
//! To add a backend, implement [`Store`] and optionally [`Elections`]. Each method performs a single operation.
//! [`Discovery`](super::Discovery) handles timers, retries and change detection, so all stores behave alike. This
//! module is unrelated to the agent's KV store.

pub(super) mod agent;
pub(super) mod etcd;
#[cfg(feature = "zookeeper")]
mod exhibitor;
#[cfg(feature = "member")]
pub mod member;
pub mod memory;
pub(super) mod record;
#[cfg(feature = "zookeeper")]
pub(super) mod zookeeper;

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

pub use self::agent::lock_with_transport;
pub use self::agent::transport::{BoxFuture, Transport};
use super::error::Error;
use super::instance::Instance;

/// The boxed future that the async methods of [`Store`] and [`Elections`] return.
pub type Boxed<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// An opaque ID that a store assigns to a registration or an election candidate, used later to renew or remove it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Lease(Arc<str>);

impl Lease {
    /// Creates a lease ID from a string, in a format of the store's choice.
    pub fn new(text: impl Into<Arc<str>>) -> Lease {
        Lease(text.into())
    }

    /// Returns the lease ID as a string.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// The version of a store's data, used to wait for changes with [`Store::read`]. It never decreases unless the store
/// loses its data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version(pub u64);

/// A backend that stores service registrations. Pass an implementation to
/// [`Discovery::with_store`](super::Discovery::with_store).
///
/// Methods may be called concurrently, and their futures may be dropped at any time, for example on a timeout. If the
/// store has several servers, the call after a dropped future should try a different server.
///
/// Return [`Error::Unreachable`] to have the library retry soon, or [`Error::Refused`] to have it report the error to
/// the application.
pub trait Store: Send + Sync + 'static {
    /// Registers an instance and returns its new lease, replacing any instance of the service with the same ID. The
    /// lease expires unless [`keep`](Self::keep) renews it within each `ttl`.
    fn put<'a>(&'a self, instance: &'a Instance, ttl: Duration) -> Boxed<'a, Lease>;

    /// Renews a registration's lease for another TTL.
    ///
    /// Fails with [`Error::Gone`] if the lease or its instance no longer exists, or with [`Error::Replaced`] if another
    /// program's registration now holds the same instance ID.
    fn keep<'a>(&'a self, lease: &'a Lease) -> Boxed<'a, ()>;

    /// Deregisters the instance that belongs to `lease`. If the instance is already gone or has been replaced by
    /// another registration, succeeds without removing anything.
    fn remove<'a>(&'a self, lease: &'a Lease) -> Boxed<'a, ()>;

    /// Returns all instances of a service, in any order, and the current [`Version`] of the store's data. An unknown
    /// service yields an empty list.
    ///
    /// If `after` is set, first waits up to a minute for the version to differ from `after`. The call may also return
    /// when nothing has changed, for example when the wait times out.
    ///
    /// A version lower than `after` also counts as a change, because it means that the store has lost its data.
    fn read<'a>(&'a self, service: &'a str, after: Option<Version>) -> Boxed<'a, (Vec<Instance>, Version)>;

    /// Returns the names of all services, sorted.
    fn services(&self) -> Boxed<'_, Vec<String>>;

    /// Returns the store's implementation of leader elections, or `None` (the default) if it does not support them.
    fn ballots(&self) -> Option<&dyn Elections> {
        None
    }

    /// Validates an instance against the store's limits, without contacting the store. The default accepts every
    /// instance.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the store would reject the instance.
    fn check(&self, _instance: &Instance) -> Result<(), Error> {
        Ok(())
    }

    /// Returns whether the store is an agent: a backend that runs health checks itself, as Tidings and Consul do. The
    /// default is `false`.
    ///
    /// A store that returns `true` must supply the host of an instance that has none, and probe
    /// [`health_url`](Instance::health_url) instead of expecting heartbeats. It must also either apply or reject the
    /// instance's [`check_interval`](Instance::check_interval) and [`deregister_after`](Instance::deregister_after).
    fn is_agent(&self) -> bool {
        false
    }

    /// Returns the store's `host:port`, or `None` (the default) if it has no network address. If a registration has no
    /// host, the library registers the local IP address that this machine uses to reach the returned address.
    fn address(&self) -> Option<String> {
        None
    }

    /// If the store [is an agent](Self::is_agent), lists the instances registered directly with that agent, rather than
    /// those of the whole cluster. Otherwise, returns `None` (the default).
    fn local(&self) -> Option<Boxed<'_, Vec<Instance>>> {
        None
    }

    /// Returns a store for querying the named datacenter, or `None` (the default) if this store does not support
    /// datacenters.
    fn elsewhere(&self, _datacenter: &str) -> Option<Arc<dyn Store>> {
        None
    }
}

/// The leader of an election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    /// The value that the leader published with [`Election::proposal`](super::Election::proposal). If the leader
    /// published an address instead, decode this value with [`instance`](Self::instance).
    pub proposal: Vec<u8>,
    /// The fencing token, a number that increases with each new leader. Compare tokens to reject writes from former
    /// leaders.
    pub token: u64,
}

/// The operations that a [`Store`] provides to support leader elections. Each election is a queue of candidates, and
/// the first candidate is the leader.
pub trait Elections: Send + Sync {
    /// Adds a candidate to the end of the election's queue, and returns the candidate's lease. `proposal` is the value
    /// that observers see while this candidate leads.
    ///
    /// The lease expires unless [`hold`](Self::hold) renews it within each `ttl`. If the store can revoke a lease
    /// early, [`turn`](Self::turn) must still keep the next candidate waiting until the lease would have expired.
    fn stand<'a>(&'a self, election: &'a str, proposal: &'a [u8], ttl: Duration) -> Boxed<'a, Lease>;

    /// Waits, with no timeout, until the candidate with the lease `seat` becomes the leader. Returns a fencing token
    /// greater than all earlier tokens.
    ///
    /// Fails with [`Error::Gone`] if the lease no longer exists.
    fn turn<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, u64>;

    /// Renews the candidate's lease `seat` for another TTL. The call must fail unless a quorum of the store's servers
    /// confirms that the lease exists. Otherwise, a leader could keep renewing at a partitioned server after it has
    /// been replaced.
    ///
    /// Fails with [`Error::Gone`] if the lease no longer exists.
    fn hold<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()>;

    /// Withdraws a candidate. If it was the leader, the next candidate takes over immediately. This may be called after
    /// the lease has already expired.
    fn resign<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()>;

    /// Returns how long leadership is guaranteed to stay exclusive after the leader renews a lease with this `ttl`. The
    /// default is `ttl`. Return less if the store might let another candidate lead before the full TTL has passed.
    fn safe_time(&self, ttl: Duration) -> Duration {
        ttl
    }

    /// Returns the current leader, if any, and the current [`Version`] of the store's data. If `after` is set, first
    /// waits for the version to differ from `after`, as [`Store::read`] does.
    fn leader<'a>(
        &'a self,
        election: &'a str,
        after: Option<Version>,
    ) -> Boxed<'a, (Option<Leader>, Version)>;
}

#[doc(hidden)]
pub use self::Elections as Ballots;

/// A placeholder store that fails every request with this error.
pub(super) struct Missing(pub(super) Error);

impl Missing {
    fn no<T: Send>(&self) -> Boxed<'_, T> {
        Box::pin(async { Err(self.0.clone()) })
    }
}

impl Store for Missing {
    fn put<'a>(&'a self, _: &'a Instance, _: Duration) -> Boxed<'a, Lease> {
        self.no()
    }

    fn keep<'a>(&'a self, _: &'a Lease) -> Boxed<'a, ()> {
        self.no()
    }

    fn remove<'a>(&'a self, _: &'a Lease) -> Boxed<'a, ()> {
        self.no()
    }

    fn read<'a>(&'a self, _: &'a str, _: Option<Version>) -> Boxed<'a, (Vec<Instance>, Version)> {
        self.no()
    }

    fn services(&self) -> Boxed<'_, Vec<String>> {
        self.no()
    }
}
