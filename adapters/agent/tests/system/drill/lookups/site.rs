//! The agents of a lookup drill, with the applications that register on them and the clients that query them.

use std::collections::BTreeSet;
use std::iter::repeat_with;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{fs, thread};

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{sleep, timeout};

use super::ledger::{Answer, Change, Client, DEADLINE, Instance, Ledger};
use crate::consistency::sandbox;
use crate::drill::clients::resolve;
use crate::drill::expectations::{Lookup, Port};
use crate::support::cluster::agents::Agent;
use crate::support::web::{Response, attempt, request};
use crate::support::{Host, until};

pub(super) const ALL_LOOKUPS: [Lookup; 3] = [Lookup::Http, Lookup::BlockingQuery, Lookup::Dns];
/// Time between the requests of a client that polls. The measured delays include it.
const PAUSE: Duration = Duration::from_millis(250);
const TIMEOUT: Duration = Duration::from_secs(20);
/// How long a drill waits for late changes, in order to measure them.
const SETTLE_MAX: Duration = Duration::from_secs(15);

pub(super) struct Site {
    pub(super) agents: Vec<Agent>,
    ledger: Arc<Mutex<Ledger>>,
    clients: Option<Runtime>,
    title: &'static str,
    start: Instant,
    _dir: TempDir,
}

impl Site {
    /// Starts a new cluster on a network without faults. The hosts take turns in running the `programs`.
    pub(super) fn start(title: &'static str, hosts: &[Host], programs: &[&str], settings: &Value) -> Site {
        let (dir, start) = (tempfile::tempdir().unwrap(), Instant::now());
        fs::write(dir.path().join("settings.json"), settings.to_string()).unwrap();
        let join = format!("-retry-join={}", hosts[0].addr(7946));
        let mut agents = Vec::new();
        for (at, (host, program)) in hosts.iter().zip(programs.iter().cycle()).enumerate() {
            sandbox::heal(host);
            let dns = format!("-dns-addr={}", host.addr(8600));
            let flags = [
                "-profile=lan",
                "-rpc-addr=127.0.0.1:7373",
                "-http-open",
                "-config-file=settings.json",
                &dns,
                &join,
            ];
            agents.push(Agent::of_program(program, host.clone(), dir.path(), &format!("h{at}"), &flags));
            agents[at].come_back();
        }
        let clients = Some(Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap());
        let site = Site { agents, ledger: Arc::default(), clients, title, start, _dir: dir };
        (0..hosts.len()).for_each(|at| site.wait_until_ready(at));
        site
    }

    fn wait_until_ready(&self, host: usize) {
        until("the agent is ready, and knows all others", || {
            self.get(host, "/v1/status/ready").status == 200
                && self.get(host, "/v1/catalog/nodes").json().as_array().unwrap().len() == self.agents.len()
        });
    }

    pub(super) fn restart_as(&mut self, host: usize, program: &str) {
        let agent = &mut self.agents[host];
        agent.stop("TERM");
        program.clone_into(&mut agent.server.program);
        agent.come_back();
        self.wait_until_ready(host);
    }

    pub(super) fn get(&self, host: usize, path: &str) -> Response {
        request(self.agents[host].http, "GET", path, "")
    }

    pub(super) fn put(&self, host: usize, path: &str, body: &str) {
        let response = request(self.agents[host].http, "PUT", &format!("/v1/agent/{path}"), body);
        assert_eq!(response.status, 200, "{path} on h{host}: {}", response.text());
    }

    /// What `tidings doctor` prints on a host.
    pub(super) fn doctor(&self, host: usize) -> String {
        let server = &self.agents[host].server;
        String::from_utf8(server.host.command(&server.program).arg("doctor").output().unwrap().stdout)
            .unwrap()
    }

    /// Records the health that the next request gives an instance.
    pub(super) fn expect(&self, instance: Instance, is_healthy: bool) {
        let mut ledger = self.ledger.lock().unwrap();
        let changes = ledger.changes.entry(instance).or_default();
        if changes.last().is_some_and(|it| it.is_healthy) != is_healthy {
            assert!(
                changes.last().is_none_or(|it| it.at.elapsed() > DEADLINE),
                "{instance:?} changes too soon"
            );
            changes.push(Change { at: Instant::now(), is_healthy });
        }
    }

