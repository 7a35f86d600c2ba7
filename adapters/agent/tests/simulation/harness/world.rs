//! The hosts of a run, and its clock.

use std::cell::Cell;
use std::fs;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use chrono::TimeDelta;
use serde_json::{Value, json};
use tempfile::TempDir;
use tidings_agent_daemon::agent::signals::AgentSignal;
use tidings_agent_runtime::log::{Level, Line, Log};
use tidings_agent_runtime::util::mutex::lock;
use tidings_sim::{Purpose, SeededRng};
use tokio::sync::{mpsc, oneshot};

use super::agent::{Launch, boot};
use super::agreement::Oracle;
use super::disk::Disk;
use super::hooks::Bug;
use super::images::Recorder;
use super::process::{Clock, Process, Shared, State};
use super::{millis, secs};

/// All hosts advance by this much in turn.
pub(super) const TICK: Duration = millis(5);

pub(crate) struct World {
    pub(super) sim: turmoil::Sim<'static>,
    pub(crate) shared: Shared,
    pub(crate) hosts: Vec<Host>,
    /// The settings of every host, unless it overrides them.
    pub(crate) defaults: Value,
    /// The process in which all clients run. It reaches every agent, whatever partitions there are between them.
    pub(crate) clients: Arc<Process>,
    /// The host, level and text of each log line.
    log: Vec<(usize, Level, String)>,
    dir: TempDir,
    pub(super) oracle: Oracle,
    /// Set if the run may roll disks back.
    pub(super) recorder: Option<Recorder>,
}

pub(crate) struct Host {
    pub(crate) name: String,
    /// The configuration file for the next start. Without `retry_join`, the agent joins all other hosts. With a key
    /// `consul`, the agent translates that value, and the rest is its overlay.
    pub(crate) config: Value,
    pub(super) ip: IpAddr,
    disk: Arc<Mutex<Disk>>,
    clock: Arc<Mutex<Clock>>,
    launch: Rc<Cell<Option<Launch>>>,
    running: Option<(mpsc::UnboundedSender<AgentSignal>, mpsc::Receiver<Line>)>,
    /// The machine is gone for good.
    is_retired: bool,
}

impl World {
    pub(crate) fn new(seed: u64, bug: Option<Bug>) -> World {
        let mut sim = turmoil::Builder::new()
            .rng_seed(seed)
            .tick_duration(TICK)
            .max_message_latency(millis(8))
            .tcp_capacity(1024)
            .udp_capacity(256)
            .build();
        let (now, processes, fates, disk_steps, crash_at_step, digest, polls, panics) = Default::default();
        let rng = SeededRng::of(seed, Purpose::Work, 0);
        let state =
            State { now, rng, bug, processes, fates, disk_steps, crash_at_step, digest, polls, panics };
        let shared = Shared(Arc::new(Mutex::new(state)));
        let clients = Process::new(shared.clone(), Arc::default(), Arc::default());
        let process = Arc::clone(&clients);
        sim.host("clients", move || {
            let running = Arc::clone(&process).run(std::future::pending());
            async {
                running.await;
                Ok(())
            }
        });
        sim.step().unwrap();
        // Syncs would take real time on a real disk.
        let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        World {
            sim,
            shared,
            hosts: Vec::new(),
            defaults: json!({}),
            clients,
            log: Vec::new(),
            dir,
            oracle: Oracle::default(),
            recorder: None,
        }
    }

    /// Adds a host with an empty disk and a new address. Its agent is not running yet.
    pub(crate) fn add(&mut self, name: &str, config: Value) -> usize {
        let (index, launch) = (self.hosts.len(), Rc::new(Cell::new(None)));
        let (ip, next) = (self.sim.lookup(format!("host{index}")), Rc::clone(&launch));
        self.sim.host(ip, move || boot(next.take()));
        let disk = Arc::new(Mutex::new(Disk::new(self.dir.path().join(index.to_string()))));
        self.hosts.push(Host {
            name: name.to_owned(),
            config,
            ip,
            disk,
            clock: Arc::default(),
            launch,
            running: None,
            is_retired: false,
        });
        self.shared.lock().processes.push(None);
        index
    }

    /// Adds a host, and starts its agent.
    pub(crate) fn launch(&mut self, name: &str, config: Value) -> usize {
        let host = self.add(name, config);
        self.come_back(host);
        host
    }

    /// Starts an agent, and waits until it accepts clients.
    pub(crate) fn come_back(&mut self, host: usize) {
        self.start(host);
        let is_listening =
            |world: &mut World| world.shared.process(host).is_some_and(|it| it.clients.get().is_some());
        self.run_until(secs(10), "the agent has started", is_listening).unwrap();
    }

    /// The hosts that have not been retired.
    pub(crate) fn all(&self) -> Vec<usize> {
        (0..self.hosts.len()).filter(|host| !self.hosts[*host].is_retired).collect()
    }

