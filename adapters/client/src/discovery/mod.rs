//! Service registration, watches, load balancing and leader election, with a choice of backends.
//!
//! A server registers its service once, and the library keeps the service registered for as long as the program runs.
//! Clients watch the service's instances and balance their requests across them. Programs can also elect a leader.
//!
//! The backend that holds the registrations is called a *store*. You select it by passing a URL to [`Discovery::open`]:
//!
//! | URL | Store |
//! |---|---|
//! | `tidings://127.0.0.1:8500`, `consul://...?token=...&dc=...` | A Tidings or Consul agent |
//! | `etcd://a:2379,b:2379/PREFIX` | etcd |
//! | `zookeeper://a:2181,b:2181/PREFIX` | ZooKeeper (requires the `zookeeper` feature) |
//! | `exhibitor://host:8080/exhibitor/v1/cluster/list` | ZooKeeper managed by Exhibitor (requires the `zookeeper` feature) |
//!
//! # Example
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use tidings_client::discovery::{Discovery, Registration};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let discovery = Discovery::open("tidings://127.0.0.1:8500")?;
//!
//! // In the server: register an instance of `web`.
//! let web = discovery.register(Registration::new("web", 8080).attribute("version", "2"))?;
//!
//! // In the client: watch `web`, and pick an instance to call.
//! let mut others = discovery.watch("web");
//! others.wait_for_instances(1, Duration::from_secs(10)).await?;
//! let picker = others.picker();
//! if let Some((instance, report)) = picker.pick() {
//!     println!("calling {}", instance.addr());
//!     report.succeeded(); // or `failed()`, to avoid this instance for a while
//! }
//! web.leave().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Failures
//!
//! Registrations ([`ServiceHandle`]), watches ([`Watch`]) and leaders ([`Leadership`]) handle failures as follows.
//!
//! **The store does not respond.** A registration's status becomes [`Doubtful`](RegistrationStatus), and the service is
//! registered again when the store recovers. A watch reports [`Stale`](Event::Stale) and keeps its last list of
//! instances. A leader continues to lead until [`valid_until`](Leadership::valid_until).
//!
//! **The store loses its data.** Registrations are restored within 5 s, and watches report any changes. A leader loses
//! its leadership.
//!
//! **The store rejects a request.** For a registration, [`accepted`](ServiceHandle::accepted) returns the reason, and
//! the library retries every 30 s. A watch ends with the error. In an election, [`lead`](Election::lead) returns the
//! error.
//!
//! **Another program registers the same ID.** The older registration reports [`Replaced`](Error::Replaced), and is
//! restored when the newer registration ends. Watches report the change.
//!
//! **Your process is paused.** When the process resumes, its registrations are restored immediately and its watches
//! report what changed. A leader loses its leadership if the pause was too long.
//!
//! To run code when the connection to the store is lost, use [`Registration::on_disconnect`] or
//! [`Election::on_disconnect`].
//!
//! # Custom stores
//!
//! To add a backend, implement [`store::Store`]. A store only has to read and write records, because
//! `tidings_core::discovery` schedules the renewals and retries for every store.

mod address;
mod clock;
mod disconnect;
mod election;
#[cfg(feature = "tower")]
mod endpoints;
mod error;
mod feed;
mod health;
mod host;
mod instance;
mod latest;
mod leaders;
mod open;
mod picker;
mod polled;
mod query;
mod registered;
mod rotation;
pub mod store;
mod timing;
mod view;
mod watch;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use tokio::time::{Instant, timeout};

pub use self::election::{Election, Leadership, Lost};
#[cfg(feature = "tower")]
pub use self::endpoints::Endpoints;
pub use self::error::Error;
use self::feed::Feed;
use self::health::HealthServer;
pub use self::instance::{Health, Instance, Registration, Weights};
pub use self::leaders::Leaders;
pub use self::picker::{Picker, Report};
pub use self::query::Query;
#[doc(hidden)]
pub use self::registered::Link;
#[doc(hidden)]
#[allow(deprecated)]
pub use self::registered::Registered;
use self::registered::WeakRegistration;
pub use self::registered::{RegistrationStatus, ServiceHandle};
pub use self::store::Leader;
use self::store::Store;
use self::view::Found;
pub use self::view::View;
pub use self::watch::{Event, Watch};

/// How long an exiting program waits for the store.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time-out of a single read: longer than any store needs to report its own error.
const ANSWER_TIME: Duration = Duration::from_secs(10);
/// Time-out of a blocking read. Stores wait up to a minute for a change, some a little longer.
const READ_TIME: Duration = Duration::from_secs(75);
/// Minimum time between the starts of two reads. The next read returns the changes in between.
const PACE: Duration = Duration::from_millis(20);

