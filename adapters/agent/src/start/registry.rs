//! The registry's part of an agent's start: the data directory, probes, HTTP, REST and DNS.

use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

use tidings_core::Config;
use tidings_tokio::{CheckRequest, MemberRequest, Options};
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::task::JoinHandle;

use super::config_services::ConfigServices;
use super::data::{APPS, DataDir, QUERIES};
use super::error::{DataError, Interface, ReloadError, ServicesError, StartError};
use super::forbidden;
use super::persist::Writer;
use super::snapshot::SnapshotFile;
use crate::blued::{self, Blued, Rest};
use crate::catalog::{self, LiveCatalog};
use crate::checks;
use crate::config::{
    AgentConfig, Defined, DnsConfig, HttpConfig, RegistryConfig, ReloadableConfig, StoreConfig,
};
use crate::consul::{ReloadRequest, Server, Setup};
use crate::dns::{self, NamesTooLong, Sockets};
use crate::listen::{self, RpcListener};
use crate::log::Log;
use crate::operations::Operator;
use crate::socket::Listener;
use crate::store::etcd::Etcd;
use crate::store::local::Local;
use crate::store::{self, StoreBackend, announce};
use crate::tls::Certificates;

/// Writes that may wait for the disk; more fail.
const WRITES: usize = 4096;
/// Probes that may wait to be started; further ones fail.
const PROBES: usize = 4096;

/// Requests of other agents that may wait to be looked at; more are refused.
const PASSED_ON: usize = 1024;

/// What is ready before the node is.
pub(super) struct PreparedServices {
    probes: Option<mpsc::Receiver<CheckRequest>>,
    http: Option<RpcListener>,
    rest: Option<TcpListener>,
    dns: Option<Sockets>,
    certificates: Option<Arc<Certificates>>,
    keeper: Option<Arc<StoreBackend>>,
    /// Whom an earlier run knew.
    pub(super) known: Vec<(String, SocketAddr)>,
    /// The members of a snapshot that appears after the start.
    pub(super) late_snapshot: Option<oneshot::Receiver<Vec<(String, SocketAddr)>>>,
    /// There are some, and they are joined.
    rejoins: bool,
    /// The ID of the store that this agent has for all, and the requests of others about it.
    for_all: Option<(String, mpsc::Receiver<MemberRequest>)>,
}

impl PreparedServices {
    /// Takes hold of the data directory and the ports, and tells the node what an earlier run left.
    ///
    /// # Errors
    /// What cannot be used.
    pub(super) fn prepare(
        config: &AgentConfig,
        core: &mut Config,
        options: &mut Options,
        log: &Log,
    ) -> Result<PreparedServices, StartError> {
        let registry = &config.registry;
        let data = registry.data_dir.as_deref().map(DataDir::open).transpose()?;
        let files =
            registry.http.as_ref().and_then(|http| Some((http.tls.as_ref()?, http.rules.client_ca())));
        let certificates = files
            .map(|((cert, key), clients)| Certificates::load_with_clients(cert, key, clients))
            .transpose()?;
        let certificates = certificates.map(Arc::new);
        let http = registry.http.as_ref().map(|http| match http.rules.socket() {
            Some(path) => listen::unix(path, config.rpc_socket_mode),
            None => listen::tcp(&http.addr.to_string()).map(RpcListener::Tcp),
        });
        let http = http.transpose().map_err(StartError::listen(Interface::Http))?;
        let rest = registry.rest.as_ref().map(|rest| listen::tcp(&rest.addr.to_string())).transpose();
        let rest = rest.map_err(StartError::listen(Interface::Rest))?;
        let dns = registry.dns.as_ref().map(|dns| Sockets::bind(dns.addr)).transpose();
        let dns = dns.map_err(StartError::listen(Interface::Dns))?;
        if registry.rest.is_some() {
            core.events.told_singly = blued::EVENTS.map(str::to_owned).to_vec();
        }
        if registry.is_on() {
            let id = match &data {
                Some(data) => data.node_id()?,
                None => crate::uuid::random().map_err(DataError::from)?,
            };
            core.registry.node.get_or_insert_default().id = id.as_str().into();
        }
        if let Some(data) = &data {
            let (registrations, news) = data.registrations()?;
            for news in news.into_iter().chain(data.check_queries()?) {
                log.warn("agent", format_args!("{news}"));
            }
            options.restored.registrations = registrations;
        }
        let (mut snapshot, mut known) = (None, Vec::new());
        if let Some(path) = &config.snapshot {
            let (file, restored, told) =
                SnapshotFile::open(path, core.rejoin_after_leave, core.members.max, log)?;
            core.events.told = Some(Arc::new(told));
            let registrations = std::mem::replace(&mut options.restored, restored).registrations;
            options.restored.registrations = registrations;
            snapshot = Some(file);
            known.clone_from(&options.restored.alive);
            known.retain(|(name, _)| *name != core.name);
        }
        let late_snapshot = snapshot.as_mut().map(SnapshotFile::late_members);
        let mut for_all = None;
        let keeper = match (&registry.store, &data) {
            (Some(StoreConfig::Etcd(etcd)), _) => {
                Some(StoreBackend::Etcd(Etcd::start(etcd.clone(), config.core.name.clone(), log.clone())))
            }
            (Some(StoreConfig::Disk), Some(data)) => {
                let (sender, requests) = mpsc::channel(PASSED_ON);
                options.requests = Some(sender);
                if let Some(path) = data.lost_store() {
                    let path = path.display();
                    log.warn("store", format_args!("{path} is gone or empty: the store begins without keys"));
                }
                for_all = Some((data.store_id()?, requests));
                let (local, news) = data.store(log).map_err(DataError::from)?;
                news.iter().for_each(|(level, news)| log.write(*level, "store", format_args!("{news}")));
                Some(StoreBackend::Local(local))
            }
            (Some(_), _) => Some(StoreBackend::Local(Local::in_memory())),
            (None, _) => None,
        };
        if data.is_some() || config.keyring_file.is_some() || snapshot.is_some() {
            let (sender, requests) = mpsc::channel(WRITES);
            let keyring = config.keyring_file.clone();
            let registrations = data.map(DataDir::log);
            let writer = Writer { keyring, registrations, snapshot, log: log.clone() };
            tokio::spawn(writer.write_all(requests));
            options.persist = Some(sender);
        }
        let probes = registry.is_on().then(|| {
            let (sender, requests) = mpsc::channel(PROBES);
            options.checks = Some(sender);
            requests
        });
        let keeper = keeper.map(Arc::new);
        let rejoins = !known.is_empty();
        Ok(PreparedServices {
            probes,
            http,
            rest,
            dns,
            certificates,
            keeper,
            known,
            late_snapshot,
            rejoins,
            for_all,
        })
    }

