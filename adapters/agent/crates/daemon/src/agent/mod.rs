//! A running agent: a node and the parts around it.
//!
//! | file | purpose |
//! |---|---|
//! | `parts` | builds, reloads and closes the HTTP, REST and DNS servers, the store and the health checks |
//! | `main_loop`, `signals` | signals and the exit status |
//! | `reload`, `protections` | applies a changed configuration, or fails if a protection would be left out |
//! | `auto_reload` | notices changed files |
//! | `listeners` | changes the addresses of the HTTP and DNS servers at a reload |
//! | `addresses` | moves listeners when the host loses an address that a template selected |
//! | `event_dispatch` | delivers the node's events to the log, event handlers and streams |
//! | `config_services` | registers the services and checks of configuration files |
//! | `access` | puts policies and tokens in force |
//! | `metrics`, `telemetry` | collects metrics, and sends them to statsd and statsite |

mod access;
mod addresses;
mod auto_reload;
pub(crate) mod config_services;
pub(crate) mod error;
mod event_dispatch;
mod listeners;
pub mod main_loop;
mod metrics;
mod parts;
mod protections;
mod reload;
pub mod signals;
mod telemetry;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, Utc};
use tidings_agent_access::Caller;
use tidings_agent_api::blued::Rest;
use tidings_agent_api::consul;
use tidings_agent_api::control_api::examine::consul::ConsulState;
use tidings_agent_api::control_api::examine::local::LocalState;
use tidings_agent_api::control_api::examine::store::RecentFinding;
use tidings_agent_api::control_api::{Operator, Process, ReloadRequest};
use tidings_agent_api::rpc::{self, Server};
use tidings_agent_catalog::join_state::{JoinMethod, JoinState};
use tidings_agent_config::{AgentConfig, StoreConfig};
use tidings_agent_dns as dns;
use tidings_agent_member::control::Control;
use tidings_agent_member::event_hub::Hub;
use tidings_agent_member::federation::Federation;
use tidings_agent_member::handlers::Handlers;
use tidings_agent_member::persist::{SnapshotMembers, offline_restore};
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::threads::NodeThread;
use tidings_agent_runtime::util::listen::{self, RpcListener};
use tidings_agent_runtime::{env, task, version};
use tidings_tokio::{Error, Events, Handle, Options};
use tokio::sync::{Mutex, mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};

use self::addresses::Addresses;
use self::error::{Interface, StartError};
use self::event_dispatch::Dispatcher;
use self::parts::{BoundParts, Parts};
use crate::joining::lookup::SeedLookup;
use crate::joining::rejoin;

/// The commit that `build.rs` has found, or nothing.
pub const COMMIT: &str = env!("TIDINGS_COMMIT");
/// Time at shutdown for the last events to reach the log and the streams.
const LAST_EVENTS: Duration = Duration::from_millis(500);

/// A running agent. Dropping it closes its server; the node lives as long as its handles.
pub struct Agent {
    control: Control,
    server: Arc<Server>,
    process: Process,
    local: Arc<LocalState>,
    consul: Arc<ConsulState>,
    reloads: Mutex<mpsc::Receiver<ReloadRequest>>,
    parts: Arc<Parts>,
    addresses: Arc<Mutex<Addresses>>,
    /// Has the only other references to `server` and `parts`. It is aborted on drop.
    follower: JoinSet<()>,
    federation: Federation,
    handlers: Arc<Handlers>,
    dispatcher: JoinHandle<()>,
    name_lost: watch::Receiver<bool>,
    started: DateTime<Utc>,
}

impl Agent {
    /// Starts the node and all configured parts. The configuration's files must have been
    /// [loaded](AgentConfig::load_files).
    ///
    /// On a multi-thread runtime, gossip and replication get a dedicated thread, and large requests do not delay small
    /// ones. On a current-thread runtime, they all share that thread.
    ///
    /// # Errors
    /// A part failed to start. The others are stopped again.
    pub async fn start(config: &AgentConfig, log: Log) -> Result<Agent, StartError> {
        Agent::start_on(true, config, log).await
    }

