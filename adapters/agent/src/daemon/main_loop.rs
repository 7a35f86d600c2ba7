//! The main loop of the agent's process: signals, reloads and the exit status
//! (`adapters/agent/docs/process.md#signals-and-exit-status`).

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::Command;
use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::node::NodeInfo;

use super::error::ReloadError;
use super::listeners::ListenerChange;
use super::signals::{self, AgentSignal, Signals};
use super::{Agent, telemetry};
use crate::catalog::pairs;
use crate::config::{
    AgentConfig, ConfigError, EncryptionConfig, Flags, RegistryConfig, ReloadableConfig, Settings,
    StoreConfig,
};
use crate::joining::{mdns, retry};
use crate::log::{Console, Format, Level, Log};
use crate::operations::examine::local::Unapplied;
use crate::util::mutex::lock;
use crate::util::{env, task};

/// Time-out of a graceful leave.
const LEAVE_TIME: Duration = Duration::from_secs(3);
/// The default propagation delay, which [`LEAVE_TIME`] includes.
const LEAVE_DELAY: Duration = Duration::from_secs(1);
/// Time for the announcement of a restart to be sent.
const ANNOUNCE_TIME: Duration = Duration::from_secs(1);

/// Time for running event handlers to finish before the agent exits. Scripts that take longer continue without it.
const HANDLER_TIME: Duration = Duration::from_secs(5);

/// Stdout and stderr. A slow reader or a closed pipe must neither block nor stop the node.
pub(crate) struct Outputs {
    pub(crate) out: Console,
    pub(crate) errors: Console,
}

impl Outputs {
    /// Switches all further output to JSON.
    pub(crate) fn use_json(&self) {
        self.out.set_format(Format::Json);
        self.errors.set_format(Format::Json);
        Console::report_panics_as_json();
    }

    /// Prints an error to stdout, as Serf does. In the JSON format the hint is a field of the same record. Otherwise it
    /// is returned, for the caller to print to stderr.
    pub(crate) fn error(&self, error: &dyn Display, hint: Option<String>) -> Option<String> {
        let field = hint.as_deref().map(|hint| ("hint", hint));
        self.out.headline_with(Level::Err, &error.to_string(), field.as_slice());
        hint.filter(|_| self.out.format() == Format::Text)
    }
}

struct Exit {
    status: u8,
    /// The agent has left, or must not leave any more.
    left: bool,
}

pub(crate) struct MainLoop<'a> {
    pub(crate) flags: &'a Flags,
    pub(crate) outputs: &'a Outputs,
    pub(crate) log: Log,
    pub(crate) config: &'a AgentConfig,
    /// The settings at startup.
    pub(crate) settings: Settings,
    /// The `node_meta` that is in effect. It is unknown after a failed update, so that the next reload tries again.
    pub(crate) applied_meta: Option<BTreeMap<String, String>>,
    pub(crate) live: ReloadableConfig,
    /// The configuration at startup, with the addresses that the servers listen on now.
    pub(crate) served: RegistryConfig,
}

