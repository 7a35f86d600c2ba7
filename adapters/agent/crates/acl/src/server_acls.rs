//! Finds out whether the servers of a client in Consul mode enforce ACLs, and remembers it. Any member can forge gossip,
//! so only an operator can undo that.

use std::path::PathBuf;
use std::time::Duration;
use std::{fs, io};

use serde::{Deserialize, Serialize};
use tidings_agent_access::{
    Gate, Mode, ServerAcls, announced_mode, announces_default_allow, any_member_enforces,
};
use tidings_agent_catalog::LiveCatalog;
use tidings_agent_config::RegistryConfig;
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_runtime::{files, task};
use tidings_agent_store::tracker::{Location, StoreState, StoreTracker};
use tidings_agent_web::response::written;
use tidings_core::registry::command::RegistryCommand;
use tokio::time::{sleep, timeout};

const FILE: &str = "server-acls.json";
/// A reload on a server can turn on its ACLs without any change to the store.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Combines changes to the catalog, because each round reads all members.
const PAUSE: Duration = Duration::from_millis(50);

/// The content of the file.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Memory {
    /// `None` until the agent has seen a server.
    is_enforced: Option<bool>,
    /// See [`ServerAcls::Enforced`].
    keeps_discovery: bool,
    /// The agent has run with ACLs, which have authorized its registrations.
    #[serde(default)]
    had_acls: bool,
}

/// A server's default policy.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Policy {
    NotEnforced,
    Allow,
    Deny,
}

pub struct ServerAclWatch {
    path: PathBuf,
    memory: Memory,
    saved: Option<Memory>,
}

fn warn_unsaved(log: &Log, error: &FileError) {
    log.warn("access", format_args!("Failed to record whether the servers enforce ACLs: {error}"));
}

impl ServerAclWatch {
    /// `None` unless the agent is a client without ACLs. Call it before `registrations.log` is created.
    pub fn load(config: &RegistryConfig, log: &Log) -> Option<ServerAclWatch> {
        let dir = config.data_dir.as_ref().filter(|_| config.consul.is_on && !config.consul.is_server)?;
        let (path, has_acls) = (dir.join(FILE), config.access.tokens.is_some());
        let read = fs::read(&path)
            .and_then(|json| serde_json::from_slice::<Memory>(&json).map_err(io::Error::other));
        let memory = match &read {
            Ok(memory) if has_acls => Memory {
                is_enforced: memory.is_enforced.filter(|it| *it),
                keeps_discovery: false,
                had_acls: true,
            },
            _ if has_acls => Memory { had_acls: true, ..Memory::default() },
            Ok(memory) => *memory,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Memory {
                is_enforced: None,
                keeps_discovery: dir.join("registrations.log").exists(),
                had_acls: false,
            },
            Err(error) => {
                log.warn(
                    "access",
                    format_args!(
                        "Cannot read {}, so the servers are assumed to enforce ACLs: {error}",
                        path.display()
                    ),
                );
                Memory { is_enforced: Some(true), keeps_discovery: true, had_acls: false }
            }
        };
        let is_saved = read.ok() == Some(memory)
            || files::replace_now(&path, &written(&memory))
                .inspect_err(|error| warn_unsaved(log, error))
                .is_ok();
        (!has_acls).then_some(ServerAclWatch { path, memory, saved: is_saved.then_some(memory) })
    }

    /// Whether the servers may not allow this agent's registrations. The node must then start without publishing them.
    pub const fn is_new(&self) -> bool {
        self.memory.is_enforced.is_none() && !self.memory.keeps_discovery && !self.memory.had_acls
    }

