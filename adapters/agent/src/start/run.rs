//! The command `agent`: from flags to exit status
//! (`adapters/agent/docs/process.md#signals-and-exit-status`).

use std::ffi::OsString;
use std::fmt::Display;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tidings_core::{Command, CommandError};
use tidings_tokio::Error;

use super::signals::{AgentSignal, Signals};
use super::{Agent, ReloadError, StartError, address, check, mdns, retry, telemetry};
use crate::child_process;
use crate::config::{
    AgentConfig, ConfigError, EncryptionConfig, FlagError, Flags, HttpConfig, RegistryConfig,
    ReloadableConfig, Settings, hint_of, resolve,
};
use crate::log::{Console, Level, Log, Syslog};

/// A graceful leave that takes longer is cut short.
const LEAVE_TIME: Duration = Duration::from_secs(3);
/// The part of it in which the word spreads, unless the configuration says otherwise.
const LEAVE_DELAY: Duration = Duration::from_secs(1);
/// Time for the announcement of a restart to be sent.
const ANNOUNCE_TIME: Duration = Duration::from_secs(1);
/// Time for the last output to be read.
const LAST_OUTPUT: Duration = Duration::from_secs(1);

/// Runs `agent` with the words behind it and gives the exit status.
#[must_use]
pub fn run(words: &[OsString]) -> u8 {
    let outputs = Console::start(std::io::stdout())
        .and_then(|out| Ok(Outputs { out, errors: Console::start(std::io::stderr())? }));
    let outputs = match outputs {
        Ok(outputs) => outputs,
        Err(error) => {
            eprintln!("cannot start: {error}");
            return 1;
        }
    };
    let status = run_with(words, &outputs);
    outputs.errors.finish(LAST_OUTPUT);
    outputs.out.finish(LAST_OUTPUT);
    status
}

/// The agent's output. A reader that is slow or gone must neither hold up the node nor end it.
struct Outputs {
    out: Console,
    errors: Console,
}

fn run_with(words: &[OsString], outputs: &Outputs) -> u8 {
    if let Some(at) = words.iter().position(|word| word.to_str().is_none()) {
        outputs.out.headline(&format!("Argument {} of the agent is not valid UTF-8", at + 1));
        return 1;
    }
    let words = words.iter().map(|word| word.to_string_lossy());
    let flags = match Flags::parse(words) {
        Ok(flags) => flags,
        Err(error) => return refuse(outputs, &error),
    };
    if flags.is_check() {
        return check::run(&flags, &outputs.out, &outputs.errors);
    }
    // One thread does: the node is one task, and scripts are processes of their own.
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            outputs.out.headline(&format!("Failed to start the Serf agent: {error}"));
            return 1;
        }
    };
    let status = match runtime.block_on(start_and_run(&flags, outputs)) {
        Ok(status) => status,
        Err(error) => {
            report_error(outputs, &error, error.hint());
            1
        }
    };
    // A name that is being looked up must not hold up the end.
    runtime.shutdown_background();
    status
}

fn refuse(outputs: &Outputs, error: &FlagError) -> u8 {
    match error {
        FlagError::Help => {
            outputs.errors.plain(Flags::usage().trim_end());
            0
        }
        FlagError::Usage(problem) => {
            outputs.errors.plain(problem);
            outputs.out.headline(Flags::usage().trim_end());
            1
        }
        FlagError::Value(problem) => {
            report_error(outputs, problem, hint_of(problem));
            1
        }
    }
}

/// Tells why the configuration cannot be used. What the original does not say goes to stderr.
fn report_error(outputs: &Outputs, error: &dyn Display, hint: Option<String>) {
    outputs.out.headline(&error.to_string());
    if let Some(hint) = hint {
        outputs.errors.plain(&hint);
    }
}

