//! The main loop of the agent's process: signals, reloads and the exit status
//! (`adapters/agent/docs/process.md#signals-and-exit-status`).

use std::fmt::Display;
use std::time::Duration;

use tidings_agent_config::{
    AgentConfig, Flags, LoadedFiles, ReloadableConfig, Settings, StoreConfig, WatchedFiles,
};
use tidings_agent_runtime::log::{Console, Format, Level, Log};
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::mutex::lock;

use super::auto_reload::AutoReload;
use super::signals::{self, AgentSignal, Signals};
use super::{Agent, telemetry};
use crate::joining::{mdns, retry};

/// Time-out of a graceful leave.
const LEAVE_TIME: Duration = Duration::from_secs(3);
/// The default propagation delay, which [`LEAVE_TIME`] includes.
const LEAVE_DELAY: Duration = Duration::from_secs(1);
/// Time for the announcement of a restart to be sent.
const ANNOUNCE_TIME: Duration = Duration::from_secs(1);

/// Time for running event handlers to finish before the agent exits. Scripts that take longer continue without it.
const HANDLER_TIME: Duration = Duration::from_secs(5);

/// Stdout and stderr. A slow reader or a closed pipe must neither block nor stop the node.
pub struct Outputs {
    pub out: Console,
    pub errors: Console,
}

impl Outputs {
    /// Switches all further output to JSON.
    pub(crate) fn use_json(&self) {
        self.out.set_format(Format::Json);
        self.errors.set_format(Format::Json);
        Console::report_panics_as_json();
    }

    /// Copies all further output to the configured log file, if any. Invalid settings are left to the validation.
    pub(crate) fn use_log_file(&self, settings: &Settings) {
        if let Ok(Some(config)) = settings.log_file_config()
            && let Err(error) = self.out.copy_to_file(&self.errors, config)
        {
            self.out.warning(&format!("Warning: cannot start a thread for 'log_file': {error}"));
        }
    }

    /// Prints an error to stdout, as Serf does. In the JSON format the hint is a field of the same record. Otherwise it
    /// is returned, for the caller to print to stderr.
    pub fn error(&self, error: &dyn Display, hint: Option<String>) -> Option<String> {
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

pub struct MainLoop<'a> {
    pub flags: &'a Flags,
    pub outputs: &'a Outputs,
    pub log: Log,
    pub config: &'a AgentConfig,
    /// The settings at startup, with the `store` and `retry_join` that are in effect.
    pub settings: Settings,
    pub live: ReloadableConfig,
}

impl MainLoop<'_> {
    pub async fn run_until_exit(mut self, agent: Agent, signals: &mut Signals) -> u8 {
        agent.accept_configured_rpc_key(self.flags.clone());
        if let Some(problem) = self.outputs.out.file_problem() {
            agent.local.log_file.get_or_init(|| problem.clone());
        }
        let loaded = LoadedFiles::record(self.flags, &self.settings, agent.started).await;
        *lock(&agent.local.loaded_files) = loaded;
        let end = self.wait(&agent, signals).await;
        agent.shutdown(end.left).await;
        end.status
    }

