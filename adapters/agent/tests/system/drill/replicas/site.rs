//! The hosts of the replica drill, and what an operator can do with them.

use std::collections::BTreeMap;
use std::ops::{Index, IndexMut};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, thread};

use serde_json::Value;
use tempfile::TempDir;

use crate::support::sandbox::{self, Cut};
use crate::support::wait::{poll, poll_within};
use crate::support::{Agent, Command, Host, Http as _, Response, tidings};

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
        site[CLIENT].put("/v1/kv/anonymous", "").token("").send().has_status(403);
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Returns the token's definition.
    fn create_token(&self, name: &str, policy: &str) -> String {
        let line = format!("token create {name} -policy={policy} -secret-file={name}.token");
        tidings(&line).dir(&self.dir).succeeds().stdout
    }

    pub(super) fn token(&self, name: &str) -> String {
        fs::read_to_string(self.path(&format!("{name}.token"))).unwrap().trim().to_owned()
    }

    fn start_agent(&mut self, name: &'static str, program: &str, flags: &[&str]) {
        let agent = Agent::named(name)
            .program(program)
            .on(self.unused_hosts.remove(name).unwrap())
            .dir(&self.dir)
            .data_dir()
            .flags("-retry-interval=1s -profile=lan -rpc-addr=127.0.0.1:7373")
            .flags("-encrypt=AAECAwQFBgcICQoLDA0ODw== -config-file=tidings.hcl")
            .args(&self.seeds)
            .args(flags)
            .token(&self.token("operator"))
            .start();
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
        sandbox::cut(&agent.host, Cut::All);
        self.retired += &log_of(name, &agent);
    }

    pub(super) fn fill_disk(&self, name: &str, free_bytes: u64) {
        sandbox::fill_disk(&self.path(name).join("filler"), free_bytes);
    }

    pub(super) fn free_disk(&self, name: &str) {
        fs::remove_file(self.path(name).join("filler")).unwrap();
    }

    /// A command of this build that the operator runs on a host. It is given only the agent's HTTP address.
    pub(super) fn command(&self, name: &str, line: &str) -> Command {
        self[name].command(line).env_remove("TIDINGS_RPC_ADDR").merged()
    }

    /// Runs a command that must succeed, and adds its output to the drill's.
    #[track_caller]
    pub(super) fn succeed(&self, name: &str, line: &str) {
        print!("{name}$ tidings {line}\n{}", self.command(name, line).succeeds().stdout);
    }

    /// Requests a health check, without a token.
    pub(super) fn probe(&self, name: &str, path: &str) -> Response {
        self[name].get(path).token("").send()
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
        poll(|| match self.command(CLIENT, "store status").run() {
            output if output.code() == 0 => Ok(()),
            output => Err(output.stdout),
        });
    }

    fn replication(&self) -> Value {
        self[CLIENT].get("/v1/control/store-status").send().ok().json()["replication"].take()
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

/// The agent on a host. Its commands and requests send the operator's token.
impl Index<&str> for Site {
    type Output = Agent;

    fn index(&self, name: &str) -> &Agent {
        &self.agents[name]
    }
}

impl IndexMut<&str> for Site {
    fn index_mut(&mut self, name: &str) -> &mut Agent {
        self.agents.get_mut(name).unwrap()
    }
}

fn log_of(name: &str, agent: &Agent) -> String {
    format!("--- {name}\n{}", agent.log())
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