/// Starts an agent, runs it to its end, and gives the exit status.
async fn start_and_run(flags: &Flags, outputs: &Outputs) -> Result<u8, StartError> {
    if std::process::id() == 1 {
        tokio::spawn(child_process::reap_orphans());
    }
    let console = &outputs.out;
    let settings = flags.read()?;
    let mut config = resolve(&settings, &mut |notice| console.headline(notice))?;
    let log = Log::new(config.live.log_level.clone().unwrap_or(Level::Info), Some(console.clone()));
    if let Some(facility) = config.syslog {
        tokio::spawn(Syslog::new(facility).follow(log.clone()));
    }
    console.headline("Starting Serf agent...");
    let mut tell = |level, line: String| log.write(level, "agent", format_args!("{line}"));
    config.load_files_at(&mut tell).map_err(StartError::Files)?;
    let mut signals = Signals::listen().map_err(StartError::Signals)?;
    tokio::select! {
        biased;
        () = address::wait_for_network(&config, console) => {}
        () = ending(&mut signals) => return Ok(1),
    }
    let agent = Agent::start_on(address::followed_interface(&settings), &config, log.clone()).await?;
    console.headline("Starting Serf agent RPC...");
    console.headline("Serf agent running!");
    describe(console, &config, &agent);
    address::explain(&config, agent.control().node().advertised(), &log);

    if !config.start_join.is_empty() {
        let replay = config.replay_on_join;
        console.headline(&format!("Joining cluster...(replay: {replay})"));
        let joined = tokio::select! {
            joined = agent.control().join(config.start_join.clone(), replay) => joined,
            () = ending(&mut signals) => {
                agent.shutdown(false).await;
                return Ok(1);
            }
        };
        match joined {
            Ok(joined) => {
                console.detail(&format!("Join completed. Synced with {} initial agents", joined.contacted))
            }
            // One list of all members serves the first of them, too.
            Err(Error::Command(CommandError::OnlyItself(_))) => {
                console.detail("No other agent is there yet: this one is the first");
            }
            Err(error) => {
                agent.shutdown(false).await;
                return Err(StartError::Join(error));
            }
        }
    }
    console.plain("");
    console.headline("Log data will now stream in as it occurs:");
    console.plain("");
    log.release();
    let running = Running { flags, outputs, log, live: config.live.clone(), config: &config, settings };
    Ok(running.run_until_exit(agent, &mut signals).await)
}

/// Waits for a signal that ends the agent.
async fn ending(signals: &mut Signals) {
    while !matches!(signals.next().await, AgentSignal::Interrupt | AgentSignal::Terminate) {}
}

fn describe(console: &Console, config: &AgentConfig, agent: &Agent) {
    let node = agent.control().node();
    let line = |label: &str, value: &str| console.detail(&format!("{label:>27}: {value}"));
    line("Node name", &format!("'{}'", config.core.name));
    line("Bind addr", &format!("'{}'", node.local_addr()));
    if let Some(advertise) = config.advertise {
        console.detail(&format!("Advertise addr: '{advertise}'"));
    }
    line("RPC addr", &format!("'{}'", config.rpc_addr));
    let socket = config.registry.http.as_ref().and_then(|http| http.rules.socket());
    if let Some(path) = socket {
        line("HTTP addr", &format!("'unix://{}'", path.display()));
    } else if let Some(http) = agent.http() {
        line("HTTP addr", &format!("'{}'", http.addr()));
    }
    if let (Some(http), Some(HttpConfig { ui: true, tls, .. })) = (agent.http(), &config.registry.http)
        && socket.is_none()
    {
        let scheme = if tls.is_some() { "https" } else { "http" };
        line("Web page", &format!("{scheme}://{}/ui/", reachable(http.addr())));
    }
    if let Some(rest) = agent.rest() {
        line("Rest addr", &format!("'{}'", rest.addr()));
    }
    if let Some(dns) = agent.dns() {
        line("DNS addr", &format!("'{}'", dns.addr()));
    }
    if let Some(dir) = &config.registry.data_dir {
        line("Data directory", &format!("'{}'", dir.display()));
    }
    line("Encrypted", &(!config.core.security.keys.is_empty()).to_string());
    line("Snapshot", &config.core.snapshot.to_string());
    line("Profile", &config.profile);
    line("Message Compression Enabled", &config.core.packet.compression.to_string());
    if let Some(mdns) = &config.mdns {
        line("mDNS cluster", &mdns.cluster);
    }
}