impl MainLoop<'_> {
    pub(crate) async fn run_until_exit(mut self, agent: Agent, signals: &mut Signals) -> u8 {
        agent.accept_configured_rpc_key(self.flags.clone());
        let end = self.wait(&agent, signals).await;
        agent.shutdown(end.left).await;
        end.status
    }

    async fn wait(&mut self, agent: &Agent, signals: &mut Signals) -> Exit {
        let retried = retry_join(agent, self.config);
        let telemetry = telemetry::send(agent, self.config);
        let discovery = mdns::discover(agent.control(), self.config);
        tokio::pin!(retried, telemetry, discovery);
        let mut reloads = agent.reloads.lock().await;
        loop {
            let signal = task::select! {
                signal = signals.next() => signal,
                () = agent.process.left() => {
                    if agent.control().stops_instead_of_leaving() {
                        self.stop_store(agent).await;
                    }
                    return Exit { status: 0, left: true };
                }
                Some(reply) = reloads.recv() => {
                    // The client may have disconnected.
                    let _ = reply.send(self.reload(agent).await.map_err(|error| error.to_string()));
                    continue;
                }
                () = agent.name_lost() => {
                    self.log.warn("serf", format_args!("Shutdown without a Leave"));
                    self.log.warn("agent", format_args!("Serf shutdown detected, quitting"));
                    // The status shows a supervisor that the exit was not requested.
                    return Exit { status: 1, left: true };
                }
                error = agent.control().node().ended() => {
                    self.log.error("agent", format_args!("{error}"));
                    return Exit { status: 1, left: true };
                }
                () = &mut retried => return Exit { status: 1, left: false },
                () = &mut telemetry => continue,
                () = &mut discovery => continue,
            };
            match signal {
                AgentSignal::Metrics => self.outputs.errors.plain(agent.metrics().await.trim_end()),
                AgentSignal::Reload => {
                    self.outputs.out.headline("Caught signal: hangup");
                    let _ = self.reload(agent).await;
                }
                AgentSignal::Interrupt | AgentSignal::Terminate => {
                    return self.exit_on(signal, agent, signals).await;
                }
            }
        }
    }

    /// Handles SIGINT or SIGTERM. Leaves gracefully if so configured; a time-out or another signal aborts the leave.
    async fn exit_on(&self, signal: AgentSignal, agent: &Agent, signals: &mut Signals) -> Exit {
        self.outputs.out.headline(&format!("Caught signal: {}", signal.name()));
        agent.parts.stop_watches();
        let graceful = match signal {
            AgentSignal::Interrupt => !self.live.skip_leave_on_interrupt,
            _ => self.live.leave_on_terminate,
        };
        if !graceful {
            // Before the announcement, so that the wait does not count against the time for the restart.
            self.wait_for_handlers(agent, signals).await;
            // Best effort: without the announcement, the members treat the restart as a crash.
            let _ = tokio::time::timeout(ANNOUNCE_TIME, agent.control().node().announce_restart()).await;
            return Exit { status: signals::exit_status(), left: false };
        }
        self.outputs.out.headline("Gracefully shutting down agent...");
        let leave = async {
            if agent.control().store().hosts_needed_store() {
                return self.stop_store(agent).await;
            }
            if let Err(error) = agent.control().leave_at_once().await {
                self.outputs.out.error(&format!("Error: {error}"));
                // Another leave may be in progress: wait for it, or for the time-out.
                agent.process.left().await;
            }
        };
        // A longer propagation delay extends the time-out.
        let timeout = LEAVE_TIME + self.config.core.leave.propagate_delay.saturating_sub(LEAVE_DELAY);
        task::select! {
            () = leave => {}
            () = another_signal(signals) => return Exit { status: 1, left: false },
            () = tokio::time::sleep(timeout) => return Exit { status: 1, left: false },
        }
        self.wait_for_handlers(agent, signals).await;
        Exit { status: 0, left: true }
    }

    /// Takes the place of a leave on the store host. A leave would remove the store, but a signal usually means a reboot.
    async fn stop_store(&self, agent: &Agent) {
        if agent.parts.replica().is_some() {
            let text =
                "This agent holds a replica of the store, so it is stopping without leaving the cluster";
            return self.log.info("agent", format_args!("{text}"));
        }
        let text = "This agent hosts the store, so it is stopping without leaving the cluster";
        let advice = if self.config.registry.consul.is_on {
            ""
        } else {
            ". To leave the cluster and remove the store, use `tidings leave`"
        };
        self.log.info("agent", format_args!("{text}{advice}"));
        agent.parts.announce_store_stop(agent.control()).await;
        if agent.control().node().view().len() > 1 {
            tokio::time::sleep(self.config.core.leave.propagate_delay).await;
        }
    }

    /// Gives running event handlers time to finish. The agent keeps working meanwhile; another signal ends the wait.
    async fn wait_for_handlers(&self, agent: &Agent, signals: &mut Signals) {
        let idle = async {
            if let Some(api) = agent.parts.api() {
                api.watches.idle().await;
            }
            agent.handlers.idle().await;
        };
        tokio::select! {
            biased;
            () = idle => {}
            () = another_signal(signals) => {}
            () = tokio::time::sleep(HANDLER_TIME) => {
                let text = "Event handlers are still running; their scripts will keep running after the agent exits";
                self.log.warn("agent", format_args!("{text}"));
            }
        }
    }

    /// Rereads files and flags, and applies the reloadable settings.
    ///
    /// # Errors
    /// The configuration is invalid. Nothing has changed.
    async fn reload(&mut self, agent: &Agent) -> Result<(), ReloadError> {
        self.outputs.out.headline("Reloading configuration...");
        let console = self.outputs.out.clone();
        let advertised = self.config.core.advertise.ip();
        let answered_dns = self.served.answers_dns_at(advertised);
        let done = async {
            let (live, registry, settings) = read_again(self.flags.clone(), console).await?;
            agent.check_access(&registry.access, &live.encryption, self.config).await?;
            let mut needs_restart = self.settings.keys_needing_restart(&settings);
            let socket_mode = self.config.rpc_socket_mode;
            let listeners =
                ListenerChange::prepare(&self.served, &registry, socket_mode, &mut needs_restart)?;
            agent.parts.reload(&self.live, &live, &self.log).await?;
            agent.reload_access(&registry.access, &settings.rpc_auth).await;
            if let (Some(replica), Some(StoreConfig::Replicated(config))) =
                (agent.parts.replica(), &registry.store)
            {
                replica.reload(config);
            }
            listeners.commit(&agent.parts, &mut self.served, &registry, &self.log).await;
            match agent.parts.api() {
                Some(api) => api.watches.replace(&registry.watches),
                None if registry.watches.is_empty() => {}
                None => needs_restart.push("watches"),
            }
            Ok::<_, ReloadError>((live, settings, needs_restart))
        };
        let (mut live, settings, needs_restart) = match done.await {
            Ok(done) => done,
            Err(error) => {
                if let Some(hint) = self.outputs.error(&error, error.hint()) {
                    self.outputs.errors.plain(&hint);
                }
                self.outputs.out.error("Failed to reload configs");
                return Err(error);
            }
        };
        let mut unapplied = Unapplied { needs_restart, ..Unapplied::default() };
        if live.encryption != self.live.encryption
            && !encrypt(agent, &self.live.encryption, &live.encryption, &mut unapplied).await
        {
            // The next reload must report it again.
            live.encryption = self.live.encryption.clone();
        }
        let answers_dns = self.served.answers_dns_at(advertised);
        if self.applied_meta.as_ref() != Some(&settings.node_meta) || answers_dns != answered_dns {
            let result = describe_node(agent, &settings, answers_dns).await;
            self.applied_meta = result.is_ok().then(|| settings.node_meta.clone());
            unapplied
                .ignored
                .extend(result.err().map(|error| format!("Failed to update 'node_meta': {error}")));
        }
        if self.config.tags_file.is_some() && !settings.tags.is_empty() {
            unapplied
                .ignored
                .push("Ignoring 'tags', because the agent keeps its tags in 'tags_file'".to_owned());
        }
        for warning in unapplied.warnings(&agent.local) {
            self.log.warn("agent", format_args!("{warning}"));
        }
        // These are on the console already. The caller needs them too, because an empty file may have removed services.
        let of_files = settings.file_warnings.iter().map(|it| it.trim_start_matches("Warning: ").to_owned());
        unapplied.ignored.extend(of_files);
        match &live.log_level {
            Ok(level) => self.log.set_level(*level),
            Err(error) => {
                self.outputs.out.error(error);
                unapplied.ignored.push(error.clone());
            }
        }
        *lock(&agent.local.unapplied) = unapplied;
        agent.handlers.replace(Arc::clone(&live.handlers));
        let control = agent.control().clone();
        if self.config.tags_file.is_none() {
            let (tags, log) = (live.tags.clone(), self.log.clone());
            // This waits for the broadcast, which must not delay signals.
            task::spawn(async move {
                if let Err(error) = control.replace_tags(tags).await {
                    log.error("agent", format_args!("Failed to update tags: {error}"));
                }
            });
        }
        self.live = live;
        Ok(())
    }
}

