//! The hosts of the replica drill, and what an operator can do with them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{fs, thread};

use serde_json::Value;
use tempfile::TempDir;
use tidings_test_support::wait::{poll, poll_within};

use crate::consistency::sandbox::{self, Cut};
use crate::support::cluster::agents::Agent;
use crate::support::web::{Response, request};
use crate::support::{Host, Process};

pub(super) const CURRENT: &str = env!("CARGO_BIN_EXE_tidings");
pub(super) const REPLICA: &str = "/v1/status/replica";
pub(super) const REDUNDANCY: &str = "/v1/status/redundancy";
/// The host of the writer and of `tidings lock`.
pub(super) const CLIENT: &str = "client";
/// The host of Patroni.
pub(super) const DATABASE: &str = "database";
pub(super) const APPLICATION_HOSTS: [&str; 2] = [CLIENT, DATABASE];
const REPLICA_HOSTS: [&str; 9] = ["r1", "r2", "r3", "r4", "r5", "r6", "r7", "r8", "r9"];
const DISK_MIB: u32 = 64;
/// A silent voter is replaced after 60 s. The rest is for a busy machine.
const REPLACEMENT: Duration = Duration::from_secs(90);

const CONFIG: &str = r#"
access {
  policy "lookup" {
    node_prefix ""    { policy = "read" }
    service_prefix "" { policy = "read" }
  }
  policy "application" {
    node_prefix ""    { policy = "read" }
    service "demo"    { policy = "write" }
    key_prefix ""     { policy = "write" }
    session_prefix "" { policy = "write" }
  }
  token "anonymous" { policies = ["lookup"] }
}
"#;
const STORE_CONFIG: &str = "store = 3\nstore_key = \"MDEyMzQ1Njc4OWFiY2RlZg==\"\n";

pub(super) struct Site {
    agents: BTreeMap<&'static str, Agent>,
    unused_hosts: BTreeMap<&'static str, Host>,
    seeds: [String; 2],
    /// The logs of the agents that are gone.
    retired: String,
    dir: TempDir,
}