/// An address at which this host reaches what listens there.
fn reachable(mut addr: SocketAddr) -> SocketAddr {
    if addr.ip().is_unspecified() {
        addr.set_ip(if addr.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() });
    }
    addr
}

/// How an agent came to its end.
struct End {
    status: u8,
    left: bool,
}

struct Running<'a> {
    flags: &'a Flags,
    outputs: &'a Outputs,
    log: Log,
    config: &'a AgentConfig,
    /// As they were at the start.
    settings: Settings,
    live: ReloadableConfig,
}

impl Running<'_> {
    async fn run_until_exit(mut self, agent: Agent, signals: &mut Signals) -> u8 {
        let end = self.wait(&agent, signals).await;
        agent.shutdown(end.left).await;
        end.status
    }

    async fn wait(&mut self, agent: &Agent, signals: &mut Signals) -> End {
        let retried = retry_join(agent, self.config);
        let telemetry = telemetry::send(agent, self.config);
        let discovery = mdns::discover(agent, self.config);
        tokio::pin!(retried, telemetry, discovery);
        loop {
            let signal = tokio::select! {
                signal = signals.next() => signal,
                () = agent.left() => return End { status: 0, left: true },
                reply = agent.reload_asked() => {
                    // The client may be gone.
                    let _ = reply.send(self.reload(agent).await.map_err(|error| error.to_string()));
                    continue;
                }
                () = agent.name_lost() => {
                    self.log.warn("serf", format_args!("Shutdown without a Leave"));
                    self.log.warn("agent", format_args!("Serf shutdown detected, quitting"));
                    // Who supervises the agent has to know that it did not end because it was asked to.
                    return End { status: 1, left: true };
                }
                error = agent.control().node().ended() => {
                    self.log.error("agent", format_args!("{error}"));
                    return End { status: 1, left: true };
                }
                () = &mut retried => return End { status: 1, left: false },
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
                    return self.end_by(signal, agent, signals).await;
                }
            }
        }
    }

    /// Ends by a signal: gracefully if it is to be so, until patience or another signal ends that.
    async fn end_by(&self, signal: AgentSignal, agent: &Agent, signals: &mut Signals) -> End {
        self.outputs.out.headline(&format!("Caught signal: {}", signal.name()));
        let graceful = match signal {
            AgentSignal::Interrupt => !self.live.skip_leave_on_interrupt,
            _ => self.live.leave_on_terminate,
        };
        if !graceful {
            // Without it the members would take the restart for a crash, and no more than that is lost if it fails.
            let _ = tokio::time::timeout(ANNOUNCE_TIME, agent.control().node().announce_restart()).await;
            return End { status: 1, left: false };
        }
        self.outputs.out.headline("Gracefully shutting down agent...");
        let leave = async {
            if let Err(error) = agent.control().leave().await {
                self.outputs.out.headline(&format!("Error: {error}"));
                // Another leave may be under way; its end, or the time-out, ends this.
                agent.left().await;
            }
        };
        let again = async { while signals.next().await == AgentSignal::Metrics {} };
        // The word may be given more time to spread than usual.
        let patience = LEAVE_TIME + self.config.core.leave.propagate_delay.saturating_sub(LEAVE_DELAY);
        tokio::select! {
            () = leave => End { status: 0, left: true },
            () = again => End { status: 1, left: false },
            () = tokio::time::sleep(patience) => End { status: 1, left: false },
        }
    }

    /// Reads files and flags again and takes over what can change.
    ///
    /// # Errors
    /// They cannot be used; nothing has changed.
    async fn reload(&mut self, agent: &Agent) -> Result<(), ReloadError> {
        self.outputs.out.headline("Reloading configuration...");
        let console = self.outputs.out.clone();
        let done = match read_again(self.flags.clone(), console).await {
            Ok(read) => agent.registry.reload(&self.live, &read.0).await.map(|()| read),
            Err(error) => Err(error),
        };
        let (live, settings) = match done {
            Ok(done) => done,
            Err(error) => {
                report_error(self.outputs, &error, error.hint());
                self.outputs.out.headline("Failed to reload configs");
                return Err(error);
            }
        };
        let later = self.settings.only_at_start(&settings);
        if !later.is_empty() {
            let later = later.join(", ");
            self.log.warn("agent", format_args!("changed, but in force only after a restart: {later}"));
        }
        match &live.log_level {
            Ok(level) => self.log.set_level(*level),
            Err(error) => self.outputs.out.headline(error),
        }
        if live.encryption != self.live.encryption {
            encrypt(agent, &self.live.encryption, &live.encryption, &self.log).await;
        }
        agent.handlers.replace(Arc::clone(&live.handlers));
        let control = agent.control().clone();
        if self.config.tags_file.is_none() {
            let (tags, log) = (live.tags.clone(), self.log.clone());
            // Waits for the word to spread, and signals must not wait for that.
            tokio::spawn(async move {
                if let Err(error) = control.replace_tags(tags).await {
                    log.error("agent", format_args!("Failed to update tags: {error}"));
                }
            });
        }
        self.live = live;
        Ok(())
    }
}