    /// Registers or updates an instance with new tags.
    pub(super) fn register(&self, instance: Instance, tags: usize, is_healthy: bool) {
        self.expect(instance, is_healthy);
        self.put(instance.owner, "service/register", &definition(instance, tags, is_healthy));
    }

    pub(super) fn deregister(&self, instance: Instance) {
        self.expect(instance, false);
        self.put(instance.owner, &format!("service/deregister/{}", instance.port), "");
    }

    pub(super) fn update_check(&self, instance: Instance, is_healthy: bool, output_len: usize) {
        let body = json!({"Status": status(is_healthy), "Output": noise(output_len)});
        self.expect(instance, is_healthy);
        self.put(instance.owner, &format!("check/update/service:{}", instance.port), &body.to_string());
    }

    pub(super) fn set_maintenance(&self, instance: Instance, is_on: bool) {
        self.expect(instance, !is_on);
        self.put(instance.owner, &format!("service/maintenance/{}?enable={is_on}", instance.port), "");
    }

    pub(super) fn start_clients(&self, host: usize, service: &'static str, lookups: &[Lookup]) {
        for &lookup in lookups {
            let (client, ip) = (Client { host, lookup, service }, self.agents[host].server.host.ip);
            self.ledger.lock().unwrap().answers.insert(client, Vec::new());
            self.clients.as_ref().unwrap().spawn(run_client(client, ip, Arc::clone(&self.ledger)));
        }
    }

    /// Stops the clients, prints the results, and returns whether all answers were right and in time.
    pub(super) fn finish(&mut self) -> bool {
        let end = Instant::now() + SETTLE_MAX;
        while !self.ledger.lock().unwrap().is_settled() && Instant::now() < end {
            thread::sleep(PAUSE);
        }
        self.clients = None;
        let has_passed = self.ledger.lock().unwrap().report(self.title, self.start);
        if !has_passed {
            self.save_logs();
        }
        has_passed
    }

    fn save_logs(&self) {
        let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("lookups-{}.log", self.title));
        let logs: Vec<String> = self.agents.iter().map(|agent| agent.server.output()).collect();
        fs::write(&file, logs.join("\n")).unwrap();
        println!("  The agents' logs are in {}", file.display());
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if thread::panicking() {
            self.save_logs();
        }
    }
}

/// Random text, which compression cannot squeeze into a smaller packet.
pub(super) fn noise(len: usize) -> String {
    repeat_with(fastrand::alphanumeric).take(len).collect()
}

const fn status(is_healthy: bool) -> &'static str {
    if is_healthy { "passing" } else { "critical" }
}

/// A registration with a TTL check, and with tags as long as Traefik's.
pub(super) fn definition(instance: Instance, tags: usize, is_healthy: bool) -> String {
    let Instance { service, port, .. } = instance;
    let tags: Vec<String> = repeat_with(|| noise(60)).take(tags).collect();
    let check = json!({"ttl": "1h", "status": status(is_healthy)});
    json!({"name": service, "id": port.to_string(), "port": port, "tags": tags, "check": check}).to_string()
}

/// The instances in a response from `/v1/health/service`.
pub(super) fn ports(response: &Response) -> BTreeSet<Port> {
    let port = |entry: &Value| Port::try_from(entry["Service"]["Port"].as_u64().unwrap()).unwrap();
    response.json().as_array().unwrap().iter().map(port).collect()
}

async fn run_client(client: Client, ip: Ipv4Addr, ledger: Arc<Mutex<Ledger>>) {
    let (is_blocking, mut blocking) = (client.lookup == Lookup::BlockingQuery, String::new());
    loop {
        let offered = if client.lookup == Lookup::Dns {
            timeout(TIMEOUT, resolve(ip, client.service)).await.ok().flatten()
        } else {
            let path = format!("/v1/health/service/{}?passing{blocking}", client.service);
            let response = attempt((ip, 8500).into(), "GET", &path, "", TIMEOUT).await;
            let response = response.ok().filter(|it| it.status == 200);
            if is_blocking && let Some(response) = &response {
                blocking = format!("&wait=10s&index={}", response.headers["x-consul-index"]);
            }
            response.as_ref().map(ports)
        };
        let (received, pauses) = (Instant::now(), !is_blocking || offered.is_none());
        match offered {
            Some(offered) => {
                ledger.lock().unwrap().answers.entry(client).or_default().push(Answer { received, offered })
            }
            None => ledger.lock().unwrap().failures.push(client),
        }
        if pauses {
            sleep(PAUSE).await;
        }
    }
}