    /// Applies what the agent remembers. The returned future follows the servers.
    pub fn start(
        mut self,
        gate: Gate,
        catalog: LiveCatalog,
        tracker: StoreTracker,
    ) -> impl Future<Output = ()> {
        gate.set_server_acls(self.state());
        async move {
            let (mut changes, mut is_failing) = (tracker.changes(), false);
            let (mut is_withholding, mut records) = (self.is_new(), catalog.node().changes());
            while self.saved.is_none_or(|it| it.is_enforced != Some(true)) {
                task::select! {
                    _ = timeout(POLL_INTERVAL, changes.changed()) => {}
                    _ = records.changed(), if is_withholding => sleep(PAUSE).await,
                }
                self.memory.had_acls |= gate.mode() != Mode::Off;
                let was_new = self.is_new();
                if self.memory.is_enforced != Some(true)
                    && let Some(policy) = strictest_policy(&catalog, &tracker)
                {
                    self.memory.is_enforced = Some(policy != Policy::NotEnforced);
                    self.memory.keeps_discovery |= policy != Policy::Deny;
                    gate.set_server_acls(self.state());
                } else if gate.server_acls() == ServerAcls::Unknown
                    && matches!(tracker.state(), StoreState::None | StoreState::Private)
                    && catalog.is_complete()
                    && !catalog.is_alone()
                    && !any_member_enforces(catalog.node())
                {
                    // The cluster has no servers. That is not saved, because it may still get some.
                    gate.set_server_acls(ServerAcls::Off);
                }
                if was_new && gate.refuses_discovery() {
                    withdraw(&catalog, gate.log()).await;
                }
                if is_withholding && (!self.is_new() || has_joined_without_acls(&catalog)) {
                    // Only the disk can fail, and the command has taken effect by then.
                    let _ = catalog.node().register(RegistryCommand::Publish).await;
                    is_withholding = false;
                }
                if self.saved != Some(self.memory) {
                    match files::replace(self.path.clone(), serde_json::json!(self.memory).to_string()).await
                    {
                        Ok(()) => self.saved = Some(self.memory),
                        Err(error) if !std::mem::replace(&mut is_failing, true) => {
                            warn_unsaved(gate.log(), &error)
                        }
                        Err(_) => {}
                    }
                }
            }
            if gate.mode() == Mode::Off {
                gate.log().warn(
                    "access",
                    format_args!("The servers enforce ACLs, but this agent has none. {}", ServerAcls::ADVICE),
                );
            }
        }
    }

    const fn state(&self) -> ServerAcls {
        match self.memory.is_enforced {
            None => ServerAcls::Unknown,
            Some(false) => ServerAcls::Off,
            Some(true) => ServerAcls::Enforced { keeps_discovery: self.memory.keeps_discovery },
        }
    }
}

async fn withdraw(catalog: &LiveCatalog, log: &Log) {
    let before = catalog.own_records();
    // The second pass removes what requests that were already running have added.
    for pause in [Duration::ZERO, POLL_INTERVAL] {
        sleep(pause).await;
        if let Err(error) = catalog.node().register(RegistryCommand::Withdraw).await {
            log.error(
                "access",
                format_args!("Unauthorized registrations may return after a restart: {error}"),
            );
        }
    }
    if catalog.own_records() < before {
        log.warn(
            "access",
            format_args!("Removed this agent's registrations, because no token has authorized them"),
        );
    }
}

fn has_joined_without_acls(catalog: &LiveCatalog) -> bool {
    catalog.node().is_synced() && !catalog.is_alone() && !any_member_enforces(catalog.node())
}

/// `None` if no server has announced one.
fn strictest_policy(catalog: &LiveCatalog, tracker: &StoreTracker) -> Option<Policy> {
    let Location { state, replication, .. } = tracker.location();
    let mut servers = Vec::from_iter(state.host().map(str::to_owned));
    servers.extend(replication.iter().flat_map(|it| it.replicas.iter().chain(&it.spares)).cloned());
    if servers.is_empty() {
        servers = tracker.live_servers();
    }
    let registry = catalog.node().registry();
    let policy_of = |name: &String| {
        Some(match announced_mode(&registry, name)? {
            Mode::Enforced if announces_default_allow(&registry, name) => Policy::Allow,
            Mode::Enforced => Policy::Deny,
            Mode::Off | Mode::Trial => Policy::NotEnforced,
        })
    };
    servers.iter().filter_map(policy_of).max()
}
