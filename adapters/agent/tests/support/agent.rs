//! An agent that runs as a process.

use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::builder::{CONFIG_FILE, Dir};
use super::process::{BANNER_END, banner_value};
use super::{AgentBuilder, Command, Http, Server, own_addr, tidings};

/// An agent with its working directory. It is killed when it is dropped.
///
/// [`Server`] has the methods for its output, its signals and its exit.
#[must_use = "dropping an agent kills it"]
pub(crate) struct Agent {
    pub(crate) name: String,
    /// The secret that commands and requests send.
    pub(crate) token: Option<String>,
    // The process must end before its directory is removed.
    server: Server,
    dir: Dir,
}

impl Agent {
    pub(crate) fn named(name: &str) -> AgentBuilder {
        AgentBuilder::new(name)
    }

    pub(super) fn new(name: String, server: Server, dir: Dir, token: Option<String>) -> Agent {
        Agent { name, token, server, dir }
    }

    /// Starts a stopped agent with the same flags and data, and waits until it serves clients.
    #[track_caller]
    pub(crate) fn start(&mut self) {
        self.spawn();
        self.wait_until_started();
    }

    /// Waits until the agent has printed its banner.
    #[track_caller]
    pub(crate) fn wait_until_started(&self) {
        self.wait_for(BANNER_END, 1);
    }

    /// Waits until the readiness endpoint returns status 200.
    #[track_caller]
    pub(crate) fn wait_until_ready(&self) {
        self.get("/v1/status/ready").until(|response| response.status == 200);
    }

    /// Stops the agent with a signal, and starts it again.
    #[track_caller]
    pub(crate) fn restart(&mut self, signal: &str) {
        self.stop(signal);
        self.start();
    }

    /// Adds flags for the next start. They replace all earlier flags with the same names.
    pub(crate) fn set_flags(&mut self, flags: impl IntoIterator<Item: AsRef<str>>) {
        let flags = Vec::from_iter(flags.into_iter().map(|flag| flag.as_ref().to_owned()));
        flags.iter().for_each(|flag| self.remove_flag(flag_name(flag)));
        self.server.command.args.extend(flags);
    }

    /// Removes the flags with a name such as `-store` for the next start.
    pub(crate) fn remove_flag(&mut self, name: &str) {
        self.server.command.args.retain(|flag| flag_name(flag) != name);
    }

    /// A `tidings` command that talks to this agent, on its host and in its working directory.
    #[track_caller]
    pub(crate) fn command(&self, line: &str) -> Command {
        let rpc = self.find_addr("-rpc-addr", "RPC addr");
        // Without a listener, a command must not fall back to the default port, where a developer's agent may run.
        // It gets a closed port on the RPC address's host, because it warns if the two hosts differ.
        let closed_port = || {
            let rpc = rpc.as_ref().and_then(|rpc| rpc.parse::<SocketAddr>().ok());
            SocketAddr::new(rpc.unwrap_or_else(own_addr).ip(), 1).to_string()
        };
        let http = self.find_addr("-http-addr", "HTTP addr").unwrap_or_else(closed_port);
        let variables = [
            ("TIDINGS_RPC_ADDR", rpc),
            ("TIDINGS_HTTP_ADDR", Some(http)),
            ("TIDINGS_HTTP_TOKEN", self.token.clone()),
        ];
        let variables = variables.into_iter().filter_map(|(name, value)| Some((name, value?)));
        tidings(line).envs(variables).dir(self.dir()).on(&self.host)
    }

    #[track_caller]
    pub(crate) fn gossip(&self) -> SocketAddr {
        self.addr("-bind", "Bind addr")
    }

    #[track_caller]
    pub(crate) fn rpc(&self) -> SocketAddr {
        self.addr("-rpc-addr", "RPC addr")
    }

    #[track_caller]
    pub(crate) fn https(&self) -> SocketAddr {
        self.addr("-https-addr", "HTTPS addr")
    }

    #[track_caller]
    pub(crate) fn dns(&self) -> SocketAddr {
        self.addr("-dns-addr", "DNS addr")
    }

    #[track_caller]
    pub(crate) fn http(&self) -> SocketAddr {
        self.addr("-http-addr", "HTTP addr")
    }

    #[track_caller]
    fn addr(&self, flag: &str, label: &str) -> SocketAddr {
        match self.find_addr(flag, label).map(|addr| addr.parse()) {
            Some(Ok(addr)) => addr,
            other => panic!("{} has no {label} with a port: {other:?}", self.name),
        }
    }

    /// The address in a flag, which is known before the agent starts, or else the first one in the latest banner.
    #[track_caller]
    fn find_addr(&self, flag: &str, label: &str) -> Option<String> {
        let given =
            self.server.command.args.iter().rev().find_map(|arg| arg.strip_prefix(flag)?.strip_prefix('='));
        let has_port = |addr: &&str| addr.parse::<SocketAddr>().is_ok_and(|addr| addr.port() != 0);
        if let Some(addr) = given.filter(has_port) {
            return Some(addr.to_owned());
        }
        if self.is_started() {
            self.wait_until_started();
        }
        let log = self.log();
        let banner = log.rsplit(BANNER_END).nth(1)?;
        Some(banner_value(banner, label)?.split(' ').next()?.to_owned())
    }

    /// The working directory.
    pub(crate) fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// The path of a file in the working directory.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir().join(name)
    }

    /// The text of a file in the working directory. It is empty if the file does not exist yet.
    pub(crate) fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    /// Writes a file in the working directory.
    pub(crate) fn write(&self, name: &str, contents: impl AsRef<[u8]>) {
        self.dir.write(name, contents.as_ref());
    }

    /// Replaces the file of [`AgentBuilder::config`]. The agent reads it at the next reload or start.
    pub(crate) fn write_config(&self, config: &Value) {
        self.write(CONFIG_FILE, config.to_string());
    }
}

impl Http for Agent {
    #[track_caller]
    fn endpoint(&self) -> (SocketAddr, Option<&str>) {
        (self.http(), self.token.as_deref())
    }
}

impl Deref for Agent {
    type Target = Server;

    fn deref(&self) -> &Server {
        &self.server
    }
}

impl DerefMut for Agent {
    fn deref_mut(&mut self) -> &mut Server {
        &mut self.server
    }
}

fn flag_name(flag: &str) -> &str {
    flag.split_once('=').map_or(flag, |(name, _)| name)
}
