//! The optional parts of an agent: HTTP, REST, DNS, the store and health checks.
//!
//! Each part starts in two steps. `build` binds its sockets and opens its files before the node runs, so that an agent
//! that cannot start never gossips. `serve` attaches it to the running node. Dropping a server closes it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, Utc};
use tidings_agent_acl::agent_tokens::Overrides;
use tidings_agent_acl::server_acls::ServerAclWatch;
use tidings_agent_api::blued;
use tidings_agent_api::consul::{self, MemberRequests};
use tidings_agent_api::control_api::Operator;
use tidings_agent_api::control_api::examine::local::LocalState;
use tidings_agent_api::member_requests::serve_self_checks;
use tidings_agent_catalog::LiveCatalog;
use tidings_agent_config::{
    AgentConfig, ConfigError, Defined, DnsConfig, HttpConfig, RegistryConfig, ReloadableConfig, StoreConfig,
};
use tidings_agent_dns as dns;
use tidings_agent_member::checks::{ProbeQueue, remove_forbidden};
use tidings_agent_member::control::Control;
use tidings_agent_member::federation::{self, Gateway};
use tidings_agent_member::lookup::Lookups;
use tidings_agent_member::persist::data_dir::{DataDir, QUERIES};
use tidings_agent_member::persist::{self, DataError, DiskStatus, SnapshotMembers};
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::threads::NodeThread;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::uuid;
use tidings_agent_runtime::{env, task, version};
use tidings_agent_store::announce::HostedStore;
use tidings_agent_store::backup::schedule::Scheduler;
use tidings_agent_store::etcd::Etcd;
use tidings_agent_store::forward::download::{DOWNLOADS_MAX, SERVED_MAX};
use tidings_agent_store::forward::limits::CHANNELS_MAX;
use tidings_agent_store::local::Local;
use tidings_agent_store::replicated::Replicated;
use tidings_agent_store::replicated::transport::STREAMS_MAX;
use tidings_agent_store::tls::{Policy, TlsError};
use tidings_agent_store::tracker::DevStore;
use tidings_agent_store::{StoreBackend, StoreHandle, announce, backup, session_invalidation, tracker};
use tidings_core::Config;
use tidings_core::registry::ETCD_PROPERTY;
use tidings_tokio::{MemberRequest, Options};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, JoinSet};

use super::config_services::PermittedServices;
use super::error::{Interface, ReloadError, ServicesError, StartError};

/// Capacity of the queue of requests that other agents forward; further ones are refused.
const FORWARDED_MAX: usize = 1024;
/// Time at shutdown for the last write to the data directory. It is longer only if the disk hangs.
const LAST_WRITE_TIME: Duration = Duration::from_secs(5);

/// The parts before the node runs.
pub(super) struct BoundParts {
    /// Precedes the reading of any certificate.
    pub(super) started: DateTime<Utc>,
    http: Option<consul::Bound>,
    rest: Option<blued::Bound>,
    dns: Option<dns::Bound>,
    store: OpenStore,
    store_tls: Policy,
    agent_tokens: Overrides,
    server_acls: Option<ServerAclWatch>,
    /// Taken by the agent's `Federation`.
    pub(super) gateway: Option<Gateway>,
    members: MemberRequests,
    /// The requests of other members, unless `members` has them.
    self_checks: Option<mpsc::Receiver<MemberRequest>>,
    /// `None`: the registry is off, and with it all other parts.
    checks: Option<ProbeQueue>,
    /// The agent is about to join a cluster.
    joins: bool,
    disk: DiskStatus,
    writer: Option<JoinHandle<()>>,
}

