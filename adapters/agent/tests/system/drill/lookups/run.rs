//! Carries out a plan on a real cluster. Each step is recorded as the truth just before it is taken.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, thread};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};
use tokio::net::UdpSocket;
use tokio::time::{sleep, timeout};

use super::clients::Pace;
use super::counts::Counts;
use super::fault::Fault;
use super::ledger::{Instance, OVERDUE};
use super::machine::{Behavior, HTTP};
use super::plan::{Change, HOSTS, Plan, SERVICE, Slot, Step};
use super::site::{ALL_LOOKUPS, Site, check_update, definition, ttl_check};
use super::systems::{self, System, path};
use super::truth::{DEADLINE, REGISTRATION, Truth};
use super::{TAGS, network};
use crate::consistency::worker::now;
use crate::drill::expectations::Port;
use crate::support::{Http as _, Process, sandbox};

const SECOND: Duration = Duration::from_secs(1);
const PACE: Pace = Pace { pause: SECOND, reuse: SECOND };
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Long enough for an agent that stutters.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(3);
/// Longer than the TTL, because most applications wait for the response before they renew again.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(60);
/// Shorter than the deadline for a change to healthy, so that a rejection is known by then.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);
const TICK: Duration = Duration::from_millis(50);

struct Run {
    /// Dropped first, which releases the agents that wait for a hung disk.
    disks: Vec<Option<Process>>,
    site: Site,
    /// The servers of each host that is down.
    stopped: BTreeMap<usize, Vec<(Port, Behavior)>>,
    /// The longest time by which the drill woke up late, and the highest load average. They show how busy the machine was.
    stall: Duration,
    load: f64,
}

/// Runs a plan in this sandbox, and prints the results. Keeps the logs if there are errors.
pub(super) fn run(title: &str, system: System, plan: &Plan) -> Counts {
    let (machines, disks) = systems::start(system, plan);
    let truth = Truth::new(HOSTS, plan.faults.iter().map(|it| it.fault).collect());
    let site = Site::new(title, machines, truth, PACE);
    let mut run = Run { disks, site, stopped: BTreeMap::new(), stall: Duration::ZERO, load: 0.0 };
    for host in 0..HOSTS {
        run.site.start_clients(host, SERVICE, &ALL_LOOKUPS);
        Slot::INITIAL
            .into_iter()
            .for_each(|slot| run.take(host, Step::Change(slot, Change::Register { tags: 0 })));
        run.keep_renewing(Slot::Renewed.on(host));
    }
    for (at, host, step) in plan.steps() {
        run.wait_until(at);
        run.take(host, step);
    }
    let last_due = run.site.truth.lock().unwrap().last_due();
    run.wait_until(last_due.max(run.site.start.elapsed()) + OVERDUE + 5 * SECOND);
    let counts = run.site.report().counts;
    let (took, stall, load) = (run.site.start.elapsed(), run.stall, run.load);
    println!(
        "  The run took {took:.0?}, with stalls of up to {stall:.1?} and a load average of up to {load:.0}"
    );
    if counts.has_errors() {
        run.site.save_logs();
    }
    counts
}

impl Run {
    fn wait_until(&mut self, time: Duration) {
        while self.site.start.elapsed() < time {
            let before = Instant::now();
            thread::sleep(TICK);
            self.stall = self.stall.max(before.elapsed().saturating_sub(TICK));
            let averages = fs::read_to_string("/proc/loadavg").unwrap();
            self.load = self.load.max(averages.split(' ').next().unwrap().parse().unwrap());
        }
    }

    fn take(&mut self, host: usize, step: Step) {
        let now = self.site.start.elapsed();
        self.site.journal.lock().unwrap().push(format!("{now:.1?} h{host}: {step:?}"));
        match step {
            Step::Begin(fault) => {
                self.site.truth.lock().unwrap().begin(now, host, fault);
                network::begin(host, fault);
                self.begin(host, fault);
            }
            Step::End(fault) => {
                self.site.truth.lock().unwrap().end(now, host, fault);
                network::end(host, fault);
                self.end(host, fault);
            }
            Step::Change(slot, change) => self.change(host, slot, change),
        }
    }