    /// As [`start`](Self::start). `is_embedded`: another program runs the agent, and has access to its node.
    #[doc(hidden)]
    pub async fn start_on(is_embedded: bool, config: &AgentConfig, log: Log) -> Result<Agent, StartError> {
        version::set_commit(COMMIT);
        config.check_core().map_err(StartError::Settings)?;
        // The agent's command words this line by where its output goes.
        if is_embedded {
            log.info("agent", format_args!("Serf agent starting"));
        }
        let mut core = config.core.clone();
        let mut options = Options::default();
        options.bind = Some(config.bind);
        addresses::configure_node(config, &mut options);
        options.custom_lookup = Some(Arc::new(SeedLookup::new(config, &log)));
        let thread = NodeThread::start().map_err(StartError::Thread)?;
        let (parts, members) = BoundParts::build(config, &mut core, &mut options, &thread, &log)?;
        let (node, events) = {
            let _entered = thread.enter();
            env::spawn_node(core, options).map_err(StartError::Node)?
        };
        thread.keep_for(&node);
        match Agent::serve(config, log, parts, members, node.clone(), events, is_embedded).await {
            Ok(agent) => {
                let is_restored = config.registry.data_dir.as_deref().is_some_and(offline_restore::take_mark);
                // Without seeds, the agent is probably meant to be alone.
                if is_restored && !config.retry_join.is_empty() {
                    agent.control.join_state().start_on_restored_store();
                }
                Ok(agent)
            }
            Err(start) => Err(match node.shutdown().await {
                Ok(()) | Err(Error::Stopped) => start,
                Err(stop) => StartError::Stop { start: Box::new(start), stop },
            }),
        }
    }

    /// Starts the servers around a running node.
    async fn serve(
        config: &AgentConfig,
        log: Log,
        mut parts: BoundParts,
        members: SnapshotMembers,
        node: Handle,
        mut events: Events,
        is_embedded: bool,
    ) -> Result<Agent, StartError> {
        let listener = listen::rpc(&config.rpc_addr, config.rpc_socket_mode);
        let listener = listener.map_err(StartError::listen(Interface::Rpc))?;
        let rpc_addr = listener.as_ref().map_or(Ok(listen::NOWHERE), RpcListener::local_addr);
        let rpc_addr = rpc_addr.map_err(StartError::listen(Interface::Rpc))?;
        let is_open = config.rpc_auth.is_empty() && !config.registry.access.is_enforced();
        if rpc_addr.port() != 0 && !rpc_addr.ip().is_loopback() && is_open {
            log.warn(
                "agent.ipc",
                format_args!(
                    "any client that can reach {rpc_addr} can control this agent: set rpc_auth, or bind RPC to \
                     127.0.0.1"
                ),
            );
        }
        let (tags, tags_file) = (config.live.tags.clone(), config.tags_file.clone());
        let control = Control::new(node.clone(), log.clone(), tags, tags_file);
        expect_joins(control.join_state(), config, &members, is_embedded);
        if config.registry.consul.is_on && config.registry.store == Some(StoreConfig::Disk) {
            control.keep_store_on_leave();
        }
        access::install(control.gate(), &config.registry.access);
        let security = &config.core.security;
        control.gate().set_gossip_encrypted(!security.keys.is_empty() && security.verify_outgoing);
        let hub = Hub::new(log.clone());
        let scripts = Arc::clone(&config.live.handlers);
        let programs = config.registry.allowed.scripts;
        let handlers =
            Arc::new(Handlers::start_with(Arc::clone(&scripts), node.clone(), log.clone(), programs));
        let (reload, reloads) = mpsc::channel(1);
        let (process, reloads) = (Process::new(reload), Mutex::new(reloads));
        let datacenter = &config.registry.datacenter;
        let federation =
            Federation::new(&node, parts.gateway.take(), datacenter, config.registry.wan.translates);
        let consul = Arc::new(ConsulState::new(&config.registry));
        let operator = Operator {
            control: control.clone(),
            handlers: Arc::clone(&handlers),
            scripts: Arc::clone(&scripts),
            hub: hub.clone(),
            process: process.clone(),
            federation: federation.clone(),
            store_finding: RecentFinding::default(),
            local: Arc::default(),
            consul: Arc::clone(&consul),
            blued: Arc::default(),
            caller: Caller::default(),
        };
        let started = parts.started;
        let parts = parts.serve(config, &operator, rpc_addr).await?;
        if let Some(rest) = &parts.rest {
            operator.blued.get_or_init(|| rest.blued().clone());
        }
        let local = Arc::clone(&operator.local);
        local.handlers.get_or_init(|| Arc::downgrade(&handlers));
        if let Some(api) = parts.api() {
            local.watches.get_or_init(|| api.watches.statuses().clone());
        }
        if let Some(dns) = &parts.dns {
            local.recursors.get_or_init(|| Arc::clone(&dns.counts().recursors));
            local.dns.get_or_init(|| dns.probe());
        }
        if let Some(certificates) = parts.http.as_ref().and_then(consul::Server::certificates) {
            local.certificates.get_or_init(|| certificates);
        }
        if let Some(problem) = local.certificate_problem() {
            log.warn("agent", format_args!("{problem}"));
        }
        let (lost, name_lost) = watch::channel(false);
        // Member events are coalesced like user events.
        let coalesce = config.core.events.coalesce.unwrap_or_default();
        let mut dispatcher =
            Dispatcher::new(control.clone(), Arc::clone(&handlers), hub.clone(), coalesce, lost, is_embedded);
        dispatcher.begin(&mut events).await;
        let dispatcher = task::spawn(dispatcher.run(events));
        let setup = rpc::Setup {
            control: control.clone(),
            hub,
            auth_key: config.rpc_auth.clone(),
            handlers: scripts,
            blued: parts.rest.as_ref().map(|rest| rest.blued().clone()),
        };
        let server = Server::start_with(listener, setup, Some(operator))
            .map_err(StartError::listen(Interface::Rpc))?;
        rejoin::spawn(&control, config, members);
        let (server, parts) = (Arc::new(server), Arc::new(parts));
        let addresses = Arc::new(Mutex::new(Addresses::new(config, &node, rpc_addr)));
        let mut follower = JoinSet::new();
        if !env::is_simulated() {
            let (parts, server) = (Arc::downgrade(&parts), Arc::downgrade(&server));
            follower.spawn(task::boxed(addresses::follow(Arc::clone(&addresses), parts, server, node, log)));
        }
        Ok(Agent {
            control,
            server,
            process,
            local,
            consul,
            reloads,
            parts,
            addresses,
            follower,
            federation,
            handlers,
            dispatcher,
            name_lost,
            started,
        })
    }