impl BoundParts {
    /// Locks the data directory, binds the ports, and restores the previous run's state into `core` and `options`.
    pub(super) fn build(
        config: &AgentConfig,
        core: &mut Config,
        options: &mut Options,
        thread: &NodeThread,
        log: &Log,
    ) -> Result<(BoundParts, SnapshotMembers), StartError> {
        let (registry, started) = (&config.registry, env::now());
        let store_tls = registry.store_tls.load().map_err(ConfigError::from)?;
        if let Some(problem) = store_tls.own_problem() {
            log.warn("store", format_args!("{}", TlsError::Own(problem)));
        }
        let data = registry.data_dir.as_deref().map(DataDir::open).transpose()?;
        let agent_tokens = Overrides::load(&registry.access, registry.data_dir.as_deref())?;
        let http = registry.http.as_ref().map(|http| bind_http(http, config.rpc_socket_mode)).transpose()?;
        let rest = registry.rest.as_ref().map(|rest| blued::Bound::build(rest, core)).transpose();
        let rest = rest.map_err(StartError::listen(Interface::Rest))?;
        let dns = bind_dns(registry)?;
        let server_acls = ServerAclWatch::load(registry, log);
        core.registry.withholds = server_acls.as_ref().is_some_and(ServerAclWatch::is_new);
        let (writer, members) = persist::restore(config, data.as_ref(), core, options, log)?;
        data.iter().for_each(|data| data.record_datacenter(&registry.datacenter, log));
        let store = OpenStore::build(config, data.as_ref(), log)?;
        let gateway = registry.wan.gateway.as_ref().map(|it| {
            let _entered = thread.enter();
            Gateway::start(it, core, options, &registry.datacenter, log)
                .inspect(|(it, _)| thread.keep_for(it.node()))
        });
        let (gateway, wan) = gateway.transpose().map_err(StartError::Gateway)?.unzip();
        let is_store_host = registry.store.as_ref().is_some_and(StoreConfig::is_on_disk) && data.is_some()
            || matches!(store.dev, Some(DevStore::Shared { .. }));
        let (sender, mut self_checks) = registry.is_on().then(|| mpsc::channel(FORWARDED_MAX)).unzip();
        let lan = self_checks.take_if(|_| is_store_host || gateway.is_some());
        // `doctor` sends requests even from an agent without a catalog.
        (options.requests, core.requests.send_only) = (sender, !registry.is_on());
        let requests = MemberRequests { lan, wan, bounds: core.requests.clone(), thread: thread.clone() };
        federation::reserve_requests(&mut core.requests, gateway.is_some());
        core.requests.open_max = core.requests.open_max.saturating_add(DOWNLOADS_MAX);
        core.requests.per_member_max = core.requests.per_member_max.saturating_add(DOWNLOADS_MAX);
        if is_store_host {
            core.requests.open_max = core.requests.open_max.saturating_add(CHANNELS_MAX + SERVED_MAX);
        }
        if store.backend.as_deref().and_then(StoreBackend::replicated).is_some() {
            core.requests.open_max = core.requests.open_max.saturating_add(STREAMS_MAX);
            core.requests.per_member_max = core.requests.per_member_max.saturating_add(STREAMS_MAX);
        }
        let disk = writer.status.clone();
        let writer = writer.spawn(options);
        let checks = registry.is_on().then(|| ProbeQueue::build(options));
        let has_seeds = !(config.start_join.is_empty() && config.retry_join.is_empty());
        let joins = has_seeds || !members.known.is_empty() || config.mdns.is_some();
        Ok((
            BoundParts {
                started,
                http,
                rest,
                dns,
                store,
                store_tls,
                agent_tokens,
                server_acls,
                gateway,
                members: requests,
                self_checks,
                checks,
                joins,
                disk,
                writer,
            },
            members,
        ))
    }