/// A service discovery client for one store (a backend such as a Tidings agent or etcd). Use it to register services,
/// find their instances and elect leaders.
///
/// Clones share their state. Multiple watches of the same service share their requests to the store.
#[derive(Clone)]
pub struct Discovery(Arc<Inner>);

struct Inner {
    store: Arc<dyn Store>,
    feeds: Mutex<BTreeMap<Followed, Weak<Feed>>>,
    /// What this process has registered.
    own: Mutex<Vec<WeakRegistration>>,
}

/// A service, and its datacenter unless that is the local one.
type Followed = (String, Option<String>);

impl fmt::Debug for Discovery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Discovery({})", self.0.store.address().as_deref().unwrap_or("in this process"))
    }
}

impl Discovery {
    /// Creates a client for the store at `url`, such as `tidings://127.0.0.1:8500`. The client does not connect until
    /// its first request.
    ///
    /// # Errors
    /// Fails if the URL is invalid. The error never includes a password or token from the URL.
    pub fn open(url: &str) -> Result<Self, Error> {
        open::url(url).map(Self::of)
    }

    /// Creates a client for the store specified by environment variables.
    ///
    /// If `TIDINGS_DISCOVERY` is set, it is the store's URL. Otherwise, the client uses the agent address in
    /// `DISCOVERD`, `TIDINGS_HTTP_ADDR` or `CONSUL_HTTP_ADDR`, in that order. The default is the local agent at
    /// `127.0.0.1:8500`.
    ///
    /// # Errors
    /// [`Error::Invalid`] if a variable has an invalid value, or names an ACL token file that cannot be read.
    pub fn from_env() -> Result<Self, Error> {
        Self::from_vars(|name| std::env::var(name).ok())
    }

    /// Like [`from_env`](Self::from_env), but looks up each variable by calling `vars` with its name.
    ///
    /// # Errors
    /// The same errors as [`from_env`](Self::from_env).
    pub fn from_vars(vars: impl Fn(&str) -> Option<String>) -> Result<Self, Error> {
        open::vars(vars).map(Self::of)
    }

    /// Creates a client that uses the given [`Store`] implementation.
    pub fn with_store(store: impl Store) -> Self {
        Self::of(Arc::new(store))
    }

    fn of(store: Arc<dyn Store>) -> Self {
        Discovery(Arc::new(Inner { store, feeds: Mutex::default(), own: Mutex::default() }))
    }

    /// Registers a service instance in the background, and keeps it registered until you drop the returned handle. To
    /// wait until the store has accepted the registration, call [`ServiceHandle::accepted`].
    ///
    /// # Errors
    /// Fails if `service` is invalid or uses a setting that the store does not support. Also fails if the address
    /// passed to [`Registration::health`] cannot be bound, or if called outside a tokio runtime.
    pub fn register(&self, service: Registration) -> Result<ServiceHandle, Error> {
        runtime()?;
        let (mut service, store) = (service, &self.0.store);
        if service.instance.id.is_empty() {
            service.instance.id = uuid(clock::seed(&**store));
        }
        service.instance.registration = clock::random(&**store);
        if service.instance.host.is_empty() {
            service.instance.host = host::from_env(store.is_agent(), |name| std::env::var(name).ok())?;
        }
        service.check()?;
        if service.timing.deregister_after.is_some() && !store.is_agent() {
            return Err(Error::Unsupported(
                "this store does not support `deregister_after`, because it removes an instance as soon as the TTL \
                 expires: set `ttl` instead, or use a tidings:// or consul:// store"
                    .to_owned(),
            ));
        }
        store.check(&service.instance)?;
        let health = service.health.map(HealthServer::start).transpose()?;
        let registered = ServiceHandle::start(store.clone(), service, health);
        let mut own = self.0.own.lock().unwrap_or_else(PoisonError::into_inner);
        own.retain(|weak| weak.instance().is_some());
        own.push(registered.downgrade());
        Ok(registered)
    }

    /// Fetches the instances that currently match a service name or [`Query`]. The result can be empty.
    ///
    /// # Errors
    /// Fails if the query is invalid, or if the store rejects the request or does not respond within 10 s.
    pub async fn list(&self, query: impl Into<Query>) -> Result<View, Error> {
        let query = query.into();
        let store = self.store_of(&query)?;
        let (found, _) = within(store.read(&query.service, None)).await?;
        let found: Found = view::each_once(found).into_iter().map(Arc::new).collect();
        Ok(View::empty(query).next(&found, Instant::now()).0)
    }

