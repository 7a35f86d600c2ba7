//! The drill's hosts, with their agents, services and clients.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Handle};
use tokio::task::JoinHandle;

use super::clients::Clients;
use super::expectations::{Expect, Expectations, Port};
use crate::support::wait::poll_within;
use crate::support::{Agent, Command, Host, Http as _, PROGRAM, sandbox};

/// The first agent hosts the store.
pub(super) const AGENTS: [&str; 5] = ["a", "b", "c", "d", "e"];
/// Time for a change to reach every client on a busy machine. It is added to each documented time.
pub(super) const SPREAD: Duration = Duration::from_secs(4);
/// The documented time until a new check is probed.
const FIRST_PROBE: Duration = Duration::from_secs(1);
const KEYRING: &str = "keyring.json";

/// A host with its agent.
pub(super) struct Machine {
    pub(super) agent: Agent,
    /// The instance that is defined in a file, and probed once a minute.
    pub(super) from_file: Port,
    /// The instance that is registered over HTTP, and probed every second.
    pub(super) from_client: Port,
    clients: Option<JoinHandle<()>>,
}

impl Machine {
    pub(super) const fn ports(&self) -> [Port; 2] {
        [self.from_file, self.from_client]
    }

    pub(super) fn register(&self, definition: &Value) {
        self.agent.put("/v1/agent/service/register", definition).send().ok();
    }

    pub(super) fn reload(&self) {
        self.agent.put("/v1/agent/reload", "").send().ok();
    }

    /// Replaces the services in the agent's configuration files.
    pub(super) fn define(&self, ports: &[Port]) {
        let services: Vec<Value> = ports.iter().map(|port| definition(*port, "60s")).collect();
        self.agent.write("services.json", json!({"services": services}).to_string());
    }

    pub(super) fn start(&mut self) {
        self.agent.start();
        self.agent.wait_until_ready();
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.clients.iter().for_each(JoinHandle::abort);
    }
}

/// An instance of `web` with a TCP check.
pub(super) fn definition(port: Port, interval: &str) -> Value {
    let check = json!({"tcp": format!("{}:{port}", sandbox::TEST), "interval": interval});
    json!({"name": "web", "id": port.to_string(), "port": port, "check": check})
}

/// The path of the agent under test.
pub(super) fn tested_program() -> String {
    env::var("TIDINGS_DRILL_AGENT").unwrap_or(PROGRAM.to_owned())
}

pub(super) struct Fleet {
    pub(super) machines: Vec<Machine>,
    pub(super) expected: Expectations,
    /// The agent under test.
    pub(super) program: String,
    unused_hosts: Vec<Host>,
    seeds: Vec<String>,
    services: BTreeMap<Port, JoinHandle<()>>,
    next_port: Port,
    /// Runs the services and the clients.
    runtime: Handle,
    seed: u64,
    /// The logs of the agents that are gone.
    retired: String,
}

impl Fleet {
    pub(super) fn start(seed: u64) -> Fleet {
        let hosts = sandbox::hosts(&[&AGENTS[..], &["spare1", "spare2"]].concat());
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        let mut fleet = Fleet {
            machines: Vec::new(),
            expected: Expectations::default(),
            program: tested_program(),
            seeds: hosts[..3].iter().map(|host| format!("-retry-join={}", host.addr(7946))).collect(),
            unused_hosts: hosts,
            services: BTreeMap::new(),
            next_port: 9000,
            runtime: runtime.handle().clone(),
            seed,
            retired: String::new(),
        };
        thread::spawn(move || runtime.block_on(std::future::pending::<()>()));
        fleet.expected.begin("Start".to_owned());
        for (at, name) in AGENTS.into_iter().enumerate() {
            let mut machine = fleet.provision(name, if at == 0 { &["-store"] } else { &[] });
            machine.agent.start();
            fleet.machines.push(machine);
            fleet.start_clients(at);
        }
        fleet.machines.iter().for_each(|machine| machine.agent.wait_until_ready());
        (0..AGENTS.len()).for_each(|at| fleet.deploy_all(at));
        fleet.settle();
        fleet
    }