    /// Commands to the agent's node.
    #[must_use]
    pub fn control(&self) -> &Control {
        &self.control
    }

    /// The RPC server.
    #[must_use]
    pub fn server(&self) -> &Server {
        &self.server
    }

    /// The HTTP server, if enabled.
    #[must_use]
    pub fn http(&self) -> Option<&consul::Server> {
        self.parts.http.as_ref()
    }

    /// The REST server for Blued apps, if enabled.
    #[must_use]
    pub fn rest(&self) -> Option<&Rest> {
        self.parts.rest.as_ref()
    }

    /// The DNS server, if enabled.
    #[must_use]
    pub fn dns(&self) -> Option<&dns::Server> {
        self.parts.dns.as_ref()
    }

    /// The address of the WAN pool's sockets, if this agent is a gateway.
    pub(crate) fn wan_addr(&self) -> Option<SocketAddr> {
        self.federation.gateway().map(|gateway| gateway.node().local_addr())
    }

    /// Waits until this member loses the vote in a name conflict.
    async fn name_lost(&self) {
        let mut lost = self.name_lost.clone();
        if lost.wait_for(|lost| *lost).await.is_err() {
            // The node has stopped, so there will be no vote.
            std::future::pending::<()>().await;
        }
    }

    /// Stops the node and all parts. `left`: the node has left gracefully.
    pub async fn shutdown(self, left: bool) {
        let Agent { control, server, parts, federation, dispatcher, mut follower, .. } = self;
        follower.shutdown().await;
        let log = control.log();
        parts.stop_watches();
        if let Some(replica) = parts.replica() {
            replica.stop().await;
        }
        log.info("agent", format_args!("requesting serf shutdown"));
        if !left {
            log.warn("serf", format_args!("Shutdown without a Leave"));
        } else {
            parts.leave(log).await;
        }
        if let Some(gateway) = federation.gateway() {
            gateway.stop(left).await;
        }
        if let Err(error) = control.node().shutdown().await {
            log.error("agent", format_args!("{error}"));
        }
        // A slow reader loses its last events rather than delay the shutdown.
        let _ = tokio::time::timeout(LAST_EVENTS, dispatcher).await;
        if let Some(parts) = Arc::into_inner(parts) {
            parts.close().await;
        }
        drop(server);
        log.info("agent", format_args!("shutdown complete"));
    }
}

/// Records how the agent is going to join, so that it is not ready in the meantime.
fn expect_joins(state: &JoinState, config: &AgentConfig, members: &SnapshotMembers, is_embedded: bool) {
    // Only the `agent` command acts on these settings.
    if !is_embedded {
        for (method, seeds) in
            [(JoinMethod::RetryJoin, &config.retry_join), (JoinMethod::StartJoin, &config.start_join)]
        {
            if !seeds.is_empty() {
                state.begin(method, seeds.iter().cloned());
            }
        }
        // The agent was meant to have peers, even if none of its seeds can be tried.
        if config.retry_join.is_empty() && config.start_join.is_empty() && !config.invalid_seeds.is_empty() {
            state.set_failures(JoinMethod::RetryJoin, &config.invalid_seeds);
        }
        if config.mdns.is_some() {
            state.begin(JoinMethod::Mdns, []);
        }
        if config.registry.consul.expects_members {
            state.begin(JoinMethod::Any, []);
        }
    }
    if !members.known.is_empty() {
        state.begin(JoinMethod::Snapshot, members.known.iter().map(|(name, addr)| format!("{name}/{addr}")));
    }
}
