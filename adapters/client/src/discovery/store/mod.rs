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
mod turns;
#[cfg(feature = "zookeeper")]
#[allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "it needs a real server")]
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

/// An opaque ID that a discovery backend ([`Store`]) assigns to a service registration or an election candidate. The
/// library passes the ID back to renew or remove that registration or candidate.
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

/// A counter that advances when the data in a discovery backend ([`Store`]) changes. Pass the last version you saw to
/// [`Store::read`] to wait for the next change. The counter decreases only if the backend loses its data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version(pub u64);

/// A backend that stores service registrations. Pass an implementation to
/// [`Discovery::with_store`](super::Discovery::with_store).
///
/// Methods may be called concurrently, and their futures may be dropped at any time, for example on a timeout. If the
/// store has several servers, a dropped future may mean that the current server hangs, so the next call should try a
/// different one.
///
/// Return [`Error::Unreachable`] to have the library retry soon, or [`Error::Refused`] to have it report the error to
/// the application.
///
/// This example serves a fixed list of instances:
///
/// ```
/// use std::time::Duration;
/// use tidings_client::discovery::store::{Boxed, Lease, Store, Version};
/// use tidings_client::discovery::{Discovery, Error, Instance};
///
/// struct Fixed(Vec<Instance>);
///
/// fn no<'a, T: Send>() -> Boxed<'a, T> {
///     Box::pin(async { Err(Error::Unsupported("this list is fixed".into())) })
/// }
///
/// impl Store for Fixed {
///     fn read<'a>(&'a self, service: &'a str, after: Option<Version>) -> Boxed<'a, (Vec<Instance>, Version)> {
///         Box::pin(async move {
///             if after.is_some() {
///                 tokio::time::sleep(Duration::from_secs(55)).await; // a real store waits for a change, for up to a minute
///             }
///             let found = self.0.iter().filter(|instance| instance.service == service);
///             Ok((found.cloned().collect(), Version(1)))
///         })
///     }
///     fn services(&self) -> Boxed<'_, Vec<String>> {
///         Box::pin(async { Ok(self.0.iter().map(|instance| instance.service.clone()).collect()) })
///     }
///     fn put<'a>(&'a self, _: &'a Instance, _: Duration) -> Boxed<'a, Lease> { no() }
///     fn keep<'a>(&'a self, _: &'a Lease) -> Boxed<'a, ()> { no() }
///     fn remove<'a>(&'a self, _: &'a Lease) -> Boxed<'a, ()> { no() }
/// }
///
/// let discovery = Discovery::with_store(Fixed(vec![Instance::new("web", "web-1", "10.0.0.1", 80)]));
/// ```
pub trait Store: Send + Sync + 'static {
    /// Registers an instance, replacing any instance of the same service that has the same ID. Returns a new [`Lease`]
    /// that identifies the registration. `ttl` is how long the lease lasts unless [`keep`](Self::keep) renews it.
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
    /// To wait for a change, set `after` to the version from an earlier call. This call then waits up to a minute for
    /// the version to change before it reads the instances. The call may also return when nothing has changed, for
    /// example when the wait times out.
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
    /// A store that returns `true` must fill in an instance's `host` field if the field is empty. If the instance has a
    /// [`health_url`](Instance::health_url), the store must probe that URL instead of expecting heartbeats. The store
    /// must also either apply or reject the instance's [`check_interval`](Instance::check_interval) and
    /// [`deregister_after`](Instance::deregister_after).
    fn is_agent(&self) -> bool {
        false
    }

    /// For a store that can be simulated: a number that differs with each call, and replaces the system's randomness.
    #[doc(hidden)]
    fn next_seed(&self) -> Option<u64> {
        None
    }

    /// Returns the store's `host:port`, or `None` (the default) if it has no network address.
    ///
    /// The library uses this to choose a default host for service instances: the IP address of the local network
    /// interface that routes to the store.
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
    /// The bytes that the leader published for observers, such as its name. They are set with
    /// [`Election::proposal`](super::Election::proposal). If the leader used
    /// [`Election::address`](super::Election::address) instead, the bytes encode that address, and
    /// [`instance`](Self::instance) decodes them.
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
    /// `ttl` is how long the lease lasts unless [`hold`](Self::hold) renews it. A leader assumes that it leads for that
    /// time, even if the store revokes its lease early. After such a revocation, [`turn`](Self::turn) must therefore
    /// keep the next candidate waiting until the lease would have expired.
    fn stand<'a>(&'a self, election: &'a str, proposal: &'a [u8], ttl: Duration) -> Boxed<'a, Lease>;

    /// Waits, with no timeout, until a candidate becomes the leader. `seat` is the candidate's lease from
    /// [`stand`](Self::stand). Returns the new leader's [fencing token](Leader::token), which must be greater than the
    /// tokens of all earlier leaders.
    ///
    /// Fails with [`Error::Gone`] if the lease no longer exists.
    fn turn<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, u64>;

    /// Keeps a candidate in the election for another TTL. `seat` is the candidate's lease from [`stand`](Self::stand).
    ///
    /// The call must fail unless a quorum of the store's servers confirms that the lease exists. Without this check, a
    /// server that is cut off from the others could keep renewing a former leader's lease.
    ///
    /// Fails with [`Error::Gone`] if the lease no longer exists.
    fn hold<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()>;

    /// Withdraws a candidate. `seat` is the candidate's lease from [`stand`](Self::stand). If the candidate was the
    /// leader, the next candidate takes over immediately. This may be called after the lease has already expired.
    fn resign<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()>;

    /// Returns how long a leader can be sure, after renewing its lease, that no other candidate leads. `ttl` is the
    /// lease's time to live, which the default implementation returns unchanged. Return less if the store might let
    /// another candidate lead before the full TTL has passed.
    fn safe_time(&self, ttl: Duration) -> Duration {
        ttl
    }

    /// Returns the current leader, if any, and the current [`Version`] of the store's data. To wait for a change first,
    /// set `after` to the version from an earlier call, as with [`Store::read`].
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
