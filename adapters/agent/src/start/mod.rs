//! A running agent: a node with its log, scripts, RPC server and files.

mod address;
mod check;
mod config_services;
mod data;
mod error;
mod event_dispatch;
mod forbidden;
mod mdns;
mod metrics;
mod persist;
mod registry;
mod rejoin;
mod retry;
mod run;
mod signals;
mod snapshot;
mod telemetry;

use std::sync::Arc;
use std::time::Duration;

use tidings_tokio::{Error, Events, Handle, Options, spawn_with_events};
use tokio::sync::watch;
use tokio::task::JoinHandle;

pub use self::error::{DataError, Interface, Refused, ReloadError, ServicesError, StartError};
use self::event_dispatch::Dispatcher;
use self::registry::{PreparedServices, Registry};
pub use self::run::run;
use crate::blued::Rest;
use crate::config::AgentConfig;
use crate::consul;
use crate::control::Control;
use crate::dns;
use crate::handlers::Handlers;
use crate::listen::{self, RpcListener};
use crate::log::Log;
use crate::operations::{Operator, Process, ProcessRequests};
use crate::rpc::{self, Hub, Server};

/// How long the last events may take to reach log and streams at the end.
const LAST_EVENTS: Duration = Duration::from_millis(500);

/// A running agent. Dropping it closes its server; the node lives as long as its handles.
pub struct Agent {
    control: Control,
    server: Server,
    asked: ProcessRequests,
    registry: Registry,
    handlers: Arc<Handlers>,
    dispatcher: JoinHandle<()>,
    name_lost: watch::Receiver<bool>,
}

impl Agent {
    /// Starts everything. The configuration's files must have been
    /// [loaded](AgentConfig::load_files).
    ///
    /// # Errors
    /// What could not be started. Nothing is left behind.
    pub async fn start(config: &AgentConfig, log: Log) -> Result<Agent, StartError> {
        Agent::start_on(None, config, log).await
    }

    /// As [`start`](Self::start); gossip follows the address of this interface.
    async fn start_on(
        interface: Option<String>,
        config: &AgentConfig,
        log: Log,
    ) -> Result<Agent, StartError> {
        config.check_core().map_err(StartError::Settings)?;
        log.info("agent", format_args!("Serf agent starting"));
        let mut core = config.core.clone();
        let mut options = Options::default();
        options.bind = Some(config.bind);
        options.interface = interface;
        let started = PreparedServices::prepare(config, &mut core, &mut options, &log)?;
        let (node, events) = spawn_with_events(core, options).map_err(StartError::Node)?;
        match Agent::serve(config, log, started, node.clone(), events).await {
            Ok(agent) => Ok(agent),
            Err(start) => Err(match node.shutdown().await {
                Ok(()) | Err(Error::Stopped) => start,
                Err(stop) => StartError::Stop { start: Box::new(start), stop },
            }),
        }
    }