impl Site {
    /// Starts the application hosts and three replicas, and waits for the store.
    pub(super) fn start(program: &str) -> Site {
        let names = [&APPLICATION_HOSTS[..], &REPLICA_HOSTS].concat();
        let hosts: BTreeMap<_, _> = names.iter().copied().zip(sandbox::hosts(&names)).collect();
        let mut site = Site {
            agents: BTreeMap::new(),
            seeds: APPLICATION_HOSTS.map(|name| format!("-retry-join={}", hosts[name].addr(7946))),
            unused_hosts: hosts,
            retired: String::new(),
            dir: tempfile::tempdir().unwrap(),
        };
        let operator = site.create_token("operator", "global-management");
        let application = site.create_token("application", "application");
        fs::write(site.path("tidings.hcl"), [CONFIG, &operator, &application].concat()).unwrap();
        fs::write(site.path("store.hcl"), STORE_CONFIG).unwrap();
        for name in APPLICATION_HOSTS {
            site.start_agent(name, program, &[]);
        }
        for _ in 0..3 {
            site.add_replica(program);
        }
        site.wait_until_healthy();
        fs::write(site.path("store.hcl"), format!("{STORE_CONFIG}store_bootstrap = false\n")).unwrap();
        assert_eq!(request(site.http(CLIENT), "PUT", "/v1/kv/anonymous", "").status, 403);
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Returns the token's definition.
    fn create_token(&self, name: &str, policy: &str) -> String {
        let words = format!("token create {name} -policy={policy} -secret-file={name}.token");
        let output = Command::new(CURRENT).args(words.split(' ')).current_dir(&self.dir).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    pub(super) fn token(&self, name: &str) -> String {
        fs::read_to_string(self.path(&format!("{name}.token"))).unwrap().trim().to_owned()
    }

    fn start_agent(&mut self, name: &'static str, program: &str, flags: &[&str]) {
        let mut all = vec![
            "-profile=lan",
            "-rpc-addr=127.0.0.1:7373",
            "-encrypt=AAECAwQFBgcICQoLDA0ODw==",
            "-config-file=tidings.hcl",
        ];
        all.extend(self.seeds.iter().map(String::as_str).chain(flags.iter().copied()));
        let host = self.unused_hosts.remove(name).unwrap();
        let mut agent = Agent::of_program(program, host, self.dir.path(), name, &all);
        agent.come_back();
        self.agents.insert(name, agent);
    }

    /// Starts a host with a new name, a new address and an empty disk.
    pub(super) fn add_replica(&mut self, program: &str) -> &'static str {
        let name = *self.unused_hosts.keys().next().unwrap();
        sandbox::small_disk(&self.path(name), DISK_MIB);
        self.start_agent(name, program, &["-config-file=store.hcl"]);
        name
    }

    /// Takes a host off the network for good.
    pub(super) fn discard(&mut self, name: &str) {
        let agent = self.agents.remove(name).unwrap();
        sandbox::cut(&agent.server.host, Cut::All);
        self.retired += &log_of(name, &agent);
    }

    pub(super) fn fill_disk(&self, name: &str, free_bytes: u64) {
        sandbox::fill_disk(&self.path(name).join("filler"), free_bytes);
    }

    pub(super) fn free_disk(&self, name: &str) {
        fs::remove_file(self.path(name).join("filler")).unwrap();
    }

    pub(super) fn agent(&mut self, name: &str) -> &mut Agent {
        self.agents.get_mut(name).unwrap()
    }

    pub(super) fn http(&self, name: &str) -> SocketAddr {
        self.agents[name].http
    }

    /// A command that runs on a host.
    pub(super) fn command(&self, name: &str, program: &str) -> Command {
        let mut command = self.agents[name].server.host.command(program);
        command.current_dir(&self.dir).env("TIDINGS_HTTP_ADDR", self.http(name).to_string());
        command
    }

    /// Runs `tidings` as the operator. Returns its exit status and everything that it printed.
    pub(super) fn run(&self, name: &str, words: &str) -> (i32, String) {
        let mut command = self.command(name, CURRENT);
        command.args(words.split(' ')).env("TIDINGS_HTTP_TOKEN", self.token("operator"));
        let (status, printed) = Process::spawn_with_stderr(&mut command).end();
        (status.unwrap(), printed)
    }

    #[track_caller]
    pub(super) fn succeed(&self, name: &str, words: &str) {
        let (status, printed) = self.run(name, words);
        print!("{name}$ tidings {words}\n{printed}");
        assert_eq!(status, 0);
    }

    /// Sends a request as the operator.
    pub(super) fn call(&self, name: &str, method: &str, path: &str, body: &str) -> Response {
        let separator = if path.contains('?') { '&' } else { '?' };
        request(self.http(name), method, &format!("{path}{separator}token={}", self.token("operator")), body)
    }

    #[track_caller]
    pub(super) fn ok(&self, name: &str, method: &str, path: &str, body: &str) -> Response {
        let response = self.call(name, method, path, body);
        assert_eq!(response.status, 200, "{method} {path} at {name}: {}", response.text());
        response
    }

    /// Requests a health check, without a token.
    pub(super) fn probe(&self, name: &str, path: &str) -> Response {
        request(self.http(name), "GET", path, "")
    }

    #[track_caller]
    pub(super) fn wait_for_200(&self, name: &str, path: &str) {
        poll_within(REPLACEMENT, || match self.probe(name, path) {
            response if response.status == 200 => Ok(()),
            response => Err(format!("{path} at {name}: {} {}", response.status, response.text())),
        });
    }

    #[track_caller]
    pub(super) fn wait_until_healthy(&self) {
        poll(|| match self.run(CLIENT, "store status") {
            (0, _) => Ok(()),
            (_, printed) => Err(printed),
        });
    }

    fn replication(&self) -> Value {
        self.ok(CLIENT, "GET", "/v1/control/store-status", "").json()["replication"].take()
    }

    /// The hosts that have the store's settings, sorted by name.
    pub(super) fn replicas(&self) -> Vec<&'static str> {
        REPLICA_HOSTS.into_iter().filter(|name| self.agents.contains_key(name)).collect()
    }

    /// The voters according to the store, sorted by name.
    pub(super) fn voters(&self) -> Vec<String> {
        let report = self.replication();
        let voters = report["replicas"].as_array().unwrap().iter().filter(|row| row["is_voter"] == true);
        voters.map(|row| row["node"].as_str().unwrap().to_owned()).collect()
    }

    pub(super) fn leader(&self) -> &'static str {
        poll(|| {
            let report = self.replication();
            self.replicas().into_iter().find(|name| report["leader"] == *name).ok_or(report.to_string())
        })
    }

    pub(super) fn follower(&self) -> &'static str {
        let leader = self.leader();
        self.replicas().into_iter().find(|name| *name != leader).unwrap()
    }
}

fn log_of(name: &str, agent: &Agent) -> String {
    format!("--- {name}\n{}", agent.server.output())
}

impl Drop for Site {
    fn drop(&mut self) {
        if thread::panicking() {
            let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join("drill-replicas.log");
            let logs: String = self.agents.iter().map(|(name, agent)| log_of(name, agent)).collect();
            fs::write(&file, logs + &self.retired).unwrap();
            println!("The agents' logs are in {}", file.display());
        }
    }
}