async fn another_signal(signals: &mut Signals) {
    while signals.next().await == AgentSignal::Metrics {}
}

/// Applies reloaded gossip encryption settings (`adapters/agent/docs/encryption.md#enable-encryption-in-a-running-cluster`).
/// Returns `false` if nothing has changed.
async fn encrypt(
    agent: &Agent,
    before: &EncryptionConfig,
    now: &EncryptionConfig,
    unapplied: &mut Unapplied,
) -> bool {
    let (node, log) = (agent.control().node(), agent.control().log());
    let was_encrypted = node.stats().await.is_ok_and(|stats| stats.encrypted);
    if !was_encrypted && !now.key.is_empty() && (now.verify_incoming || now.verify_outgoing) {
        let text = "'encrypt_key' was not applied: it would cut this agent off from members that have no gossip key. Set \
            encrypt_verify_incoming and encrypt_verify_outgoing to false first, or restart the agent";
        unapplied.ignored.push(text.to_owned());
        unapplied.needs_restart.push("encrypt_key");
        return false;
    }
    if was_encrypted && before.key != now.key {
        let how =
            "a reload cannot change gossip keys; use `tidings keys -rotate` to change them on all members";
        unapplied.ignored.push(format!("Ignoring the changed 'encrypt_key': {how}"));
    }
    let changed = match now.checked() {
        Ok(encryption) => node.command(Command::Encrypt(encryption)).await.map_err(|error| error.to_string()),
        Err(error) => Err(error.to_string()),
    };
    if changed.is_ok() {
        agent
            .control()
            .gate()
            .set_gossip_encrypted((was_encrypted || !now.key.is_empty()) && now.verify_outgoing);
    }
    let on = |on| if on { "on" } else { "off" };
    match &changed {
        Ok(_) => log.info(
            "agent",
            format_args!(
                "Gossip encryption: verify_incoming is {}, verify_outgoing is {}",
                on(now.verify_incoming),
                on(now.verify_outgoing)
            ),
        ),
        Err(error) => unapplied.ignored.push(format!("Failed to update gossip encryption: {error}")),
    }
    changed.is_ok()
}

