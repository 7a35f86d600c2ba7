//! Blued's REST interface: apps register, send heartbeats, and fetch the addresses of the services that they consume.
//!
//! Each service that an app provides becomes an instance with a TTL check in the registry, visible over HTTP, DNS and the
//! command line. Only this agent knows which app provides and consumes what; a data directory persists that.
//!
//! | file | purpose |
//! |---|---|
//! | `rest` | the requests |
//! | `authorize` | the rights that they need |
//! | `app` | an app, and what it becomes in the registry |
//! | `apps` | the apps registered here, with their deadlines |
//! | `app_file` | persists them |
//! | `address` | their addresses in paths and in the catalog |
//! | `routers` | the addresses of each service |
//! | `remote_apps`, `announce`, `names` | the events exchanged with Blued agents |

mod address;
pub mod announce;
mod app;
mod app_file;
mod apps;
mod authorize;
mod names;
mod remote_apps;
pub mod rest;
mod routers;

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tidings_agent_access::{Caller, Denied};
use tidings_agent_catalog::LiveCatalog;
use tidings_agent_config::{RegistryConfig, RestConfig};
use tidings_agent_member::control::Control;
use tidings_agent_member::persist::data_dir::APPS;
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::errors::ListenError;
use tidings_agent_runtime::util::listen;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::socket::Listener;
use tidings_agent_web::{Limits, Style, serve};
use tidings_client::protocol::Router;
use tidings_core::registry::command::{RegistryCommand, RegistryError};
use tidings_core::registry::service::Text;
use tidings_core::{CommandError, Config, LamportTime};
use tidings_tokio::Error;
use tokio::net::TcpListener;
use tokio::sync::{Mutex, Notify};
use tokio::task::JoinHandle;
use tokio::time::Instant;

pub use self::app::App;
use self::app_file::{AppFile, Saved};
use self::apps::Apps;
pub(crate) use self::names::EVENTS;
pub use self::names::RPC_ADDR;
pub use self::routers::RouterJson;
use self::routers::{Checksum, Routers};

/// Number of locks that app addresses are hashed to.
const ADDRESS_LOCKS: usize = 64;

/// The arguments of [`Blued::new`].
#[deprecated(note = "use `Blued::over`, which takes the whole configuration instead of separate fields")]
#[doc(hidden)]
pub struct Setup {
    /// The catalog.
    pub directory: LiveCatalog,
    /// The agent's operations on its node.
    pub control: Control,
    /// How long an app stays registered without a heartbeat.
    pub ttl: Duration,
    /// The token that clients must present, if any.
    pub token: Option<String>,
    /// Where the agent's RPC listens.
    pub rpc_addr: SocketAddr,
}

/// The apps of an agent, and the routers of the cluster. Clones share them.
#[derive(Clone)]
pub struct Blued(Arc<Inner>);

struct Inner {
    control: Control,
    directory: LiveCatalog,
    config: RestConfig,
    /// The agent's RPC address, which Blued agents query.
    rpc_addr: std::sync::Mutex<SocketAddr>,
    apps: Apps,
    file: AppFile,
    routers: Routers,
    /// Serialise the requests for each address.
    address_locks: [Mutex<()>; ADDRESS_LOCKS],
    /// Wakes the task that removes expired apps: there is an earlier deadline.
    sooner: Notify,
}

