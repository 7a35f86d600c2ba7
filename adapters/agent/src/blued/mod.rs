//! Apps that register by a simple REST interface, as the agent Blued had it: register, say that you
//! are still there, ask where what you use is.
//!
//! What an app provides becomes instances in the registry, each with a check of the kind `ttl`: there
//! they are known to all, over HTTP, DNS and the command line alike. Only here is known which app has
//! which, and what it uses; with a data directory a later run knows that, too.
//!
//! | file | purpose |
//! |---|---|
//! | `rest` | the requests |
//! | `app` | an app, and what it becomes in the registry |
//! | `apps` | those registered here, until their time is over |
//! | `kept` | the same on disk |
//! | `address` | their addresses in paths and in the catalog |
//! | `routers` | where each service is |
//! | `heard`, `announce`, `names` | what agents of the original say, and are told |

mod address;
pub(crate) mod announce;
mod app;
mod app_file;
mod apps;
mod names;
mod remote_apps;
pub(crate) mod rest;
mod routers;

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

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
use self::app_file::AppFile;
use self::apps::Apps;
pub(crate) use self::names::{EVENTS, RPC_ADDR};
pub(crate) use self::routers::RouterJson;
use self::routers::{Checksum, Routers};
use crate::catalog::LiveCatalog;
use crate::config::{RegistryConfig, RestConfig};
use crate::control::Control;
use crate::errors::ListenError;
use crate::listen;
use crate::persist::data_dir::APPS;
use crate::socket::Listener;
use crate::web::{Limits, Style, serve};

/// Requests about as many addresses are carried out at the same time.
const TURNS: usize = 64;

/// What the interface is about.
#[deprecated(note = "`Blued::over` takes the configuration as a whole")]
#[doc(hidden)]
pub struct Setup {
    /// The catalog.
    pub directory: LiveCatalog,
    /// The agent's operations on its node.
    pub control: Control,
    /// How long an app lives that says nothing.
    pub ttl: Duration,
    /// What clients have to show; `None`: nothing.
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
    /// Where the agent's RPC listens, which agents of the original ask for.
    rpc_addr: SocketAddr,
    apps: Apps,
    kept: AppFile,
    routers: Routers,
    /// One request about an address at a time.
    turns: [Mutex<()>; TURNS],
    /// Wakes the task that removes expired apps: there is an earlier deadline.
    sooner: Notify,
}

/// Why an app is not registered.
#[derive(Debug)]
enum Refusal {
    /// This agent holds as many apps as it may.
    Full(String),
    /// Its registration is larger than a record of the registry may be.
    TooLarge(String),
    Failed(String),
}

/// How an app fares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct AppState {
    live: bool,
    checksum: Checksum,
}

impl Blued {
    /// Apps and routers over a running node, whose RPC listens at `rpc_addr`.
    #[must_use]
    pub fn over(config: RestConfig, directory: LiveCatalog, control: Control, rpc_addr: SocketAddr) -> Blued {
        Blued(Arc::new(Inner {
            control,
            routers: Routers::new(directory.clone()),
            directory,
            config,
            rpc_addr,
            apps: Apps::default(),
            kept: AppFile::default(),
            turns: [const { Mutex::const_new(()) }; TURNS],
            sooner: Notify::new(),
        }))
    }

    /// The same from its parts.
    #[deprecated(note = "`over` takes the configuration as a whole")]
    #[doc(hidden)]
    #[must_use]
    #[expect(deprecated)]
    pub fn new(setup: Setup) -> Blued {
        let Setup { directory, control, ttl, token, rpc_addr } = setup;
        let addr = SocketAddr::from(([0, 0, 0, 0], 0));
        Blued::over(RestConfig { addr, token, ttl }, directory, control, rpc_addr)
    }

    /// Keeps the apps in a file, and takes over those of an earlier run whose services are all there still. Each
    /// has its whole time to say that it lives.
    async fn keep_in(&self, path: PathBuf) {
        let apps = match self.0.kept.open(path) {
            Ok(apps) => apps,
            Err(error) => {
                self.0.control.log().warn("agent", format_args!("apps of an earlier run are lost: {error}"));
                return;
            }
        };
        let checks =
            self.0.control.node().inspect(|node| node.checks().map(|it| it.spec.id.clone()).collect());
        let checks: BTreeSet<Text> = checks.await.unwrap_or_default();
        let deadline = Instant::now() + self.0.config.ttl;
        for app in apps {
            if app.providers.iter().all(|provider| checks.contains(&app::check_id(&app.addr, provider))) {
                let addr = app.addr.clone();
                self.0.apps.put(Arc::new(app), deadline, self.life());
                // Whoever announces it from now on does so later.
                self.0.apps.announced(&addr, LamportTime::default());
            }
        }
    }