    /// Attaches the parts to the running node, whose RPC server listens at `rpc_addr`.
    pub(super) async fn serve(
        self,
        config: &AgentConfig,
        operator: &Operator,
        rpc_addr: SocketAddr,
    ) -> Result<Parts, StartError> {
        let (registry, control, log) = (&config.registry, &operator.control, operator.control.log());
        control.store().tls().install(self.store_tls);
        self.agent_tokens.install(control.gate());
        operator.local.disk.get_or_init(|| self.disk);
        if let Some(dir) = &registry.data_dir {
            operator.local.vanished_services.keep_in(dir);
        }
        let mut parts = Parts {
            store: self.store.backend,
            writer: self.writer,
            _thread: self.members.thread.clone(),
            ..Parts::default()
        };
        let Some(checks) = self.checks else {
            parts.define(&config.live.defined, log).await?;
            return Ok(parts);
        };
        // A version without ACLs next to it would look like an old agent.
        super::access::announce(control).await;
        if let Err(error) = version::publish(control.node()).await {
            log.warn("agent", format_args!("Failed to announce the version to other agents: {error}"));
        }
        if matches!(registry.store, Some(StoreConfig::Etcd(_)))
            && let Err(error) = control.node().set_property(ETCD_PROPERTY, "true").await
        {
            log.warn("store", format_args!("Failed to tell other agents that this agent uses etcd: {error}"));
        }
        let catalog = LiveCatalog::new(control.node().clone());
        if self.joins {
            catalog.delay_until_synced();
        }
        if !registry.serve_before_join && control.join_state().is_join_expected() {
            catalog.require_join(Arc::clone(control.join_state()));
            // Otherwise an agent that gets its first lookup while it is leaving would reject it.
            let catalog = catalog.clone();
            parts.tasks.spawn(task::boxed(async move { catalog.ready().await }));
        }
        let known_store = registry.data_dir.as_ref().map(|dir| dir.join(tracker::FILE));
        let (store, single, dev) = (parts.store.as_ref(), self.store.single, self.store.dev);
        parts.tasks.spawn(task::boxed(control.track_store(catalog.clone(), store, single, dev, known_store)));
        if let Some(watch) = self.server_acls {
            parts.tasks.spawn(task::boxed(watch.start(
                control.gate().clone(),
                catalog.clone(),
                control.store().clone(),
            )));
        }
        // A replica announces its store once it has read its files.
        if parts.replica().is_none() {
            announce(control, control.store().hosted().as_ref(), None).await;
        }
        if let Some(replica) = parts.replica() {
            let publishing = replica.start(
                &self.members.thread,
                catalog.clone(),
                control.store().clone(),
                control.gate().clone(),
            );
            parts.tasks.spawn(task::boxed(publishing));
        }
        parts.tasks.spawn(task::boxed(operator.federation.follow(catalog.clone(), log.clone())));
        let services =
            parts.services.insert(Arc::new(PermittedServices::new(catalog.clone(), registry, operator)));
        parts.tasks.spawn(task::boxed(Arc::clone(services).follow()));
        if let Some(store) = parts.store.clone() {
            let (tracker, datacenter) = (control.store().clone(), registry.datacenter.clone());
            tracker.backups().configure(registry.backups.clone());
            let backups =
                Scheduler::new(Arc::clone(&store), tracker, control.node().clone(), datacenter, log.clone());
            parts.tasks.spawn(task::boxed(backups.run()));
            parts
                .tasks
                .spawn(task::boxed(backup::report_unfinished_restore(Arc::clone(&store), log.clone())));
            parts.tasks.spawn(task::boxed(session_invalidation::run(catalog.clone(), store, log.clone())));
        }
        checks.serve(config, &catalog, control).await;
        // Before any server answers, or clients would treat these services as removed.
        parts.define(&config.live.defined, log).await?;
        remove_forbidden(control, config).await;
        operator.handlers.follow_services(catalog.clone(), registry.datacenter.clone());
        if let Some(rest) = self.rest {
            let server = rest.serve(registry, &catalog, control, rpc_addr).await;
            parts.rest = Some(server.map_err(StartError::listen(Interface::Rest))?);
        }
        let queries = registry.data_dir.as_ref().map(|dir| dir.join(QUERIES));
        let lookups = Arc::new(Lookups::new(
            catalog.clone(),
            control.gate().clone(),
            operator.federation.clone(),
            queries,
        ));
        if let Some(dns) = self.dns {
            parts.dns =
                Some(dns.serve(registry, Arc::clone(&lookups)).map_err(StartError::listen(Interface::Dns))?);
        }
        parts.set_zone_key(registry, &operator.local);
        // DNS needs it too, because it keeps the prepared queries in sync with the store.
        if self.http.is_some()
            || self.members.lan.is_some()
            || parts.dns.is_some()
            || !registry.watches.is_empty()
            || registry.access.has_api()
        {
            let slot = if self.http.is_some() { &mut parts.http } else { &mut parts.forwarded_only };
            let (http, store) = (self.http.unwrap_or_default(), StoreHandle(parts.store.clone()));
            let server = consul::Bound { agent_tokens: self.agent_tokens, ..http }.serve(
                registry,
                lookups,
                operator,
                parts.dns.as_ref().map(|dns| (dns.addr().port(), dns.counts())),
                store,
                self.members,
            );
            *slot = Some(server);
        } else {
            // Otherwise the HTTP server updates the catalog.
            parts.tasks.spawn(task::boxed(catalog.follow_on_demand(self.members.thread.clone())));
        }
        if let Some(requests) = self.self_checks {
            parts.tasks.spawn(task::boxed(serve_self_checks(requests, operator.clone())));
        }
        Ok(parts)
    }
}

