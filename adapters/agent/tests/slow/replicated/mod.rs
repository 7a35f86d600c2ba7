//! The replicated store with real processes, commands and released files. `tests/simulation` covers the rest.

mod failover;
mod membership;
mod operations;
mod outage;
mod startup;
mod stored;

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use tempfile::TempDir;
use tidings_test_support::wait::{poll, poll_async};

use crate::cluster::agents::Agent;
use crate::support::web::{Response, send};
use crate::support::{Host, Process, until};

const TIDINGS: &str = env!("CARGO_BIN_EXE_tidings");

/// Replicas, and an agent without a store through which they join and clients call.
pub(crate) struct Cluster {
    replicas: Vec<(String, Agent)>,
    pub(crate) client: Agent,
    /// The flags of every agent.
    common: Vec<String>,
    token: &'static str,
    dir: TempDir,
}

impl Cluster {
    /// Starts the client agent.
    fn new(dir: TempDir, common: &[&str], token: &'static str) -> Cluster {
        let client = Agent::start(dir.path(), "client", common, &[]);
        let seed = format!("-retry-join={}", client.gossip);
        let common = common.iter().map(|flag| (*flag).to_owned()).chain([seed]).collect();
        Cluster { replicas: Vec::new(), client, common, token, dir }
    }

    /// Starts the replicas `a`, `b` and `c`, and waits until they have created the store.
    pub(crate) fn of_three() -> Cluster {
        let mut cluster = Cluster::new(tempfile::tempdir().unwrap(), &[], "");
        ["a", "b", "c"].iter().for_each(|name| cluster.start(name, &["-store=3"]));
        cluster.healthy();
        cluster
    }

    fn path(&self) -> &Path {
        self.dir.path()
    }

    /// Starts an agent at a new address. It takes the place of a stopped one with that name.
    fn start(&mut self, name: &str, flags: &[&str]) {
        let flags: Vec<&str> = self.common.iter().map(String::as_str).chain(flags.iter().copied()).collect();
        self.replicas.retain(|(known, _)| known != name);
        self.replicas.push((name.to_owned(), Agent::start(self.dir.path(), name, &flags, &[])));
    }

    /// Restarts an agent at its address, with other flags.
    fn restart(&mut self, name: &str, flags: &[&str]) {
        let common = self.common.clone();
        let agent = self.agent(name);
        agent.stop("TERM");
        agent.with(&common.iter().map(String::as_str).chain(flags.iter().copied()).collect::<Vec<_>>());
        agent.come_back();
    }

    pub(crate) fn agent(&mut self, name: &str) -> &mut Agent {
        &mut self.replicas.iter_mut().find(|(known, _)| known == name).unwrap().1
    }

    fn command(&self, words: &str) -> Command {
        let mut command = Command::new(TIDINGS);
        command.args(words.split(' ')).current_dir(self.path()).stdin(Stdio::null());
        command.env("TIDINGS_HTTP_ADDR", self.client.http.to_string()).env("TIDINGS_HTTP_TOKEN", self.token);
        command
    }

    /// Runs a command at the client agent. Returns its exit status and everything that it printed.
    fn run(&self, words: &str) -> (i32, String) {
        let output = self.command(words).output().unwrap();
        (
            output.status.code().unwrap(),
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
        )
    }

    /// Waits until `store status` has this exit status and prints this text.
    fn status_is(&self, code: i32, text: &str) -> String {
        poll(|| match self.run("store status") {
            (found, output) if found == code && output.contains(text) => Ok(output),
            (found, output) => Err(format!("expected {code} and {text:?}, got {found}: {output}")),
        })
    }

    /// Waits until all voters are up to date, and returns the leader.
    fn healthy(&self) -> String {
        poll(|| match self.run("store status -format=json") {
            (0, json) => {
                match serde_json::from_str::<Value>(&json).unwrap()["replication"]["leader"].as_str() {
                    Some(leader) => Ok(leader.to_owned()),
                    None => Err(json),
                }
            }
            (_, output) => Err(output),
        })
    }

    /// Waits until the store is healthy, and kills one of the `remaining` replicas. It prefers the leader, so that
    /// there are as many failovers as possible.
    pub(crate) fn kill_next(&mut self, remaining: &mut Vec<&'static str>) -> Option<&'static str> {
        let leader = self.healthy();
        let next = remaining.iter().position(|it| *it == leader).or(remaining.len().checked_sub(1))?;
        let name = remaining.remove(next);
        self.agent(name).kill();
        Some(name)
    }

    /// Repeats a request until the store has served it. On a busy machine an election can interrupt any request.
    async fn call(&self, agent: &Agent, method: &str, path: &str, body: &str) -> Response {
        poll_async(async || {
            let response = send(agent.http, method, path, &[("X-Consul-Token", self.token)], body).await;
            if response.status >= 500 {
                Err(format!("{method} {path}: {}", response.text()))
            } else {
                Ok(response)
            }
        })
        .await
    }

    async fn put(&self, key: &str, value: &str) {
        assert_eq!(self.call(&self.client, "PUT", &format!("/v1/kv/{key}"), value).await.json(), json!(true));
    }

    async fn get(&self, key: &str) -> String {
        self.call(&self.client, "GET", &format!("/v1/kv/{key}?raw"), "").await.text()
    }

    /// Starts `lock` or `elect` with a command that runs until it is stopped.
    fn hold(&self, verb: &str) -> Holder {
        let script = self.path().join(format!("{verb}.sh"));
        fs::write(&script, "echo started; exec sleep 900").unwrap();
        let process = Process::spawn_with_stderr(self.command(&format!("{verb} {verb}-job sh")).arg(script));
        process.wait_for("started", 1);
        Holder(process)
    }
}

struct Holder(Process);

impl Holder {
    /// Asserts that the command has never been stopped, and stops it.
    fn assert_uninterrupted(mut self) {
        let printed = self.0.printed();
        assert!(self.0.is_running() && printed.matches("started").count() == 1, "{printed}");
        assert!(!printed.contains("lost") && !printed.contains("Lost"), "{printed}");
        self.0.signal("TERM");
        until("the holder has exited", || !self.0.is_running());
    }
}

/// Starts an agent that must fail, and returns what it printed.
fn failed_start(dir: &Path, flags: &str) -> String {
    let mut command = Command::new(TIDINGS);
    command.args(["agent", &format!("-bind={}", Host::own().addr(7946)), "-rpc-addr=127.0.0.1:0"]);
    let mut process = Process::spawn_with_stderr(command.args(flags.split(' ')).current_dir(dir));
    until("the agent has exited", || !process.is_running());
    let (status, output) = process.end();
    assert_eq!(status, Some(1), "{flags}: {output}");
    output
}