    /// Has the apps on disk as they are now.
    async fn keep(&self) {
        if let Err(error) = self.0.kept.write(&self.0.apps).await {
            self.0.control.log().warn("agent", format_args!("a restart will lose apps: {error}"));
        }
    }

    /// The apps registered here, by address.
    #[must_use]
    pub fn apps(&self) -> Vec<Arc<App>> {
        self.0.apps.list(Instant::now())
    }

    /// All routers, by service.
    #[must_use]
    pub fn routers(&self) -> Vec<Router> {
        self.0.routers.all()
    }

    /// Takes over what another agent knows, in the place of what was heard in events. What the
    /// registry knows stays.
    pub fn replace_routers(&self, mut routers: Vec<Router>) {
        {
            let catalog = self.0.directory.catalog();
            for router in &mut routers {
                router.addrs.retain(|it| routers::is_heard(&catalog, &it.node));
            }
        }
        if !self.0.routers.heard.replace(&routers) {
            self.0.control.log().warn("agent", format_args!("not all routers can be remembered"));
        }
    }

    fn name(&self) -> &str {
        &self.0.control.node().config().name
    }

    /// The lock under which an address is changed.
    fn turn(&self, addr: &str) -> &Mutex<()> {
        let mut hasher = DefaultHasher::new();
        addr.hash(&mut hasher);
        &self.0.turns[hasher.finish() as usize % TURNS]
    }

    /// In which life this member is: another one after it was held failed, when agents of the original
    /// have dropped its addresses.
    fn life(&self) -> u64 {
        self.0.control.node().view().local().map_or(0, |member| member.incarnation().into())
    }

    /// Registers an app in the place of the one at its address; wholly or not at all.
    async fn register(&self, app: App) -> Result<(), Refusal> {
        let Inner { control, directory, config, apps, sooner, .. } = &*self.0;
        let _turn = self.turn(&app.addr).lock().await;
        if !apps.has_room(&app.addr) {
            let max = apps::APPS_MAX;
            return Err(Refusal::Full(format!("this agent holds {max} apps and may not hold more")));
        }
        let before = apps.known(&app.addr);
        let had: BTreeSet<&String> = before.iter().flat_map(|app| &app.providers).collect();
        let now = Instant::now();
        for (place, provider) in app.providers.iter().enumerate() {
            if let Err(error) =
                control.node().register(app::registration(&app.addr, provider, config.ttl)).await
            {
                let added = app.providers[..=place].iter().filter(|name| !had.contains(name));
                self.deregister(&app.addr, added).await;
                return Err(error.into());
            }
        }
        let has: BTreeSet<&String> = app.providers.iter().collect();
        self.deregister(&app.addr, had.difference(&has).copied()).await;
        let app = Arc::new(app);
        if apps.put(Arc::clone(&app), now + config.ttl, self.life()) {
            sooner.notify_one();
        }
        self.keep().await;
        // What a client has been told is done can be read.
        directory.refresh();
        self.announce(&app).await;
        Ok(())
    }

    /// What is not there any more needs no removal, and what cannot be removed ends with its time.
    async fn deregister(&self, addr: &str, providers: impl Iterator<Item = &String>) {
        for provider in providers {
            let command = RegistryCommand::Deregister(app::instance_id(addr, provider));
            if let Err(error) = self.0.control.node().register(command).await {
                self.0.control.log().warn("agent", format_args!("'{provider}' of '{addr}' stays: {error}"));
            }
        }
    }