fn bind_http(config: &HttpConfig, socket_mode: u32) -> Result<consul::Bound, StartError> {
    if env::is_simulated() {
        return Ok(consul::Bound::default());
    }
    let certificates = consul::load_certificates(config)?;
    let sockets = config.endpoints().into_iter().map(|endpoint| {
        endpoint.bind(socket_mode).map_err(|error| match endpoint.is_https() {
            true => StartError::ListenHttps(error),
            false => StartError::Listen { interface: Interface::Http, error },
        })
    });
    Ok(consul::Bound {
        sockets: sockets.collect::<Result<_, _>>()?,
        certificates,
        ..consul::Bound::default()
    })
}

async fn announce(control: &Control, store: Option<&HostedStore>, stopped: Option<DateTime<Utc>>) {
    if let Err(error) = announce::publish(control.node(), store, control.gate().mode(), stopped).await {
        control.log().error("store", format_args!("Failed to announce the store to other agents: {error}"));
    }
}

#[derive(Default)]
struct OpenStore {
    backend: Option<Arc<StoreBackend>>,
    /// Set if this agent alone hosts the cluster's store.
    single: Option<HostedStore>,
    dev: Option<DevStore>,
}

impl OpenStore {
    fn build(config: &AgentConfig, data: Option<&DataDir>, log: &Log) -> Result<OpenStore, StartError> {
        let mut single = None;
        let mut backend = match (&config.registry.store, data) {
            (None, _) => return Ok(OpenStore::default()),
            (Some(StoreConfig::Etcd(etcd)), _) => {
                StoreBackend::Etcd(Etcd::start(etcd.clone(), config.core.name.clone(), log.clone()))
            }
            (Some(StoreConfig::Disk), Some(data)) => {
                let (local, hosted) = data.store(log)?;
                single = Some(hosted);
                StoreBackend::Local(local)
            }
            (Some(StoreConfig::Replicated(replica)), Some(data)) => {
                StoreBackend::Replicated(data.replica(&config.core.name, replica, log)?)
            }
            (Some(_), _) => StoreBackend::Local(Local::in_memory()),
        };
        backend.set_quota(config.registry.store_quota);
        Ok(OpenStore { backend: Some(Arc::new(backend)), single, dev: dev_store(config)? })
    }
}

/// `None` if the agent has no store in memory, or was told not to share it.
fn dev_store(config: &AgentConfig) -> Result<Option<DevStore>, DataError> {
    if config.registry.store != Some(StoreConfig::Memory) {
        return Ok(None);
    }
    Ok(match config.registry.dev_share_store {
        Some(false) => None,
        None if !config.bind.ip().to_canonical().is_loopback() => Some(DevStore::Unshared),
        None if config.registry.restricts_local_clients() => Some(DevStore::Unshared),
        _ => Some(DevStore::Shared { id: uuid::random()? }),
    })
}

fn bind_dns(registry: &RegistryConfig) -> Result<Option<dns::Bound>, StartError> {
    if env::is_simulated() {
        return Ok(None);
    }
    let dns = registry.dns.as_ref().map(|dns| dns::Bound::build(dns, registry.dns_addrs())).transpose();
    dns.map_err(StartError::listen(Interface::Dns))
}

