//! Agents that are killed and come back where they were.

use std::net::SocketAddr;
use std::path::Path;

use crate::support::{Host, Process, Server};

/// An agent that comes back under its name, at its addresses, with its data.
pub(crate) struct Agent {
    pub(crate) gossip: String,
    pub(crate) http: SocketAddr,
    pub(crate) server: Server,
    /// How many of its words are not [flags](Self::with).
    pub(crate) fixed: usize,
}

impl Agent {
    /// `flags`: whether it has a store, for instance. It joins the others.
    pub(crate) fn start(dir: &Path, name: &str, flags: &[&str], seeds: &[&Agent]) -> Agent {
        let seeds: Vec<String> = seeds.iter().map(|seed| format!("-retry-join={}", seed.gossip)).collect();
        let flags: Vec<&str> = flags.iter().copied().chain(seeds.iter().map(String::as_str)).collect();
        let mut agent = Agent::on(Host::own(), dir, name, &flags);
        agent.come_back();
        agent
    }

    /// One that is not running yet.
    pub(crate) fn on(host: Host, dir: &Path, name: &str, flags: &[&str]) -> Agent {
        Agent::of_program(env!("CARGO_BIN_EXE_tidings"), host, dir, name, flags)
    }

    /// As [`on`](Self::on), with another build of the agent.
    pub(crate) fn of_program(program: &str, host: Host, dir: &Path, name: &str, flags: &[&str]) -> Agent {
        let (gossip, http) = (host.addr(7946).to_string(), host.addr(8500));
        let words = vec![
            "agent".to_owned(),
            format!("-node={name}"),
            format!("-bind={gossip}"),
            format!("-http-addr={http}"),
            format!("-data-dir={name}"),
            "-rpc-addr=127.0.0.1:0".to_owned(),
            "-profile=local".to_owned(),
            "-retry-interval=1s".to_owned(),
        ];
        let fixed = words.len();
        let server = Server::new(host, dir, program, words);
        let mut agent = Agent { gossip, http, server, fixed };
        agent.with(flags);
        agent
    }

    /// Starts it (again).
    pub(crate) fn come_back(&mut self) {
        self.server.start();
        self.process().wait_for("Log data will now stream", 1);
    }

    /// With other flags from the next start on.
    pub(crate) fn with(&mut self, flags: &[&str]) {
        self.server.words.truncate(self.fixed);
        self.server.words.extend(flags.iter().map(|flag| (*flag).to_owned()));
    }

    pub(crate) fn process(&self) -> &Process {
        self.server.process()
    }

    pub(crate) fn kill(&mut self) {
        self.server.kill();
    }

    pub(crate) fn stop(&mut self, signal: &str) {
        self.server.stop(signal);
    }
}
