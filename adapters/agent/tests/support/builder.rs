//! Describes an agent before it starts.

use std::ffi::OsStr;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, LazyLock};

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use serde_json::Value;
use tempfile::TempDir;

use super::{Agent, Command, Host, InProcessAgent, Server, tidings};

/// The file that [`AgentBuilder::config`] writes.
pub(super) const CONFIG_FILE: &str = "config.json";

/// By default, an agent has the local timing profile, its own working directory, and free loopback ports for
/// gossip, RPC and HTTP. A flag that the test passes replaces the default one with that name.
#[derive(Clone)]
#[must_use = "a builder does nothing until the agent is started"]
pub(crate) struct AgentBuilder {
    pub(super) name: String,
    /// `tidings agent`, without flags.
    command: Command,
    flags: Vec<String>,
    /// The names of default flags to leave out.
    omitted: Vec<String>,
    has_dns: bool,
    pub(super) host: Option<Host>,
    pub(super) dir: Option<Dir>,
    files: Vec<(String, Vec<u8>)>,
    pub(super) token: Option<String>,
    is_merged: bool,
}

/// A working directory. A temporary one is removed with the last agent that uses it.
#[derive(Clone)]
pub(super) enum Dir {
    Temporary(Arc<TempDir>),
    Given(PathBuf),
}

impl Dir {
    pub(super) fn temporary() -> Dir {
        Dir::Temporary(Arc::new(tempfile::tempdir().unwrap()))
    }

    pub(super) fn path(&self) -> &Path {
        match self {
            Dir::Temporary(dir) => dir.path(),
            Dir::Given(path) => path,
        }
    }

    /// Writes a file, and creates its parent directories.
    pub(super) fn write(&self, name: &str, contents: &[u8]) {
        let path = self.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, contents).unwrap();
    }
}

impl AgentBuilder {
    pub(super) fn new(name: &str) -> AgentBuilder {
        raise_open_file_limit();
        AgentBuilder {
            name: name.to_owned(),
            command: tidings("agent"),
            flags: Vec::new(),
            omitted: Vec::new(),
            has_dns: false,
            host: None,
            dir: None,
            files: Vec::new(),
            token: None,
            is_merged: true,
        }
    }

    /// Adds flags that are separated by spaces.
    pub(crate) fn flags(self, line: &str) -> AgentBuilder {
        self.args(line.split_whitespace())
    }

    /// Adds one flag, which may contain spaces.
    pub(crate) fn arg(self, flag: impl AsRef<str>) -> AgentBuilder {
        self.args([flag])
    }

    pub(crate) fn args(mut self, flags: impl IntoIterator<Item: AsRef<str>>) -> AgentBuilder {
        self.flags.extend(flags.into_iter().map(|flag| flag.as_ref().to_owned()));
        self
    }

    /// Leaves out default flags, as in `without("-http-addr -profile")`.
    pub(crate) fn without(mut self, names: &str) -> AgentBuilder {
        self.omitted.extend(names.split_whitespace().map(str::to_owned));
        self
    }

    /// Leaves out all default flags, for an agent that gets its name and addresses in another way.
    pub(crate) fn without_defaults(self) -> AgentBuilder {
        self.without("-node -profile -bind -rpc-addr -http-addr")
    }

    /// Serves DNS too.
    pub(crate) fn dns(mut self) -> AgentBuilder {
        self.has_dns = true;
        self
    }

    /// Keeps the agent's state in a directory with the agent's name.
    pub(crate) fn data_dir(self) -> AgentBuilder {
        let flag = format!("-data-dir={}", self.name);
        self.arg(flag)
    }

    /// Hosts the store, in the [data directory](Self::data_dir).
    pub(crate) fn store(self) -> AgentBuilder {
        self.data_dir().arg("-store")
    }

    /// Keeps trying to join the member at this gossip address.
    pub(crate) fn join(self, seed: SocketAddr) -> AgentBuilder {
        self.args([format!("-retry-join={seed}"), "-retry-interval=1s".to_owned()])
    }

    /// Writes `config.json`, and passes it to the agent.
    pub(crate) fn config(self, config: &Value) -> AgentBuilder {
        self.file(CONFIG_FILE, config.to_string()).arg(format!("-config-file={CONFIG_FILE}"))
    }

    /// Writes a file in the working directory.
    pub(crate) fn file(mut self, name: &str, contents: impl AsRef<[u8]>) -> AgentBuilder {
        self.files.push((name.to_owned(), contents.as_ref().to_vec()));
        self
    }

    /// Uses a working directory that the test owns.
    pub(crate) fn dir(mut self, dir: impl AsRef<Path>) -> AgentBuilder {
        self.dir = Some(Dir::Given(dir.as_ref().to_owned()));
        self
    }

    /// Runs on a host, with the standard ports.
    pub(crate) fn on(mut self, host: Host) -> AgentBuilder {
        self.host = Some(host);
        self
    }