/// The parts of a running agent.
#[derive(Default)]
pub(super) struct Parts {
    /// Aborted on drop.
    tasks: JoinSet<()>,
    /// Lets the node's last streams finish during a shutdown.
    _thread: NodeThread,
    pub(super) http: Option<consul::Server>,
    /// The HTTP API without a socket, for DNS, watches and other agents.
    forwarded_only: Option<consul::Server>,
    pub(super) rest: Option<blued::Rest>,
    pub(super) dns: Option<dns::Server>,
    store: Option<Arc<StoreBackend>>,
    services: Option<Arc<PermittedServices>>,
    /// Holds the lock on the data directory until its last write is done.
    writer: Option<JoinHandle<()>>,
}

impl Parts {
    pub(super) fn set_zone_key(&self, registry: &RegistryConfig, local: &LocalState) {
        lock(&local.zone_key).clone_from(&registry.zone_key);
        if let Some(dns) = &self.dns {
            dns.set_zone_key(registry.zone_key.clone());
        }
    }

    /// Applies new TLS settings, HTTP rules, DNS settings and service definitions: all of them or none.
    pub(super) async fn reload(
        &self,
        before: &ReloadableConfig,
        now: &ReloadableConfig,
        http: Option<&HttpConfig>,
        log: &Log,
    ) -> Result<(), ReloadError> {
        let reload_dns = |config: Option<&DnsConfig>| match (&self.dns, config) {
            (Some(server), Some(config)) => server.reconfigure(config.clone()),
            // Enabling or disabling DNS requires a restart.
            _ => Ok(()),
        };
        let commit_http =
            self.http.as_ref().zip(http).map(|(server, next)| server.reload(next)).transpose()?;
        reload_dns(now.dns.as_ref())?;
        if let Err(error) = self.define(&now.defined, log).await {
            reload_dns(before.dns.as_ref())?;
            return Err(error.into());
        }
        if let Some(commit) = commit_http {
            commit();
        }
        Ok(())
    }

    /// Announces the store again, with whether this agent authorizes the requests for it.
    pub(super) async fn announce_store(&self, control: &Control) {
        if let Some(store) = control.store().hosted() {
            announce(control, Some(&store), None).await;
        }
    }

    /// Tells the other agents that the store is about to stop, and will be back.
    pub(super) async fn announce_store_stop(&self, control: &Control) {
        announce(control, control.store().hosted().as_ref(), Some(env::now())).await;
    }

    /// The HTTP API, with or without a socket.
    pub(super) fn api(&self) -> Option<&consul::Server> {
        self.http.as_ref().or(self.forwarded_only.as_ref())
    }

    /// Keeps handlers from acting on what a stopping agent sees.
    pub(super) fn stop_watches(&self) {
        if let Some(api) = self.api() {
            api.watches.replace(&[]);
        }
    }

    pub(super) fn replica(&self) -> Option<&Replicated> {
        self.store.as_deref()?.replicated()
    }

    /// Replaces the services and checks from configuration files: all of them or none.
    async fn define(&self, defined: &Arc<Defined>, log: &Log) -> Result<(), ServicesError> {
        for warning in defined.warnings() {
            log.warn("agent", format_args!("{warning}"));
        }
        match &self.services {
            Some(services) => services.apply(defined).await,
            None if defined.is_empty() => Ok(()),
            None => Err(ServicesError::NoRegistry),
        }
    }

    /// Lets a reload report the services that ACLs hold back.
    pub(super) async fn check_service_tokens(&self) {
        if let Some(services) = &self.services {
            services.check_tokens().await;
        }
    }

    /// Invalidates this node's sessions after a graceful leave.
    pub(super) async fn leave(&self, log: &Log) {
        if let Some(store) = &self.store {
            store.leave(log).await;
        }
    }

    /// Flushes the store and closes all parts, so that another agent can use their files and ports.
    pub(super) async fn close(self) {
        if let Some(store) = &self.store {
            store.close().await;
        }
        if let Some(writer) = self.writer {
            let _ = tokio::time::timeout(LAST_WRITE_TIME, writer).await;
        }
    }
}