    /// Serves the node that was started, whose RPC listens at `rpc_addr`.
    ///
    /// # Errors
    /// The runtime does not take a socket.
    pub(super) async fn finish(
        self,
        config: &AgentConfig,
        operator: &Operator,
        rpc_addr: SocketAddr,
    ) -> Result<Registry, StartError> {
        let control = &operator.control;
        let (reload, reloads) = mpsc::channel(1);
        let mut registry = Registry {
            http: None,
            unserved: None,
            rest: None,
            dns: None,
            follower: None,
            ends: None,
            keeper: self.keeper.clone(),
            from_files: None,
            certificates: self.certificates.clone(),
            reloads: Mutex::new(reloads),
            log: control.log().clone(),
        };
        let defined = &config.live.defined;
        let Some(probes) = self.probes else {
            registry.define(defined).await?;
            return Ok(registry);
        };
        let (store_id, passed_on) = self.for_all.unzip();
        if let Err(error) = announce::tell(control.node(), store_id.as_deref()).await {
            control
                .log()
                .error("store", format_args!("Other agents cannot be told who has the store: {error}"));
        }
        let directory = LiveCatalog::new(control.node().clone());
        let has_seeds = !(config.start_join.is_empty() && config.retry_join.is_empty());
        if has_seeds || self.rejoins || config.mdns.is_some() {
            directory.delay_until_synced();
        }
        let RegistryConfig { http, rest, dns, data_dir, limits, .. } = &config.registry;
        registry.from_files = Some(ConfigServices::new(directory.clone(), data_dir.as_deref()));
        registry.ends = self.keeper.clone().map(|keeper| {
            tokio::spawn(store::session_invalidation::run(directory.clone(), keeper, control.log().clone()))
        });
        let forbidden = forbidden::remove(control, config).await;
        tokio::spawn(checks::run_all(probes, directory.clone(), forbidden));
        // Before anybody can ask: who is answered without them takes them for gone.
        registry.define(defined).await?;
        operator.handlers.follow_services(directory.clone(), config.registry.datacenter.clone());
        if let (Some(listener), Some(rest)) = (self.rest, rest) {
            let blued = Blued::over(rest.clone(), directory.clone(), control.clone(), rpc_addr);
            if let Some(dir) = data_dir {
                blued.keep_in(dir.join(APPS)).await;
            }
            let served =
                tokio::net::TcpListener::from_std(listener).and_then(|it| Rest::start(it, blued, *limits));
            registry.rest = Some(served.map_err(StartError::listen(Interface::Rest))?);
        }
        let dns_counts = Arc::new(dns::Counts::default());
        if let (Some(sockets), Some(dns)) = (self.dns, dns) {
            let setup = dns::Setup {
                directory: directory.clone(),
                config: dns.clone(),
                domain: config.registry.domain.clone(),
                datacenter: config.registry.datacenter.clone(),
                limits: dns::Limits::default(),
                counts: Arc::clone(&dns_counts),
            };
            let served = dns::Server::start(sockets, setup);
            registry.dns = Some(served.map_err(StartError::listen(Interface::Dns))?);
        }
        if http.is_none() && passed_on.is_none() {
            // The HTTP server would keep the catalog up to date.
            registry.follower = Some(tokio::spawn(directory.follow()));
            return Ok(registry);
        }
        let setup = Setup {
            // Without a port it is asked by other agents alone.
            config: http.clone().unwrap_or_else(HttpConfig::unserved),
            registry: config.registry.clone(),
            directory,
            control: control.clone(),
            dns_port: registry.dns.as_ref().map(|dns| dns.addr().port()),
            dns_counts,
            certificates: self.certificates,
            queries: data_dir.as_ref().map(|dir| dir.join(QUERIES)),
            reload,
            store: store::StoreHandle(self.keeper),
        };
        let listener = self.http.map(Listener::new).transpose();
        let served = listener.and_then(|it| Server::start_with(it, setup, passed_on, Some(operator.clone())));
        let served = served.map_err(StartError::listen(Interface::Http))?;
        *(if http.is_some() { &mut registry.http } else { &mut registry.unserved }) = Some(served);
        Ok(registry)
    }
}