    /// Uses addresses that no other test has, and that stay the same after a restart.
    pub(crate) fn fixed_addresses(self) -> AgentBuilder {
        self.on(Host::own())
    }

    /// Sets the secret that the test's commands and requests to this agent send.
    pub(crate) fn token(mut self, secret: &str) -> AgentBuilder {
        self.token = Some(secret.to_owned());
        self
    }

    /// Runs another program, such as Serf or an earlier release.
    pub(crate) fn program(mut self, program: impl AsRef<OsStr>) -> AgentBuilder {
        self.command.program = program.as_ref().to_owned();
        self
    }

    pub(crate) fn env(mut self, name: &str, value: impl AsRef<OsStr>) -> AgentBuilder {
        self.command = self.command.env(name, value);
        self
    }

    /// Runs the agent [through another program](Command::under).
    pub(crate) fn under(mut self, wrapper: impl IntoIterator<Item: AsRef<OsStr>>) -> AgentBuilder {
        self.command = self.command.under(wrapper);
        self
    }

    /// Keeps stderr out of the agent's log, for a test that checks which stream a line is on.
    pub(crate) fn separate_stderr(mut self) -> AgentBuilder {
        self.is_merged = false;
        self
    }

    /// Starts the agent, and waits until it serves clients.
    #[track_caller]
    pub(crate) fn start(self) -> Agent {
        let mut agent = self.build();
        agent.start();
        agent
    }

    /// Starts the agent without waiting, for a test in which the start is slow or fails.
    #[track_caller]
    pub(crate) fn spawn(self) -> Agent {
        let mut agent = self.build();
        agent.spawn();
        agent
    }

    /// Writes the agent's files, but does not start it.
    pub(crate) fn build(self) -> Agent {
        let dir = self.prepare_dir();
        let command = self.command.clone().args(self.all_flags()).dir(dir.path());
        let host = self.host.clone().unwrap_or_else(|| Host::new(Ipv4Addr::LOCALHOST, &[]));
        let server = Server::new(host, if self.is_merged { command.merged() } else { command });
        Agent::new(self.name, server, dir, self.token)
    }

    /// Starts the agent on the test's runtime, so that the test can reach its internals.
    pub(crate) async fn start_in_process(self) -> InProcessAgent {
        let is_in_namespace = self.host.as_ref().is_some_and(|host| !host.prefix.is_empty());
        assert!(self.command == tidings("agent") && !is_in_namespace, "these settings need a process");
        InProcessAgent::start(self).await
    }

    /// Puts flags before the agent's own, which therefore take precedence.
    pub(super) fn after(mut self, flags: &[String]) -> AgentBuilder {
        self.flags.splice(..0, flags.iter().cloned());
        self
    }

    pub(super) fn has_files(&self) -> bool {
        !self.files.is_empty()
    }

    pub(super) fn prepare_dir(&self) -> Dir {
        let dir = self.dir.clone().unwrap_or_else(Dir::temporary);
        self.files.iter().for_each(|(name, contents)| dir.write(name, contents));
        dir
    }

    /// The default flags, followed by the test's.
    pub(super) fn all_flags(&self) -> Vec<String> {
        let addr = |port| match &self.host {
            // An agent does not serve unauthenticated RPC to a network.
            Some(host) if port == 7373 && !host.ip.is_loopback() => "127.0.0.1:7373".to_owned(),
            Some(host) => host.addr(port).to_string(),
            None if port == 7373 => unused_rpc_addr().to_string(),
            None => "127.0.0.1:0".to_owned(),
        };
        let mut defaults = vec![
            ("-node", self.name.clone()),
            ("-profile", "local".to_owned()),
            ("-bind", addr(7946)),
            ("-rpc-addr", addr(7373)),
            ("-http-addr", addr(8500)),
        ];
        defaults.extend(self.has_dns.then(|| ("-dns-addr", addr(8600))));
        let is_replaced =
            |name| self.flags.iter().chain(&self.omitted).any(|flag| flag.split('=').next() == Some(name));
        let defaults = defaults.into_iter().filter(|(name, _)| !is_replaced(*name));
        defaults.map(|(name, value)| format!("{name}={value}")).chain(self.flags.iter().cloned()).collect()
    }
}

/// The banner does not show which port the system chose for RPC, so the kit chooses one. All these ports belong to one
/// host, because reserving a host takes a file descriptor.
fn unused_rpc_addr() -> SocketAddr {
    static HOST: LazyLock<Host> = LazyLock::new(Host::own);
    static PORT: AtomicU16 = AtomicU16::new(21_000);
    HOST.addr(PORT.fetch_add(1, Ordering::Relaxed))
}

/// Some tests open more than the 1,024 files that most shells allow by default.
fn raise_open_file_limit() {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    setrlimit(Resource::RLIMIT_NOFILE, soft.max(hard.min(10_240)), hard).unwrap();
}