    fn change(&self, host: usize, slot: Slot, change: Change) {
        let (instance, machine, is_probed) = (slot.on(host), &self.site.machines[host], slot == Slot::Probed);
        let port = instance.port;
        let register =
            |tags| Some(("service/register".to_owned(), definition(instance, tags, &check(slot, port))));
        let update = |is_healthy, output_len| Some(check_update(instance, is_healthy, output_len));
        let maintenance = |is_on| Some((format!("service/maintenance/{port}?enable={is_on}"), String::new()));
        let (is_healthy, within, request) = match change {
            Change::Register { tags } => (true, REGISTRATION, register(tags)),
            Change::RegisterAgain => return self.send(host, register(0), None),
            Change::Deregister => {
                (false, REGISTRATION, Some((format!("service/deregister/{port}"), String::new())))
            }
            Change::Fail { .. } if is_probed => (false, CHECK_INTERVAL + DEADLINE, None),
            Change::Fail { output_len } => (false, DEADLINE, update(false, output_len)),
            Change::Recover => (true, REGISTRATION, update(true, 0).filter(|_| !is_probed)),
            Change::Hang => (false, CHECK_INTERVAL + CHECK_TIMEOUT + DEADLINE, None),
            Change::Flap { is_healthy } => (is_healthy, DEADLINE, update(is_healthy, 20)),
            Change::Drain => (false, DEADLINE, maintenance(true)),
            Change::Undrain => (true, REGISTRATION, maintenance(false)),
        };
        let mut truth = self.site.truth.lock().unwrap();
        if let Change::Register { tags } = change {
            truth.prepare_registration(instance, tags >= TAGS[1]);
        }
        let name = format!("{change:?}");
        let cause = format!("{} {slot:?}", name.split(' ').next().unwrap());
        truth.set_health(self.site.start.elapsed(), instance, is_healthy, within, &cause);
        drop(truth);
        match change {
            Change::Hang => machine.serve(port, Behavior::Hangs),
            Change::Fail { .. } if is_probed => machine.stop_server(port),
            // The server of a removed instance keeps running, so that no check can hide a lost deregistration.
            _ => machine.serve(port, Behavior::Responds),
        }
        self.send(host, request, is_healthy.then_some(instance));
    }

    /// Sends a request below `/v1/agent/`. An agent that does not respond delays the plan by a second at most.
    ///
    /// If the request fails, the instance that it was to make `healthy` may be in doubt.
    fn send(&self, host: usize, request: Option<(String, String)>, healthy: Option<Instance>) {
        let Some((path, body)) = request else { return };
        let (truth, journal, start) =
            (Arc::clone(&self.site.truth), Arc::clone(&self.site.journal), self.site.start);
        let machine = &self.site.machines[host];
        let task = machine.spawn(async move {
            let error = match HTTP.put(&format!("/v1/agent/{path}"), &body).attempt(REQUEST_TIMEOUT).await {
                Ok(response) if response.status == 200 => return,
                Ok(response) => format!("{} {}", response.status, response.text()),
                Err(error) => format!("{error:?}"),
            };
            journal.lock().unwrap().push(format!("{:.1?} h{host}: {path} got {error}", start.elapsed()));
            if let Some(instance) = healthy {
                truth.lock().unwrap().note_rejection(start.elapsed(), instance);
            }
        });
        machine.run(async { timeout(SECOND, task).await.unwrap_or(Ok(())).unwrap() });
    }

    fn keep_renewing(&self, instance: Instance) {
        self.site.machines[instance.owner].spawn(async move {
            let path = format!("/v1/agent/check/pass/service:{}", instance.port);
            loop {
                // The clients show the effect of a failed renewal.
                let _ = HTTP.put(&path, "").attempt(RENEWAL_TIMEOUT).await;
                sleep(RENEWAL_INTERVAL).await;
            }
        });
    }

