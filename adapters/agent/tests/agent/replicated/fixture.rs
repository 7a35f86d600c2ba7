//! A replicated store, and what its tests do with it.

use std::fs;
use std::ops::{Deref, DerefMut};

use serde_json::json;
use tempfile::TempDir;

use crate::cluster::member;
use crate::support::wait::poll;
use crate::support::{Agent, AgentBuilder, Cluster, Command, Http as _, Process, Request, Response};

pub(crate) const REPLICAS: [&str; 3] = ["a", "b", "c"];

/// Replicas, and an agent without a store through which they join and clients call. That agent is the first one.
pub(crate) struct Replicas {
    // The agents must end before their directory is removed.
    cluster: Cluster,
    _dir: TempDir,
}

impl Replicas {
    /// Starts the client agent in a directory that all agents share. Requests to all agents send the client's token.
    pub(crate) fn new(dir: TempDir, client: AgentBuilder) -> Replicas {
        Replicas { cluster: Cluster::of([client]).dir(&dir).start_joining(), _dir: dir }
    }

    /// Starts the client agent in an empty directory.
    pub(crate) fn client_only() -> Replicas {
        Replicas::new(tempfile::tempdir().unwrap(), member("client"))
    }

    /// Starts the replicas `a`, `b` and `c`, and waits until they have created the store.
    pub(crate) fn of_three() -> Replicas {
        let mut replicas = Replicas::client_only();
        replicas.grow(&REPLICAS, "-store=3");
        replicas
    }

    pub(crate) fn client(&self) -> &Agent {
        &self.agents[0]
    }

    /// All agents except the client agent.
    pub(crate) fn others(&self) -> &[Agent] {
        &self.agents[1..]
    }

    /// Starts an agent at a new address. It takes the place of a stopped one with that name.
    #[track_caller]
    pub(crate) fn start(&mut self, name: &str, flags: &str) {
        let token = self.client().token.clone();
        self.add(member(name).flags(flags)).token = token;
    }

    /// Starts replicas, and waits until the store is healthy.
    #[track_caller]
    pub(crate) fn grow(&mut self, names: &[&str], flags: &str) {
        names.iter().for_each(|name| self.start(name, flags));
        self.healthy();
    }

    /// Restarts an agent at its address. The flags replace those with the same names.
    #[track_caller]
    pub(crate) fn restart_with(&mut self, name: &str, flags: &str) {
        self[name].set_flags(flags.split_whitespace());
        self[name].restart("TERM");
    }

    /// A command for the client agent. It uses HTTP even if it could use RPC, as `members` can.
    pub(crate) fn command(&self, line: &str) -> Command {
        self.client().command(line).env_remove("TIDINGS_RPC_ADDR")
    }

    /// Waits until `store status` has this exit status and prints this text.
    #[track_caller]
    pub(crate) fn status_is(&self, code: i32, text: &str) -> String {
        poll(|| match self.command("store status").run() {
            output if output.code() == code && output.text().contains(text) => Ok(output.text()),
            output => Err(format!("expected {code} and {text:?}, got {output}")),
        })
    }

    /// Waits until all voters are up to date, and returns the leader.
    #[track_caller]
    pub(crate) fn healthy(&self) -> String {
        poll(|| {
            let output = self.command("store status -format=json").run();
            let status = if output.code() == 0 { output.json() } else { json!(null) };
            status["replication"]["leader"].as_str().map(str::to_owned).ok_or_else(|| output.to_string())
        })
    }

    #[track_caller]
    pub(crate) fn write_key(&self, key: &str, value: &str) {
        assert_eq!(self.client().put(&format!("/v1/kv/{key}"), value).until_served().json(), json!(true));
    }

    #[track_caller]
    pub(crate) fn read_key(&self, key: &str) -> String {
        self.client().get(&format!("/v1/kv/{key}?raw")).until_served().text()
    }

    #[track_caller]
    pub(crate) fn count_keys(&self, prefix: &str) -> usize {
        let response = self.client().get(&format!("/v1/kv/{prefix}/?keys")).until_served();
        if response.status == 404 { 0 } else { response.json().as_array().unwrap().len() }
    }

    /// Starts `lock` or `elect` with a command that runs until it is stopped.
    #[track_caller]
    pub(crate) fn hold(&self, verb: &str) -> Holder {
        let script = self.dir().join(format!("{verb}.sh"));
        fs::write(&script, "echo started; exec sleep 900").unwrap();
        let process = self.command(&format!("{verb} {verb}-job sh")).arg(script).merged().spawn();
        process.wait_for("started", 1);
        Holder(process)
    }
}

impl Deref for Replicas {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl DerefMut for Replicas {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.cluster
    }
}

impl Request {
    /// Repeats the request until the store has served it. On a busy machine an election can interrupt any request.
    #[track_caller]
    pub(crate) fn until_served(&self) -> Response {
        self.until(|response| response.status < 500)
    }
}

/// A running `lock` or `elect` command.
pub(crate) struct Holder(Process);

impl Holder {
    /// Asserts that the command has never been stopped, and stops it.
    #[track_caller]
    pub(crate) fn assert_uninterrupted(mut self) {
        let printed = self.0.printed();
        assert!(self.0.is_running() && printed.matches("started").count() == 1, "{printed}");
        assert!(!printed.contains("lost") && !printed.contains("Lost"), "{printed}");
        self.0.stop("TERM");
    }
}