    /// Sets up an unused host with the cluster's current gossip key. Its agent is not started.
    pub(super) fn provision(&mut self, name: &str, flags: &[&str]) -> Machine {
        let host = self.unused_hosts.remove(0);
        let keyring = self.machines.first().map(|first| first.agent.read(KEYRING));
        let agent = Agent::named(name)
            .program(&self.program)
            .on(host)
            .data_dir()
            .dns()
            .flags("-retry-interval=1s -profile=lan -rpc-addr=127.0.0.1:7373 -http-open -config-file=services.json")
            .arg("-event-handler=service:web=(tr -d '\\n'; echo) >>handled")
            .file(KEYRING, keyring.as_deref().unwrap_or(r#"["AAECAwQFBgcICQoLDA0ODw=="]"#))
            .arg(format!("-keyring-file={KEYRING}"))
            // Agents with a snapshot rejoin in another way, so half of the seeds use one.
            .args((self.seed % 2 == 1).then_some("-snapshot=snapshot"))
            .args(&self.seeds)
            .args(flags)
            .build();
        let machine = Machine { agent, from_file: 0, from_client: 0, clients: None };
        machine.define(&[]);
        machine
    }

    pub(super) fn retire(&mut self, machine: Machine) {
        self.retired += &log_of(&machine);
    }

    pub(super) fn start_clients(&mut self, at: usize) {
        let machine = &mut self.machines[at];
        let (ip, handled) = (machine.agent.host.ip, machine.agent.path("handled"));
        let clients = Clients { agent: AGENTS[at], ip, handled, expected: self.expected.clone() };
        machine.clients = Some(self.runtime.spawn(clients.run()));
    }

    pub(super) const fn new_port(&mut self) -> Port {
        self.next_port += 1;
        self.next_port
    }

    pub(super) fn listen(&mut self, port: Port) {
        let listener = self.runtime.block_on(TcpListener::bind((sandbox::TEST, port))).unwrap();
        self.services
            .insert(port, self.runtime.spawn(async move { while listener.accept().await.is_ok() {} }));
    }

    pub(super) fn start_service(&mut self) -> Port {
        let port = self.new_port();
        self.listen(port);
        port
    }

    /// Stops services. `detection` is the documented time until that is noticed.
    pub(super) fn kill_services(&mut self, ports: &[Port], detection: Duration) {
        self.expected.set(ports, Expect::Withheld, detection + SPREAD);
        ports.iter().for_each(|port| self.services.remove(port).unwrap().abort());
    }

    /// Expects instances that were just registered.
    pub(super) fn expect_new(&self, ports: &[Port]) {
        self.expected.set(ports, Expect::Offered, FIRST_PROBE + SPREAD);
    }

    /// Starts and registers both instances of a host.
    pub(super) fn deploy_all(&mut self, at: usize) {
        let ports = [self.start_service(), self.start_service()];
        let machine = &mut self.machines[at];
        [machine.from_file, machine.from_client] = ports;
        machine.define(&[machine.from_file]);
        machine.reload();
        machine.register(&definition(machine.from_client, "1s"));
        self.expect_new(&ports);
    }

    /// Waits until every client sees the true state, and holds its lock.
    pub(super) fn settle(&self) {
        let since = Instant::now();
        poll_within(Duration::from_secs(30), || {
            AGENTS.iter().find_map(|agent| self.expected.lag(agent, since)).map_or(Ok(()), Err)
        });
        self.expected.tighten(SPREAD / 2);
    }

    /// Checks that `doctor` tests every member, and blames none for failures that its clients do not see. It may still
    /// report what the operations did to the network.
    pub(super) fn check_doctor(&self) {
        for machine in &self.machines {
            poll_within(Duration::from_secs(30), || {
                let printed = Command::new(&self.program).arg("doctor").on(&machine.agent.host).run().text();
                let is_wrong =
                    ["(store-", "(dns)", "(catalog-", "Not checked"].iter().any(|it| printed.contains(it));
                if is_wrong || !printed.contains("5 of 5 members") { Err(printed) } else { Ok(()) }
            });
        }
    }
}

fn log_of(machine: &Machine) -> String {
    format!("--- {}\n{}", machine.agent.gossip(), machine.agent.log())
}

impl Drop for Fleet {
    fn drop(&mut self) {
        if thread::panicking() {
            let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("drill-{}.log", self.seed));
            let logs: String = self.machines.iter().map(log_of).collect();
            fs::write(&file, format!("{}\n{logs}{}", self.expected.results().1.join("\n"), self.retired))
                .unwrap();
            println!("The violations and the agents' logs are in {}", file.display());
        }
    }
}