    pub(crate) fn is_running(&self, host: usize) -> bool {
        self.hosts[host].running.is_some()
    }

    pub(crate) fn address(&self, host: usize) -> String {
        format!("{}:7946", self.hosts[host].ip)
    }

    /// Returns the flags that name the files.
    pub(crate) fn write_config(&self, index: usize) -> Vec<String> {
        let seeds: Vec<_> =
            self.all().into_iter().filter(|it| *it != index).map(|it| self.address(it)).collect();
        let (bind, host) = (self.address(index), &self.hosts[index]);
        let mut config = json!({
            "node_name": host.name, "bind": bind, "data_dir": lock(&host.disk).dir, "retry_join": seeds,
            "retry_interval": "1s", "rpc_addr": "off", "http_addr": "127.0.0.1:8500",
        });
        for settings in [&self.defaults, &host.config] {
            config.as_object_mut().unwrap().extend(settings.as_object().unwrap().clone());
        }
        let write = |flag: &str, config: &Value| {
            let file = self.dir.path().join(format!("{index}{flag}.json"));
            fs::write(&file, config.to_string()).unwrap();
            format!("{flag}={}", file.display())
        };
        match config.as_object_mut().unwrap().remove("consul") {
            Some(consul) => {
                vec!["-consul".to_owned(), write("-config-file", &consul), write("-consul-overlay", &config)]
            }
            None => vec![write("-config-file", &config)],
        }
    }

    /// Has the agent apply its changed configuration.
    pub(crate) fn reload(&mut self, host: usize) {
        self.write_config(host);
        assert_eq!(self.put(host, "/v1/agent/reload", "").status, 200);
    }

    /// Does nothing if the agent is running.
    pub(crate) fn start(&mut self, index: usize) {
        if self.is_running(index) {
            return;
        }
        let (flags, host) = (self.write_config(index), &mut self.hosts[index]);
        let process = Process::new(self.shared.clone(), Arc::clone(&host.disk), Arc::clone(&host.clock));
        let (log, (sender, signals)) = (Log::new(Level::Info, None), mpsc::unbounded_channel());
        host.running = Some((sender, log.subscribe(Level::Info, "simulation".to_owned()).live));
        self.shared.lock().processes[index] = Some(Arc::clone(&process));
        host.launch.set(Some(Launch { process, flags, log, signals }));
        self.sim.bounce(host.ip);
    }

    pub(crate) fn start_all(&mut self) {
        self.all().into_iter().for_each(|host| self.start(host));
    }

    /// Kills the agent, and tears its unsynced writes. The host then refuses connections, unless it is also isolated.
    pub(crate) fn crash(&mut self, index: usize) {
        let Some(process) = self.shared.lock().processes[index].take() else { return };
        process.end();
        let host = &mut self.hosts[index];
        self.sim.bounce(host.ip);
        // It holds the lock on the data directory.
        *lock(&process.replica) = None;
        host.running = None;
        lock(&host.disk).lose_power(&mut self.shared.lock().rng);
    }

    /// Crashes the agent, and gives its host an empty disk.
    pub(crate) fn wipe(&mut self, host: usize) {
        self.crash(host);
        self.disk(host, |disk| {
            fs::remove_dir_all(&disk.dir).unwrap();
            let losses = disk.losses + 1;
            *disk = Disk::new(disk.dir.clone());
            disk.losses = losses;
        });
    }

    /// Turns a host off for good.
    pub(crate) fn retire(&mut self, host: usize) {
        self.crash(host);
        self.isolate(&[host]);
        self.hosts[host].is_retired = true;
        self.sim.crash(self.hosts[host].ip);
    }

    /// Adds a host that has the configuration and the disk of a stopped one, which is retired.
    pub(crate) fn move_disk(&mut self, old: usize, name: &str) -> usize {
        self.retire(old);
        let new = self.add(name, self.hosts[old].config.clone());
        self.hosts[new].disk = Arc::clone(&self.hosts[old].disk);
        new
    }

    pub(crate) fn signal(&self, host: usize, signal: AgentSignal) {
        self.hosts[host].running.iter().for_each(|(signals, _)| _ = signals.send(signal));
    }

    /// Sends a signal, and waits until the agent has exited.
    pub(crate) fn stop(&mut self, host: usize, signal: AgentSignal) {
        self.signal(host, signal);
        self.await_exit(host);
    }

    pub(crate) fn await_exit(&mut self, host: usize) {
        self.run_until(secs(30), "the agent has exited", |world| !world.is_running(host)).unwrap();
    }

    pub(crate) fn set_paused(&self, host: usize, is_paused: bool) {
        self.shared.process(host).inspect(|process| process.set_paused(is_paused));
    }