/// The registry of a running agent.
pub(super) struct Registry {
    http: Option<Server>,
    /// It answers other agents alone.
    unserved: Option<Server>,
    rest: Option<Rest>,
    dns: Option<dns::Server>,
    follower: Option<JoinHandle<()>>,
    /// Ends sessions.
    ends: Option<JoinHandle<()>>,
    keeper: Option<Arc<StoreBackend>>,
    from_files: Option<ConfigServices>,
    certificates: Option<Arc<Certificates>>,
    reloads: Mutex<mpsc::Receiver<ReloadRequest>>,
    log: Log,
}

impl Registry {
    pub(super) const fn http(&self) -> Option<&Server> {
        self.http.as_ref()
    }

    pub(super) const fn rest(&self) -> Option<&Rest> {
        self.rest.as_ref()
    }

    pub(super) const fn dns(&self) -> Option<&dns::Server> {
        self.dns.as_ref()
    }

    /// Takes over what the configuration says now of services and names, and the certificate of the HTTP
    /// server as it stands in its files.
    ///
    /// # Errors
    /// What cannot be used; then all is as it was.
    pub(super) async fn reload(
        &self,
        before: &ReloadableConfig,
        now: &ReloadableConfig,
    ) -> Result<(), ReloadError> {
        let certificate = self.certificates.as_ref().map(|it| it.read_again()).transpose()?;
        self.reload_dns(now.dns.as_ref())?;
        if let Err(error) = self.define(&now.defined).await {
            self.reload_dns(before.dns.as_ref())?;
            return Err(error.into());
        }
        if let (Some(certificates), Some(fresh)) = (&self.certificates, certificate) {
            certificates.show(fresh);
        }
        Ok(())
    }

    /// Serves names as the configuration says now.
    ///
    /// # Errors
    /// It cannot be used; all is as it was.
    fn reload_dns(&self, config: Option<&DnsConfig>) -> Result<(), NamesTooLong> {
        match (&self.dns, config) {
            (Some(server), Some(config)) => server.reconfigure(config.clone()),
            // It is started and stopped with the agent.
            _ => Ok(()),
        }
    }

    /// Registers what stands in the configuration files, and removes what stood there before.
    ///
    /// # Errors
    /// What could not be registered; then all is as it was.
    pub(super) async fn define(&self, defined: &Arc<Defined>) -> Result<(), ServicesError> {
        for warning in defined.services.values().flat_map(catalog::warnings) {
            self.log.warn("agent", format_args!("{warning}"));
        }
        match &self.from_files {
            Some(from_files) => from_files.apply(defined).await,
            None if defined.is_empty() => Ok(()),
            None => Err(ServicesError::NoRegistry),
        }
    }

    /// The cluster was told that this node leaves it.
    pub(super) async fn leave(&self) {
        if let Some(keeper) = &self.keeper {
            keeper.leave(&self.log).await;
        }
    }

    /// Gives free what other agents may want.
    pub(super) async fn close(self) {
        if let Some(keeper) = &self.keeper {
            keeper.close().await;
        }
    }

    /// Waits until a client of HTTP made the agent leave.
    pub(super) async fn left(&self) {
        match &self.http {
            Some(http) => http.left().await,
            None => std::future::pending().await,
        }
    }

    /// Waits until a client of HTTP asks for the configuration to be read again.
    pub(super) async fn reload_asked(&self) -> ReloadRequest {
        match self.reloads.lock().await.recv().await {
            Some(asked) => asked,
            // Without HTTP there are no such requests.
            None => std::future::pending().await,
        }
    }
}

impl Drop for Registry {
    fn drop(&mut self) {
        self.follower.iter().chain(&self.ends).for_each(JoinHandle::abort);
    }
}
