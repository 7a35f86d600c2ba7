//! An agent that runs on the test's own runtime.

use std::net::SocketAddr;
use std::ops::Deref;
use std::path::Path;
use std::time::Duration;

use tidings::config::{Flags, resolve};
use tidings::log::{Level, Log};

use super::builder::Dir;
use super::transcript::tail;
use super::{AgentBuilder, Command, Http, tidings};

/// Flags whose relative paths are resolved in the agent's directory, because all tests share one working directory.
const PATH_FLAGS: [&str; 2] = ["-config-file", "-data-dir"];

/// An agent whose internals the test can reach. It gossips five times as fast as the local profile, and repeats each
/// update so often that no member misses it.
#[must_use = "dropping an agent stops it"]
pub(crate) struct InProcessAgent {
    pub(crate) name: String,
    /// The secret that commands and requests send.
    pub(crate) token: Option<String>,
    agent: tidings::start::Agent,
    log: PrintedOnFailure,
    dir: Dir,
}

impl InProcessAgent {
    pub(super) async fn start(builder: AgentBuilder) -> InProcessAgent {
        let dir = builder.prepare_dir();
        let flags = builder.all_flags().into_iter().map(|flag| match flag.split_once('=') {
            Some((name, path)) if PATH_FLAGS.contains(&name) => {
                format!("{name}={}", dir.path().join(path).display())
            }
            _ => flag,
        });
        let settings = Flags::parse(Vec::from_iter(flags)).unwrap().read().unwrap();
        let mut config = resolve(&settings, &mut |notice| panic!("{notice}")).unwrap();
        config.core.gossip.interval = Duration::from_millis(20);
        config.core.gossip.retransmit_mult = 10;
        config.load_files(&mut |_| {}).unwrap();
        let agent = tidings::start::Agent::start(&config, Log::new(Level::Info, None)).await.unwrap();
        let log = PrintedOnFailure { name: builder.name.clone(), log: agent.control().log().clone() };
        InProcessAgent { name: builder.name, token: builder.token, agent, log, dir }
    }

    pub(crate) fn gossip(&self) -> SocketAddr {
        self.agent.control().node().local_addr()
    }

    pub(crate) fn rpc(&self) -> SocketAddr {
        self.agent.server().local_addr()
    }

    #[track_caller]
    pub(crate) fn http(&self) -> SocketAddr {
        self.agent.http().expect("the agent does not serve HTTP").addr()
    }

    #[track_caller]
    pub(crate) fn dns(&self) -> SocketAddr {
        self.agent.dns().expect("the agent does not serve DNS").addr()
    }

    /// The directory that holds its files and its data directory.
    pub(crate) fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// The recent lines of its log.
    pub(crate) fn log(&self) -> String {
        self.log.text()
    }

    /// A `tidings` command that talks to this agent. Run it with [`Command::run_async`].
    pub(crate) fn command(&self, line: &str) -> Command {
        let http = self.agent.http().map(|server| ("TIDINGS_HTTP_ADDR", server.addr().to_string()));
        let token = self.token.clone().map(|secret| ("TIDINGS_HTTP_TOKEN", secret));
        tidings(line).env("TIDINGS_RPC_ADDR", self.rpc().to_string()).envs(http).envs(token).dir(self.dir())
    }

    /// Joins the member at this gossip address.
    pub(crate) async fn join(&self, seed: SocketAddr) {
        self.agent.control().join(vec![seed.to_string()], false).await.unwrap();
    }

    /// Shuts the agent down. `left` says whether it has left the cluster before.
    pub(crate) async fn shutdown(self, left: bool) {
        self.agent.shutdown(left).await;
    }
}

impl Http for InProcessAgent {
    #[track_caller]
    fn endpoint(&self) -> (SocketAddr, Option<&str>) {
        (self.http(), self.token.as_deref())
    }
}

impl Deref for InProcessAgent {
    type Target = tidings::start::Agent;

    fn deref(&self) -> &tidings::start::Agent {
        &self.agent
    }
}

/// A log whose end is printed if the test fails.
struct PrintedOnFailure {
    name: String,
    log: Log,
}

impl PrintedOnFailure {
    fn text(&self) -> String {
        let lines = self.log.subscribe(Level::Trace, "test".to_owned()).backlog;
        lines.iter().map(|line| format!("{}\n", line.text)).collect()
    }
}

impl Drop for PrintedOnFailure {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("---- agent {} ----\n{}", self.name, tail(&self.text()));
        }
    }
}