    /// Starts the time of an app anew.
    async fn refresh(&self, addr: &str) -> AppState {
        let _turn = self.turn(addr).lock().await;
        let dead = AppState { live: false, checksum: Checksum::default() };
        let now = Instant::now();
        let Some(live) = self.0.apps.live(addr, now) else { return dead };
        for provider in &live.app.providers {
            let renewed = self.0.control.node().register(app::renewal(addr, provider)).await;
            // It was removed over HTTP or by a command: the app has to register again.
            let gone = |error: &RegistryError| {
                matches!(error, RegistryError::UnknownCheck(_) | RegistryError::NotTtl(_))
            };
            if matches!(&renewed, Err(Error::Command(CommandError::Registry(error))) if gone(error))
                || renewed == Err(Error::Stopped)
            {
                self.withdraw(addr).await;
                return dead;
            }
        }
        let life = self.life();
        self.0.apps.put(Arc::clone(&live.app), now + self.0.config.ttl, life);
        if life != live.life {
            self.announce(&live.app).await;
        }
        AppState { live: true, checksum: self.checksum_for(&live.app) }
    }

    /// The sum of the checksums of what an app uses.
    fn checksum_for(&self, app: &App) -> Checksum {
        let mut sum = Checksum::default();
        app.consumers.iter().for_each(|service| sum.add(self.0.routers.checksum(service)));
        sum
    }

    /// Where what an app uses is; `None`: there is no such app.
    fn fetch(&self, addr: &str) -> Option<Vec<Router>> {
        let live = self.0.apps.live(addr, Instant::now())?;
        Some(live.app.consumers.iter().filter_map(|service| self.0.routers.of(service)).collect())
    }

    /// Takes an app out, wherever it is known. Its turn must be held.
    async fn withdraw(&self, addr: &str) {
        let Some(app) = self.remove(addr).await else { return };
        // Agents of the original drop the address, even if another agent announced it since.
        if !app.providers.iter().any(|service| self.0.routers.is_at(service, addr)) {
            self.withdraw_address(addr).await;
        }
    }

    /// Takes an app out here, with its services. Its turn must be held.
    async fn remove(&self, addr: &str) -> Option<Arc<App>> {
        let app = self.0.apps.remove(addr)?;
        self.deregister(addr, app.providers.iter()).await;
        self.0.directory.refresh();
        Some(app)
    }

    /// Takes out apps whose time is over, for as long as it runs.
    async fn sweep(self) {
        loop {
            let next = self.0.apps.next_deadline();
            tokio::select! {
                () = until(next) => {}
                () = self.0.sooner.notified() => continue,
            }
            let mut is_changed = false;
            while let Some(addr) = self.0.apps.expired(Instant::now()) {
                let _turn = self.turn(&addr).lock().await;
                if self.0.apps.live(&addr, Instant::now()).is_none() {
                    self.withdraw(&addr).await;
                    is_changed = true;
                }
            }
            if is_changed {
                self.keep().await;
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
            Error::Command(CommandError::Registry(RegistryError::TooMany(_))) => Refusal::Full(words),
            _ => Refusal::Failed(words),
        }
    }
}

/// The REST server before the node runs.
pub(crate) struct Bound(std::net::TcpListener, RestConfig);

impl Bound {
    /// Also exempts Blued's events from coalescing.
    pub(crate) fn build(config: &RestConfig, core: &mut Config) -> Result<Bound, ListenError> {
        core.events.told_singly = EVENTS.map(str::to_owned).to_vec();
        Ok(Bound(listen::tcp(&config.addr.to_string())?, config.clone()))
    }

    pub(crate) async fn serve(
        self,
        registry: &RegistryConfig,
        catalog: &LiveCatalog,
        control: &Control,
        rpc_addr: SocketAddr,
    ) -> io::Result<Rest> {
        let Bound(listener, config) = self;
        let blued = Blued::over(config, catalog.clone(), control.clone(), rpc_addr);
        if let Some(dir) = &registry.data_dir {
            blued.keep_in(dir.join(APPS)).await;
        }
        Rest::start(TcpListener::from_std(listener)?, blued, registry.limits)
    }
}

/// The interface at work. Dropped, it takes no more requests.
pub struct Rest {
    blued: Blued,
    addr: SocketAddr,
    tasks: [JoinHandle<()>; 3],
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
        let events = blued.0.control.node().subscribe();
        let tasks = [
            tokio::spawn(blued.clone().listen(events)),
            tokio::spawn(blued.clone().sweep()),
            serve(Listener::Tcp(listener), Arc::new(blued.clone()), limits, Style { pretty: false }, None),
        ];
        Ok(Rest { blued, addr, tasks })
    }

    /// Where it listens.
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
    }
}