async fn describe_node(
    agent: &Agent,
    settings: &Settings,
    answers_dns: bool,
) -> Result<(), tidings_tokio::Error> {
    let node = agent.control().node();
    let Some(info) = node.config().registry.node.as_deref() else { return Ok(()) };
    let meta = pairs(&Vec::from_iter(settings.node_meta.clone()));
    node.register(RegistryCommand::DescribeNode(NodeInfo { meta, answers_dns, ..info.clone() })).await
}

/// Reads files and flags on another thread, because resolving their host names may block.
async fn read_again(
    flags: Flags,
    console: Console,
) -> Result<(ReloadableConfig, RegistryConfig, Settings), ReloadError> {
    let read = env::spawn_blocking(move || {
        let settings = flags.read()?;
        settings.warn_of_files(&mut |notice| console.warning(notice));
        let live = ReloadableConfig::new(&settings)?;
        live.encryption.checked()?;
        // Also validates settings that need a restart, so that the next start does not fail.
        let registry = RegistryConfig::new(&settings)?;
        registry.access.warn(&settings, &mut |notice| console.warning(notice));
        if let Some(http) = &registry.http {
            http.warn_if_exposed(&settings, registry.access.is_enforced(), &mut |notice| {
                console.warning(notice)
            });
        }
        Ok::<_, ConfigError>((live, registry, settings))
    });
    Ok(read.await??)
}

/// Returns only when the join retries are exhausted.
async fn retry_join(agent: &Agent, config: &AgentConfig) {
    if !config.retry_join.is_empty() && retry::join(agent.control().clone(), config).await.is_err() {
        return;
    }
    std::future::pending().await
}