    /// Begins the part of a fault that is not in the [`network`].
    fn begin(&mut self, host: usize, fault: Fault) {
        let machine = &mut self.site.machines[host];
        match fault {
            Fault::Suspension | Fault::LongSuspension => machine.agent.signal("STOP"),
            Fault::Restart => machine.agent.kill(),
            Fault::PowerLoss | Fault::Reboot | Fault::Crash => {
                machine.agent.kill();
                self.stopped.insert(host, machine.stop_servers());
            }
            Fault::Leave => {
                self.send(host, Some(("leave".to_owned(), String::new())), None);
                self.site.machines[host].stop_servers();
            }
            Fault::Stutter => _ = machine.spawn(stutter(machine.agent.process().id())),
            Fault::Leak => _ = machine.spawn(leak(host)),
            Fault::FullCatalog => (0..HOSTS).for_each(|host| _ = self.site.machines[host].spawn(leak(host))),
            Fault::FullDisk => {
                // This registration uses up the room that is left in the last block of the agent's files.
                let padding =
                    definition(Instance { service: "padding", owner: host, port: 9000 }, 70, &Value::Null);
                sandbox::fill_disk(&path(host, "/filler"), 0);
                self.send(host, Some(("service/register".to_owned(), padding)), None);
                sandbox::fill_disk(&path(host, "/filler"), 0);
            }
            Fault::HungDisk => self.disks[host].as_ref().unwrap().signal("STOP"),
            Fault::ReadOnlyDisk => {
                sandbox::run(&format!("mount -o remount,abort {}", path(host, "").display()))
            }
            Fault::ClockStep(seconds) => {
                fs::write(path(host, ".new-clock"), format!("{seconds:+}\n")).unwrap();
                fs::rename(path(host, ".new-clock"), path(host, ".clock")).unwrap();
            }
            Fault::SilentNameServer => {
                let socket = machine.run(UdpSocket::bind((Ipv4Addr::LOCALHOST, 53))).unwrap();
                machine.spawn(async move { while socket.recv(&mut [0; 512]).await.is_ok() {} });
                let check =
                    |nth| json!({"tcp": format!("db{nth}.invalid:80"), "interval": "1s", "timeout": "1s"});
                let body = json!({"name": "by-hostname", "checks": (0..130).map(check).collect::<Vec<_>>()});
                self.send(host, Some(("service/register".to_owned(), body.to_string())), None);
            }
            _ => {}
        }
    }

    fn end(&mut self, host: usize, fault: Fault) {
        let machine = &mut self.site.machines[host];
        if fault.is_suspension() {
            machine.agent.signal("CONT");
        }
        if fault == Fault::Reboot {
            machine.agent.uptime = Some(-(now() / 1_000_000_000).cast_signed());
        }
        if fault.restarts_agent() {
            for (port, behavior) in self.stopped.remove(&host).unwrap_or_default() {
                machine.serve(port, behavior);
            }
            machine.agent.spawn();
            // The plan's next change needs the agent. If it does not start, its clients show that.
            let end = Instant::now() + REGISTRATION;
            while machine.agent.is_running()
                && Instant::now() < end
                && machine.run(HTTP.get("/v1/agent/services").attempt(SECOND)).is_err()
            {
                thread::sleep(TICK);
            }
        }
    }
}

fn check(slot: Slot, port: Port) -> Value {
    match slot {
        Slot::Probed => json!({
            "http": format!("http://localhost:{port}/"),
            "interval": format!("{CHECK_INTERVAL:?}"),
            "timeout": format!("{CHECK_TIMEOUT:?}"),
        }),
        // Longer than any plan, but shorter than a step of the clock.
        Slot::Updated | Slot::Spare => ttl_check("5m", true),
        Slot::Renewed => ttl_check("20s", true),
    }
}

async fn stutter(process: u32) {
    let process = Pid::from_raw(process.cast_signed());
    for (signal, millis) in [(Signal::SIGSTOP, 1300), (Signal::SIGCONT, 300)].into_iter().cycle() {
        // The agent is killed at the end of the run.
        let Ok(()) = kill(process, signal) else { return };
        sleep(Duration::from_millis(millis)).await;
    }
}

/// Tries to register more than the agent's share of the catalog.
async fn leak(owner: usize) {
    for port in 10_000..10_150 {
        let body = definition(Instance { service: "leak", owner, port }, TAGS[1], &ttl_check("1h", true));
        let _ = HTTP.put("/v1/agent/service/register", &body).attempt(REQUEST_TIMEOUT).await;
        sleep(Duration::from_millis(100)).await;
    }
}
