//! Storage back ends for registrations and elections.
//!
//! A store performs one operation and returns its result. Timers, retries and comparisons are implemented once, above it,
//! so that all stores behave alike. The backends of the agent's key-value store are in the agent's own module `store`.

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

/// What a store's method returns: a future of its result.
pub type Boxed<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// An opaque text by which a store finds a registration or a candidacy again.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Lease(Arc<str>);

impl Lease {
    /// A lease with this text.
    pub fn new(text: impl Into<Arc<str>>) -> Lease {
        Lease(text.into())
    }

    /// The text it was made with.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// The version of a store's state. It only grows, unless the store loses its data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version(pub u64);

/// Stores registrations.
///
/// Methods may be called concurrently. Their futures may be dropped at any time, as they are when an answer takes too
/// long: then the next call should try another address, if there are several.
///
/// An [`Error::Unreachable`] is retried soon, an [`Error::Refused`] is reported to the program.
pub trait Store: Send + Sync + 'static {
    /// Registers an instance on a new lease, replacing an earlier one with its ID. It expires `ttl` after the last
    /// [`keep`](Self::keep).
    fn put<'a>(&'a self, instance: &'a Instance, ttl: Duration) -> Boxed<'a, Lease>;

    /// Renews a lease.
    ///
    /// [`Error::Gone`]: the lease or its record no longer exists, for any reason.
    /// [`Error::Replaced`]: another program has put an instance with the same ID since, and keeps it.
    fn keep<'a>(&'a self, lease: &'a Lease) -> Boxed<'a, ()>;

    /// Deregisters the instance of a lease, but not one that replaced it. A missing instance is no error.
    fn remove<'a>(&'a self, lease: &'a Lease) -> Boxed<'a, ()>;

    /// All instances of a service, in any order; none is no error. With `after` it waits for a different version, a
    /// minute at most, and may return the same one.
    ///
    /// A version smaller than `after` counts as different: the store has lost its data.
    fn read<'a>(&'a self, service: &'a str, after: Option<Version>) -> Boxed<'a, (Vec<Instance>, Version)>;

    /// The names of all services, sorted.
    fn services(&self) -> Boxed<'_, Vec<String>>;

    /// The store's leader elections. `None`: it does not support them.
    fn ballots(&self) -> Option<&dyn Elections> {
        None
    }

    /// Checks, without a request, that the store can hold an instance.
    ///
    /// # Errors
    /// [`Error::Invalid`] with the part that it would reject.
    fn check(&self, _instance: &Instance) -> Result<(), Error> {
        Ok(())
    }

    /// Whether the store is a node's agent: it fills in missing hosts, and probes [`health_url`](Instance::health_url)
    /// instead of expecting heartbeats. An agent must also apply the instance's
    /// [`check_interval`](Instance::check_interval) and [`deregister_after`](Instance::deregister_after), or reject
    /// them.
    fn is_agent(&self) -> bool {
        false
    }

    /// `host:port` of the store. Instances without a host get the address of this machine from which it is reached.
    fn address(&self) -> Option<String> {
        None
    }

    /// All instances registered at the agent. `None`: the store is not an agent.
    fn local(&self) -> Option<Boxed<'_, Vec<Instance>>> {
        None
    }

    /// The store of another datacenter. `None`: there are none.
    fn elsewhere(&self, _datacenter: &str) -> Option<Arc<dyn Store>> {
        None
    }
}

/// The leader of an election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    /// The value that it proposed. If it published an address, [`instance`](Self::instance) decodes this value.
    pub proposal: Vec<u8>,
    /// The fencing token. It grows with every leader.
    pub token: u64,
}

/// Leader elections: each is a queue of candidates, and the first one leads.
pub trait Elections: Send + Sync {
    /// Joins an election at the end of the queue. The lease expires `ttl` after the last [`hold`](Self::hold). If the store
    /// can end it earlier, [`turn`](Self::turn) must keep the next candidate waiting until then.
    fn stand<'a>(&'a self, election: &'a str, proposal: &'a [u8], ttl: Duration) -> Boxed<'a, Lease>;

    /// Waits, without a time-out, until the candidate leads. Returns a fencing token greater than all earlier ones.
    ///
    /// [`Error::Gone`]: the lease no longer exists.
    fn turn<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, u64>;

    /// Renews a candidacy. It must succeed only if a quorum has the lease, never at a partitioned member.
    ///
    /// [`Error::Gone`]: the lease no longer exists.
    fn hold<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()>;

    /// Withdraws a candidate, so that the next one leads at once. A leader's lease may already be gone.
    fn resign<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()>;

    /// How long after a renewal no other candidate can lead: `ttl`, unless the store may end a lease earlier.
    fn safe_time(&self, ttl: Duration) -> Duration {
        ttl
    }

    /// The current leader. With `after` it waits for another state, as [`Store::read`] does.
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
