//! The hosts of a lookup drill, with the applications that register on them and the clients that query them.

use std::collections::BTreeSet;
use std::iter::repeat_with;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};
use std::{fs, thread};

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::task::JoinHandle;

use super::clients::{Clients, Pace};
use super::ledger::{Client, Findings, Instance, Ledger, Samples};
use super::machine::{Behavior, HTTP, Machine, tidings_agent};
use super::truth::{DEADLINE, Truth};
use crate::drill::expectations::{Lookup, Port};
use crate::support::wait::until;
use crate::support::{Command, Host, Http as _, Response, sandbox};

pub(super) const ALL_LOOKUPS: [Lookup; 3] = [Lookup::Http, Lookup::BlockingQuery, Lookup::Dns];
/// For drills with up to hundreds of instances, whose addresses do not change.
const PACE: Pace = Pace { pause: Duration::from_millis(250), reuse: Duration::from_secs(30) };
/// How long a drill waits for late changes, in order to measure them.
const SETTLE_MAX: Duration = Duration::from_secs(15);
/// Number of lines about errors that are printed. The log has all of them.
const SHOWN: usize = 12;

pub(super) struct Site {
    pub(super) machines: Vec<Machine>,
    pub(super) truth: Arc<Mutex<Truth>>,
    pub(super) start: Instant,
    /// What the drill did, for the log.
    pub(super) journal: Arc<Mutex<Vec<String>>>,
    ledger: Arc<Mutex<Ledger>>,
    clients: Vec<Arc<Clients>>,
    running: Mutex<Vec<JoinHandle<()>>>,
    title: String,
    dir: Option<TempDir>,
}