    /// Makes the agent's monotonic clock run up to 5% fast for this long.
    pub(crate) fn speed_up_clock(&self, host: usize, time: Duration) {
        let drift = async move {
            for _ in 0..time.as_millis() / 200 {
                tokio::time::sleep(millis(200)).await;
                // Only the part that passes the end of the tick is a gain.
                tokio::time::advance(2 * TICK).await;
            }
        };
        drop(self.shared.process(host).map(|process| process.spawn(drift)));
    }

    /// Sets the host's wall clock forward or back. The step survives a restart.
    pub(crate) fn step_clock(&self, host: usize, seconds: i64) {
        lock(&self.hosts[host].clock).step += TimeDelta::seconds(seconds);
    }

    /// Lets time pass on this host that its timers do not count, as if it had been suspended.
    pub(crate) fn suspend(&self, host: usize, time: Duration) {
        lock(&self.hosts[host].clock).suspended += time;
    }

    pub(crate) fn disk<T>(&self, host: usize, access: impl FnOnce(&mut Disk) -> T) -> T {
        access(&mut lock(&self.hosts[host].disk))
    }

    fn step(&mut self) {
        self.shared.lock().now += TICK;
        self.sim.step().unwrap();
        for index in 0..self.hosts.len() {
            let Host { name, running: Some((_, lines)), .. } = &mut self.hosts[index] else { continue };
            while let Ok(Line { level, text }) = lines.try_recv() {
                // The line starts with the real time.
                let text = &text[text.find('[').unwrap()..];
                self.log.push((index, level, format!("{:.3?} {name} {text}", self.shared.now())));
            }
            if self.shared.process(index).is_some_and(|process| process.has_ended()) {
                self.crash(index);
            }
        }
        self.record_disks();
        self.check_agreement();
    }

    pub(crate) fn run(&mut self, time: Duration) {
        let _ = self.run_until(time, "the time has passed", |_| false);
    }

    /// # Errors
    /// The condition does not come true in time.
    pub(crate) fn run_until(
        &mut self,
        time: Duration,
        what: &str,
        mut holds: impl FnMut(&mut World) -> bool,
    ) -> Result<(), String> {
        let end = self.shared.now() + time;
        while !holds(self) {
            if self.shared.now() >= end {
                return Err(format!("liveness: after {time:?}, it is not true that {what}"));
            }
            self.step();
        }
        Ok(())
    }

    /// Checks a condition ten times per second, for 30 s.
    #[track_caller]
    pub(crate) fn eventually(&mut self, what: &str, mut holds: impl FnMut(&mut World) -> bool) {
        let end = self.shared.now() + secs(30);
        while !holds(self) {
            assert!(self.shared.now() < end, "it is still not true that {what}");
            self.run(millis(100));
        }
    }

    /// Runs until there is a result. `None`: its process has ended, or the time has passed.
    pub(crate) fn wait<T>(&mut self, time: Duration, mut receiver: oneshot::Receiver<T>) -> Option<T> {
        let mut result = None;
        let _ = self.run_until(time, "there is a result", |_| {
            result = receiver.try_recv().ok();
            receiver.is_terminated()
        });
        result
    }

    /// Adds a line to the report.
    pub(crate) fn note(&mut self, text: &str) {
        self.log.push((usize::MAX, Level::Info, format!("{:.3?} === {text}", self.shared.now())));
    }

    /// How many of a host's log lines contain this text.
    pub(crate) fn count_logged(&self, host: usize, text: &str) -> usize {
        self.log.iter().filter(|(it, _, line)| *it == host && line.contains(text)).count()
    }

    /// The errors that the store has logged on any host.
    pub(crate) fn store_errors(&self) -> Vec<String> {
        let errors =
            self.log.iter().filter(|(_, level, line)| *level == Level::Err && line.contains("] store: "));
        errors.map(|(.., line)| line.clone()).collect()
    }

    /// All log lines, and the status of each replica.
    pub(crate) fn report(&self) -> String {
        let statuses = self
            .all()
            .into_iter()
            .filter_map(|it| Some(format!("{}: {:?}", self.hosts[it].name, self.status(it)?)));
        self.log.iter().map(|(.., line)| line.clone()).chain(statuses).collect::<Vec<_>>().join("\n")
    }
}

impl Drop for World {
    fn drop(&mut self) {
        let (violation, panics) = (self.take_violation(), self.shared.lock().panics);
        if std::thread::panicking() || panics > 0 || violation.is_err() {
            println!("{}", self.report());
        }
        // The processes refer to the state that holds them.
        self.clients.end();
        (0..self.hosts.len()).for_each(|host| self.crash(host));
        assert!(panics == 0 || std::thread::panicking(), "a task has panicked");
        assert!(violation.is_ok() || std::thread::panicking(), "{violation:?}");
    }
}