/// Takes over how gossip is encrypted (`adapters/agent/docs/control.md#encryption-for-a-running-cluster`).
async fn encrypt(agent: &Agent, before: &EncryptionConfig, now: &EncryptionConfig, log: &Log) {
    let node = agent.control().node();
    let was_encrypted = node.stats().await.is_ok_and(|stats| stats.encrypted);
    if !was_encrypted && !now.key.is_empty() && (now.verify_incoming || now.verify_outgoing) {
        return log.warn(
            "agent",
            format_args!(
                "'encrypt_key' is not taken over: it would cut this agent off from those without a key. Set \
                 encrypt_verify_incoming and encrypt_verify_outgoing to false first, or restart it"
            ),
        );
    }
    if was_encrypted && before.key != now.key {
        let how = "a running agent keeps its keys; `tidings keys -rotate` changes them in the whole cluster";
        log.warn("agent", format_args!("'encrypt_key' has changed without effect: {how}"));
    }
    let changed = match now.checked() {
        Ok(encryption) => node.command(Command::Encrypt(encryption)).await.map_err(|error| error.to_string()),
        Err(error) => Err(error.to_string()),
    };
    let on = |on| if on { "on" } else { "off" };
    match changed {
        Ok(_) => log.info(
            "agent",
            format_args!(
                "Encryption of gossip: verify_incoming is {}, verify_outgoing {}",
                on(now.verify_incoming),
                on(now.verify_outgoing)
            ),
        ),
        Err(error) => log.error("agent", format_args!("Encryption of gossip is as it was: {error}")),
    }
}

/// Reads files and flags. They may name hosts, and looking those up may take long: the node must not wait.
async fn read_again(flags: Flags, console: Console) -> Result<(ReloadableConfig, Settings), ReloadError> {
    let read = tokio::task::spawn_blocking(move || {
        let settings = flags.read()?;
        settings.warn_of_unread(&mut |notice| console.headline(notice));
        let live = ReloadableConfig::new(&settings)?;
        live.encryption.checked()?;
        // What only a start reads is checked, too: the next one must not fail for it.
        RegistryConfig::new(&settings)?;
        Ok::<_, ConfigError>((live, settings))
    });
    Ok(read.await??)
}

/// Returns when retried joins are used up, and else never.
async fn retry_join(agent: &Agent, config: &AgentConfig) {
    if !config.retry_join.is_empty() && retry::join(agent.control().clone(), config).await.is_err() {
        return;
    }
    std::future::pending().await
}