    async fn wait(&mut self, agent: &Agent, signals: &mut Signals) -> Exit {
        let mut seeds = self.settings.retry_join.clone();
        let retried = retry_join(agent, self.config, self.config.retry_join.clone());
        let telemetry = telemetry::send(agent, self.config);
        let discovery = mdns::discover(agent.control(), self.config);
        tokio::pin!(retried, telemetry, discovery);
        let mut auto_reload = AutoReload::new(WatchedFiles::new(self.flags, &self.settings), agent.started);
        let mut reloads = agent.reloads.lock().await;
        loop {
            if seeds != self.settings.retry_join {
                seeds.clone_from(&self.settings.retry_join);
                retried.set(retry_join(agent, self.config, seeds.clone()));
            }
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
                    let _ = reply.send(self.reload(agent, &mut auto_reload).await.map_err(|it| it.to_string()));
                    continue;
                }
                () = auto_reload.due() => {
                    let _ = self.reload(agent, &mut auto_reload).await;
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
                    let _ = self.reload(agent, &mut auto_reload).await;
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
        if !is_graceful(signal, &self.live) {
            // Before the announcement, so that the wait does not count against the time for the restart.
            self.wait_for_handlers(agent, signals).await;
            // Best effort: without the announcement, the members treat the restart as a crash.
            let _ = tokio::time::timeout(ANNOUNCE_TIME, agent.control().node().announce_restart()).await;
            return Exit { status: signals::exit_status(), left: false };
        }
        self.outputs.out.headline("Gracefully shutting down agent...");
        let may_leave = task::select! {
            may_leave = self.release_store(agent) => may_leave,
            () = stop_signal(signals) => return Exit { status: 1, left: false },
        };
        let leave = async {
            if !may_leave {
                return self.stop_store(agent).await;
            }
            if let Err(error) = agent.control().leave_at_once().await {
                self.outputs.out.error(&format!("Error: {error}"));
                // Another leave may be in progress: wait for it, or for the time-out.
                agent.process.left().await;
            }
        };
        task::select! {
            () = leave => {}
            () = another_signal(signals) => return Exit { status: 1, left: false },
            () = tokio::time::sleep(leave_timeout(self.config)) => return Exit { status: 1, left: false },
        }
        self.wait_for_handlers(agent, signals).await;
        Exit { status: 0, left: true }
    }

    /// Returns whether the store can do without this agent after a signal. A server in Consul mode first hands over its vote,
    /// because signals make it leave only if its operator has asked for that.
    async fn release_store(&self, agent: &Agent) -> bool {
        let control = agent.control();
        if !control.store().hosts_needed_store() {
            return true;
        }
        let is_asked = self.config.registry.consul.is_server && !control.stops_instead_of_leaving();
        if !is_asked || agent.parts.replica().is_none() {
            return false;
        }
        self.log.info(
            "store",
            format_args!("Handing over this server's vote. Send another signal to stop at once"),
        );
        let departed = control.hand_over(false).await;
        if let Err(error) = &departed {
            self.log.warn("store", format_args!("This server cannot leave, because {error}"));
        }
        departed.is_ok()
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
}

/// Whether this signal makes the agent leave.
fn is_graceful(signal: AgentSignal, live: &ReloadableConfig) -> bool {
    match signal {
        AgentSignal::Interrupt => !live.skip_leave_on_interrupt,
        _ => live.leave_on_terminate,
    }
}

fn leave_timeout(config: &AgentConfig) -> Duration {
    let leave = &config.core.leave;
    // The handover of the catalog records may wait this long for a peer that does not respond.
    let handover = if config.registry.is_on() { leave.broadcast_timeout } else { Duration::ZERO };
    LEAVE_TIME + handover + leave.propagate_delay.saturating_sub(LEAVE_DELAY)
}

/// Handles SIGINT or SIGTERM during the first join, when a seed may already list this agent. Returns whether it has left.
pub(crate) async fn leave_during_join(
    signal: AgentSignal,
    agent: &Agent,
    config: &AgentConfig,
    signals: &mut Signals,
) -> bool {
    if !is_graceful(signal, &config.live)
        || config.registry.store.as_ref().is_some_and(StoreConfig::is_on_disk)
    {
        return false;
    }
    task::select! {
        left = tokio::time::timeout(LEAVE_TIME, agent.control().leave_at_once()) => matches!(left, Ok(Ok(()))),
        () = another_signal(signals) => false,
    }
}

async fn another_signal(signals: &mut Signals) {
    while signals.next().await == AgentSignal::Metrics {}
}

/// As [`another_signal`], for a wait that is long enough to meet a routine reload.
async fn stop_signal(signals: &mut Signals) {
    while matches!(signals.next().await, AgentSignal::Metrics | AgentSignal::Reload) {}
}

/// Returns only when the join retries are exhausted.
async fn retry_join(agent: &Agent, config: &AgentConfig, seeds: Vec<String>) {
    if !seeds.is_empty() && retry::join(agent.control().clone(), config, &seeds).await.is_err() {
        return;
    }
    std::future::pending().await
}
