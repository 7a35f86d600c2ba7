//! Helpers of the `replicated` tests that both programs use.

pub(crate) mod operations;

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use tempfile::TempDir;
use tidings_test_support::wait::{poll, poll_async};

use crate::support::cluster::agents::Agent;
use crate::support::web::{Response, send};
use crate::support::{Process, until};

pub(crate) const TIDINGS: &str = env!("CARGO_BIN_EXE_tidings");

/// Replicas, and an agent without a store through which they join and clients call.
pub(crate) struct Cluster {
    pub(crate) replicas: Vec<(String, Agent)>,
    pub(crate) client: Agent,
    /// The flags of every agent.
    pub(crate) common: Vec<String>,
    pub(crate) token: &'static str,
    pub(crate) dir: TempDir,
}

impl Cluster {
    /// Starts the client agent.
    pub(crate) fn new(dir: TempDir, common: &[&str], token: &'static str) -> Cluster {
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

    pub(crate) fn path(&self) -> &Path {
        self.dir.path()
    }

    /// Starts an agent at a new address. It takes the place of a stopped one with that name.
    pub(crate) fn start(&mut self, name: &str, flags: &[&str]) {
        let flags: Vec<&str> = self.common.iter().map(String::as_str).chain(flags.iter().copied()).collect();
        self.replicas.retain(|(known, _)| known != name);
        self.replicas.push((name.to_owned(), Agent::start(self.dir.path(), name, &flags, &[])));
    }

    /// Restarts an agent at its address, with other flags.
    pub(crate) fn restart(&mut self, name: &str, flags: &[&str]) {
        let common = self.common.clone();
        let agent = self.agent(name);
        agent.stop("TERM");
        agent.with(&common.iter().map(String::as_str).chain(flags.iter().copied()).collect::<Vec<_>>());
        agent.come_back();
    }

    pub(crate) fn agent(&mut self, name: &str) -> &mut Agent {
        &mut self.replicas.iter_mut().find(|(known, _)| known == name).unwrap().1
    }

    pub(crate) fn command(&self, words: &str) -> Command {
        let mut command = Command::new(TIDINGS);
        command.args(words.split(' ')).current_dir(self.path()).stdin(Stdio::null());
        command.env("TIDINGS_HTTP_ADDR", self.client.http.to_string()).env("TIDINGS_HTTP_TOKEN", self.token);
        command
    }

    /// Runs a command at the client agent. Returns its exit status and everything that it printed.
    pub(crate) fn run(&self, words: &str) -> (i32, String) {
        let output = self.command(words).output().unwrap();
        (
            output.status.code().unwrap(),
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
        )
    }

    /// Waits until `store status` has this exit status and prints this text.
    pub(crate) fn status_is(&self, code: i32, text: &str) -> String {
        poll(|| match self.run("store status") {
            (found, output) if found == code && output.contains(text) => Ok(output),
            (found, output) => Err(format!("expected {code} and {text:?}, got {found}: {output}")),
        })
    }

    /// Waits until all voters are up to date, and returns the leader.
    pub(crate) fn healthy(&self) -> String {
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
    pub(crate) async fn call(&self, agent: &Agent, method: &str, path: &str, body: &str) -> Response {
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

    pub(crate) async fn put(&self, key: &str, value: &str) {
        assert_eq!(self.call(&self.client, "PUT", &format!("/v1/kv/{key}"), value).await.json(), json!(true));
    }

    pub(crate) async fn get(&self, key: &str) -> String {
        self.call(&self.client, "GET", &format!("/v1/kv/{key}?raw"), "").await.text()
    }

    /// Starts `lock` or `elect` with a command that runs until it is stopped.
    pub(crate) fn hold(&self, verb: &str) -> Holder {
        let script = self.path().join(format!("{verb}.sh"));
        fs::write(&script, "echo started; exec sleep 900").unwrap();
        let process = Process::spawn_with_stderr(self.command(&format!("{verb} {verb}-job sh")).arg(script));
        process.wait_for("started", 1);
        Holder(process)
    }
}

pub(crate) struct Holder(pub(crate) Process);

impl Holder {
    /// Asserts that the command has never been stopped, and stops it.
    pub(crate) fn assert_uninterrupted(mut self) {
        let printed = self.0.printed();
        assert!(self.0.is_running() && printed.matches("started").count() == 1, "{printed}");
        assert!(!printed.contains("lost") && !printed.contains("Lost"), "{printed}");
        self.0.signal("TERM");
        until("the holder has exited", || !self.0.is_running());
    }
}