    /// Serves a node that runs.
    async fn serve(
        config: &AgentConfig,
        log: Log,
        mut started: PreparedServices,
        node: Handle,
        mut events: Events,
    ) -> Result<Agent, StartError> {
        let door = listen::rpc(&config.rpc_addr, config.rpc_socket_mode);
        let door = door.map_err(StartError::listen(Interface::Rpc))?;
        let rpc_addr = door.as_ref().map_or(Ok(listen::NOWHERE), RpcListener::local_addr);
        let rpc_addr = rpc_addr.map_err(StartError::listen(Interface::Rpc))?;
        if rpc_addr.port() != 0 && !rpc_addr.ip().is_loopback() && config.rpc_auth.is_empty() {
            log.warn(
                "agent.ipc",
                format_args!(
                    "whoever reaches {rpc_addr} may command this agent: set rpc_auth, or bind it to 127.0.0.1"
                ),
            );
        }
        let (tags, tags_file) = (config.live.tags.clone(), config.tags_file.clone());
        let control = Control::new(node.clone(), log.clone(), tags, tags_file);
        let known = std::mem::take(&mut started.known);
        let late_snapshot = started.late_snapshot.take();
        let hub = Hub::new(log.clone());
        let scripts = Arc::clone(&config.live.handlers);
        let programs = config.registry.allowed.scripts;
        let handlers =
            Arc::new(Handlers::start_with(Arc::clone(&scripts), node.clone(), log.clone(), programs));
        let (process, asked) = Process::new();
        let operator = Operator {
            control: control.clone(),
            handlers: Arc::clone(&handlers),
            scripts: Arc::clone(&scripts),
            hub: hub.clone(),
            process,
        };
        let registry = started.finish(config, &operator, rpc_addr).await?;
        let (lost, name_lost) = watch::channel(false);
        // Member events are folded as user events are.
        let coalesce = config.core.events.coalesce.unwrap_or_default();
        let mut dispatcher = Dispatcher::new(node, log, Arc::clone(&handlers), hub.clone(), coalesce, lost);
        dispatcher.begin(&mut events).await;
        let dispatcher = tokio::spawn(dispatcher.run(events));
        let setup = rpc::Setup {
            control: control.clone(),
            hub,
            auth_key: config.rpc_auth.clone(),
            handlers: scripts,
            blued: registry.rest().map(|rest| rest.blued().clone()),
        };
        let server =
            Server::start_with(door, setup, Some(operator)).map_err(StartError::listen(Interface::Rpc))?;
        if !known.is_empty() {
            let seeds = rejoin::seeds(config, &known);
            tokio::spawn(rejoin::run(control.clone(), known, seeds));
        }
        if let Some(members) = late_snapshot {
            tokio::spawn(rejoin::run_late(control.clone(), members, config.retry_interval));
        }
        Ok(Agent { control, server, asked, registry, handlers, dispatcher, name_lost })
    }

    /// Its operations.
    #[must_use]
    pub fn control(&self) -> &Control {
        &self.control
    }

    /// Its RPC server.
    #[must_use]
    pub fn server(&self) -> &Server {
        &self.server
    }

    /// Its HTTP server, if it serves HTTP.
    #[must_use]
    pub fn http(&self) -> Option<&consul::Server> {
        self.registry.http()
    }

    /// Its interface for apps, if it has one.
    #[must_use]
    pub fn rest(&self) -> Option<&Rest> {
        self.registry.rest()
    }

    /// Its DNS server, if it serves DNS.
    #[must_use]
    pub fn dns(&self) -> Option<&dns::Server> {
        self.registry.dns()
    }

    /// Waits until a client made the agent leave and has been told so.
    async fn left(&self) {
        tokio::select! {
            () = self.asked.left() => {}
            () = self.registry.left() => {}
        }
    }

    /// Waits until a client asks for the configuration to be read again.
    async fn reload_asked(&self) -> consul::ReloadRequest {
        tokio::select! {
            reply = self.asked.reload() => reply,
            reply = self.registry.reload_asked() => reply,
        }
    }

    /// Waits until the vote on the own name is lost.
    async fn name_lost(&self) {
        let mut lost = self.name_lost.clone();
        if lost.wait_for(|lost| *lost).await.is_err() {
            // The node has stopped: there is nothing to lose any more.
            std::future::pending::<()>().await;
        }
    }

    /// Stops everything. `left`: the cluster was told.
    pub async fn shutdown(self, left: bool) {
        let Agent { control, server, registry, dispatcher, .. } = self;
        let log = control.log();
        log.info("agent", format_args!("requesting serf shutdown"));
        if !left {
            log.warn("serf", format_args!("Shutdown without a Leave"));
        } else {
            registry.leave().await;
        }
        if let Err(error) = control.node().shutdown().await {
            log.error("agent", format_args!("{error}"));
        }
        // A reader that does not keep up loses its last events rather than keep us.
        let _ = tokio::time::timeout(LAST_EVENTS, dispatcher).await;
        registry.close().await;
        drop(server);
        log.info("agent", format_args!("shutdown complete"));
    }
}