    /// Waits for a service's instances to change, and returns a new snapshot of them. `than` is the earlier snapshot to
    /// compare against, such as a result of [`list`](Self::list). Its query determines which instances are watched.
    /// There is no timeout.
    ///
    /// # Errors
    /// Fails if the store rejects the request. If the store is unreachable, the call keeps waiting.
    pub async fn wait_for_change(&self, than: &View) -> Result<View, Error> {
        let mut watch = self.watch(than.query().clone());
        loop {
            match watch.next().await {
                Some(Ok(Event::Current)) | None => {}
                Some(Ok(_)) => continue,
                Some(Err(error)) => return Err(error),
            }
            // The initial state is complete; each further event is a change.
            while watch.view().is_same(than) {
                match watch.next().await {
                    Some(Err(error)) => return Err(error),
                    Some(Ok(_)) => {}
                    None => return Err(Error::Gone),
                }
            }
            return Ok(watch.view());
        }
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `wait_for_change`")]
    pub async fn newer(&self, than: &View) -> Result<View, Error> {
        self.wait_for_change(than).await
    }

    /// Returns the names of all services in the store.
    ///
    /// # Errors
    /// The same errors as [`list`](Self::list).
    pub async fn services(&self) -> Result<Vec<String>, Error> {
        within(self.0.store.services()).await
    }

    /// Returns the locally registered instances. If the store is an agent, these are all instances that any program has
    /// registered with that agent. Otherwise, they are the instances registered through this client or its clones.
    ///
    /// # Errors
    /// The same errors as [`list`](Self::list).
    pub async fn local(&self) -> Result<Vec<Arc<Instance>>, Error> {
        if let Some(local) = self.0.store.local() {
            return Ok(within(local).await?.into_iter().map(Arc::new).collect());
        }
        let own = self.0.own.lock().unwrap_or_else(PoisonError::into_inner);
        Ok(own.iter().filter_map(WeakRegistration::instance).collect())
    }

    /// Starts watching the instances that match a service name or [`Query`]. The watch reports the current instances,
    /// and then any changes.
    ///
    /// # Panics
    /// Panics if called outside a tokio runtime.
    pub fn watch(&self, query: impl Into<Query>) -> Watch {
        let query = query.into();
        let store: Arc<dyn Store> = match self.store_of(&query) {
            Ok(store) => store,
            Err(error) => Arc::new(store::Missing(error)),
        };
        let mut feeds = self.0.feeds.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (query.service.clone(), query.datacenter.clone());
        let feed = feeds.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
            feeds.retain(|_, feed| feed.strong_count() > 0);
            let feed = Arc::new(Feed::start(store, query.service.clone()));
            feeds.insert(key, Arc::downgrade(&feed));
            feed
        });
        Watch::new(feed, query)
    }

    /// Returns a handle to the leader election called `name`. Nothing is written to the store until you call
    /// [`Election::lead`].
    #[must_use]
    pub fn election(&self, name: &str) -> Election {
        Election::new(self.0.store.clone(), name)
    }

    fn store_of(&self, query: &Query) -> Result<Arc<dyn Store>, Error> {
        instance::name("the service name", &query.service)?;
        let Some(name) = &query.datacenter else { return Ok(self.0.store.clone()) };
        let none = || {
            Error::Unsupported(format!(
                "cannot query datacenter {name:?}: only tidings:// and consul:// stores support datacenters"
            ))
        };
        self.0.store.elsewhere(name).ok_or_else(none)
    }
}

/// Fails a request to the store that takes longer than `limit`.
async fn timed<T>(limit: Duration, request: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    timeout(limit, request)
        .await
        .unwrap_or_else(|_| Err(Error::unreachable("the store", "the request timed out")))
}

async fn within<T>(request: store::Boxed<'_, T>) -> Result<T, Error> {
    timeout(ANSWER_TIME, request)
        .await
        .unwrap_or_else(|_| Err(Error::unreachable("the store", "no response within 10 s")))
}

fn runtime() -> Result<(), Error> {
    let missing = |_| Error::Invalid("a tokio runtime is required to renew registrations".to_owned());
    tokio::runtime::Handle::try_current().map(drop).map_err(missing)
}

/// A random UUID (version 4).
fn uuid(seed: [u8; 32]) -> String {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&seed[..16]);
    bytes[6] = bytes[6] & 0x0f | 0x40;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    format!("{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
}