/// Why an app is not registered.
#[derive(Debug)]
enum Refusal {
    /// ACLs do not allow the registration.
    Denied(Denied),
    /// This agent holds as many apps as it may.
    Full(String),
    /// Its registration is larger than a record of the registry may be.
    TooLarge(String),
    Failed(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct AppState {
    live: bool,
    checksum: Checksum,
}

impl Blued {
    #[doc(hidden)]
    pub fn catalog(&self) -> &LiveCatalog {
        &self.0.directory
    }

    /// Apps and routers over a running node, whose RPC listens at `rpc_addr`.
    #[must_use]
    pub fn over(config: RestConfig, directory: LiveCatalog, control: Control, rpc_addr: SocketAddr) -> Blued {
        Blued(Arc::new(Inner {
            control,
            routers: Routers::new(directory.clone()),
            directory,
            config,
            rpc_addr: rpc_addr.into(),
            apps: Apps::default(),
            file: AppFile::default(),
            address_locks: [const { Mutex::const_new(()) }; ADDRESS_LOCKS],
            sooner: Notify::new(),
        }))
    }

    pub(crate) fn set_rpc_addr(&self, addr: SocketAddr) {
        *lock(&self.0.rpc_addr) = addr;
    }

    fn rpc_addr(&self) -> SocketAddr {
        *lock(&self.0.rpc_addr)
    }

    /// Like [`Blued::over`], from separate fields.
    #[deprecated(note = "use `over`, which takes the whole configuration instead of separate fields")]
    #[doc(hidden)]
    #[must_use]
    #[expect(deprecated)]
    pub fn new(setup: Setup) -> Blued {
        let Setup { directory, control, ttl, token, rpc_addr } = setup;
        let addr = SocketAddr::from(([0, 0, 0, 0], 0));
        Blued::over(RestConfig { addr, token, ttl }, directory, control, rpc_addr)
    }

    /// Persists the apps in a file, and restores those whose services are all still registered, each with a full TTL.
    async fn persist_in(&self, path: PathBuf) {
        let apps = match self.0.file.open(path) {
            Ok(apps) => apps,
            Err(error) => {
                self.warn(format_args!(
                    "failed to restore the apps that were registered before the agent restarted: \
                    {error}"
                ));
                return;
            }
        };
        let checks =
            self.0.control.node().inspect(|node| node.checks().map(|it| it.spec.id.clone()).collect());
        let checks: BTreeSet<Text> = checks.await.unwrap_or_default();
        let deadline = Instant::now() + self.0.config.ttl;
        for Saved { app, owner } in apps {
            if app.providers.iter().all(|provider| checks.contains(&app::check_id(&app.addr, provider))) {
                let addr = app.addr.clone();
                self.0.apps.put(Arc::new(app), owner, deadline, self.incarnation());
                // Any further announcement counts as newer.
                self.0.apps.announced(&addr, LamportTime::default());
            }
        }
    }

    async fn persist(&self) {
        if let Err(error) = self.0.file.write(&self.0.apps).await {
            self.warn(format_args!("failed to save apps, so they will be lost on restart: {error}"));
        }
    }

    /// The apps registered here, by address.
    #[must_use]
    pub fn apps(&self) -> Vec<Arc<App>> {
        self.0.apps.list(Instant::now()).into_iter().map(|(app, _)| app).collect()
    }

    /// All routers, by service.
    #[must_use]
    pub fn routers(&self) -> Vec<Router> {
        self.0.routers.all()
    }

    /// Replaces the routers learned from events with those of another agent. The registry is unaffected.
    pub fn replace_routers(&self, mut routers: Vec<Router>) {
        {
            let catalog = self.0.directory.snapshot();
            for router in &mut routers {
                router.addrs.retain(|it| routers::uses_announcements(&catalog, &it.node));
            }
        }
        if !self.0.routers.remote.replace(&routers) {
            self.warn(format_args!("the table of apps on Blued agents is full: ignoring some routers"));
        }
    }

    fn name(&self) -> &str {
        &self.0.control.node().config().name
    }

    fn warn(&self, text: std::fmt::Arguments<'_>) {
        self.0.control.log().warn("agent", text);
    }

    /// The lock under which an address is changed.
    fn address_lock(&self, addr: &str) -> &Mutex<()> {
        let mut hasher = DefaultHasher::new();
        addr.hash(&mut hasher);
        &self.0.address_locks[hasher.finish() as usize % ADDRESS_LOCKS]
    }

    /// This member's incarnation. It changes after the member was declared failed, when Blued agents have dropped its
    /// addresses.
    fn incarnation(&self) -> u64 {
        self.0.control.node().view().local().map_or(0, |member| member.incarnation().into())
    }

    /// Registers an app with all its services or none, replacing the app at its address.
    async fn register(&self, caller: &Caller, app: App) -> Result<(), Refusal> {
        let Inner { control, directory, config, apps, sooner, .. } = &*self.0;
        let _guard = self.address_lock(&app.addr).lock().await;
        let owner = self.require_registration(caller, &app).map_err(Refusal::Denied)?;
        apps.check_room(&app.addr, owner.as_ref()).map_err(Refusal::Full)?;
        let before = apps.known(&app.addr);
        let had: BTreeSet<&String> = before.iter().flat_map(|app| &app.providers).collect();
        let now = Instant::now();
        for (index, provider) in app.providers.iter().enumerate() {
            if let Err(error) =
                control.node().register(app::registration(&app.addr, provider, config.ttl)).await
            {
                let added = app.providers[..=index].iter().filter(|name| !had.contains(name));
                self.deregister(&app.addr, added).await;
                return Err(error.into());
            }
        }
        let has: BTreeSet<&String> = app.providers.iter().collect();
        self.deregister(&app.addr, had.difference(&has).copied()).await;
        let app = Arc::new(app);
        if apps.put(Arc::clone(&app), owner, now + config.ttl, self.incarnation()) {
            sooner.notify_one();
        }
        self.persist().await;
        // Lets the client read its own write.
        directory.catch_up().await;
        self.announce(&app).await;
        Ok(())
    }

    /// Errors are only logged: an instance that cannot be removed expires with its TTL.
    async fn deregister(&self, addr: &str, providers: impl Iterator<Item = &String>) {
        for provider in providers {
            let command = RegistryCommand::Deregister(app::instance_id(addr, provider));
            if let Err(error) = self.0.control.node().register(command).await {
                self.warn(format_args!("failed to deregister '{provider}' of '{addr}': {error}"));
            }
        }
    }

    /// Restarts an app's TTL.
    async fn refresh(&self, addr: &str) -> AppState {
        let _guard = self.address_lock(addr).lock().await;
        let dead = AppState { live: false, checksum: Checksum::default() };
        let now = Instant::now();
        let Some(live) = self.0.apps.live(addr, now) else { return dead };
        for provider in &live.app.providers {
            let renewed = self.0.control.node().register(app::renewal(addr, provider)).await;
            // It was removed over HTTP or by a command: the app has to register again.
            let is_removed = |error: &RegistryError| {
                matches!(error, RegistryError::UnknownCheck(_) | RegistryError::NotTtl(_))
            };
            if matches!(&renewed, Err(Error::Command(CommandError::Registry(error))) if is_removed(error))
                || renewed == Err(Error::Stopped)
            {
                self.withdraw(addr).await;
                return dead;
            }
        }
        let incarnation = self.incarnation();
        self.0.apps.renew(addr, now + self.0.config.ttl, incarnation);
        if incarnation != live.incarnation {
            self.announce(&live.app).await;
        }
        AppState { live: true, checksum: self.checksum_for(&live.app) }
    }

    /// The sum of the checksums of the services that an app consumes.
    fn checksum_for(&self, app: &App) -> Checksum {
        let mut sum = Checksum::default();
        app.consumers.iter().for_each(|service| sum.add(self.0.routers.checksum(service)));
        sum
    }

    /// The routers of the services that an app consumes; `None`: there is no such app.
    fn fetch(&self, addr: &str) -> Option<Vec<Router>> {
        let live = self.0.apps.live(addr, Instant::now())?;
        Some(live.app.consumers.iter().filter_map(|service| self.0.routers.of(service)).collect())
    }

    /// Removes an app here and at Blued agents. The caller holds its address lock.
    async fn withdraw(&self, addr: &str) {
        let was_announced = !self.0.apps.is_read_only(addr);
        let Some(app) = self.remove(addr).await else { return };
        // Blued agents drop the address, even if another agent has announced it since.
        if was_announced && !app.providers.iter().any(|service| self.0.routers.is_at(service, addr)) {
            self.withdraw_address(addr).await;
        }
    }

    /// Removes an app and its services locally. The caller holds its address lock.
    async fn remove(&self, addr: &str) -> Option<Arc<App>> {
        let app = self.0.apps.remove(addr)?;
        self.deregister(addr, app.providers.iter()).await;
        self.0.directory.catch_up().await;
        Some(app)
    }

    /// Removes expired apps until it is aborted.
    async fn sweep(self) {
        loop {
            let next = self.0.apps.next_deadline();
            tokio::select! {
                () = until(next) => {}
                () = self.0.sooner.notified() => continue,
            }
            let mut is_changed = false;
            while let Some(addr) = self.0.apps.expired(Instant::now()) {
                let _guard = self.address_lock(&addr).lock().await;
                if self.0.apps.live(&addr, Instant::now()).is_none() {
                    self.withdraw(&addr).await;
                    is_changed = true;
                }
            }
            if is_changed {
                self.persist().await;
            }
        }
    }
}

async fn until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        let words = error.to_string();
        match error {
            Error::Command(CommandError::Registry(RegistryError::TooLarge { .. })) => {
                Refusal::TooLarge(words)
            }
            Error::Command(CommandError::Registry(
                RegistryError::TooMany(_) | RegistryError::OverShare { .. },
            )) => Refusal::Full(words),
            _ => Refusal::Failed(words),
        }
    }
}