impl Site {
    /// Starts a new cluster on a network without faults. The hosts take turns in running the `programs`.
    pub(super) fn start(title: &str, hosts: &[Host], programs: &[&str], settings: &Value) -> Site {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("settings.json"), settings.to_string()).unwrap();
        let mut machines = Vec::new();
        for (at, (host, program)) in hosts.iter().zip(programs.iter().cycle()).enumerate() {
            sandbox::heal(host);
            let agent = tidings_agent(&format!("h{at}"), program, &hosts[0])
                .arg(format!("-bind={}", host.addr(7946)));
            machines.push(Machine::new(agent.on(host.clone()).dir(&dir).start()));
        }
        let mut site = Site::new(title, machines, Truth::new(hosts.len(), Vec::new()), PACE);
        site.dir = Some(dir);
        (0..hosts.len()).for_each(|at| site.wait_until_ready(at));
        site
    }

    /// Takes over machines that are set up, and starts the clock.
    pub(super) fn new(title: &str, machines: Vec<Machine>, truth: Truth, pace: Pace) -> Site {
        let (start, ledger) = (Instant::now(), Arc::default());
        let seconds = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs_f64() % 86_400.0;
        let (hours, minutes) = ((seconds / 3600.0) as u32, (seconds / 60.0) as u32 % 60);
        let started = format!("Times are since {hours:02}:{minutes:02}:{:04.1} UTC", seconds % 60.0);
        Site {
            clients: machines.iter().map(|_| Clients::new(pace, start, Arc::clone(&ledger))).collect(),
            machines,
            truth: Arc::new(Mutex::new(truth)),
            start,
            journal: Arc::new(Mutex::new(vec![started])),
            ledger,
            running: Mutex::default(),
            title: title.to_owned(),
            dir: None,
        }
    }

    fn wait_until_ready(&self, host: usize) {
        until("the agent is ready, and knows all others", || {
            self.get(host, "/v1/status/ready").status == 200
                && self.get(host, "/v1/catalog/nodes").json().as_array().unwrap().len() == self.machines.len()
        });
    }

    pub(super) fn restart_as(&mut self, host: usize, program: &str) {
        let agent = &mut self.machines[host].agent;
        agent.stop("TERM");
        agent.command.program = program.into();
        agent.start();
        self.wait_until_ready(host);
    }

    pub(super) fn get(&self, host: usize, path: &str) -> Response {
        self.machines[host].send(HTTP.get(path))
    }

    pub(super) fn put(&self, host: usize, path: &str, body: &str) {
        self.machines[host].send(HTTP.put(&format!("/v1/agent/{path}"), body)).ok();
    }

    /// What `tidings doctor` prints on a host.
    pub(super) fn doctor(&self, host: usize) -> String {
        let agent = &self.machines[host].agent;
        Command::new(&agent.command.program).arg("doctor").on(&agent.host).run().stdout
    }

    /// Starts an instance's server, and records the health that the next request gives the instance.
    pub(super) fn expect(&self, instance: Instance, is_healthy: bool) {
        self.machines[instance.owner].serve(instance.port, Behavior::Responds);
        let mut truth = self.truth.lock().unwrap();
        let (now, health) = (self.start.elapsed(), truth.health(instance));
        if health.is_none_or(|(was_healthy, _)| was_healthy != is_healthy) {
            assert!(health.is_none_or(|(_, due)| due < now), "{instance:?} changes too soon");
            let cause = format!("{} becomes {}", instance.service, status(is_healthy));
            truth.set_health(now, instance, is_healthy, DEADLINE, &cause);
        }
    }

    /// Registers or updates an instance with new tags.
    pub(super) fn register(&self, instance: Instance, tags: usize, is_healthy: bool) {
        self.expect(instance, is_healthy);
        self.put(
            instance.owner,
            "service/register",
            &definition(instance, tags, &ttl_check("1h", is_healthy)),
        );
    }

    pub(super) fn deregister(&self, instance: Instance) {
        self.expect(instance, false);
        self.put(instance.owner, &format!("service/deregister/{}", instance.port), "");
        self.machines[instance.owner].stop_server(instance.port);
    }

    pub(super) fn update_check(&self, instance: Instance, is_healthy: bool, output_len: usize) {
        let (path, body) = check_update(instance, is_healthy, output_len);
        self.expect(instance, is_healthy);
        self.put(instance.owner, &path, &body);
    }

    pub(super) fn set_maintenance(&self, instance: Instance, is_on: bool) {
        self.expect(instance, !is_on);
        self.put(instance.owner, &format!("service/maintenance/{}?enable={is_on}", instance.port), "");
    }

    pub(super) fn start_clients(&self, host: usize, service: &'static str, lookups: &[Lookup]) {
        for &lookup in lookups {
            let client = Client { host, lookup, service };
            let samples = Samples { since: self.start.elapsed(), list: Vec::new() };
            self.ledger.lock().unwrap().clients.insert(client, samples);
            let task = self.machines[host].spawn(Arc::clone(&self.clients[host]).run(client));
            self.running.lock().unwrap().push(task);
        }
    }

    /// Stops the clients, prints the results, and returns whether all answers were right and came within [`DEADLINE`].
    pub(super) fn finish(&self) -> bool {
        let end = Instant::now() + SETTLE_MAX;
        let is_settled = || self.ledger.lock().unwrap().is_settled(&self.truth.lock().unwrap().expected);
        while !is_settled() && Instant::now() < end {
            thread::sleep(PACE.pause);
        }
        let findings = self.report();
        let has_passed = !findings.counts.has_errors() && findings.slowest.values().all(|it| *it <= DEADLINE);
        if !has_passed {
            self.save_logs();
        }
        has_passed
    }

    /// Stops the clients, and prints what the ledger finds.
    pub(super) fn report(&self) -> Findings {
        self.running.lock().unwrap().drain(..).for_each(|task| task.abort());
        let end = self.start.elapsed();
        until("the last samples have been checked", || {
            self.clients.iter().all(|it| Arc::strong_count(it) == 1)
        });
        let findings = self.ledger.lock().unwrap().compare(&self.truth.lock().unwrap().expected, end);
        println!("{}: {:?}", self.title, findings.counts);
        let slowest: Vec<String> =
            findings.slowest.iter().map(|(cause, it)| format!("{cause}: {it:.1?}")).collect();
        println!("  Slowest: {}", slowest.join("; "));
        findings.errors().take(SHOWN).for_each(|line| println!("  {line}"));
        self.journal.lock().unwrap().extend(findings.errors());
        findings
    }

    pub(super) fn save_logs(&self) {
        let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("lookups-{}.log", self.title));
        let mut logs = self.journal.lock().unwrap().clone();
        logs.extend(self.machines.iter().map(|machine| machine.agent.log()));
        fs::write(&file, logs.join("\n")).unwrap();
        println!("  The steps and the agents' logs are in {}", file.display());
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

pub(super) fn ttl_check(ttl: &str, is_healthy: bool) -> Value {
    json!({"ttl": ttl, "status": status(is_healthy)})
}

/// A registration with tags as long as Traefik's.
pub(super) fn definition(instance: Instance, tags: usize, check: &Value) -> String {
    let Instance { service, port, .. } = instance;
    let tags: Vec<String> = repeat_with(|| noise(60)).take(tags).collect();
    json!({"name": service, "id": port.to_string(), "port": port, "tags": tags, "check": check}).to_string()
}

/// The path below `/v1/agent/`, and the body, of a request that updates an instance's TTL check.
pub(super) fn check_update(instance: Instance, is_healthy: bool, output_len: usize) -> (String, String) {
    let body = json!({"Status": status(is_healthy), "Output": noise(output_len)});
    (format!("check/update/service:{}", instance.port), body.to_string())
}

/// The instances in a response from `/v1/health/service`.
pub(super) fn ports(response: &Response) -> BTreeSet<Port> {
    let port = |entry: &Value| Port::try_from(entry["Service"]["Port"].as_u64().unwrap()).unwrap();
    response.json().as_array().unwrap().iter().map(port).collect()
}
