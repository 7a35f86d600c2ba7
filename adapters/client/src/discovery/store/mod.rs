//! Where registrations and seats are kept.
//!
//! A store is mechanical: it does one thing, and says how that went. It has no timers, tries nothing again, and compares
//! nothing; all that is done above it, once, so that stores behave alike.

pub(super) mod agent;
pub(super) mod etcd;
#[cfg(feature = "zookeeper")]
mod exhibitor;
#[cfg(feature = "member")]
pub mod member;
pub mod memory;
mod record;
#[cfg(feature = "zookeeper")]
pub(super) mod zookeeper;

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use super::error::Error;
use super::instance::Instance;

/// What a store's method returns: a future of its result.
pub type Boxed<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// What a store needs to find a record or a seat again: text of its own.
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

/// A state of a store. Later ones are greater, unless the store has lost its memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version(pub u64);

/// Keeps registrations.
///
/// Methods may be called side by side. Their futures may be dropped at any time, as they are when an answer takes too
/// long: then the next call should try another address, if there are several.
///
/// An [`Error::Unreachable`] is tried again soon, an [`Error::Refused`] is told to the program.
pub trait Store: Send + Sync + 'static {
    /// Writes an instance on a new lease, in the place of an earlier one with its ID. The store forgets it `ttl` after the
    /// last [`keep`](Self::keep).
    fn put<'a>(&'a self, instance: &'a Instance, ttl: Duration) -> Boxed<'a, Lease>;

    /// Renews a lease.
    ///
    /// [`Error::Gone`]: the lease or what was written on it is not there any more, whoever has ended it.
    /// [`Error::Replaced`]: another program has put an instance with the same ID since, and keeps it.
    fn keep<'a>(&'a self, lease: &'a Lease) -> Boxed<'a, ()>;

    /// Takes away what was written on a lease, and nothing that has replaced it. That it is not there any more is no error.
    fn remove<'a>(&'a self, lease: &'a Lease) -> Boxed<'a, ()>;

    /// All instances of a service, in any order; none is no error. With `after` it waits for another state than that one,
    /// a minute at most, and may return the same one.
    ///
    /// A state that is smaller than `after` is another one: the store has lost its memory.
    fn read<'a>(&'a self, service: &'a str, after: Option<Version>) -> Boxed<'a, (Vec<Instance>, Version)>;

    /// The names of all services, sorted.
    fn services(&self) -> Boxed<'_, Vec<String>>;

    /// What elections are held with. `None`: this store has none.
    fn ballots(&self) -> Option<&dyn Elections> {
        None
    }

    /// Whether this store could keep an instance, as far as can be said without asking it.
    ///
    /// # Errors
    /// [`Error::Invalid`] with the part that it would not take.
    fn check(&self, _instance: &Instance) -> Result<(), Error> {
        Ok(())
    }

    /// Whether it is the agent of a node: it knows where its instances are if they have no host, and asks them at their
    /// [`health_url`](Instance::health_url) rather than wait for signs of life.
    fn is_agent(&self) -> bool {
        false
    }

    /// `host:port` of the store. Instances without a host get the address of this machine from which it is reached.
    fn address(&self) -> Option<String> {
        None
    }

    /// All instances of the agent that the store speaks to. `None`: it speaks to no agent.
    fn local(&self) -> Option<Boxed<'_, Vec<Instance>>> {
        None
    }

    /// The store of another data centre. `None`: there are none.
    fn elsewhere(&self, _datacenter: &str) -> Option<Arc<dyn Store>> {
        None
    }
}

/// Who leads, and what for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    /// What it stood with.
    pub proposal: Vec<u8>,
    /// Grows with every leader.
    pub token: u64,
}

/// Keeps the seats of elections: candidates in a row, of which the first one leads.
pub trait Elections: Send + Sync {
    /// Takes a seat behind all others. The store frees it `ttl` after the last [`hold`](Self::hold), and never earlier.
    fn stand<'a>(&'a self, election: &'a str, proposal: &'a [u8], ttl: Duration) -> Boxed<'a, Lease>;

    /// Waits until a seat is the first one, for as long as that takes: the token, greater than all before it.
    ///
    /// [`Error::Gone`]: the seat is not there any more.
    fn turn<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, u64>;

    /// Renews a seat. It counts only if a quorum of the store has the seat: a member that is cut off must not say so.
    ///
    /// [`Error::Gone`]: the seat is not there any more.
    fn hold<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()>;

    /// Gives a seat up, so that the next one leads at once.
    fn resign<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()>;

    /// For how long after a renewal nobody else can have a seat, whatever becomes of it; `ttl`, unless the store may end a
    /// seat earlier.
    fn safe_time(&self, ttl: Duration) -> Duration {
        ttl
    }

    /// Who sits in front. With `after` it waits for another state, as [`Store::read`] does.
    fn leader<'a>(
        &'a self,
        election: &'a str,
        after: Option<Version>,
    ) -> Boxed<'a, (Option<Leader>, Version)>;
}

#[doc(hidden)]
pub use self::Elections as Ballots;

/// In place of a store that there is not: it says why.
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