/// The REST server before the node runs.
pub struct Bound(std::net::TcpListener, RestConfig);

impl Bound {
    /// Also exempts Blued's events from coalescing.
    pub fn build(config: &RestConfig, core: &mut Config) -> Result<Bound, ListenError> {
        core.events.told_singly = EVENTS.map(str::to_owned).to_vec();
        Ok(Bound(listen::tcp(&config.addr.to_string())?, config.clone()))
    }

    pub async fn serve(
        self,
        registry: &RegistryConfig,
        catalog: &LiveCatalog,
        control: &Control,
        rpc_addr: SocketAddr,
    ) -> io::Result<Rest> {
        let Bound(listener, config) = self;
        let blued = Blued::over(config, catalog.clone(), control.clone(), rpc_addr);
        if let Some(dir) = &registry.data_dir {
            blued.persist_in(dir.join(APPS)).await;
        }
        Rest::start(TcpListener::from_std(listener)?, blued, registry.limits)
    }
}

/// A running REST server. Dropping it stops the server.
pub struct Rest {
    blued: Blued,
    addr: SocketAddr,
    limits: Limits,
    tasks: [JoinHandle<()>; 2],
    acceptor: std::sync::Mutex<JoinHandle<()>>,
}

impl Rest {
    /// Serves apps on a listening socket.
    ///
    /// # Errors
    /// The socket has no address any more.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn start(listener: TcpListener, blued: Blued, limits: Limits) -> io::Result<Rest> {
        let addr = listener.local_addr()?;
        let events = blued.0.control.node().subscribe_without_decisions();
        let tasks = [task::spawn(blued.clone().listen(events)), task::spawn(blued.clone().sweep())];
        let acceptor = accept(Listener::Tcp(listener), &blued, limits).into();
        Ok(Rest { blued, addr, limits, tasks, acceptor })
    }

    /// Serves this listener instead of the present one.
    #[doc(hidden)]
    pub fn listen_on(&self, listener: Listener) {
        std::mem::replace(&mut *lock(&self.acceptor), accept(listener, &self.blued, self.limits)).abort();
    }

    /// The bound address at startup.
    #[must_use]
    pub const fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// The apps and routers it serves.
    #[must_use]
    pub const fn blued(&self) -> &Blued {
        &self.blued
    }
}

impl Drop for Rest {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
        lock(&self.acceptor).abort();
    }
}

fn accept(listener: Listener, blued: &Blued, limits: Limits) -> JoinHandle<()> {
    serve(listener, Arc::new(blued.clone()), limits, Style { pretty: false }, None)
}
